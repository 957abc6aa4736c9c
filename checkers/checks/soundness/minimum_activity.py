"""Checks that enough happened in a run to judge it, such as enough acknowledged sends before and after the faults.

Each such threshold is called a gate, and a test plan sets it in `[judge.gates]`. The check history-sound leaves a run
undecided if it misses one.
"""

from collections import Counter
from collections.abc import Iterator
from typing import Final, Protocol

import numpy as np

from checkers.checks.soundness.scattered_timeouts import scattered_timeout_exemptions
from checkers.checks.soundness.unanswered_operations import (
    unanswered_outside_faults,
)
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.faults.group_changes import added_at, is_removed
from checkers.facts.faults.nemesis_events import wanted_faults
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.queues.subscriptions import queues_of_topic, required_sends
from checkers.facts.service.client_waits import ClientWaits
from checkers.facts.service.served_writes import FaultSuccesses
from checkers.history.calls import calls_of_load
from checkers.history.columns import DRAIN, NEVER, OK, History, Int, Mask, mask_of
from checkers.results.verdict import Anomaly, Findings, Severity

INSUFFICIENT_ACTIVITY: Final = "insufficient-activity"


def check_activity(facts: Facts, findings: Findings) -> None:
    """Apply all gates: the thresholds, such as a number of acknowledged sends, that a run must meet to be judged."""

    def require(name: str, actual: float, required: float, *, at_most: bool = False, message: str) -> None:
        """Record whether a figure meets its threshold, and add an undecided finding with `message` if it does not."""
        met = actual <= required if at_most else actual >= required
        findings.details.setdefault("gates", []).append(
            {"gate": name, "actual": round(float(actual), 4), "required": required, "met": met}
        )
        if not met:
            findings.found(Anomaly(INSUFFICIENT_ACTIVITY, Severity.UNDECIDED, message))

    if facts.history.meta.traits.sends_messages:
        _require_messages(facts, require)
    else:
        _require_calls(facts, require)
    _require_attempts(facts, require)
    _require_answers(facts, require)
    findings.excuses += scattered_timeout_exemptions(facts)
    _require_planned_faults(facts, require)


def _require_answers(facts: Facts, require: _ThresholdCheck) -> None:
    """Require that only a small share of the operations outside all faults has an unknown outcome."""
    thresholds = facts.history.meta.gate_values()
    unanswered, total = unanswered_outside_faults(facts)
    unknown_count = len(unanswered)
    ratio = unknown_count / total if total else 0.0
    require(
        "info_ratio", ratio, thresholds.info_ratio, at_most=True,
        message=f"{unknown_count} of {total} operations outside all faults had an unknown outcome ({ratio:.1%}); "
        f"at most {thresholds.info_ratio:.0%} may",
    )  # fmt: skip


def _require_planned_faults(facts: Facts, require: _ThresholdCheck) -> None:
    """Require as many proven faults of each kind as the plan asked for."""
    proven = _count_proven_steps(facts)
    for kind, wanted in sorted(wanted_faults(facts.history).items()):
        message = f"the plan asked for {wanted} × {kind}, proven are {proven[kind]}"
        require(f"fault {kind}", actual=proven[kind], required=wanted, message=message)


def _count_proven_steps(facts: Facts) -> Counter[str]:
    """Count the proven faults and idle steps, both by kind (`partition:halves`) and by family (`partition`)."""
    counts: Counter[str] = Counter()
    for step in (*facts.faults, *facts.idle.steps):
        if step.is_injection_proven:
            counts.update({step.kind, step.family})  # a set, since the two may be equal
    return counts


def _count_delivered_messages(history: History) -> int:
    """Count the distinct messages that readers and consumers got, apart from the final read (drain)."""
    entries = history.entries
    reads = history.reads
    is_from_drain = reads.kind[entries.read] == DRAIN  # for each message that a read returned
    is_from_drain &= not history.meta.traits.from_programs  # there the lab's reading is the only reader
    delivered_values = entries.value[~is_from_drain & (entries.value >= 0)]
    return int(np.count_nonzero(mask_of(delivered_values, len(history.values))))


def last_change(facts: Facts) -> int | None:
    """Return when the last fault ended: at its healing or, if it is permanent, at its injection. None without faults.

    Faults that were healed only after the load do not count.
    """
    ends = [
        fault.heal_end if fault.heal_seen else fault.inject_end
        for fault in facts.faults
        if fault.permanent or (fault.heal_seen and fault.heal_begin < facts.span.load_end)
    ]
    return max(ends, default=None)


def send_groups(facts: Facts) -> Int:
    """Return for each send the number of its broker group in the sorted list of configured groups (-1: none)."""
    names = sorted(facts.history.meta.groups)
    number_by_name = {name: number for number, name in enumerate(names)}
    group_name_by_queue = [split_queue(queue).group for queue in facts.history.queues]
    group_number_by_queue = np.array([number_by_name.get(group, -1) for group in group_name_by_queue], dtype=np.int64)
    if not len(group_number_by_queue):
        return np.full(len(facts.send_queue), -1, dtype=np.int64)
    return np.where(facts.send_queue >= 0, group_number_by_queue[facts.send_queue], -1)


def warm_up_end(facts: Facts) -> int:
    """Return when the warm-up ended: at the first fault after the load's first message, or NEVER without one.

    Earlier faults are skipped, and so is any fault that begins while a skipped one is still active.
    """
    skipped_faults_end = -1
    for fault in facts.faults:  # in the order of injection
        if fault.inject_begin >= max(facts.idle.first_load, skipped_faults_end):
            return fault.inject_begin
        skipped_faults_end = max(skipped_faults_end, fault.heal_end if fault.heal_seen else fault.inject_end)
    return int(NEVER)


def recovers_while_idle(facts: Facts) -> bool:
    """Tell whether the producers were paused from the last fault's end on, so that no send can show the recovery."""
    last_fault_end = last_change(facts)
    # `idle.fills` tells whether the producers' pauses cover a span.
    return last_fault_end is not None and facts.idle.fills(last_fault_end, facts.span.load_end)


class _ThresholdCheck(Protocol):
    def __call__(self, name: str, actual: float, required: float, *, at_most: bool = False, message: str) -> None: ...


def _require_messages(facts: Facts, require: _ThresholdCheck) -> None:
    """Require enough acknowledged and delivered messages to judge the run: in all, for each group and topic, and around
    the faults. `require` reports each figure that is too low."""
    history = facts.history
    minimums = history.meta.gate_values()
    is_acknowledged = facts.is_acknowledged_by_send & history.sends.is_from_workload
    total = int(np.count_nonzero(is_acknowledged))
    require(
        "send_ok",
        total,
        minimums.send_ok,
        message=f"only {total} sends were {history.meta.observed_words.acknowledged}; {minimums.send_ok:g} are needed",
    )
    delivered = _count_delivered_messages(history)
    require(
        "deliveries", delivered, minimums.deliveries,
        message=f"only {delivered} messages were delivered to readers; {minimums.deliveries:g} are needed",
    )  # fmt: skip
    _require_send_to_each_group(facts, is_acknowledged, require)
    _require_send_to_each_topic(facts, is_acknowledged, require)
    _require_sends_around_faults(facts, is_acknowledged, require)


def _require_send_to_each_group(facts: Facts, is_acknowledged: Mask, require: _ThresholdCheck) -> None:
    """Require an acknowledged send to each broker group that should get a share of the load."""
    meta = facts.history.meta
    if meta.traits.from_programs:  # a program's output does not say which group stored a message
        return
    for group, sent_at in _send_times_by_group(facts, is_acknowledged):
        required = required_sends(meta, group, _minimum_per_destination(facts))
        message = f"no send to {group} was {meta.observed_words.acknowledged}, so the run shows nothing of it"
        require(f"send_ok {group}", actual=len(sent_at), required=required, message=message)


def _minimum_per_destination(facts: Facts) -> float:
    """Return how many acknowledged sends each group or topic needs: one, unless the whole run needs none."""
    return min(1, facts.history.meta.gate_values().send_ok)


def _send_times_by_group(facts: Facts, is_wanted: Mask) -> Iterator[tuple[str, Int]]:
    """Yield the name of each broker group, with the times at which the wanted sends to it began. Those of the
    user's programs name no group, and count for each."""
    history = facts.history
    sent_at = history.events.time[history.sends.invoked]
    group_number_by_send = send_groups(facts)  # positions among the sorted names
    for number, group in enumerate(sorted(history.meta.groups)):
        yield group, sent_at[is_wanted & ((group_number_by_send == number) | history.meta.traits.from_programs)]


def _require_send_to_each_topic(facts: Facts, is_acknowledged: Mask, require: _ThresholdCheck) -> None:
    """Require an acknowledged send to each topic, if the load has several."""
    meta = facts.history.meta
    if not meta.traits.routes:  # a single topic
        return
    for topic in meta.traits.routes.topic_names:
        is_to_topic = np.isin(facts.send_queue, queues_of_topic(facts.history, topic))
        count = int(np.count_nonzero(is_acknowledged & is_to_topic))
        message = f"no send to {topic} was {meta.observed_words.acknowledged}, so the run shows nothing of it"
        require(f"send_ok {topic}", actual=count, required=_minimum_per_destination(facts), message=message)


def _require_sends_around_faults(facts: Facts, is_acknowledged: Mask, require: _ThresholdCheck) -> None:
    """Require enough acknowledged sends to each group before the first fault and, if load follows, after the last."""
    if not facts.faults:
        return
    last_fault_end = last_change(facts)
    does_load_follow = not recovers_while_idle(facts)
    for group, sent_at in _send_times_by_group(facts, is_acknowledged):
        _require_sends_before_faults(facts, group, sent_at, require)
        if last_fault_end is not None and does_load_follow and not is_removed(facts, group):
            _require_sends_after_faults(facts, group, sent_at, last_fault_end, require)


def _require_sends_before_faults(facts: Facts, group: str, sent_at: Int, require: _ThresholdCheck) -> None:
    """Require that enough of a group's acknowledged sends, which began at `sent_at`, came before the first fault.

    `require` reports a count that is below its minimum. "warm_send_ok" is the name of this configurable minimum.
    """
    meta = facts.history.meta
    count, period_text = _count_warm_up_sends(facts, group, sent_at)
    minimum = required_sends(meta, group, meta.gate_values().warm_send_ok)
    message = (
        f"{period_text} only {count} sends to {group} were {meta.observed_words.acknowledged}; {minimum:g} are needed"
    )
    require(f"warm_send_ok {group}", actual=count, required=minimum, message=message)


def _count_warm_up_sends(facts: Facts, group: str, sent_at: Int) -> tuple[int, str]:
    """Count a group's sends before the first fault, and name that period. For a group added later, all sends count."""
    if added_at(facts, group) > 0:
        return len(sent_at), "after its addition"
    first_fault_at = warm_up_end(facts)
    period = "in all" if first_fault_at == NEVER else "before the first fault"
    return int(np.count_nonzero(sent_at < first_fault_at)), period


def _require_sends_after_faults(
    facts: Facts, group: str, sent_at: Int, last_fault_end: int, require: _ThresholdCheck
) -> None:
    """Require that enough of a group's acknowledged sends, which began at `sent_at`, came after the last fault."""
    meta = facts.history.meta
    count = int(np.count_nonzero((sent_at > last_fault_end) & (sent_at <= facts.span.load_end)))
    required = required_sends(meta, group, meta.gate_values().recovered_send_ok)
    message = (
        f"after the last fault was over only {count} sends to {group} were {meta.observed_words.acknowledged}; "
        f"{required:g} are needed"
    )
    require(f"recovered_send_ok {group}", count, required, message=message)


def _require_calls(facts: Facts, require: _ThresholdCheck) -> None:
    """Require enough successful writes and reads in a workload of calls, such as those of a key-value store."""
    history = facts.history
    writes = history.sends.invoked[facts.is_acknowledged_by_send]  # writes are recorded as sends
    _require_count(
        require, "send_ok", len(writes), required=history.meta.gate_values().send_ok, what="writes succeeded"
    )
    _require_successful_reads(history, require)
    if facts.faults:
        _require_writes_around_faults(facts, history.events.time[writes], require)


def _require_successful_reads(history: History, require: _ThresholdCheck) -> None:
    """Require that half of the reading calls succeeded, or as many as the setting `deliveries` if that is less."""
    reads = _indices_of_reading_calls(history)
    if not reads:
        return
    completions = history.events.partner[reads]  # -1 for a read that never ended
    outcomes = history.events.type[completions[completions >= 0]]
    required = min(history.meta.gate_values().deliveries, len(reads) // 2)
    _require_count(require, "deliveries", int(np.count_nonzero(outcomes == OK)), required, what="reads succeeded")


def _require_writes_around_faults(facts: Facts, written_at: Int, require: _ThresholdCheck) -> None:
    """Require enough successful writes before the first fault, during each fault, and after the last one.

    `written_at` has the start times of those writes. `require` reports each count that is below its minimum.
    """
    minimums = facts.history.meta.gate_values()
    before = int(np.count_nonzero(written_at < warm_up_end(facts)))  # the warm-up ends at the first fault
    _require_count(require, "warm_send_ok", before, minimums.warm_send_ok, "writes succeeded before the first fault")
    successes = FaultSuccesses(facts)
    for fault in _faults_under_load(facts):
        what = f"writes succeeded during {fault.kind} ({fault.id})"
        _require_count(require, f"ok_per_fault {fault.id}", successes.during(fault), minimums.ok_per_fault, what)
    last_fault_end = last_change(facts)
    if last_fault_end is not None and not recovers_while_idle(facts):  # paused clients cannot write
        after = int(np.count_nonzero(written_at > last_fault_end))
        _require_count(
            require, "recovered_send_ok", after, minimums.recovered_send_ok, "writes succeeded after the last fault"
        )


def _require_count(require: _ThresholdCheck, name: str, actual: int, required: float, what: str) -> None:
    """Have `require` report a count below `required`, with a message such as "only 3 reads succeeded; 10 are
    needed"."""
    require(name, actual, required, message=f"only {actual} {what}; {required:g} are needed")


def _indices_of_reading_calls(history: History) -> list[int]:
    """Return the event indices of the calls that only read, such as the `get` of a key-value workload."""
    model = history.meta.traits.model
    if not model:  # a workload of messages has no calls
        return []
    function_by_index = ((call.index, call.value[0]) for call in calls_of_load(history))
    return [index for index, function in function_by_index if function in model.reads]


def _faults_under_load(facts: Facts) -> list[RecordedFault]:
    """Return the faults of the cluster during which clients should have been active. Operators' commands are left out,
    since they may be over in an instant."""
    return [fault for fault in facts.cluster_faults if not facts.idle.contains(fault) and not fault.is_command]


def _require_attempts(facts: Facts, require: _ThresholdCheck) -> None:
    """Require that clients attempted enough operations during each fault."""
    if not facts.faults:
        return
    required = facts.history.meta.gate_values().attempts_per_fault
    noun = "sends" if facts.history.meta.traits.sends_messages else "operations"
    for fault, count in _attempts_by_fault(facts, required):
        message = f"only {count} {noun} were attempted while {fault.kind} ({fault.id}) lasted; {required:g} are needed"
        require(f"attempts_per_fault {fault.id}", actual=count, required=required, message=message)


def _attempts_by_fault(facts: Facts, required: float) -> Iterator[tuple[RecordedFault, int]]:
    """Yield each fault under load with the number of sends and reading calls that clients attempted during it.

    `required` is the minimum per fault. Below it, the sends that blocked clients could not begin are estimated.
    """
    waits = ClientWaits(facts)
    read_times = facts.history.events.time[_indices_of_reading_calls(facts.history)]
    for fault in _faults_under_load(facts):
        read_count = int(np.count_nonzero((read_times >= fault.inject_end) & (read_times <= fault.heal_begin)))
        yield fault, _count_attempted_sends(waits, fault, required) + read_count


def _count_attempted_sends(waits: ClientWaits, fault: RecordedFault, required: float) -> int:
    """Count the sends that clients made during a fault, or would have made.

    Clients that wait for answers cannot send. So a count below `required` is raised to the estimated number of
    prevented sends (`held_back`).
    """
    actual_count = waits.under_way(fault)
    return max(actual_count, waits.held_back(fault)) if actual_count < required else actual_count
