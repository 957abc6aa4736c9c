"""C16, loss-per-fault: how much did each fault cost? RPO as counts and intervals.

The check only measures: whether a loss is a violation is decided by C1 (a lost SEND_OK always is). A bound in the plan
turns a measured value into a violation. A lost message counts for every fault that its loss took
(`checkers/explanation/loss_faults.py`).
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any, Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import AfterRestart, Checker
from checkers.explanation.loss_faults import Blame, blames
from checkers.facts.facts import Facts
from checkers.facts.fault_windows import Window
from checkers.facts.loss_causes import UNATTRIBUTED, Cause, loss_causes
from checkers.history.columns import Int
from checkers.reasons import ReasonKind
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.LOSS_PER_FAULT
TITLE: Final = "data lost per fault"


@dataclass(frozen=True, slots=True)
class Loss:
    """What one fault cost, with times in seconds. `age` is how old the oldest lost acknowledgement was when the
    fault took effect. `shared_with` has the other faults that the same losses took. Without `is_proven`, the fault is
    only the nearest in time to all of them."""

    fault: str
    promised: int
    weak: int
    undecided: int
    age: tuple[float, float]
    acked_during: int
    acked_during_span: tuple[float, float] | None
    longest_run: int
    shared_with: tuple[str, ...] = ()
    is_proven: bool = True

    def to_json(self) -> dict[str, Any]:
        """Return the loss as a row of the report. The two `rpo_` entries are intervals: [at least, at most]."""
        return {
            "fault": self.fault,
            "lost SEND_OK": self.promised,
            "lost weaker": self.weak,
            "rpo_count": [self.promised, self.promised + self.undecided],
            "rpo_time": [round(self.age[0], 3), round(self.age[1], 3)],
            "acked_during_lost": self.acked_during,
            "acked_during": None if self.acked_during_span is None else [round(t, 3) for t in self.acked_during_span],
            "longest_run": self.longest_run,
            "shared_with": list(self.shared_with),
            "proven": self.is_proven,
        }


@dataclass(slots=True)
class _MissingSends:
    """The rows of `Sends` whose messages are missing after one fault, and why the fault is blamed for them."""

    promised: list[int] = field(default_factory=list)
    weak: list[int] = field(default_factory=list)
    undecided: list[int] = field(default_factory=list)
    blames: set[Blame] = field(default_factory=set)


def losses(facts: Facts) -> list[Loss]:
    """Measure what each fault cost. Losses that no fault explains come last."""
    missing = _missing_by_fault(facts)
    faults_by_id = {fault.id: fault for fault in facts.windows}
    unattributed_ids = missing.keys() - faults_by_id.keys()
    fault_ids = [*faults_by_id, *unattributed_ids]
    return [_measure_loss(facts, faults_by_id.get(fault_id), missing[fault_id]) for fault_id in fault_ids]


def _missing_by_fault(facts: Facts) -> defaultdict[str, _MissingSends]:
    """Group the sends of missing messages by the id of each fault that is blamed for them."""
    lost = facts.lost
    missing: defaultdict[str, _MissingSends] = defaultdict(_MissingSends)
    for row, fault, blame in _blamed_faults(facts, np.concatenate([lost.never_read_sends, lost.read_then_lost_sends])):
        missing[fault].promised.append(row)
        missing[fault].blames.add(blame)
    for row, fault, blame in _blamed_faults(facts, lost.weak):
        missing[fault].weak.append(row)
        missing[fault].blames.add(blame)
    for row, fault, blame in _blamed_faults(facts, lost.undecided):
        missing[fault].undecided.append(row)
        missing[fault].blames.add(blame)
    return missing


def _blamed_faults(facts: Facts, rows: Int) -> Iterator[tuple[int, str, Blame]]:
    """Yield each of these rows of `Sends` once for every fault that is blamed for the loss of its message."""
    for row, blame in zip(rows.tolist(), blames(facts, rows), strict=True):
        for fault in blame.faults:
            yield row, fault, blame


def _measure_loss(facts: Facts, fault: Window | None, missing: _MissingSends) -> Loss:
    """Return how many messages one fault lost, how old the oldest was, and how many were acknowledged during the fault.
    `fault` is None for the messages that no fault explains."""
    lost_sends = np.array(missing.promised, dtype=np.int64)
    acked_ns = facts.history.events.time[facts.history.sends.returned[lost_sends]]
    if fault is None:
        fault_id = UNATTRIBUTED
        oldest_age_s = (0.0, 0.0)
        acked_during_ns = acked_ns[:0]
    else:
        fault_id = fault.id
        oldest_age_s = _oldest_age_s(acked_ns, fault)
        acked_during_ns = acked_ns[acked_ns >= fault.inject_end]
    blamed_faults = {name for blame in missing.blames for name in blame.faults}
    is_proven = not missing.blames or any(blame.is_proven for blame in missing.blames)
    return Loss(
        fault=fault_id,
        promised=len(lost_sends),
        weak=len(missing.weak),
        undecided=len(missing.undecided),
        age=oldest_age_s,
        acked_during=len(acked_during_ns),
        acked_during_span=_first_and_last_s(acked_during_ns),
        longest_run=_longest_run(facts, lost_sends),
        shared_with=tuple(sorted(blamed_faults - {fault_id})),
        is_proven=is_proven,
    )


def _oldest_age_s(acked_ns: Int, fault: Window) -> tuple[float, float]:
    """Return how old the oldest acknowledgement was when the injection of a fault began, and when it ended."""
    before_fault = acked_ns[acked_ns < fault.inject_end]
    if not len(before_fault):
        return 0.0, 0.0
    oldest = int(before_fault.min())
    return max(0, fault.inject_begin - oldest) / 1e9, (fault.inject_end - oldest) / 1e9


def _first_and_last_s(times_ns: Int) -> tuple[float, float] | None:
    if not len(times_ns):
        return None
    return int(times_ns.min()) / 1e9, int(times_ns.max()) / 1e9


def _longest_run(facts: Facts, lost: Int) -> int:
    """Return the length of the longest series of `lost` sends among the acknowledged sends of one queue, in the order
    of their offsets."""
    sends = facts.history.sends
    if not len(lost):
        return 0
    is_lost = np.zeros(len(sends), dtype=bool)
    is_lost[lost] = True
    acked = np.flatnonzero(facts.is_acknowledged_by_send & (sends.offset >= 0))
    in_log_order = acked[np.lexsort((sends.begin[acked], sends.offset[acked], sends.queue[acked]))]
    longest = 1
    length = 0
    previous_queue = -1
    for queue, was_lost in zip(sends.queue[in_log_order].tolist(), is_lost[in_log_order].tolist(), strict=True):
        if queue != previous_queue:
            length = 0
        length = length + 1 if was_lost else 0
        longest = max(longest, length)
        previous_queue = queue
    return longest


def check_loss(facts: Facts) -> Record:
    """Measure how many messages each fault lost and how old they were, and compare that with the plan's bounds."""
    findings = Findings(NAME, TITLE)
    measured = losses(facts)
    lost = facts.lost
    findings.counts["lost SEND_OK"] = len(lost.never_read_sends) + len(lost.read_then_lost_sends)
    findings.counts["lost weaker"] = len(lost.weak)
    findings.counts["undecided SEND_OK"] = len(lost.undecided)
    findings.details["losses"] = [loss.to_json() for loss in measured]
    findings.details["taken over"] = _leader_changes_with_loss(facts)
    promise = facts.history.meta.words.an_acknowledgement
    findings.details["promise"] = f"only {promise} is a promise; acknowledged-survive decides whether one was broken"
    for loss in measured:
        _judge_loss(facts, findings, loss)
    _doubt_incomplete_drain(facts, findings)
    return findings.record()


def _judge_loss(facts: Facts, findings: Findings, loss: Loss) -> None:
    """Record the number and the age of one fault's lost messages as intervals, and compare them with their bounds."""
    bounds = facts.history.meta.bounds
    most_lost = loss.promised + loss.undecided
    least_age_s, most_age_s = loss.age
    findings.metrics[f"RPO {loss.fault} messages"] = (loss.promised, most_lost)
    findings.metrics[f"RPO {loss.fault} s"] = (round(least_age_s, 3), round(most_age_s, 3))
    _check_bound(facts, findings, loss, "rpo_count", lower=loss.promised, upper=most_lost, bound=bounds.rpo_count)
    _check_bound(facts, findings, loss, "rpo_s", lower=least_age_s, upper=most_age_s, bound=bounds.rpo_s)
    _check_bound(facts, findings, loss, "lost_weak", lower=loss.weak, upper=loss.weak, bound=bounds.lost_weak)


def _doubt_incomplete_drain(facts: Facts, findings: Findings) -> None:
    """Make the check undecided if the drain did not read enough to tell how many messages are lost."""
    lost = facts.lost
    if facts.history.meta.bounds.lost_weak is not None and len(lost.weak_undecided):
        findings.doubt(
            f"{len(lost.weak_undecided)} messages with a weaker status are missing, and the drain proves nothing"
        )
    used_queues = np.unique(facts.send_queue[facts.is_acknowledged_by_send])
    undecided_queues = [
        queue for queue in used_queues.tolist() if queue >= 0 and not facts.drain.is_conclusive_by_queue[queue]
    ]
    if len(lost.undecided):
        text = f"{len(lost.undecided)} acknowledged messages are missing where the drain proves nothing"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)
    elif undecided_queues:
        text = f"{len(undecided_queues)} of {len(used_queues)} queues were not drained so that loss could be decided"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)


_DESCRIPTION_OF_BOUND: Final = {
    "rpo_count": "messages {acknowledged} that it lost",
    "rpo_s": "seconds that the oldest acknowledgement it lost was old when it struck",
    "lost_weak": "messages answered with a weaker status that it lost",
}


def _leader_changes_with_loss(facts: Facts) -> list[dict[str, Any]]:
    """Return a table row for each change of leader that lost messages, ordered by group and term."""
    lost_sends = np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends, facts.lost.weak])
    lost_by_change: Counter[Cause] = Counter()
    weakly_acked_by_change: Counter[Cause] = Counter()
    for row, cause, blame in zip(lost_sends, loss_causes(facts, lost_sends), blames(facts, lost_sends), strict=True):
        is_leader_change = cause.at is not None
        if is_leader_change:
            change = replace(cause, fault=blame.faults[-1])
            lost_by_change[change] += 1
            weakly_acked_by_change[change] += int(facts.weak[row])
    changes = sorted(lost_by_change, key=lambda change: (change.group, change.term or 0))
    return [_change_row(change, lost_by_change[change], weakly_acked_by_change[change]) for change in changes]


def _change_row(change: Cause, lost: int, lost_weak: int) -> dict[str, Any]:
    """Return a change of leader as JSON values. Of the `lost` messages, `lost_weak` had no full acknowledgement."""
    return {
        "group": change.group,
        "term": change.term,
        "at": [round(time_ns / 1e9, 3) for time_ns in change.at or ()],
        "fault": change.fault,
        "lost": lost,
        "weaker": lost_weak,
    }


def _check_bound(
    facts: Facts, findings: Findings, loss: Loss, bound_name: str, lower: float, upper: float, bound: float | None
) -> None:
    """Compare a measured value with its bound in the plan: proven above it is a violation, possibly above it is
    undecided."""
    if bound is None or upper <= bound:
        return
    proven = lower > bound
    measured = f"{lower:g}" if lower == upper else f"between {lower:g} and {upper:g}"
    subject = _DESCRIPTION_OF_BOUND[bound_name].format(acknowledged=facts.history.meta.words.acknowledged)
    text = f"fault {loss.fault}: {subject}: {measured}, allowed are {bound:g} ({bound_name})"
    severity = Severity.VIOLATION if proven else Severity.UNDECIDED
    findings.found(Anomaly("rpo-exceeded", severity, text, fault=loss.fault))


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_loss,
    question="How many messages did each fault destroy, and how old were they (RPO)?",
    runs="required",
    is_required=True,
    after_restart=AfterRestart.ALWAYS,
    findings={"rpo-exceeded": "The loss is larger than the bound `rpo_count`, `rpo_s` or `lost_weak`."},
)
