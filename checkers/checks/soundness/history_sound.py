"""The check history-sound: is the history well-formed, and did enough happen in it to judge the run?

Rules 1 to 6 (dense indices and monotonic time; completions match; one outstanding operation a process; nothing after an
unknown outcome; unique values; no values of another run) concern the evidence itself. If one is broken, the whole run
is unknown, whatever the other checks found. Then the *gates* demand a minimum of activity, such as 100 acknowledged
sends.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final, Protocol

import msgspec
import numpy as np

from checkers.checks.declaration import Checker
from checkers.checks.fault_exemptions import hits_only_bystanders
from checkers.checks.soundness.disturbed_runs import lack_of_load_text
from checkers.declarations.check_names import CheckCode
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.faults.command_effects import disturbing_steps
from checkers.facts.faults.confounders import end_of, faults_during
from checkers.facts.faults.crashes import CRASH, GROUP_CREATED, VANISHED, Crash, GroupCreation, Vanished
from checkers.facts.faults.fault_effects import DEGRADES
from checkers.facts.faults.fault_sizes import FaultSize
from checkers.facts.faults.group_changes import added_at, is_removed
from checkers.facts.faults.nemesis_events import wanted_faults
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.faults.restarts import FAILED_START, HANG, ROLL, FailedStart, Hang, Roll, recorded_values
from checkers.facts.machine.stalls import excused_ns, stalls_that_held_up_load
from checkers.facts.observations import Route
from checkers.facts.queues.subscriptions import queues_of_topic, required_sends
from checkers.facts.service.client_absences import disturbed
from checkers.facts.service.client_waits import ClientWaits
from checkers.facts.service.served_writes import FaultSuccesses
from checkers.facts.service.serving_conditions import merge_spans
from checkers.facts.serving.node_starts import exits, restarts
from checkers.history.builder import RULE_DENSE, RULE_KNOWN_RUN, RULE_ONE_OPEN, RULE_PAIRED, RULE_RETIRED, RULE_UNIQUE
from checkers.history.calls import CALL, calls_of_load
from checkers.history.columns import DRAIN, FAIL, INFO, INVOKE, NEVER, OK, TYPES, History, Int, Mask, Reads, mask_of
from checkers.history.event import SEND_OK, WEAK_STATUSES
from checkers.history.lab_events import SHORTAGE
from checkers.history.meta import GATE_NAMES
from checkers.results.exemptions import Exemption, ExemptionKind, span_s
from checkers.results.reasons import ReasonKind
from checkers.results.verdict import Anomaly, Findings, Record, Severity
from checkers.text.formatting import joined

NAME: Final = CheckCode.HISTORY_SOUND
TITLE: Final = "history and activity"
BROKEN_HISTORY: Final = "broken-history"
INSUFFICIENT_ACTIVITY: Final = "insufficient-activity"

KNOWN_OPERATIONS: Final = frozenset(
    {"send", "append", "poll", "read", "handle", "drain", "end", "commit", "fetch-offset", "add", "write", "cas"}
    | {"receive", "ack", "rollback"}
)
"""What clients do, by the names in checkers/history/README.md."""

LOAD_MARKS: Final = ("load-begin", "load-end")
MAX_EARLY_START_NS: Final = 1_000_000_000
"""Clients may begin this long before the mark of the load's beginning: they are started a moment before the lab
writes it."""
SILENCE_MARGIN_NS: Final = 10_000_000_000
"""This long before the end of the load there need not be a send, since the load ends only when the last answer has
come."""

_TEXT_BY_RULE: Final = {
    RULE_DENSE: "indices are dense and time never runs backwards",
    RULE_PAIRED: "every completion belongs to one open invocation",
    RULE_ONE_OPEN: "a process has at most one operation outstanding",
    RULE_RETIRED: "a process with an unknown outcome never acts again",
    RULE_UNIQUE: "no value is sent twice",
    RULE_KNOWN_RUN: "every value seen belongs to this run",
}
_TYPE_BY_EVENT_OF_HARM: Final[Mapping[str, type[msgspec.Struct]]] = {
    CRASH: Crash,
    FAILED_START: FailedStart,
    GROUP_CREATED: GroupCreation,
    HANG: Hang,
    ROLL: Roll,
    VANISHED: Vanished,
}
"""The lab's events that may be the only evidence of a violation."""


def is_broken(history: History) -> bool:
    """Tell whether a history breaks a rule of its format, is partly unreadable, or has unknown operations."""
    return bool(history.breach_counts) or history.damage is not None or bool(unknown_operations(history))


def unknown_operations(history: History) -> list[str]:
    """Return the names of the client operations in a history that no check knows.

    Such an operation may have changed the data, and a check would mistake that for a defect of the broker.
    """
    is_client_event = history.events.process >= 0
    event_counts = np.bincount(history.events.f[is_client_event], minlength=len(history.functions))
    performed = [name for name, count in zip(history.functions, event_counts, strict=True) if count]
    sends_messages = history.meta.traits.sends_messages
    known = KNOWN_OPERATIONS if sends_messages else {CALL}
    return [name for name in performed if name not in known]


def check_history_sound(facts: Facts) -> Record:
    """Check that the history is complete and consistent, and that enough happened in it to judge the run."""
    history = facts.history
    findings = Findings(NAME, TITLE)
    _report_broken_history(history, findings)
    _check_meta_event(history, findings)
    _check_events_of_harm(history, findings)
    _check_send_statuses(history, findings)
    _count_outcomes(history, findings)
    _count_failure_reasons(facts, findings)
    _check_activity(facts, findings)
    _check_run_finished(facts, findings)
    _check_load_marks(facts, findings)
    if lack_of_load := lack_of_load_text(facts):
        findings.doubt(lack_of_load)
    return findings.record()


def _report_broken_history(history: History, findings: Findings) -> None:
    """Report a history that is unreadable in part, breaks a rule of its format, or has unknown operations."""
    if history.damage is not None:
        findings.found(
            Anomaly(BROKEN_HISTORY, Severity.UNDECIDED, f"the history could not be read whole: {history.damage}")
        )
    for breach in history.breaches:
        rule = _TEXT_BY_RULE[breach.rule]
        text = f"rule {breach.rule} ({rule}): {breach.text}"
        ops = (breach.index,) if breach.index >= 0 else ()
        findings.found(Anomaly(BROKEN_HISTORY, Severity.UNDECIDED, text, ops=ops, core=ops))
    findings.more(BROKEN_HISTORY, Severity.UNDECIDED, sum(history.breach_counts.values()) - len(history.breaches))
    for name in unknown_operations(history):
        findings.found(
            Anomaly(BROKEN_HISTORY, Severity.UNDECIDED, f"clients performed {name} operations, which no check knows")
        )


def _check_meta_event(history: History, findings: Findings) -> None:
    """Make the check undecided (`doubt`) if the run's description, the `meta` event, is missing or repeated, or asks
    for something that no check knows."""
    for name in history.meta.unheld:  # requirements that are no longer enforced
        findings.doubt(f"the meta event asks for {name}, which no check enforces")
    for name in sorted(set(history.meta.gates) - set(GATE_NAMES)):  # a gate is a threshold, such as a minimum of sends
        findings.doubt(f"there is no gate {name}; there are {', '.join(GATE_NAMES)}")
    if unknown_abilities := history.meta.unknown_abilities_text():
        findings.doubt(unknown_abilities)
    if not history.has_meta:
        findings.doubt("there is no meta event: nothing says what the cluster promised")
    if extra_count := len(history.lab("meta")):  # this list omits the first meta event
        findings.doubt(f"there are {extra_count + 1} meta events, and only the first one counts")


def _check_events_of_harm(history: History, findings: Findings) -> None:
    """Make the check undecided if such an event is malformed, since the other checks leave it out."""
    for name, kind in _TYPE_BY_EVENT_OF_HARM.items():
        if count := len(history.lab(name)) - len(recorded_values(history, name, kind)):
            findings.doubt(f"{count} {name} events could not be read")


def _check_send_statuses(history: History, findings: Findings) -> None:
    """Make the check undecided (`doubt`) if sends have an unknown status, or SEND_OK without the outcome ok.

    Other checks would not count those sends as acknowledged, and so could miss their loss.
    """
    sends = history.sends
    for number, name in enumerate(history.statuses):
        has_status = sends.status == number
        if name == SEND_OK:
            if count := np.count_nonzero(has_status & (sends.type != OK)):
                findings.doubt(f"{count} sends were answered {SEND_OK} but are not recorded as ok")
        elif name not in WEAK_STATUSES and has_status.any():  # known statuses that promise no durability
            findings.doubt(f"{has_status.sum()} sends have the status {name}, and it is not known what that promises")


def _count_outcomes(history: History, findings: Findings) -> None:
    """Count the client operations by name and outcome, under keys such as "send ok"."""
    _, outcome_by_operation, function_by_operation = operations(history)
    for number, name in enumerate(history.functions):
        for kind in (OK, FAIL, INFO):  # INFO: the outcome is unknown
            count = int(np.count_nonzero((function_by_operation == number) & (outcome_by_operation == kind)))
            if count:
                findings.counts[f"{name} {TYPES[kind]}"] = count


def _check_activity(facts: Facts, findings: Findings) -> None:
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


def _check_run_finished(facts: Facts, findings: Findings) -> None:
    """Leave the check undecided if the final read of the queues (drain) did not end, or the load ended early."""
    if not facts.span.drained or "drain-end" not in facts.span.seen:
        text = "the history ends before its drain did: nothing can be concluded from what is missing"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)
    elif facts.span.interrupted:
        findings.details["interrupted"] = True
        text = "the run was cut short: what its plan had still to do was not seen"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)
    elif facts.history.lab(SHORTAGE):
        findings.doubt("the lab ended the load early, for lack of disk space or memory", ReasonKind.NOT_READ_BACK)


def _check_load_marks(facts: Facts, findings: Findings) -> None:
    """Leave the check undecided if the events that mark the load's begin and end are missing, or do not fit the times
    of the sends. Many checks judge only what lies between them."""
    missing = [mark for mark in LOAD_MARKS if mark not in facts.span.seen]
    if missing:
        text = f"the history does not mark {' and '.join(missing)}, so nobody knows what belongs to the load"
        ended_before_final_read = missing == ["load-end"]
        findings.doubt(text, ReasonKind.NOT_READ_BACK if ended_before_final_read else ReasonKind.UNDECIDED)
    else:
        _check_send_times(facts, findings)


def _check_send_times(facts: Facts, findings: Findings) -> None:
    """Leave the check undecided if sends began outside the load phase, or ceased long before its end."""
    sends = facts.history.sends
    sent_at = facts.history.events.time[sends.invoked[sends.is_from_workload]]
    is_outside = (sent_at < facts.span.load_begin - MAX_EARLY_START_NS) | (sent_at > facts.span.load_end)
    if is_outside.any():
        findings.doubt(f"{np.count_nonzero(is_outside)} sends began outside the load as the history marks it")
    _check_final_silence(facts, sent_at, findings)


def _check_final_silence(facts: Facts, sent_at: Int, findings: Findings) -> None:
    """Leave the check undecided if the producers stopped sending long before the load ended.

    They may be silent for two operation timeouts plus a margin. Planned pauses do not count.
    """
    meta = facts.history.meta
    are_sends_required = meta.gate_values().send_ok > 0  # the configured minimum of acknowledged sends
    silent_ns = facts.idle.non_idle_ns(begin=int(sent_at.max(initial=0)), end=facts.span.load_end)
    silent_ns -= excused_ns(facts, int(sent_at.max(initial=0)), facts.span.load_end)
    allowed_ns = 2 * meta.operation_timeout_ns + SILENCE_MARGIN_NS  # the load ends only with the last answer
    if are_sends_required and len(sent_at) and silent_ns > allowed_ns:
        findings.doubt(f"nobody sent anything in the last {silent_ns / 1e9:.1f} s of the load")


def _count_failure_reasons(facts: Facts, findings: Findings) -> None:
    """Record the 16 most frequent errors of failed sends, and of sends with an unknown outcome, with their counts."""
    sends = facts.history.sends
    has_error = (sends.returned >= 0) & (sends.error >= 0)
    for outcome in (FAIL, INFO):
        error_numbers, counts = np.unique(sends.error[has_error & (sends.type == outcome)], return_counts=True)
        names = [facts.history.errors[int(number)] for number in error_numbers]
        by_frequency = sorted(zip(names, counts.tolist(), strict=True), key=lambda pair: (-pair[1], pair[0]))
        if by_frequency:
            findings.details[f"send {TYPES[outcome]} causes"] = [[name, count] for name, count in by_frequency[:16]]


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


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_history_sound,
    question="Is the history complete, and did enough happen to judge the run?",
    runs="always",
    is_required=True,
    can_be_waived=False,
    findings={
        "broken-history": "Undecided: events are missing, out of order, unknown, or from another run.",
        "insufficient-activity": "Undecided: the run did not reach one of the gates in `[judge.gates]`.",
    },
    phrases={"broken-history": "damaged history", "insufficient-activity": "too little activity"},
)


# --- Finds sends that keep going unanswered during a fault too small to explain that.
#
# The gate `info_ratio` counts only operations outside faults. One series of unanswered sends is an outage, which other
# checks judge. What remains are unanswered sends that alternate with quick acknowledgements.


QUICK_SHARE_OF_TIMEOUT: Final = 0.5


def scattered_timeout_exemptions(facts: Facts) -> Iterator[Exemption]:
    """Yield an exemption without evidence if such sends exceed `info_ratio` while only small faults act."""
    small = [fault for fault in facts.cluster_faults if _is_small(facts, fault)]
    if not small:
        return
    history = facts.history
    invoked, rows = np.unique(history.sends.invoked, return_index=True)  # a batch counts once
    ended_at = end_times(history, invoked)
    is_load = history.sends.is_from_workload[rows]
    without_small = replace(facts, faults=tuple(fault for fault in facts.faults if fault not in small))
    is_counted = is_load & is_outside_faults(without_small, invoked, ended_at, is_load)
    is_counted &= ~is_outside_faults(facts, invoked, ended_at, is_load)
    sent_at = history.events.time[invoked[is_counted & _are_scattered(facts, rows, ended_at)]]
    total = np.count_nonzero(is_counted)
    if len(sent_at) < UNANSWERED_LEAST or len(sent_at) <= history.meta.gate_values().info_ratio * total:
        return
    first, last = int(sent_at[0]), int(sent_at[-1])
    suspects = faults_during(small, first, last) or small
    yield Exemption(
        kind=ExemptionKind.DEGRADED_NODE,
        source=joined([f"{fault.title} ({fault.id})" for fault in suspects], 3),
        harm=f"that sends kept going unanswered between quick answers (at least {len(sent_at):,} of {total:,})",
        evidence=(),
        steps=tuple(fault.id for fault in suspects),
        span_s=span_s(first, last),
    )


def _is_small(facts: Facts, fault: RecordedFault) -> bool:
    """Tell whether a fault is a moderate delay, or degrades only nodes that no send is known to need.

    A heavy fault is small only on the followers of a majority, and only if name servers route producers past them.
    """
    if fault.size in (FaultSize.MILD, FaultSize.MODERATE):
        return fault.size is FaultSize.MODERATE
    if not (fault.has_only(*DEGRADES) and hits_only_bystanders(facts, fault)):
        return False
    if fault.size is FaultSize.UNKNOWN:
        return True
    meta = facts.history.meta
    concurrent = faults_during(facts.cluster_faults, fault.disturbs_from, end_of(fault))
    disturbed = {node for other in concurrent if other.may_disturb_service() for node in other.targets}
    keeps_majorities = all(
        meta.elects(name) == "majority" and len(set(group.electors) - disturbed) >= group.votes
        for name, group in meta.groups.items()
    )
    return keeps_majorities and meta.abilities.has_name_servers and not fault.touches(meta.name_servers)


def _are_scattered(facts: Facts, rows: Int, ended_at: Int) -> Mask:
    """Mark each series of unanswered sends that lies between two quick acknowledgements of its client and queue.

    The first series of each client and queue is not marked, since one election explains it. `rows` are sorted by time.
    """
    history = facts.history
    sends = history.sends
    thread = sends.process[rows] % max(history.meta.threads, 1)
    thread_and_queue = (facts.send_queue[rows].astype(np.int64) + 1) * 2**32 + thread
    took_ns = ended_at - history.events.time[sends.invoked[rows]]
    is_quick = (sends.type[rows] == OK) & (took_ns < QUICK_SHARE_OF_TIMEOUT * history.meta.operation_timeout_ns)
    order = np.argsort(thread_and_queue, kind="stable")
    answered = np.flatnonzero(sends.type[rows[order]] != INFO)  # positions in `order`
    previous, following = order[answered[:-1]], order[answered[1:]]
    is_enclosed = is_quick[previous] & is_quick[following] & (thread_and_queue[previous] == thread_and_queue[following])
    series = np.flatnonzero(is_enclosed & (np.diff(answered) > 1))
    is_scattered = np.zeros(len(rows), dtype=bool)
    for repeated in series[1:][np.diff(thread_and_queue[previous[series]]) == 0].tolist():
        is_scattered[order[answered[repeated] + 1 : answered[repeated + 1]]] = True
    return is_scattered


# --- Finds the operations of clients that got no answer although no fault acted.


UNANSWERED_LEAST: Final = 2
"""A single unanswered send may be chance, whatever share of the sends it is."""


def operations(history: History) -> tuple[Int, Int, Int]:
    """Return three arrays with an element for each client operation: the index of its invocation, its outcome (INFO if
    it never ended), and the index of its name in `history.functions`."""
    events = history.events
    invoked = np.flatnonzero((events.type == INVOKE) & (events.process >= 0))
    completions = events.partner[invoked]  # -1 without one
    outcome = np.where(completions >= 0, events.type[completions], INFO)
    return invoked, outcome.astype(np.int64), events.f[invoked].astype(np.int64)


def inside_windows(facts: Facts, begin: Int, end: Int) -> Mask:
    """Mark the time intervals `[begin, end]` that overlap a fault or the restart of a node.

    A restart, after a fault or by a supervisor, lasts until the node is ready and listed in the routes again.
    """
    inside = np.zeros(len(begin), dtype=bool)
    for fault in disturbing_steps(facts):
        inside |= (begin <= fault.heal_end) & (end > fault.disturbs_from)
    for since, until in merge_spans(_restart_spans(facts)):
        inside |= (begin <= until) & (end > since)
    return inside


def _restart_spans(facts: Facts) -> list[tuple[int, int]]:
    """Return a span for each restart of a server, from its beginning until the node was in the routes again.

    Both the lab's restarts and a supervisor's restarts after an exit count.
    """
    meta = facts.history.meta
    starts = [(node, since, ready_at) for node, since, ready_at in restarts(facts) if node not in meta.clients]
    if meta.supervised:
        for node, exited_at, ready_at in exits(facts):
            if node in meta.supervised and ready_at < NEVER:
                starts.append((node, exited_at, ready_at))
    return [(since, registered_at(facts, node, since, ready_at)) for node, since, ready_at in starts]


def unanswered_outside_faults(facts: Facts) -> tuple[Int, int]:
    """Return the operations that got no answer outside all faults, as event indices, and how many were examined.

    Many successful reads could hide unanswered sends. So three sets are examined, and the one with the highest
    unanswered share is reported: all operations, the sends, and the sends before the first fault.
    """
    invocation_events, outcome, _ = operations(facts.history)
    is_undisturbed, send_subsets = _undisturbed_operations(facts, invocation_events)
    is_unanswered = is_undisturbed & _got_no_answer(facts.history.reads, invocation_events, outcome)
    is_in_worst_set = _set_with_most_unanswered(is_unanswered, whole=is_undisturbed, subsets=send_subsets)
    return invocation_events[is_unanswered & is_in_worst_set], int(np.count_nonzero(is_in_worst_set))


def _undisturbed_operations(facts: Facts, invoked: Int) -> tuple[Mask, list[Mask]]:
    """Return a mask of the operations that overlap no fault. `invoked` has their invocation events.

    Also return two narrower masks, whose shares of timeouts are judged separately: the sends before the first fault,
    and the sends of the whole run.
    """
    history = facts.history
    ended_at = end_times(history, invoked)
    is_send = np.isin(invoked, history.sends.invoked[history.sends.is_from_workload])
    is_undisturbed = is_outside_faults(facts, invoked, ended_at, is_send)
    # A queue without offsets must first take back the previous reader's messages, so a final read (drain) may time out.
    # That is ignored if its retry succeeded.
    if not history.meta.abilities.has_positions:
        is_undisturbed &= ~np.isin(invoked, _final_reads_retried_successfully(history.reads))
    return is_undisturbed, _early_and_all_send_masks(facts, invoked, ended_at, is_send=is_undisturbed & is_send)


def end_times(history: History, invoked: Int) -> Int:
    """Return when the operations with these invocation events ended; NEVER for one that did not."""
    completions = history.events.partner[invoked]  # event indices; -1 without a completion
    return np.where(completions >= 0, history.events.time[completions], NEVER)


def _early_and_all_send_masks(facts: Facts, invocation_events: Int, ended_at: Int, is_send: Mask) -> list[Mask]:
    """Return two masks of the sends after the first acknowledgement: those that ended before any fault, and all."""
    first_fault_at = min((fault.inject_begin for fault in disturbing_steps(facts)), default=int(NEVER))
    is_counted = is_send & _began_after_first_acknowledgement(facts, invocation_events)
    return [is_counted & (ended_at < first_fault_at), is_counted]


def _got_no_answer(reads: Reads, invoked: Int, outcome: Int) -> Mask:
    """Mark the operations, given by their invocation events, whose outcome is unknown (INFO). Final reads (drains) that
    returned messages are left out: they were answered, even if they missed their end marker."""
    has_messages = reads.stop > reads.start
    answered_drains = reads.invoked[(reads.kind == DRAIN) & has_messages]
    is_unanswered: Mask = (outcome == INFO) & ~np.isin(invoked, answered_drains)
    return is_unanswered


def _began_after_first_acknowledgement(facts: Facts, invoked: Int) -> Mask:
    """Mark the invocation events that came after the run's first acknowledgement of a send. Earlier operations may
    have waited for connections and routes."""
    time = facts.history.events.time
    acknowledgements = facts.history.sends.returned[facts.is_acknowledged_by_send]
    is_later: Mask = time[invoked] > time[acknowledgements].min(initial=NEVER)
    return is_later


def _set_with_most_unanswered(is_unanswered: Mask, whole: Mask, subsets: list[Mask]) -> Mask:
    """Return the set with the highest share of unanswered operations: the `whole`, or one of the `subsets` that has at
    least `UNANSWERED_LEAST` of them. Each set is a mask over the operations."""
    significant = [subset for subset in subsets if (is_unanswered & subset).sum() >= UNANSWERED_LEAST]
    return max([whole, *significant], key=lambda members: (is_unanswered & members).sum() / max(members.sum(), 1))


def is_outside_faults(facts: Facts, invoked: Int, end: Int, is_send: Mask) -> Mask:
    """Mark the operations that overlap neither a fault of the cluster or of their client, nor the time allowed for the
    recovery from it. `invoked` has their event indices, and `end` the times of their answers."""
    events = facts.history.events
    # Moving an operation's beginning back has the same effect as extending every fault.
    begin = _minus_recovery_time(facts, events.time[invoked], is_send)
    meets_cluster_fault = inside_windows(facts, begin, end)
    meets_client_fault = disturbed(facts.history, facts.faults, events.process[invoked], begin=begin, end=end)
    return ~(meets_cluster_fault | meets_client_fault | _meets_machine_stall(facts, events.time[invoked], end))


def _meets_machine_stall(facts: Facts, begin: Int, end: Int) -> Mask:
    """Mark the intervals that overlap a stall which held up the load, or the recovery from it. Unless it has caused an
    election, that recovery takes no longer than the stall."""
    meets = np.zeros(len(begin), dtype=bool)
    for stall in stalls_that_held_up_load(facts):
        recovery_ns = facts.history.meta.recovery_ns
        if stall.settled_at == stall.end:
            recovery_ns = min(recovery_ns, stall.end - stall.begin)
        meets |= (begin <= stall.settled_at + recovery_ns) & (end > stall.begin)
    return meets


def _minus_recovery_time(facts: Facts, times: Int, is_send: Mask) -> Int:
    """Subtract the allowed recovery time from each operation's time.

    For sends, the producers' pauses do not count, since producers learn of a fault only by sending. With a pause from
    10 to 15, going back 4 from 17 gives 8: 2 after the pause, and 2 before it.
    """
    recovery_ns = facts.history.meta.recovery_ns
    earlier = times - recovery_ns
    # `load_times` converts to a clock that stops during pauses, and `history_times` converts back.
    earlier_skipping_idle = facts.idle.history_times(facts.idle.load_times(times) - recovery_ns)
    return np.where(is_send, np.minimum(earlier, earlier_skipping_idle), earlier)


def _final_reads_retried_successfully(reads: Reads) -> Int:
    """Return the invocation events of the final reads (drains) that got no answer (INFO), but succeeded on a retry.

    That is normal for a queue without offsets, which must first take back the messages of the previous reader. Each
    queue is read twice, and `round` numbers these passes.
    """
    queue_and_round = reads.queue.astype(np.int64) * 256 + reads.round  # one key for each pair of queue and round
    is_drain = reads.kind == DRAIN
    has_succeeded = np.isin(queue_and_round, queue_and_round[is_drain & (reads.type == OK)])
    invocations: Int = reads.invoked[is_drain & (reads.type == INFO) & has_succeeded].astype(np.int64)
    return invocations


# --- Finds when a restarted broker was in the routes again. Until then neither clients nor its master may know of it.
#
# A broker of Apache RocketMQ 5.5.1 often omits the registration at its start, and registers only by its timer.


def registered_at(facts: Facts, node: str, started: int, ready: int) -> int:
    """Return when a restarted broker was both `ready` and listed by a name server; `ready` if that cannot be told.

    Brokers register periodically, so the result is at most one such period (`routing.up_s`) after `ready`.
    """
    if not _is_registration_observable(facts, node, started, ready):
        return ready
    deadline = ready + round(facts.history.meta.routing.up_s * 1e9)
    listings = (route for route in facts.observed.routes if route.asked_at > started and _lists_node(route, node))
    first_listed_at = next((route.time for route in listings), deadline)
    return max(ready, min(first_listed_at, deadline))


def _is_registration_observable(facts: Facts, node: str, started: int, until: int) -> bool:
    """Tell whether the history can show when a restarted broker registered with the name servers.

    A registration shows in their routes, so routes must have been recorded. The node must also be a broker, and must
    have answered a status request between the times `started` and `until`.
    """
    if not facts.observed.routes or facts.history.meta.group_of_node(node) is None:
        return False
    return bool(facts.answers.statuses(node, started, until + 1))  # the end is exclusive


def _lists_node(route: Route, node: str) -> bool:
    """Tell whether a name server's route lists this node as a broker of any group."""
    return any(node in listing.brokers.values() for listing in route.groups.values())
