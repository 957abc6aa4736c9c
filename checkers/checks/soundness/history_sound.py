"""C0, history-sound: is the history itself sound, and did enough happen in it to judge the run?

Rules 1 to 6 (dense indices and monotonic time; completions match; one outstanding operation a process; nothing after an
unknown outcome; unique values; no values of another run) concern the evidence itself. If one is broken, the whole run
is unknown, whatever the other checks found. The gates then demand a minimum of activity.
"""

from __future__ import annotations

from typing import Final, Protocol

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import Checker
from checkers.facts.client_absences import disturbed
from checkers.facts.client_waits import ClientWaits
from checkers.facts.command_effects import disturbing_steps
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.fault_windows import Window, wanted_faults
from checkers.facts.group_changes import added_at, is_removed
from checkers.facts.registrations import registered_at
from checkers.facts.served_writes import FaultSuccesses
from checkers.facts.serving_conditions import exits, merge_spans, restarts
from checkers.facts.subscriptions import queues_of_topic, required_sends
from checkers.history.builder import RULE_DENSE, RULE_KNOWN_RUN, RULE_ONE_OPEN, RULE_PAIRED, RULE_RETIRED, RULE_UNIQUE
from checkers.history.calls import CALL, calls_of_load
from checkers.history.columns import DRAIN, FAIL, INFO, INVOKE, NEVER, OK, TYPES, History, Int, Mask, Reads, mask_of
from checkers.history.event import SEND_OK, WEAK_STATUSES
from checkers.history.meta import GATE_NAMES
from checkers.reasons import ReasonKind
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.HISTORY_SOUND
TITLE: Final = "history and activity"
BROKEN: Final = "broken-history"
IDLE: Final = "insufficient-activity"

OPERATIONS: Final = frozenset(
    {"send", "append", "poll", "read", "handle", "drain", "end", "commit", "fetch-offset", "add", "write", "cas"}
    | {"receive", "ack", "rollback"}
)
"""What clients do, by the names in checkers/history/README.md."""

LOAD_MARKS: Final = ("load-begin", "load-end")
EARLY_NS: Final = 1_000_000_000
"""Clients may begin this long before the mark of the load's beginning: they are started a moment before the lab
writes it."""
SILENT_NS: Final = 10_000_000_000
"""This long before the end of the load there need not be a send, since the load ends only when the last answer has
come."""
UNANSWERED_LEAST: Final = 2
"""A single unanswered send may be chance, whatever share of the sends it is."""

_RULES: Final = {
    RULE_DENSE: "indices are dense and time never runs backwards",
    RULE_PAIRED: "every completion belongs to one open invocation",
    RULE_ONE_OPEN: "a process has at most one operation outstanding",
    RULE_RETIRED: "a process with an unknown outcome never acts again",
    RULE_UNIQUE: "no value is sent twice",
    RULE_KNOWN_RUN: "every value seen belongs to this run",
}


def is_broken(history: History) -> bool:
    """Tell whether the evidence itself is unreliable, so that no verdict can rely on it."""
    return bool(history.breach_counts) or history.damage is not None or bool(unknown_operations(history))


def unknown_operations(history: History) -> list[str]:
    """Return the operations of clients that no check knows. They may explain what a check takes for a defect."""
    is_client_event = history.events.process >= 0
    event_counts = np.bincount(history.events.f[is_client_event], minlength=len(history.functions))
    performed = [name for name, count in zip(history.functions, event_counts, strict=True) if count]
    sends_messages = history.meta.traits.sends_messages
    known = OPERATIONS if sends_messages else {CALL}
    return [name for name in performed if name not in known]


def check_history_sound(facts: Facts) -> Record:
    """Check that the history is complete and consistent, and that enough happened in it to judge the run."""
    history = facts.history
    findings = Findings(NAME, TITLE)
    _report_broken_history(history, findings)
    _check_meta_event(history, findings)
    _doubt_statuses(history, findings)
    _count_outcomes(history, findings)
    _count_failure_reasons(facts, findings)
    _check_activity(facts, findings)
    _check_run_finished(facts, findings)
    _check_load_marks(facts, findings)
    return findings.record()


def _report_broken_history(history: History, findings: Findings) -> None:
    """Report a history that is unreadable in part, breaks a rule of its format, or has unknown operations."""
    if history.damage is not None:
        findings.found(Anomaly(BROKEN, Severity.UNDECIDED, f"the history could not be read whole: {history.damage}"))
    for breach in history.breaches:
        rule = _RULES[breach.rule]
        text = f"rule {breach.rule} ({rule}): {breach.text}"
        ops = (breach.index,) if breach.index >= 0 else ()
        findings.found(Anomaly(BROKEN, Severity.UNDECIDED, text, ops=ops, core=ops))
    findings.more(BROKEN, Severity.UNDECIDED, sum(history.breach_counts.values()) - len(history.breaches))
    for name in unknown_operations(history):
        findings.found(
            Anomaly(BROKEN, Severity.UNDECIDED, f"clients performed {name} operations, which no check knows")
        )


def _check_meta_event(history: History, findings: Findings) -> None:
    """Leave the check undecided if the event that describes the run is missing or repeated, or asks for something that
    no check knows."""
    for name in history.meta.unheld:
        findings.doubt(f"the meta event asks for {name}, which no check enforces")
    for name in sorted(set(history.meta.gates) - set(GATE_NAMES)):
        findings.doubt(f"there is no gate {name}; there are {', '.join(GATE_NAMES)}")
    if unknown_abilities := history.meta.unknown_abilities_text():
        findings.doubt(unknown_abilities)
    if not history.has_meta:
        findings.doubt("there is no meta event: nothing says what the cluster promised")
    if more := len(history.lab("meta")):
        findings.doubt(f"there are {more + 1} meta events, and only the first one counts")


def _doubt_statuses(history: History, findings: Findings) -> None:
    """Make the check undecided if sends have an unknown status, or SEND_OK without the outcome ok. Either may hide a
    promise from the other checks."""
    sends = history.sends
    for number, name in enumerate(history.statuses):
        has_status = sends.status == number
        if name == SEND_OK:
            if count := np.count_nonzero(has_status & (sends.type != OK)):
                findings.doubt(f"{count} sends were answered {SEND_OK} but are not recorded as ok")
        elif name not in WEAK_STATUSES and has_status.any():
            findings.doubt(f"{has_status.sum()} sends have the status {name}, and it is not known what that promises")


def operations(history: History) -> tuple[Int, Int, Int]:
    """Return three arrays with an element for each client operation: the index of its invocation, its outcome (INFO if
    it never ended), and the index of its name in `history.functions`."""
    events = history.events
    invoked = np.flatnonzero((events.type == INVOKE) & (events.process >= 0))
    partner = events.partner[invoked]
    outcome = np.where(partner >= 0, events.type[partner], INFO)
    return invoked, outcome.astype(np.int64), events.f[invoked].astype(np.int64)


def inside_windows(facts: Facts, begin: Int, end: Int) -> Mask:
    """Mark the time intervals `[begin, end]` that overlap a fault of the cluster or the restart of a node.

    A restart, after a fault or by a supervisor, lasts until the node is ready and listed in the routes again.
    """
    inside = np.zeros(len(begin), dtype=bool)
    for fault in disturbing_steps(facts):
        inside |= (begin <= fault.heal_end) & (end > fault.disturbs_from)
    for since, until in merge_spans(_restart_spans(facts)):
        inside |= (begin <= until) & (end > since)
    return inside


def _restart_spans(facts: Facts) -> list[tuple[int, int]]:
    """Return for each restart of a server, by the lab or by a supervisor after an exit, when it began and when the node
    was listed in the routes again."""
    meta = facts.history.meta
    starts = [(node, since, ready_at) for node, since, ready_at in restarts(facts) if node not in meta.clients]
    if meta.supervised:
        for node, exited_at, ready_at in exits(facts):
            if node in meta.supervised and ready_at < NEVER:
                starts.append((node, exited_at, ready_at))
    return [(since, registered_at(facts, node, since, ready_at)) for node, since, ready_at in starts]


def unanswered_outside_faults(facts: Facts) -> tuple[Int, int]:
    """Return the invocations that got no answer although no fault acted, and out of how many operations.

    The result is for the set with the worst share: all operations, the sends, or the sends before the first fault. So
    neither many reads nor many faults hide a broker that leaves sends unanswered.
    """
    history = facts.history
    invoked, outcome, _ = operations(history)
    completions = history.events.partner[invoked]
    ended_at = np.where(completions >= 0, history.events.time[completions], NEVER)
    is_send = np.isin(invoked, history.sends.invoked[history.sends.is_from_workload])
    is_undisturbed = _is_outside_faults(facts, invoked, ended_at, is_send)
    if not history.meta.abilities.has_positions:
        is_undisturbed &= ~np.isin(invoked, _repeated_drains(history.reads))
    is_unanswered = is_undisturbed & _got_no_answer(history.reads, invoked, outcome)

    first_fault = min((fault.inject_begin for fault in disturbing_steps(facts)), default=int(NEVER))
    sends = is_undisturbed & is_send & _began_after_first_acknowledgement(facts, invoked)
    sends_before_faults = sends & (ended_at < first_fault)
    worst_set = _set_with_most_unanswered(is_unanswered, is_undisturbed, subsets=[sends_before_faults, sends])
    return invoked[is_unanswered & worst_set], int(np.count_nonzero(worst_set))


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


def _is_outside_faults(facts: Facts, invoked: Int, end: Int, is_send: Mask) -> Mask:
    """Mark the operations that overlap neither a fault of the cluster or of their client, nor the time allowed for the
    recovery from it. `invoked` has their event indices, and `end` the times of their answers."""
    history = facts.history
    idle = facts.idle
    invoked_at = history.events.time[invoked]
    # Moving an operation's beginning back by the recovery time has the same effect as extending every fault by it.
    begin = invoked_at - history.meta.recovery_ns
    # Producers learn of a fault only by sending, so time in which they were idle does not count as recovery time.
    begin_skipping_idle = idle.history_times(idle.load_times(invoked_at) - history.meta.recovery_ns)
    begin = np.where(is_send, np.minimum(begin, begin_skipping_idle), begin)
    meets_cluster_fault = inside_windows(facts, begin, end)
    meets_client_fault = disturbed(history, facts.windows, history.events.process[invoked], begin, end)
    return ~(meets_cluster_fault | meets_client_fault)


def _repeated_drains(reads: Reads) -> Int:
    """Return the invocation events of the final reads (drains) that got no answer (INFO), but succeeded on a retry.

    That is normal for a queue without offsets, which must first take back the messages of the previous reader.
    """
    attempt = reads.queue.astype(np.int64) * 256 + reads.round  # one key for each pair of queue and round
    is_drain = reads.kind == DRAIN
    has_succeeded = np.isin(attempt, attempt[is_drain & (reads.type == OK)])
    repeated: Int = reads.invoked[is_drain & (reads.type == INFO) & has_succeeded].astype(np.int64)
    return repeated


def _count_outcomes(history: History, findings: Findings) -> None:
    """Count the client operations by name and outcome, under keys such as "send ok"."""
    _, outcome, function = operations(history)
    for number, name in enumerate(history.functions):
        for kind in (OK, FAIL, INFO):
            count = int(np.count_nonzero((function == number) & (outcome == kind)))
            if count:
                findings.counts[f"{name} {TYPES[kind]}"] = count


def _check_activity(facts: Facts, findings: Findings) -> None:
    """Apply all gates: the thresholds, such as a number of acknowledged sends, that a run must meet to be judged."""

    def gate(name: str, actual: float, required: float, *, at_most: bool = False, message: str) -> None:
        """Record whether a figure meets its threshold, and add an undecided finding with `message` if it does not."""
        met = actual <= required if at_most else actual >= required
        findings.details.setdefault("gates", []).append(
            {"gate": name, "actual": round(float(actual), 4), "required": required, "met": met}
        )
        if not met:
            findings.found(Anomaly(IDLE, Severity.UNDECIDED, message))

    if facts.history.meta.traits.sends_messages:
        _message_gates(facts, gate)
    else:
        _call_gates(facts, gate)
    _attempt_gates(facts, gate)
    _unanswered_gate(facts, gate)
    _fault_gates(facts, gate)


def _unanswered_gate(facts: Facts, gate: _Gate) -> None:
    """Require that only a small share of the operations outside all faults has an unknown outcome."""
    gates = facts.history.meta.gate_values()
    unanswered, total = unanswered_outside_faults(facts)
    unknown = len(unanswered)
    ratio = unknown / total if total else 0.0
    gate(
        "info_ratio", ratio, gates.info_ratio, at_most=True,
        message=f"{unknown} of {total} operations outside all faults had an unknown outcome ({ratio:.1%}); "
        f"at most {gates.info_ratio:.0%} may",
    )  # fmt: skip


def _fault_gates(facts: Facts, gate: _Gate) -> None:
    """Require as many proven faults of each kind as the plan asked for."""
    proven_counts: dict[str, int] = {}
    for window in (*facts.windows, *facts.idle.steps):
        if window.is_injection_proven:
            for name in {window.kind, window.family}:
                proven_counts[name] = proven_counts.get(name, 0) + 1
    for fault, wanted in sorted(wanted_faults(facts.history).items()):
        actual = proven_counts.get(fault, 0)
        gate(
            f"fault {fault}", actual, wanted,
            message=f"the plan asked for {wanted} × {fault}, proven are {actual}",
        )  # fmt: skip


def _check_run_finished(facts: Facts, findings: Findings) -> None:
    """Leave the check undecided if the final read of the queues (drain) did not end, or the run was interrupted."""
    if not facts.span.drained or "drain-end" not in facts.span.seen:
        text = "the history ends before its drain did: nothing can be concluded from what is missing"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)
    elif facts.span.interrupted:
        findings.details["interrupted"] = True
        text = "the run was cut short: what its plan had still to do was not seen"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)


def _check_load_marks(facts: Facts, findings: Findings) -> None:
    """Leave the check undecided if the events that mark the load's begin and end are missing, or do not fit the times
    of the sends. Many checks judge only what lies between them."""
    span = facts.span
    sends = facts.history.sends
    if missing := [mark for mark in LOAD_MARKS if mark not in span.seen]:
        text = f"the history does not mark {' and '.join(missing)}, so nobody knows what belongs to the load"
        findings.doubt(text, ReasonKind.NOT_READ_BACK if missing == ["load-end"] else ReasonKind.UNDECIDED)
        return
    sent_at = facts.history.events.time[sends.invoked[sends.is_from_workload]]
    is_outside = (sent_at < span.load_begin - EARLY_NS) | (sent_at > span.load_end)
    if is_outside.any():
        findings.doubt(f"{np.count_nonzero(is_outside)} sends began outside the load as the history marks it")
    _check_final_silence(facts, sent_at, findings)


def _check_final_silence(facts: Facts, sent_at: Int, findings: Findings) -> None:
    """Leave the check undecided if the last send began longer before the end of the load than timeouts can explain.
    Planned idle time does not count."""
    meta = facts.history.meta
    last_sent_at = int(sent_at.max(initial=0))
    silent_ns = facts.idle.non_idle_ns(last_sent_at, facts.span.load_end)
    expects_sends = len(sent_at) > 0 and meta.gate_values().send_ok > 0
    if expects_sends and silent_ns > 2 * meta.operation_timeout_ns + SILENT_NS:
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


def _deliveries(history: History) -> int:
    """Count the distinct messages that readers and consumers got, apart from the final read (drain)."""
    entries = history.entries
    reads = history.reads
    is_from_drain = reads.kind[entries.read] == DRAIN  # for each message that a read returned
    delivered_values = entries.value[~is_from_drain & (entries.value >= 0)]
    return int(np.count_nonzero(mask_of(delivered_values, len(history.values))))


def last_change(facts: Facts) -> int | None:
    """Return when the last fault of the load was over: healed or, if it is permanent, done. None without faults.

    A fault that only the drain heals does not count, since no load follows its healing.
    """
    ends = [
        window.heal_end if window.heal_seen else window.inject_end
        for window in facts.windows
        if window.permanent or (window.heal_seen and window.heal_begin < facts.span.load_end)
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
    """Return when the undisturbed first part of the load ended, which is at the first fault; NEVER without one.

    Faults that began before the load's first message are skipped, and so are those that overlap them.
    """
    skipped_faults_end = -1
    for fault in facts.windows:
        if fault.inject_begin >= max(facts.idle.first_load, skipped_faults_end):
            return fault.inject_begin
        skipped_faults_end = max(skipped_faults_end, fault.heal_end if fault.heal_seen else fault.inject_end)
    return int(NEVER)


def recovers_while_idle(facts: Facts) -> bool:
    """Tell whether the load was idle from the end of the last fault on, so that only the drain shows the recovery."""
    last = last_change(facts)
    return last is not None and facts.idle.fills(last, facts.span.load_end)


class _Gate(Protocol):
    def __call__(self, name: str, actual: float, required: float, *, at_most: bool = False, message: str) -> None: ...


def _message_gates(facts: Facts, gate: _Gate) -> None:
    """Require enough acknowledged and delivered messages to judge the run: in all, for each group and topic, and around
    the faults. `gate` reports each figure that is too low."""
    history = facts.history
    gates = history.meta.gate_values()
    is_acknowledged = facts.is_acknowledged_by_send & history.sends.is_from_workload
    total = int(np.count_nonzero(is_acknowledged))
    gate(
        "send_ok",
        total,
        gates.send_ok,
        message=f"only {total} sends were {history.meta.words.acknowledged}; {gates.send_ok:g} are needed",
    )
    delivered = _deliveries(history)
    gate(
        "deliveries", delivered, gates.deliveries,
        message=f"only {delivered} messages were delivered to readers; {gates.deliveries:g} are needed",
    )  # fmt: skip
    _group_gates(facts, is_acknowledged, gate)
    _topic_gates(facts, is_acknowledged, gate)
    _gates_around_faults(facts, is_acknowledged, gate)


def _group_gates(facts: Facts, is_acknowledged: Mask, gate: _Gate) -> None:
    """Require an acknowledged send to each broker group. `gate` reports each group that has none."""
    meta = facts.history.meta
    if meta.traits.from_programs:  # a program's output does not say which group stored a message
        return
    group_of_send = send_groups(facts)
    for number, name in enumerate(sorted(meta.groups)):
        count = int(np.count_nonzero(is_acknowledged & (group_of_send == number)))
        required = required_sends(meta, name, min(1, meta.gate_values().send_ok))
        message = f"no send to {name} was {meta.words.acknowledged}, so the run shows nothing of it"
        gate(f"send_ok {name}", count, required, message=message)


def _topic_gates(facts: Facts, is_acknowledged: Mask, gate: _Gate) -> None:
    """Demand an acknowledged send to each of several topics."""
    meta = facts.history.meta
    for topic in meta.traits.routes.topic_names if meta.traits.routes else ():
        queues = queues_of_topic(facts.history, topic)
        count = int(np.count_nonzero(is_acknowledged & np.isin(facts.send_queue, queues)))
        message = f"no send to {topic} was {meta.words.acknowledged}, so the run shows nothing of it"
        gate(f"send_ok {topic}", count, min(1, meta.gate_values().send_ok), message=message)


def _gates_around_faults(facts: Facts, is_acknowledged: Mask, gate: _Gate) -> None:
    """Require enough acknowledged sends to each group before the first fault, and after the last one unless the load
    was idle then. `gate` reports each count that is too low."""
    if not facts.windows:
        return
    history = facts.history
    sent_at = history.events.time[history.sends.invoked]
    last_fault_end = None if recovers_while_idle(facts) else last_change(facts)
    group_of_send = send_groups(facts)
    for number, group in enumerate(sorted(history.meta.groups)):
        group_sent_at = sent_at[is_acknowledged & (group_of_send == number)]
        _warm_up_gate(facts, group, group_sent_at, gate)
        if last_fault_end is not None and not is_removed(facts, group):
            _recovery_gate(facts, group, group_sent_at, last_fault_end, gate)


def _warm_up_gate(facts: Facts, group: str, sent_at: Int, gate: _Gate) -> None:
    """Require that enough of a group's acknowledged sends, which began at `sent_at`, came before the first fault. For a
    group that was added during the run, all of them count."""
    meta = facts.history.meta
    if added_at(facts, group) > 0:
        count = len(sent_at)
        period = "after its addition"
    else:
        first_fault = warm_up_end(facts)
        count = int(np.count_nonzero(sent_at < first_fault))
        period = "in all" if first_fault == NEVER else "before the first fault"
    required = required_sends(meta, group, meta.gate_values().warm_send_ok)
    message = f"{period} only {count} sends to {group} were {meta.words.acknowledged}; {required:g} are needed"
    gate(f"warm_send_ok {group}", count, required, message=message)


def _recovery_gate(facts: Facts, group: str, sent_at: Int, last_fault_end: int, gate: _Gate) -> None:
    """Require that enough of a group's acknowledged sends, which began at `sent_at`, came after the last fault."""
    meta = facts.history.meta
    count = int(np.count_nonzero((sent_at > last_fault_end) & (sent_at <= facts.span.load_end)))
    required = required_sends(meta, group, meta.gate_values().recovered_send_ok)
    message = (
        f"after the last fault was over only {count} sends to {group} were {meta.words.acknowledged}; "
        f"{required:g} are needed"
    )
    gate(f"recovered_send_ok {group}", count, required, message=message)


def _call_gates(facts: Facts, gate: _Gate) -> None:
    """In a workload without messages, require enough successful reads, and enough successful writes before, during and
    after the faults. `gate` reports each count that is too low."""
    history = facts.history
    gates = history.meta.gate_values()
    successful_writes = history.sends.invoked[facts.is_acknowledged_by_send]
    _require(gate, "send_ok", len(successful_writes), gates.send_ok, "writes succeeded")
    if reads := _read_calls(history):
        completions = history.events.partner[reads]  # -1 for a read that never ended
        outcomes = history.events.type[completions[completions >= 0]]
        required = min(gates.deliveries, len(reads) // 2)
        _require(gate, "deliveries", int(np.count_nonzero(outcomes == OK)), required, "reads succeeded")
    if facts.windows:
        _write_gates_around_faults(facts, history.events.time[successful_writes], gate)


def _write_gates_around_faults(facts: Facts, written_at: Int, gate: _Gate) -> None:
    """Require enough successful writes before the first fault, during each fault, and after the last one. `written_at`
    has the times at which those writes began."""
    gates = facts.history.meta.gate_values()
    before = int(np.count_nonzero(written_at < warm_up_end(facts)))
    _require(gate, "warm_send_ok", before, gates.warm_send_ok, "writes succeeded before the first fault")
    successes = FaultSuccesses(facts)
    for fault in _faults_under_load(facts):
        what = f"writes succeeded during {fault.kind} ({fault.id})"
        _require(gate, f"ok_per_fault {fault.id}", successes.during(fault), gates.ok_per_fault, what)
    last_fault_end = last_change(facts)
    if last_fault_end is not None and not recovers_while_idle(facts):
        after = int(np.count_nonzero(written_at > last_fault_end))
        _require(gate, "recovered_send_ok", after, gates.recovered_send_ok, "writes succeeded after the last fault")


def _require(gate: _Gate, name: str, actual: int, required: float, what: str) -> None:
    """Have `gate` report a count below `required`, with a message such as "only 3 reads succeeded; 10 are needed"."""
    gate(name, actual, required, message=f"only {actual} {what}; {required:g} are needed")


def _read_calls(history: History) -> list[int]:
    """Return the invocations of the reads in the load of a workload without messages."""
    model = history.meta.traits.model
    return [event.index for event in calls_of_load(history) if model and event.value[0] in model.reads]


def _faults_under_load(facts: Facts) -> list[Window]:
    """Return the faults of the cluster during which clients should have been active. Operators' commands are left out,
    since they may be over in an instant."""
    return [window for window in facts.cluster_windows if not facts.idle.contains(window) and not window.is_command]


def _attempt_gates(facts: Facts, gate: _Gate) -> None:
    """Require that clients attempted enough operations during each fault. If they were blocked in earlier sends, the
    sends that they would have made count."""
    if not facts.windows:
        return
    meta = facts.history.meta
    gates = meta.gate_values()
    waits = ClientWaits(facts)
    read_times = facts.history.events.time[_read_calls(facts.history)]
    noun = "sends" if meta.traits.sends_messages else "operations"
    for fault in _faults_under_load(facts):
        attempts = waits.under_way(fault)
        if attempts < gates.attempts_per_fault:
            attempts = max(attempts, waits.held_back(fault))
        attempts += int(np.count_nonzero((read_times >= fault.inject_end) & (read_times <= fault.heal_begin)))
        gate(
            f"attempts_per_fault {fault.id}", attempts, gates.attempts_per_fault,
            message=f"only {attempts} {noun} were attempted while {fault.kind} ({fault.id}) lasted; "
            f"{gates.attempts_per_fault:g} are needed",
        )  # fmt: skip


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
)
