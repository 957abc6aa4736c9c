"""Describes an outage of a replica group that was able to serve, and finds out whether the test machine caused it.

The machine may have paused, been overloaded, or left the nodes without a CPU.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.checks.service.follower_catch_up import longest_without_commit
from checkers.facts.availability.outages import NOTABLE_NS
from checkers.facts.availability.timeline import Direction
from checkers.facts.facts import Facts
from checkers.facts.machine.cpu_waits import starved
from checkers.facts.machine.overload import shortfall_text
from checkers.facts.machine.stalls import excused_outage_ns
from checkers.facts.service.serving_conditions import Span, merge_spans
from checkers.facts.serving.participants import participants
from checkers.facts.spans import subtract_spans, total_seconds
from checkers.facts.text import seconds_text
from checkers.history.meta import Meta

STARVED_CPU_WAIT_SHARE: Final = 0.8
"""A node that waits for a CPU for this share of the time runs at a fifth of its speed, so its timers mean nothing."""

SLOWEST_SYNC_S: Final = 5.0
"""How long a disk that has too much to write may take for one sync. Meanwhile nothing is committed."""


@dataclass(frozen=True, slots=True)
class OwedOutage:
    """The part of an outage in which service was owed or expected.

    `count` is the number of sends that were tried, or of messages that waited for the `consumer_group`. `has_ended`
    tells whether the service ever came back, and `onset` when it ceased, perhaps before it was owed.
    """

    group: str
    direction: Direction
    begin: int
    end: int
    count: int = 0
    consumer_group: str = ""
    has_ended: bool = True
    onset: int = 0
    were_consumers_busy: bool = False  # with messages of other groups
    queue: str = ""  # set if only this queue of the group was down
    served: int = 0  # of the `count` sends, if some were acknowledged

    def outlasts(self, spans: Iterable[Span], allowed_ns: float) -> bool:
        """Tell whether it has an unbroken part outside these spans that is longer than `allowed_ns`."""
        return any(end - begin > allowed_ns for begin, end in subtract_spans(merge_spans(spans), self.begin, self.end))


def fault_of_outage(facts: Facts, outage: OwedOutage) -> str | None:
    """Return the id of the first fault that was active when an outage began. A fault is not blamed if the service had
    stopped well before its injection."""
    service_stopped_at = outage.onset  # may precede `outage.begin`, which counts only while service is required
    for fault in facts.cluster_faults:
        if fault.covers(outage.begin) and fault.inject_begin - service_stopped_at <= NOTABLE_NS:
            return fault.id
    return None


def outage_sentence(facts: Facts, outage: OwedOutage, although: str = "a quorum ran and was reachable") -> str:
    """Return a sentence that says what a group failed to do, for how long, and which roles its nodes had."""
    idle_ns = facts.idle.idle_ns(outage.begin, outage.end) if outage.direction is Direction.SEND else 0
    length_s = (outage.end - outage.begin - idle_ns) / 1e9
    unit = "s of load" if idle_ns else "s"
    return (
        f"{_symptom_text(facts.history.meta, outage)} for {length_s:.2f} {unit}, "
        f"from {seconds_text(outage.begin)} to {seconds_text(outage.end)}, "
        f"although {although}{_last_roles_text(facts, outage)}"
    )


def _symptom_text(meta: Meta, outage: OwedOutage) -> str:
    """Return what clients saw of an outage, such as "broker-a acknowledged none of 12 sends"."""
    if outage.direction is Direction.DELIVERY:
        receiver = f" to the consumer group {outage.consumer_group}" if outage.consumer_group else ""
        source = outage.queue or outage.group
        return f"nothing was delivered from {source}{receiver} although {outage.count} acknowledged messages waited"
    subject = outage.queue or outage.group
    share = f"{f'only {outage.served}' if outage.served else 'none'} of {outage.count}"
    if meta.words.acknowledgement:
        return f"{subject} answered {share} sends with {meta.words.acknowledgement}"
    return f"{subject} acknowledged {share} {meta.send_word}s"


def _last_roles_text(facts: Facts, outage: OwedOutage) -> str:
    """Return the role that each node last reported before an outage ended, as in "; a leader of term 3, b follower"."""
    last: dict[str, str] = {}
    words = facts.history.meta.words  # this broker's own names for roles and terms
    for status in facts.observed.statuses:
        if status.group == outage.group and status.time <= outage.end and status.answered:
            role = {"leader": words.leader, "follower": words.follower}.get(status.role, status.role)
            last[status.node] = f"{status.node} {role}" + (f" of {words.term} {status.term}" if status.term else "")
    return f"; {', '.join(last[node] for node in sorted(last))}" if last else ""


def starvation_clause(facts: Facts, outage: OwedOutage) -> str:
    """Return a clause that blames an outage on the test machine if too few nodes for a quorum got a CPU; otherwise
    ""."""
    shares = starved(
        facts, outage.group, outage.begin, outage.end
    )  # by node: share of the time spent waiting for a CPU
    members = participants(facts, outage.group, outage.begin)
    starved_nodes = [node for node in members.voters if shares.get(node, 0.0) >= STARVED_CPU_WAIT_SHARE]
    if len(members.voters) - len(starved_nodes) >= members.quorum:
        return ""
    shares_text = ", ".join(f"{node} for {shares[node]:.0%} of it" for node in starved_nodes)
    return f"; but nodes waited for a CPU ({shares_text}), so the machine may be the reason"


def is_of_machine(facts: Facts, outage: OwedOutage, allowed_ns: int) -> bool:
    """Tell whether an outage has ended, and is within `allowed_ns` without the recorded pauses of the machine."""
    of_machine_ns = excused_outage_ns(facts, outage.begin, outage.end)
    return outage.has_ended and of_machine_ns > 0 and outage.end - outage.begin - of_machine_ns <= allowed_ns


def machine_pause_clause(facts: Facts, outage: OwedOutage, pauses: Sequence[Span]) -> str:
    """Return a clause for the end of an outage's report if pauses of the test machine explain the outage; otherwise
    ""."""
    causes = _pauses_that_explain(facts.history.meta, outage, pauses)
    if not causes:
        return ""
    _, resumed_at = causes[-1]
    pause_text = f"stalled for {total_seconds(causes):.1f} s until {seconds_text(resumed_at)}"
    return f"; but this machine {pause_text}: the machine may be the reason"


def _pauses_that_explain(meta: Meta, outage: OwedOutage, pauses: Sequence[Span]) -> list[Span]:
    """Return the pauses of the test machine that explain an outage; [] if they do not explain it.

    They explain it if no part of the outage outside them exceeds the longest allowed outage (`window_s`).
    """
    grace_ns = round(meta.progress.grace_s * 1e9)  # extends each pause, since an election follows it
    overlapping = [(begin, end) for begin, end in pauses if begin < outage.end and end + grace_ns > outage.begin]
    pauses_with_grace = ((begin, end + grace_ns) for begin, end in overlapping)
    return [] if outage.outlasts(pauses_with_grace, meta.progress.window_s * 1e9) else overlapping


def overload_clause(facts: Facts, outage: OwedOutage) -> str:
    """Return a text that explains an outage because the load was too high before it; empty if it was not. Too much load
    only makes a group slow, so it does not explain one that stopped committing."""
    if outage.direction is Direction.SEND and _has_stopped_committing(facts, outage):
        return ""
    shortfall = shortfall_text(facts, outage.begin)
    if not shortfall:
        return ""
    return f"; but before that, with nothing broken, the load was too much ({shortfall}): lower the rate"


def _has_stopped_committing(facts: Facts, outage: OwedOutage) -> bool:
    """Tell whether a group went too long without a commit, in an outage and the grace period before it."""
    members = participants(facts, outage.group, outage.begin)
    begin = outage.begin - round(facts.history.meta.progress.grace_s * 1e9)
    gap_ns = longest_without_commit(facts, outage.group, members.voters, members.quorum, span=(begin, outage.end))
    return gap_ns > _allowed_commit_gap_ns(facts, begin, outage.end)


def _allowed_commit_gap_ns(facts: Facts, begin: int, end: int) -> float:
    """Return how long a group may commit nothing in a span: for an election, a slow sync, and while nobody sends."""
    settings = facts.history.meta.progress
    election_s = settings.grace_s + settings.window_s
    idle_ns = facts.idle.idle_ns(max(begin, facts.span.load_begin), end)
    return (election_s + SLOWEST_SYNC_S) * 1e9 + idle_ns
