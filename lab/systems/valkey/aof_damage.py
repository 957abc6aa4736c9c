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
    zeroed_value: int | None = None  # the offset of a value after which the repair found zeros for a line end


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
            sizes = {path.rpartition("/")[2]: size for path, size in crash.file_sizes.items()}
            had_value = repair.zeroed_value is not None and repair.zeroed_value < sizes.get(repair.file, 0)
            if crash.node == repair.node and had_value and _drops_all_since(trace, repair, crash.time):
                return ()
    return None


def repair_cut_at_open_transaction(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Recognize a loss by a repair that truncated the append-only file at an unfinished transaction.

    The sign is that an earlier start truncated the file at a higher offset, and kept no zero-filled value. Return that
    start's log line, or None without a match.
    """
    for repair in _repairs_after_sends(trace):
        for start in _truncations_of_file(trace, repair):
            kept_zeros = repair.zeroed_value is not None and repair.zeroed_value < start.size
            is_lower = repair.size < start.size
            if start.logged and is_lower and not kept_zeros and _drops_all_since(trace, repair, start.time):
                return [start.logged]
    return None


def _repairs_after_sends(trace: LossTrace) -> list[_Truncation]:
    """Return the repairs of the file after the lost messages were acknowledged; none if a fault corrupted the store."""
    if trace.outcome != LOST or any(Effect.CORRUPTS_STORE in fault.effects for fault in trace.faults):
        return []
    return [repair for repair in _repairs(trace) if repair.time > trace.last_ack]


def _drops_all_since(trace: LossTrace, repair: _Truncation, started: int) -> bool:
    """Tell whether all lost messages were written after a start of the node, and the bytes at which the repair cuts
    have stayed in the file since then. A send may have begun while the node was down."""
    crashes = [fault for fault in trace.faults if Effect.ENDS_PROCESS in fault.effects and repair.node in fault.targets]
    down_since = max((fault.begin for fault in crashes if fault.begin < started), default=started)
    between = [other for other in _truncations_of_file(trace, repair) if down_since < other.time < repair.time]
    has_stayed = all(other.size > repair.size for other in between)
    return has_stayed and down_since <= trace.first_sent and started < trace.last_ack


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
                zeroed_value=int(zeroed[1], 16) if zeroed else None,
            )


def _truncations_of_file(trace: LossTrace, repair: _Truncation) -> list[_Truncation]:
    """Return each truncation of the repaired file, by starts and by repairs."""
    by_starts = [
        _Truncation(node=repair.node, time=time, file=match[1], size=int(match[2]), logged=entry)
        for time, match, entry in trace.logged(repair.node, TRUNCATED)
    ]
    return [other for other in (*by_starts, *_repairs(trace)) if (other.node, other.file) == (repair.node, repair.file)]
