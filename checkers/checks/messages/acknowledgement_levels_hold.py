"""The check acknowledgement-levels-hold: was a message lost that the durability settings should have kept?

A send is acknowledged at a level, such as "replicated" or "local". What that level promises follows from the
configuration and from what the faults destroyed. Every lost SEND_OK is a violation of acknowledged-survive, under every
configuration. This check tells whether the configuration could have kept the message (`lost-promised`: the cluster
broke its promise) or not (`lost-weak`: that setting never promised it). A promise of copies that the faults made
impossible is broken even without a loss. Takes O(n) time.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

import msgspec
import numpy as np

from checkers.checks.declaration import AfterRestart, Checker
from checkers.checks.messages.level_promises import LOCAL, REPLICATED, WEAK, Level, level_promise_text
from checkers.checks.messages.missing_sends import doubt_undrained_queues, possibly_lost_sends, proven_lost_sends
from checkers.checks.messages.survival_judge import JudgedSend, SurvivalJudge
from checkers.checks.replication.impossible_acknowledgements import (
    IMPOSSIBLE_ACK_FINDINGS,
    report_impossible_acknowledgements,
)
from checkers.declarations.check_names import CheckCode
from checkers.facts.causes.successor_lags import losses_by_takeover
from checkers.facts.causes.weaker_promises import weaker_promises
from checkers.facts.facts import Facts
from checkers.facts.fates import LOST_FATES, counts_by_column
from checkers.facts.leaders.election_proofs import proof_against
from checkers.facts.leaders.takeovers import takeovers
from checkers.facts.leaders.term_leaders import acknowledgements
from checkers.facts.text import send_text, value_text
from checkers.history.columns import OK, Int, Mask
from checkers.results.verdict import Anomaly, Findings, Record, Severity, kept_per_type
from checkers.text.formatting import at

NAME: Final = CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD
TITLE: Final = "each level of acknowledgement holds"

DURABILITY: Final = "durability"
LOST_BY_FAULT: Final = "lost by fault"


def check_acknowledgement_levels(facts: Facts) -> Record:
    """Check that no message is lost which the cluster's settings promised to keep under the faults of this run."""
    findings = Findings(NAME, TITLE)
    judge = SurvivalJudge(facts)
    _report_losses(facts, judge, findings)
    if not facts.history.meta.abilities.durable_terms:  # otherwise one-leader-per-term is required, and reports them
        report_impossible_acknowledgements(facts, acknowledgements(facts), findings)
    _report_forbidden_elections(facts, findings)
    findings.details[DURABILITY] = _durability_table(facts, judge)
    _describe_promises(facts, findings)
    _report_missing_evidence(facts, judge, findings)
    return findings.record()


def _report_losses(facts: Facts, judge: SurvivalJudge, findings: Findings) -> None:
    """Report the missing messages. Only the proven loss of one that had to survive is a violation."""
    lost_despite_promise, lost_without_promise = judge.split_by_promise(proven_lost_sends(facts))
    undecided, _ = judge.split_by_promise(possibly_lost_sends(facts))
    _report_missing(facts, findings, "lost-promised", Severity.VIOLATION, lost_despite_promise)
    _report_missing(facts, findings, "promised-undecided", Severity.UNDECIDED, undecided)
    _report_missing(facts, findings, "lost-weak", Severity.NOTE, lost_without_promise)


def _describe_promises(facts: Facts, findings: Findings) -> None:
    """Add two remarks to the report: where the cluster's guarantees are weaker, and which check fails on any loss."""
    if weaker := weaker_promises(facts):
        findings.details["weaker promises"] = msgspec.to_builtins(weaker)
    ack_name = facts.history.meta.words.acknowledgement or "acknowledged message"
    findings.details["promise"] = f"acknowledged-survive decides whether a lost {ack_name} is a violation: it always is"


def _report_missing(facts: Facts, findings: Findings, kind: str, severity: Severity, missing: list[JudgedSend]) -> None:
    """Add a finding for each send whose message is missing."""
    sends = facts.history.sends
    ending = "and the final read cannot tell where it is" if severity is Severity.UNDECIDED else "and it is gone"
    for row, reason in missing[: kept_per_type()]:
        text = f"{send_text(facts.history, row)}; {reason}; {ending}"
        queue = facts.queue_name(int(facts.send_queue[row]))
        value = value_text(facts.history, int(sends.value[row]))
        ops = sends.events_of(row)
        findings.found(Anomaly(kind, severity, text, scope=queue, values=(value,), ops=ops, core=ops, missing_send=row))
    findings.count_beyond_kept(kind, severity, total=len(missing))


def _report_missing_evidence(facts: Facts, judge: SurvivalJudge, findings: Findings) -> None:
    """Make the check undecided if an acknowledged message has no known broker group, or if the final read of its queue
    (the drain) may have missed messages."""
    meta = facts.history.meta
    if not meta.groups:
        findings.doubt("the run names no broker group, so nothing says what an acknowledgement promised")
    without_group = np.count_nonzero(facts.is_acknowledged_by_send & (judge.group_of_send < 0))
    if without_group:
        findings.doubt(f"{without_group} {meta.words.acknowledgements} belong to no broker group that the run names")
    if not len(facts.lost.undecided):  # otherwise `_report_losses` judges each possibly lost message
        doubt_undrained_queues(facts, findings)


def _durability_table(facts: Facts, judge: SurvivalJudge) -> list[dict[str, Any]]:
    """Return the table of how many acknowledged messages survived, by broker group and durability (`level`)."""
    meta = facts.history.meta
    table: list[dict[str, Any]] = []
    for (group_index, level), is_selected in _sends_by_group_and_level(facts, judge).items():
        group_name = judge.group_names[group_index]
        counts = counts_by_column(facts.fates[is_selected])
        # A text that says which faults such a message must survive.
        group = meta.groups[group_name]
        promise = level_promise_text(level, group, meta.elects(group_name), meta.claims_of(group))
        table.append(
            {
                "group": group_name,
                "level": level.text,
                "promise": promise,
                "acknowledged": int(is_selected.sum()),
                "survived": counts["kept"],
                "removed": counts["removed"],
                "lost": counts["lost"],
                "undecided": counts["undecided"],
                LOST_BY_FAULT: {},  # the explanation fills it
            }
        )
    return table


def lost_sends_of_table(facts: Facts) -> list[Int]:
    """Return the lost sends that each row of the table `DURABILITY` counts."""
    is_lost = np.isin(facts.fates, LOST_FATES)
    return [np.flatnonzero(mask & is_lost) for mask in _sends_by_group_and_level(facts, SurvivalJudge(facts)).values()]


def _table_order(group_and_level: tuple[int, Level]) -> tuple[int, int]:
    """Return a key that sorts by group, and then puts the strongest level first."""
    group, level = group_and_level
    return group, _RANK_OF_LEVEL[level.kind]


def _sends_by_group_and_level(facts: Facts, judge: SurvivalJudge) -> dict[tuple[int, Level], Mask]:
    """Return a mask of the successful sends for each (number of the broker group, `Level`), in the table's order."""
    masks: dict[tuple[int, Level], Mask] = {}
    for example_row, is_alike in _sends_with_same_group_and_answer(facts, judge.group_of_send):
        group = int(judge.group_of_send[example_row])
        level = judge.level(example_row)  # the same for all sends in the mask `is_alike`
        masks[group, level] = is_alike | masks.get((group, level), False)  # merge answers with the same level
    return {key: masks[key] for key in sorted(masks, key=_table_order)}


def _sends_with_same_group_and_answer(facts: Facts, group_of_send: Int) -> Iterator[tuple[int, Mask]]:
    """Partition the successful sends by broker group and answer. Yield the first row and a mask of each part."""
    is_answered = (facts.history.sends.type == OK) & (group_of_send >= 0)
    keys = _group_and_answer_keys(facts, group_of_send)
    for key in np.unique(keys[is_answered]).tolist():
        has_key = is_answered & (keys == key)
        yield int(np.flatnonzero(has_key)[0]), has_key


def _group_and_answer_keys(facts: Facts, group_of_send: Int) -> Int:
    """Return a number for each send, which is equal for sends with the same broker group and the same answer.

    The group and the three fields of the answer are packed as the digits of a mixed-radix number.
    """
    sends = facts.history.sends
    keys = group_of_send
    for column in (sends.flushed, facts.is_acknowledged_by_send, sends.ack):
        digit = column.astype(np.int64) + 1  # a column has -1 for "unknown"
        base = int(digit.max(initial=0)) + 1
        keys = keys * base + digit
    return keys


_RANK_OF_LEVEL: Final[Mapping[str, int]] = {REPLICATED: 0, LOCAL: 1, WEAK: 2}


# --- Did a node become the leader whom the settings rule out?
#
# A loss alone does not prove that, since the acknowledgement may have been the mistake. So a finding needs answers
# which show that the successor could not have been elected.

FORBIDDEN_ELECTION: Final = "forbidden-election"


def _report_forbidden_elections(facts: Facts, findings: Findings) -> None:
    """Record each change of the leader in the details, and report those that the settings rule out."""
    changes = [takeover for group in sorted(facts.history.meta.groups) for takeover in takeovers(facts, group)]
    if not changes:
        return
    findings.details["takeovers"] = [takeover.to_json() for takeover in changes]
    losses = losses_by_takeover(facts)
    for takeover in changes:
        loss, end = losses.get(takeover.first.index, (None, None))
        if not (proof := proof_against(facts, takeover, end)):
            continue
        group = takeover.first.group
        text = f"{takeover.node} became the {facts.history.meta.words.leader} of {group} at {at(takeover.time)}"
        events = (takeover.former.index, takeover.first.index)
        lost = () if loss is None else (value_text(facts.history, int(facts.history.sends.value[loss.rows[0]])),)
        text = f"{text}, although {proof}"
        findings.found(Anomaly(FORBIDDEN_ELECTION, Severity.VIOLATION, text, group, lost, ops=events, core=events))


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_acknowledgement_levels,
    question="Did the cluster keep what its settings promise, given the copies that the faults destroyed?",
    runs="every run; required except in RocketMQ's mode `master-slave`",
    required_if=lambda meta: meta.abilities.one_leader_per_term or meta.abilities.owes_progress,
    after_restart=AfterRestart.ALWAYS,
    findings={
        "lost-promised": "A message is lost although the settings promise that it survives these faults.",
        "promised-undecided": "Undecided: such a message is missing in some {queue} whose final read proves nothing.",
        "lost-weak": "Note: a message is lost that the settings do not protect from these faults.",
        FORBIDDEN_ELECTION: "A node became the leader although the status answers show that the settings rule it out.",
        **IMPOSSIBLE_ACK_FINDINGS,
    },
    phrases={
        "lost-promised": "loss that the settings rule out",
        "promised-undecided": "possible loss that the settings rule out",
        "lost-weak": "loss that the settings allow",
        FORBIDDEN_ELECTION: "election that the settings rule out",
        "impossible-ack": "acknowledgement without enough replicas",
        "impossible-ack-weak": "acknowledgement while the in-sync set may have shrunk",
    },
)
