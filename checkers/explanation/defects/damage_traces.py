"""Collects the evidence of torn writes and flipped bits, to match it against a broker's known defects.

Such damage need not lose a message: it may change a body, or make replicas differ. Only damage with a proven cause is
collected, so no known defect can match any other.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import numpy as np

from checkers.explanation.defects.loss_traces import members_and_faults, traced_fault
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import TAKES_COPIES, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.replica_dumps import Dump
from checkers.history import event
from checkers.history.columns import FAIL, OK, Int, Mask
from checkers.node_logs.traces import DAMAGED, DIVERGED, FLIPPED_BIT, TORN_WRITE, LossTrace

MAX_EXAMINED_SENDS: Final = 100
"""Further damaged messages stay unexplained, since each is compared with all reads."""


def damage_traces(facts: Facts) -> Iterator[LossTrace]:
    """Yield the evidence (`LossTrace`) of torn writes and flipped bits in each replica group."""
    damaged_rows = damaged_sends(facts)[:MAX_EXAMINED_SENDS]  # sends whose message was read with a wrong body
    for group in facts.history.meta.groups:
        in_group = [row for row in damaged_rows if facts.group_of(int(facts.send_queue[row])) == group]
        yield from _traces_of_group(facts, group, in_group)


def _traces_of_group(facts: Facts, group: str, damaged: list[int]) -> Iterator[LossTrace]:
    """Yield the evidence of up to three kinds of damage in a replica group: torn writes, bodies changed by bit flips,
    and records that a replica lacks after bit flips. `damaged` are the sends that were read with a wrong body."""
    _, faults = members_and_faults(facts, group)
    torn = [send for send in damaged if any(_is_torn_by(facts, send, fault) for fault in faults)]
    if torn:
        yield _damage_evidence(facts, DAMAGED, TORN_WRITE, torn, faults)

    bit_flips = [fault for fault in faults if fault.has(Effect.CORRUPTS_STORE)]
    changed = [send for send in damaged if any(_is_changed_by(facts, send, flip, group) for flip in bit_flips)]
    if 0 < len(changed) <= len(bit_flips):  # one flip explains only one message
        yield _damage_evidence(facts, DAMAGED, FLIPPED_BIT, changed, faults)

    missing_on_replica = _sends_destroyed_by_flips(facts, group, faults)
    if missing_on_replica:
        yield _damage_evidence(facts, DIVERGED, FLIPPED_BIT, missing_on_replica, faults)


def damaged_sends(facts: Facts) -> list[int]:
    """Return the rows of the sends whose message was delivered with a corrupted body."""
    history = facts.history
    # A damaged message is recorded as a value that nobody sent: the original name with the suffix DAMAGED.
    never_sent = np.flatnonzero(facts.logs.was_read_by_value & ~facts.logs.attempted)
    original_names = [history.values[int(value)].removesuffix(event.DAMAGED) for value in never_sent]
    original_values = [history.value_numbers.get(name, -1) for name in original_names]
    return [int(row) for row in np.flatnonzero(np.isin(history.sends.value, original_values))]


def damaged_name(facts: Facts, row: int) -> str:
    """Return the name under which the history records a corrupted copy of the message of the send `row`."""
    return facts.history.values[int(facts.history.sends.value[row])] + event.DAMAGED


def _damage_evidence(
    facts: Facts, outcome: str, cause: str, rows: list[int], faults: Sequence[RecordedFault]
) -> LossTrace:
    """Return the evidence about the sends at `rows`, in the form that is matched against known defects.

    `outcome` is what happened to them, such as `DAMAGED`. `cause` is why, such as `TORN_WRITE`.
    """
    sent_at = _times_of_sends(facts)[rows]
    return LossTrace(
        outcome=outcome,
        cause=cause,
        first_sent=int(sent_at.min()),
        last_ack=int(sent_at.max()),  # a damaged message need not have been acknowledged
        rows=rows,
        claims=facts.history.meta.claims,
        faults=tuple(map(traced_fault, faults)),
    )


def _times_of_sends(facts: Facts) -> Int:
    """Return the time at which each send began."""
    return facts.history.events.time[facts.history.sends.invoked]


def _is_torn_by(facts: Facts, row: int, fault: RecordedFault) -> bool:
    """Tell whether a fault is a power cut that came while the damaged message of the send `row` was being written.

    A definite answer, an intact read, or a later send acknowledged before the cut rules that out.
    """
    return (
        _is_power_cut_with_unsynced_data(fault)
        and _lies_between_send_and_damage(facts, row, fault)
        and not _was_answered_or_read_intact(facts, row)
        and not _was_later_send_acknowledged(facts, row, until=fault.inject_begin)
    )


def _was_answered_or_read_intact(facts: Facts, row: int) -> bool:
    """Tell whether a send got a definite answer, or somebody read its message undamaged."""
    sends = facts.history.sends
    return sends.type[row] in (OK, FAIL) or bool(facts.logs.was_read_by_value[sends.value[row]])


def _was_later_send_acknowledged(facts: Facts, row: int, until: int) -> bool:
    """Tell whether a send to the same queue began after this one had ended, and was acknowledged by `until`."""
    sends = facts.history.sends
    if sends.returned[row] < 0:  # it never ended
        return False
    is_same_queue = facts.send_queue == facts.send_queue[row]
    is_later = sends.invoked > sends.returned[row]
    acknowledgements = sends.returned[facts.is_acknowledged_by_send & is_same_queue & is_later]
    return bool((facts.history.events.time[acknowledgements] <= until).any())


def _is_changed_by(facts: Facts, row: int, flip: RecordedFault, group: str) -> bool:
    """Tell whether an injected bit flip explains the damaged body of the send `row`: it came between the send and the
    damaged read, and the final logs of all other replicas have the message intact."""
    other_logs = [dump for dump in facts.replicas.final.get(group, ()) if dump.node not in flip.targets]
    is_intact_elsewhere = bool(other_logs) and all(facts.history.sends.value[row] in dump.value for dump in other_logs)
    return is_intact_elsewhere and _lies_between_send_and_damage(facts, row, flip)


def _lies_between_send_and_damage(facts: Facts, row: int, fault: RecordedFault) -> bool:
    """Tell whether a fault came after a send had begun, and before its message was first read with a damaged body."""
    sent_at = facts.history.events.time[facts.history.sends.invoked[row]]
    # The fault struck at some time from `inject_begin` to `inject_end`.
    return bool(sent_at <= fault.inject_end and (_damaged_read_times(facts, row) > fault.inject_begin).all())


def _damaged_read_times(facts: Facts, row: int) -> Int:
    """Return the times at which reads returned the message of a send with a damaged body."""
    history = facts.history
    damaged_value = history.value_numbers[damaged_name(facts, row)]
    read_rows = history.entries.read[history.entries.value == damaged_value]
    read_times: Int = history.events.time[history.reads.returned[read_rows]]
    return read_times


def _is_power_cut_with_unsynced_data(fault: RecordedFault) -> bool:
    """Tell whether a fault is a power cut that may have torn a write, by keeping only a part of the unsynced data.

    Only that kind of power cut reports `unsynced_bytes`. The ordinary kind discards all unsynced data.
    """
    report_by_node = fault.evidence.get("inject")
    if not fault.has(Effect.LOSES_UNSYNCED) or not isinstance(report_by_node, Mapping):
        return False
    return any(isinstance(report, Mapping) and report.get("unsynced_bytes") for report in report_by_node.values())


def _sends_destroyed_by_flips(facts: Facts, group: str, faults: Sequence[RecordedFault]) -> list[int]:
    """Return the rows of the sends that injected bit flips have destroyed in one replica's final log (dump).

    The list is empty unless the flips are the only explanation.
    """
    flips = [fault for fault in faults if fault.has(Effect.CORRUPTS_STORE)]
    dumps = facts.replicas.final.get(group, ())
    hit_logs = [dump for dump in dumps if any(dump.node in flip.targets for flip in flips)]
    other_logs = [dump for dump in dumps if dump not in hit_logs]
    # Exactly one replica must have been hit, and all logs must be readable.
    if len(hit_logs) != 1 or not other_logs or any(dump.problem is not None for dump in dumps):
        return []
    (hit_log,) = hit_logs
    intact_log = other_logs[0]
    # No other fault may have cost it data, and its undamaged records must match the intact log.
    if _may_have_lost_data(facts, hit_log.node, faults) or not _is_subsequence_of(hit_log, intact_log):
        return []
    # The other replicas must agree with each other.
    if not all(np.array_equal(dump.digest, intact_log.digest) for dump in other_logs):
        return []
    return _sends_in_gaps(facts, hit_log, intact_log, flips)


def _sends_in_gaps(facts: Facts, replica: Dump, intact: Dump, flips: Sequence[RecordedFault]) -> list[int]:
    """Return the sends that are in the `intact` log but not in `replica`; [] unless bit flips explain that.

    Each gap of consecutive records needs a flip of its own, injected after the gap's first message was sent.
    """
    is_message = intact.value >= 0  # `value` has each record's message number, or -1
    is_missing = is_message & ~np.isin(intact.digest, replica.digest)
    first_sends_of_gaps = _sends_of_values(facts, intact.value[_run_starts(is_missing)])
    if not _each_has_later_fault(_times_of_sends(facts)[first_sends_of_gaps], flips):
        return []
    return _sends_of_values(facts, intact.value[is_missing])


def _run_starts(mask: Mask) -> Mask:
    """Mark the first element of each run of true values: 0 1 1 0 1 gives 0 1 0 0 1."""
    return np.diff(mask.astype(int), prepend=0) > 0


def _sends_of_values(facts: Facts, values: Int) -> list[int]:
    """Return the rows of the sends that carried these messages."""
    return [int(row) for row in np.flatnonzero(np.isin(facts.history.sends.value, values))]


def _each_has_later_fault(times: Int, faults: Sequence[RecordedFault]) -> bool:
    """Tell whether each of the times can be paired with a fault of its own that was injected then or later."""
    if len(times) > len(faults):
        return False
    latest_times = sorted(times, reverse=True)
    latest_injections = sorted((fault.inject_end for fault in faults), reverse=True)
    return all(time <= injected_at for time, injected_at in zip(latest_times, latest_injections, strict=False))


def _may_have_lost_data(facts: Facts, node: str, faults: Sequence[RecordedFault]) -> bool:
    """Tell whether one of the faults can have destroyed stored data of a node. A power cut cannot if the node syncs."""
    harms = {*TAKES_COPIES, Effect.FAILS_DISK}
    if facts.history.meta.claims.synced:
        harms.discard(Effect.LOSES_UNSYNCED)
    return any(fault.has(*harms) and node in fault.targets for fault in faults)


def _is_subsequence_of(replica: Dump, whole: Dump) -> bool:
    """Tell whether the log `whole` has all undamaged messages of the log `replica`, in the same order."""
    undamaged = replica.digest[replica.value >= 0]  # a damaged record matches no sent message, and has -1
    return np.array_equal(undamaged, whole.digest[np.isin(whole.digest, undamaged)])
