"""The check loss-per-fault: counts the messages that each fault has lost, and how old they were (the RPO).

The check only measures: whether a loss is a violation is decided by acknowledged-survive (a lost SEND_OK always is). A
limit in the test plan turns a measured value into a violation. A lost message counts for every fault that its loss
took. The check itself knows only the totals; `checkers.explanation.losses.loss_faults` repeats it with the faults that
the explanation blames.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby
from math import ceil
from typing import Any, Final

import numpy as np

from checkers.checks.declaration import AfterRestart, Checker
from checkers.checks.messages.missing_sends import doubt_undrained_queues, proven_lost_sends
from checkers.declarations.check_names import CheckCode
from checkers.facts.causes.loss_causes import UNATTRIBUTED, Blame, Cause, loss_causes
from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.columns import Int
from checkers.results.reasons import ReasonKind
from checkers.results.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.LOSS_PER_FAULT
TITLE: Final = "data lost per fault"

Blames = Callable[[Int], Sequence[Blame]]
"""Returns for each of some rows of `Sends` the faults that have cost its message."""


@dataclass(frozen=True, slots=True)
class Loss:
    """What one fault cost, with times in seconds. `age` is how old the oldest lost acknowledgement was when the
    fault took effect. `shared_with` has the other faults blamed for these losses. Without `is_proven`, the fault is
    only the nearest in time to all of them. `example` is the value of one acknowledged message that was lost."""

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
    example: str = ""

    def to_json(self) -> dict[str, Any]:
        """Return one fault's losses as a row of the report. The `rpo_` entries are intervals: [at least, at most]."""
        lost_count_during_fault = self.acked_during
        return {
            "fault": self.fault,
            "lost SEND_OK": self.promised,  # fully acknowledged messages
            "lost weaker": self.weak,  # those with a weaker answer, such as a flush timeout
            "rpo_count": list(self.lost_count_range),
            "rpo_time": _rounded_to_ms(self.age),  # of the oldest lost message when the fault struck
            "acked_during_lost": lost_count_during_fault,  # how many were acknowledged after it struck
            "acked_during": _rounded_to_ms(self.acked_during_span),  # the times of the first and the last of those
            "longest_run": self.longest_run,  # of consecutive lost messages
            "shared_with": list(self.shared_with),  # other faults with a part in the loss
            "proven": self.is_proven,  # False if the fault is merely the nearest in time
        }

    @property
    def lost_count_range(self) -> tuple[int, int]:
        """The least and the most acknowledged messages lost: the proven losses, and those plus the undecided ones."""
        return self.promised, self.promised + self.undecided


def _rounded_to_ms(interval_s: tuple[float, float] | None) -> list[float] | None:
    """Round both ends of an interval of seconds to milliseconds."""
    return None if interval_s is None else [round(seconds, 3) for seconds in interval_s]


@dataclass(slots=True)
class _MissingSends:
    """The rows of `Sends` whose messages are missing after one fault, and why the fault is blamed for them."""

    acknowledged: list[int] = field(default_factory=list)
    weakly_acknowledged: list[int] = field(default_factory=list)
    undecided: list[int] = field(default_factory=list)
    blames: set[Blame] = field(default_factory=set)

    def is_cause_proven(self) -> bool:
        """Tell whether the fault provably caused one of the losses. True if there is no loss to explain."""
        return not self.blames or any(blame.is_proven for blame in self.blames)

    def other_blamed_faults(self, fault_id: str) -> tuple[str, ...]:
        """Return the sorted ids of the other faults that had a part in these losses."""
        blamed = {name for blame in self.blames for name in blame.faults}
        return tuple(sorted(blamed - {fault_id}))


def losses(facts: Facts, blames: Blames) -> list[Loss]:
    """Return a summary of the lost messages for each fault. Losses that no fault explains come last."""
    missing = _missing_by_fault(facts, blames)  # a defaultdict: empty for a fault that lost nothing
    faults_by_id = {fault.id: fault for fault in facts.faults}
    unattributed_ids = missing.keys() - faults_by_id.keys()  # the placeholder id for "no fault", if it is used
    fault_ids = [*faults_by_id, *unattributed_ids]
    return [_measure_loss(facts, faults_by_id.get(fault_id), missing[fault_id]) for fault_id in fault_ids]


def _missing_by_fault(facts: Facts, blames: Blames) -> defaultdict[str, _MissingSends]:
    """Group the sends of missing messages by the id of each fault that is blamed for them.

    Each fault gets three lists: lost after a full acknowledgement, lost after a weaker answer, and possibly lost.
    """
    lost = facts.lost
    missing: defaultdict[str, _MissingSends] = defaultdict(_MissingSends)
    for row, fault, blame in _blamed_faults(blames, np.concatenate([lost.never_read_sends, lost.read_then_lost_sends])):
        missing[fault].acknowledged.append(row)
        missing[fault].blames.add(blame)
    for row, fault, blame in _blamed_faults(blames, lost.weak):
        missing[fault].weakly_acknowledged.append(row)
        missing[fault].blames.add(blame)
    for row, fault, blame in _blamed_faults(blames, lost.undecided):
        missing[fault].undecided.append(row)
        missing[fault].blames.add(blame)
    return missing


def _blamed_faults(blames: Blames, rows: Int) -> Iterator[tuple[int, str, Blame]]:
    """Yield each of these rows of `Sends` once for every fault that is blamed for the loss of its message."""
    for row, blame in zip(rows.tolist(), blames(rows), strict=True):
        for fault in blame.faults:
            yield row, fault, blame


def _measure_loss(facts: Facts, fault: RecordedFault | None, missing: _MissingSends) -> Loss:
    """Summarize the messages that are missing after one fault. `fault` is None for those that no fault explains."""
    fault_id = fault.id if fault else UNATTRIBUTED
    lost_sends = np.array(missing.acknowledged, dtype=np.int64)
    acked_ns = facts.history.events.time[facts.history.sends.returned[lost_sends]]
    acked_after_fault_ns = acked_ns[acked_ns >= fault.inject_end] if fault else np.empty(0, np.int64)
    return Loss(
        fault=fault_id,
        promised=len(missing.acknowledged),  # lost after a full acknowledgement
        weak=len(missing.weakly_acknowledged),  # lost after a weaker answer, such as a flush timeout
        undecided=len(missing.undecided),
        age=_oldest_age_s(acked_ns, fault) if fault else (0.0, 0.0),  # (at least, at most)
        acked_during=len(acked_after_fault_ns),
        acked_during_span=_first_and_last_s(acked_after_fault_ns),
        longest_run=_most_consecutive_losses(facts, lost_sends),  # of consecutive lost messages
        shared_with=missing.other_blamed_faults(fault_id),
        is_proven=missing.is_cause_proven(),
        example=facts.history.values[facts.history.sends.value[lost_sends[0]]] if len(lost_sends) else "",
    )


def _oldest_age_s(acked_ns: Int, fault: RecordedFault) -> tuple[float, float]:
    """Return (at least, at most) how old the oldest acknowledgement was when a fault struck; zeros if all came later.

    It is a range because the fault struck at some time between the begin and the end of its injection.
    """
    before_fault = acked_ns[acked_ns < fault.inject_end]
    if not len(before_fault):
        return 0.0, 0.0
    oldest = int(before_fault.min())
    return max(0, fault.inject_begin - oldest) / 1e9, (fault.inject_end - oldest) / 1e9


def _first_and_last_s(times_ns: Int) -> tuple[float, float] | None:
    """Return the earliest and the latest of these times in seconds, or None if there are none."""
    if not len(times_ns):
        return None
    return int(times_ns.min()) / 1e9, int(times_ns.max()) / 1e9


def _most_consecutive_losses(facts: Facts, lost: Int) -> int:
    """Return the most consecutive acknowledged messages that one queue lost. `lost` has indices of sends."""
    if not len(lost):
        return 0
    rows = _acknowledged_in_log_order(facts)
    queue_and_loss = zip(facts.history.sends.queue[rows].tolist(), np.isin(rows, lost).tolist(), strict=True)
    lengths = [len(list(series)) for (_queue, is_lost), series in groupby(queue_and_loss) if is_lost]
    return max(lengths, default=1)  # a lost send without a known offset is a series of one


def _acknowledged_in_log_order(facts: Facts) -> Int:
    """Return the rows of the acknowledged sends with a known offset, sorted by queue, offset and begin."""
    sends = facts.history.sends
    rows: Int = np.flatnonzero(facts.is_acknowledged_by_send & (sends.offset >= 0))
    order: Int = np.lexsort((sends.begin[rows], sends.offset[rows], sends.queue[rows]))
    return rows[order]


def check_loss(facts: Facts, blames: Blames | None = None) -> Record:
    """Count the missing messages, and compare them with the plan's bounds. With `blames`, measure how many messages
    each fault lost and how old they were."""
    findings = Findings(NAME, TITLE)
    _record_totals(facts, findings)
    if blames is None:
        _judge_totals(facts, findings)
    else:
        _judge_faults(facts, findings, blames)
    _report_incomplete_final_read(facts, findings)
    return findings.record()


def _record_totals(facts: Facts, findings: Findings) -> None:
    """Count the run's missing messages: lost after a full acknowledgement, lost after a weaker one, and undecided."""
    lost = facts.lost
    findings.counts["lost SEND_OK"] = len(lost.never_read_sends) + len(lost.read_then_lost_sends)
    findings.counts["lost weaker"] = len(lost.weak)
    findings.counts["undecided SEND_OK"] = len(lost.undecided)


def _judge_totals(facts: Facts, findings: Findings) -> None:
    """Check the plan's limits as far as that is possible without knowing which fault lost which message.

    No fault lost more than all together. The worst lost at least an equal share, where "no fault" has a share, too.
    """
    lost = facts.lost
    bounds = facts.history.meta.bounds
    rows = np.concatenate([lost.never_read_sends, lost.read_then_lost_sends])
    total = _measure_loss(facts, None, _MissingSends(rows.tolist(), lost.weak.tolist(), lost.undecided.tolist()))
    shares = len(facts.faults) + 1
    least_lost, most_lost = total.lost_count_range
    most_age_s = int(facts.history.events.time.max()) / 1e9 if least_lost else 0.0
    _check_bound(facts, findings, total, "rpo_count", ceil(least_lost / shares), most_lost, bounds.rpo_count)
    _check_bound(facts, findings, total, "rpo_s", 0.0, most_age_s, bounds.rpo_s)
    _check_bound(facts, findings, total, "lost_weak", ceil(total.weak / shares), total.weak, bounds.lost_weak)


def _judge_faults(facts: Facts, findings: Findings, blames: Blames) -> None:
    """Judge the loss of each fault. Store the losses by fault and by change of leader, and a remark that names the
    check which judges losses."""
    loss_per_fault = losses(facts, blames)
    for loss in loss_per_fault:
        _judge_loss(facts, findings, loss)
    findings.details["losses"] = [loss.to_json() for loss in loss_per_fault]
    findings.details["taken over"] = _leader_changes_with_loss(facts, blames)
    ack_name = facts.history.meta.observed_words.an_acknowledgement
    findings.details["promise"] = f"only {ack_name} is a promise; acknowledged-survive decides whether one was broken"


def _judge_loss(facts: Facts, findings: Findings, loss: Loss) -> None:
    """Record how many messages one fault lost and how old they were (RPO), and check the test plan's limits on that."""
    bounds = facts.history.meta.bounds
    least_lost, most_lost = loss.lost_count_range
    least_age_s, most_age_s = loss.age
    findings.metrics[f"RPO {loss.fault} messages"] = (least_lost, most_lost)
    findings.metrics[f"RPO {loss.fault} s"] = (round(least_age_s, 3), round(most_age_s, 3))
    _check_bound(facts, findings, loss, "rpo_count", lower=least_lost, upper=most_lost, bound=bounds.rpo_count)
    _check_bound(facts, findings, loss, "rpo_s", lower=least_age_s, upper=most_age_s, bound=bounds.rpo_s)
    weak_count = loss.weak  # lost after less than a full acknowledgement
    _check_bound(facts, findings, loss, "lost_weak", lower=weak_count, upper=weak_count, bound=bounds.lost_weak)


def _report_incomplete_final_read(facts: Facts, findings: Findings) -> None:
    """Make the check undecided (`doubt`) if the final read (the drain) was too incomplete to count the losses.

    The reason gives the number of possibly lost messages or, if there are none, of incompletely read queues.
    """
    _doubt_weak_losses(facts, findings)  # for messages with less than a full acknowledgement
    missing_count = len(facts.lost.undecided)
    if missing_count:
        text = f"{missing_count} acknowledged messages are missing where the final read proves nothing"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)
    else:
        doubt_undrained_queues(facts, findings)


def _doubt_weak_losses(facts: Facts, findings: Findings) -> None:
    """Make the check undecided (`doubt`) if the test plan's limit `lost_weak` cannot be verified.

    It limits the losses after a weak answer, such as a flush timeout. Such messages that an incomplete final read (the
    drain) lacks may or may not be lost.
    """
    has_limit = facts.history.meta.bounds.lost_weak is not None
    missing_count = len(facts.lost.weak_undecided)
    if has_limit and missing_count:
        findings.doubt(f"{missing_count} messages with a weaker status are missing, and the final read proves nothing")


_DESCRIPTION_OF_BOUND: Final = {
    "rpo_count": "messages {acknowledged} that it lost",
    "rpo_s": "seconds that the oldest acknowledgement it lost was old when it struck",
    "lost_weak": "messages answered with a weaker status that it lost",
}


def _leader_changes_with_loss(facts: Facts, blames: Blames) -> list[dict[str, Any]]:
    """Return a table row for each change of leader that lost messages, ordered by group and term."""
    lost: Counter[Cause] = Counter()
    weakly_acknowledged: Counter[Cause] = Counter()
    for send_row, change in _sends_lost_by_leader_change(facts, blames):
        lost[change] += 1
        weakly_acknowledged[change] += int(facts.weak[send_row])
    changes = sorted(lost, key=lambda change: (change.group, change.term or 0))
    return [_leader_change_row(change, lost[change], weakly_acknowledged[change]) for change in changes]


def _sends_lost_by_leader_change(facts: Facts, blames: Blames) -> Iterator[tuple[int, Cause]]:
    """Yield (index of the send, change of leader) for each message that was lost in a change of leader.

    `cause` says how a message was lost, and `blame` lists the faults involved. The report has room for one fault per
    change, so the change gets the last one.
    """
    rows = proven_lost_sends(facts)
    for row, cause, blame in zip(rows.tolist(), loss_causes(facts, rows), blames(rows), strict=True):
        if cause.at is not None:  # only a change of leader has a time
            yield row, replace(cause, fault=blame.faults[-1])


def _leader_change_row(change: Cause, lost: int, lost_weak: int) -> dict[str, Any]:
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
    """Report a measure of a fault's loss that exceeds the test plan's limit (`bound`; None for no limit).

    The measure lies between `lower` and `upper`. If only `upper` exceeds the limit, the finding is undecided.
    """
    if bound is None or upper <= bound:
        return
    proven = lower > bound
    measured = f"{lower:g}" if lower == upper else f"between {lower:g} and {upper:g}"
    subject = _DESCRIPTION_OF_BOUND[bound_name].format(acknowledged=facts.history.meta.observed_words.acknowledged)
    text = f"fault {loss.fault}: {subject}: {measured}, allowed are {bound:g} ({bound_name})"
    severity = Severity.VIOLATION if proven else Severity.UNDECIDED
    # A limit of 0 only forbids a loss. Its finding names a lost message, and thus counts as a consequence of that loss.
    values = (loss.example,) if proven and bound == 0 and bound_name != "lost_weak" else ()
    findings.found(Anomaly("rpo-exceeded", severity, text, values=values, fault=loss.fault))


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_loss,
    question="How many messages did each fault destroy, and how old were they (RPO)?",
    runs="required",
    is_required=True,
    after_restart=AfterRestart.ALWAYS,
    findings={"rpo-exceeded": "The loss is larger than the bound `rpo_count`, `rpo_s` or `lost_weak`."},
    phrases={"rpo-exceeded": "loss above its bound"},
)
