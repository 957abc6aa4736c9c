"""The evidence of the defects that follow from a torn write to the append-only file."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.facts.fault_effects import Effect
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import DAMAGED, LOST, TORN_WRITE, LossTrace

TRUNCATED: Final = re.compile(r"Truncating the AOF (\S+) at offset (\d+)")
_ANALYZED: Final = re.compile(r"AOF analyzed: (?:filename=(\S+), )?size=\d+, ok_up_to=(\d+)")
_ZEROED_LINE_END: Final = re.compile(r"0x *([0-9a-f]+): Expected \\r\\n, got: (?:00|0d)00")
_ONLY_FILE: Final = "appendonly.aof"  # before Redis 7


@dataclass(frozen=True, slots=True, kw_only=True)
class _Truncation:
    """A start or a repair has cut an append-only file to `size`."""

    node: str
    time: int
    file: str
    size: int
    logged: LogEntry | None = None  # only by a start
    zeros_offset: int | None = None  # the offset of a value after which the repair found zeros for a line end

    def found_zeros_before(self, offset: int) -> bool:
        """Return whether the repair tool has reported a zero-filled value before this offset of the file."""
        return self.zeros_offset is not None and self.zeros_offset < offset


def torn_message_loaded(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Recognize a message that a power cut has torn while it was written. Return an empty sequence for a match, since
    no log line shows it, and otherwise None."""
    return () if (trace.outcome, trace.cause) == (DAMAGED, TORN_WRITE) else None


def repair_cut_at_loaded_damage(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Recognize a loss by a repair that truncated the append-only file at a zero-filled value from an earlier crash.

    Return an empty sequence for a match, since no log line shows it, and otherwise None.
    """
    for repair in _repairs_after_sends(trace):
        for crash in trace.crashes:
            if crash.node != repair.node:
                continue
            sizes_by_name = {path.rpartition("/")[2]: size for path, size in crash.file_sizes.items()}
            size_at_crash = sizes_by_name.get(repair.file, 0)
            if repair.found_zeros_before(size_at_crash) and _drops_all_since(trace, repair, crash.time):
                return ()
    return None


def repair_cut_at_open_transaction(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Recognize a loss by a repair that truncated the append-only file at an unfinished transaction.

    The sign is that an earlier start truncated the file at a higher offset, and kept no zero-filled value. Return that
    start's log line, or None without a match.
    """
    for repair in _repairs_after_sends(trace):
        for earlier in _truncations_of_file(trace, repair):
            start_line = earlier.logged  # None if another repair made this truncation
            if start_line is None or repair.found_zeros_before(earlier.size):
                continue
            if repair.size < earlier.size and _drops_all_since(trace, repair, earlier.time):
                return [start_line]
    return None


def _repairs_after_sends(trace: LossTrace) -> list[_Truncation]:
    """Return the repairs of the file after the lost messages were acknowledged; none if a fault corrupted the store."""
    if trace.outcome != LOST or any(Effect.CORRUPTS_STORE in fault.effects for fault in trace.faults):
        return []
    return [repair for repair in _repairs(trace) if repair.time > trace.last_ack]


def _drops_all_since(trace: LossTrace, repair: _Truncation, started: int) -> bool:
    """Return whether a repair has cut off all lost messages: they were written after the node's start at ``started``,
    and no other truncation had removed the place of the cut since."""
    down_since = _down_since(trace, repair.node, started)  # a send may have begun while the node was down
    were_written_after_start = down_since <= trace.first_sent and started < trace.last_ack
    other_cuts = [other for other in _truncations_of_file(trace, repair) if down_since < other.time < repair.time]
    return were_written_after_start and all(other.size > repair.size for other in other_cuts)


def _down_since(trace: LossTrace, node: str, started: int) -> int:
    """Return when a fault last ended a node's process before the time ``started``; that time itself if none did."""
    crashes = [fault for fault in trace.faults if Effect.ENDS_PROCESS in fault.effects and node in fault.targets]
    return max((fault.begin for fault in crashes if fault.begin < started), default=started)


def _repairs(trace: LossTrace) -> Iterator[_Truncation]:
    """Yield the truncation that each run of the repair tool reports, in a line such as ``AOF analyzed: filename=F,
    size=90, ok_up_to=70``."""
    for run in trace.repairs:
        output = "\n".join(run.output)
        if files := _ANALYZED.findall(output):
            file, size = files[-1]
            zeroed = _ZEROED_LINE_END.search(output)
            yield _Truncation(
                node=run.node,
                time=run.time,
                file=file or _ONLY_FILE,
                size=int(size),
                zeros_offset=int(zeroed[1], 16) if zeroed else None,
            )


def _truncations_of_file(trace: LossTrace, repair: _Truncation) -> list[_Truncation]:
    """Return each truncation of the repaired file, by starts and by repairs."""
    by_starts = [
        _Truncation(node=repair.node, time=time, file=match[1], size=int(match[2]), logged=entry)
        for time, match, entry in trace.logged(repair.node, TRUNCATED)
    ]
    return [other for other in (*by_starts, *_repairs(trace)) if (other.node, other.file) == (repair.node, repair.file)]
