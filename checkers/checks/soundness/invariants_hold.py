"""The check invariants-hold: reports the brokers' internal invariants that were broken during a simulated run.

The simulation checks the invariants while it runs, and records those that break (`lab.simulation.invariants`).
"""

from typing import Any, Final

from checkers.checks.declaration import Checker, has_events
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.text import seconds_text
from checkers.history.event import Event
from checkers.results.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.INVARIANTS_HOLD
TITLE: Final = "nodes stay consistent internally"

BROKEN: Final = "invariant-broken"
SUSPENDED: Final = "invariants-suspended"
TOTALS: Final = "invariants-checked"
"""The events of the simulation: one broken invariant; the end of the checks in one group; how much was checked."""


def check_invariants(facts: Facts) -> Record:
    """Report the invariants that the simulation has recorded as broken, and the groups that it stopped checking."""
    findings = Findings(NAME, TITLE)
    history = facts.history
    for event in history.lab(BROKEN):
        value = _fields(event)
        ops = (event.index,)
        text = f"at {seconds_text(event.time)} {value.get('text')}"
        kind = str(value.get("invariant"))
        node = str(value.get("node"))
        findings.found(Anomaly(kind, Severity.VIOLATION, text, scope=node, ops=ops, core=ops))
    for event in history.lab(SUSPENDED):
        value = _fields(event)
        ops = (event.index,)
        text = f"{value.get('group')} is not checked from {seconds_text(event.time)} on: {value.get('reason')}"
        findings.found(Anomaly("suspended", Severity.NOTE, text, scope=str(value.get("group")), ops=ops, core=ops))
    totals = history.lab(TOTALS)
    for event in totals:
        findings.counts |= {name: count for name, count in _fields(event).items() if isinstance(count, int)}
    if not totals:
        findings.doubt("the history does not say that a simulation has checked the invariants to its end")
    return findings.record()


def _fields(event: Event) -> dict[str, Any]:
    """Return an event's JSON payload; {} if it is not an object."""
    return event.value if isinstance(event.value, dict) else {}


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_invariants,
    question="Do the brokers' packets and positions agree with their disks at every step?",
    runs="in simulated runs",
    applies=has_events(BROKEN, TOTALS),
    findings={
        "acknowledged-too-early": "A send was acknowledged before it was on the disks that were promised.",
        "false-sync": "A broker counts more of its log as synced than its disk would keep.",
        "readable-too-early": "Consumers may read what is not committed, or not synced as promised.",
        "vote-not-synced": "A term or a vote left a member before it was on its disk.",
        "vote-forgotten": "A member started without a term or a vote that it had told others.",
        "two-votes": "A member voted for two candidates in one term.",
        "vote-for-older-log": "A vote went to an older log than the voter's, or a candidate overstated its log.",
        "two-leaders": "Two members led one term.",
        "leader-without-majority": "A member led without the votes of a majority.",
        "leader-lacks-committed": "A leader lacks a record that was committed in an earlier term.",
        "false-acknowledgement": "A follower acknowledged what is not on its disk, or not in its leader's log.",
        "commit-without-majority": "A member committed what no majority had acknowledged in that term.",
        "old-term-committed": "A leader committed by counting the copies of a record of an earlier term.",
        "committed-changed": "Two different logs were committed, or a commit went back or beyond the log.",
        "logs-differ": "Two logs have the same record behind different ones.",
        "needless-truncation": "A member cut off a record that its leader has.",
        "unsafe-membership-change": "A leader changed the members too early, or by more than one voter.",
        "wrong-membership": "A member counts other voters than its log names.",
        "joined-too-early": "A member with a new disk votes as a full member before it holds what was committed.",
        "synced-record-lost": "A recovery dropped a record that was synced.",
        "cut-record-returns": "A record that was cut off is back after a crash.",
        "recovery-fails": "A broker could not start after a trial crash.",
        "index-differs": "A consume queue or the key index does not match the log.",
        "suspended": "Note: a fault went beyond the group's promise, so that it was not checked from then on.",
    },
    phrases={
        "acknowledged-too-early": "acknowledgement before the promised copies",
        "false-sync": "unsynced data counted as synced",
        "readable-too-early": "message readable before its commit",
        "vote-not-synced": "vote sent before its fsync",
        "vote-forgotten": "forgotten vote",
        "two-votes": "second vote in one term",
        "vote-for-older-log": "vote for an older log",
        "two-leaders": "second leader in one term",
        "leader-without-majority": "leader without a majority",
        "leader-lacks-committed": "leader without a committed record",
        "false-acknowledgement": "false confirmation by a follower",
        "commit-without-majority": "commit without a majority",
        "old-term-committed": "commit by the copies of an older term",
        "committed-changed": "change of the committed log",
        "logs-differ": "divergence of logs",
        "needless-truncation": "needless truncation",
        "unsafe-membership-change": "unsafe change of members",
        "wrong-membership": "wrong list of voters",
        "joined-too-early": "vote of a member that has not caught up",
        "synced-record-lost": "loss of a synced record",
        "cut-record-returns": "return of a truncated record",
        "recovery-fails": "failed start after a crash",
        "index-differs": "index that differs from the log",
        "suspended": "fault beyond what the group promises",
    },
)
