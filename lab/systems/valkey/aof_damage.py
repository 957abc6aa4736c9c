"""Recognizes in a failed run the Valkey bugs that follow from a torn write to the append-only file."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.facts.faults.fault_effects import Effect
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import DAMAGED, LOST, TORN_WRITE, LossTrace

TRUNCATED: Final = re.compile(r"Truncating the AOF (\S+) at offset (\d+)")
_AOF_ANALYZED_LINE: Final = re.compile(r"AOF analyzed: (?:filename=(\S+), )?size=\d+, ok_up_to=(\d+)")
_ZEROED_LINE_END: Final = re.compile(r"0x *([0-9a-f]+): Expected \\r\\n, got: (?:00|0d)00")
_FILE_BEFORE_REDIS_7: Final = "appendonly.aof"


@dataclass(frozen=True, slots=True, kw_only=True)
class _Truncation:
    """A start or a repair has cut an append-only file to `size`."""

    node: str
    time: int
    file: str
    size: int
    server_log_line: LogEntry | None = None  # only by a start
    zeros_offset: int | None = None  # the offset of a value after which the repair found zeros for a line end

    def found_zeros_before(self, offset: int) -> bool:
        """Return whether the repair tool has reported a zero-filled value before this offset of the file."""
        return self.zeros_offset is not None and self.zeros_offset < offset


def torn_message_loaded(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Recognize a message that a power cut has torn while it was written. Return an empty sequence for a match, since
    no log line shows it, and otherwise None."""
    return () if (trace.outcome, trace.cause) == (DAMAGED, TORN_WRITE) else None


def repair_cut_at_loaded_damage(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Recognize this defect: the server loads a value that a crash has filled with zeros, and appends more messages.
    Later the repair tool truncates the append-only file at that value, which loses them.

    Return None if the defect does not explain the loss in ``trace``.
    """
    is_match = any(_truncated_at_zeros_of_crash(trace, repair) for repair in _repairs_after_sends(trace))
    return () if is_match else None  # (): a match, with no log lines to quote


def _truncated_at_zeros_of_crash(trace: LossTrace, repair: _Truncation) -> bool:
    """Return whether a repair caused the loss in ``trace`` by truncating the append-only file at a crash's damage.

    A crash can leave zeros in place of unsynced data. Zeros are attributed to a crash if they lie within the size that
    the file had then.
    """
    crashes_of_node = [crash for crash in trace.crashes if crash.node == repair.node]
    for crash in crashes_of_node:
        size_at_crash = _size_of(repair.file, crash.file_sizes)
        if repair.found_zeros_before(size_at_crash) and _explains_loss(trace, repair, started_at=crash.time):
            return True
    return False


def _size_of(file_name: str, size_by_path: Mapping[str, int]) -> int:
    """Return the size of the file with this name in any folder; 0 if there is none."""
    size_by_name = {path.rpartition("/")[2]: size for path, size in size_by_path.items()}
    return size_by_name.get(file_name, 0)


def repair_cut_at_open_transaction(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Recognize messages that were lost because the repair tool cut the append-only file at an open transaction.

    An earlier start of the server had truncated the file, but had left that transaction in it. Return the server's log
    line about that truncation; None for any other loss.
    """
    for repair in _repairs_after_sends(trace):
        for earlier_cut in _truncations_of_file(trace, repair):
            # Only a truncation by a starting server has a log line.
            if earlier_cut.server_log_line is None or not _left_open_transaction(earlier_cut, repair):
                continue
            # The lost messages must have been appended after that start.
            if _explains_loss(trace, repair, started_at=earlier_cut.time):
                return [earlier_cut.server_log_line]
    return None


def _left_open_transaction(earlier: _Truncation, repair: _Truncation) -> bool:
    """Return whether an ``earlier`` truncation left an unfinished transaction in the append-only file.

    It did if the later ``repair`` had to cut the file still shorter, and zero-filled data was not the reason.
    """
    return repair.size < earlier.size and not repair.found_zeros_before(earlier.size)


def _repairs_after_sends(trace: LossTrace) -> list[_Truncation]:
    """Return the repairs of the file after the lost messages were acknowledged; none if a fault corrupted the store."""
    if trace.outcome != LOST or any(Effect.CORRUPTS_STORE in fault.effects for fault in trace.faults):
        return []
    return [repair for repair in _truncations_by_repair_tool(trace) if repair.time > trace.last_ack]


def _explains_loss(trace: LossTrace, repair: _Truncation, *, started_at: int) -> bool:
    """Return whether a repair cut off messages that a node had appended behind the damage in its append-only file.

    The node started with that damage at ``started_at``. The lost sends last from `first_sent` to `last_ack`.
    """
    crashed_at = _down_since(trace, repair.node, started_at)  # a send may have begun while the node was down
    were_appended_after_start = crashed_at <= trace.first_sent and started_at < trace.last_ack
    # An earlier truncation to the same size or less would have removed the damage before this repair.
    return were_appended_after_start and _is_deepest_cut(trace, repair, since=crashed_at)


def _is_deepest_cut(trace: LossTrace, repair: _Truncation, *, since: int) -> bool:
    """Return whether a repair left its file shorter than each earlier truncation after the time `since` did."""
    earlier_cuts = [cut for cut in _truncations_of_file(trace, repair) if since < cut.time < repair.time]
    return all(repair.size < cut.size for cut in earlier_cuts)


def _down_since(trace: LossTrace, node: str, started: int) -> int:
    """Return when a fault last ended a node's process before the time ``started``; that time itself if none did."""
    crashes = [fault for fault in trace.faults if Effect.ENDS_PROCESS in fault.effects and node in fault.targets]
    return max((fault.begin for fault in crashes if fault.begin < started), default=started)


def _truncations_by_repair_tool(trace: LossTrace) -> Iterator[_Truncation]:
    """Yield the truncation that each run of the repair tool reports, in a line such as ``AOF analyzed: filename=F,
    size=90, ok_up_to=70``."""
    for run in trace.repairs:
        output = "\n".join(run.output)
        if analyzed_files := _AOF_ANALYZED_LINE.findall(output):
            name, ok_up_to = analyzed_files[-1]  # the tool truncates only the last file
            file = name or _FILE_BEFORE_REDIS_7
            yield _Truncation(
                node=run.node, time=run.time, file=file, size=int(ok_up_to), zeros_offset=_offset_of_zeros(output)
            )


def _offset_of_zeros(repair_output: str) -> int | None:
    """Return the file offset at which the repair tool reports zeros in place of a line end; None if it does not."""
    match = _ZEROED_LINE_END.search(repair_output)
    return int(match[1], 16) if match else None


def _truncations_of_file(trace: LossTrace, repair: _Truncation) -> list[_Truncation]:
    """Return all truncations of the same file as `repair`, whether a starting server or the repair tool made them."""
    truncations = [*_truncations_by_server(trace, repair.node), *_truncations_by_repair_tool(trace)]
    return [other for other in truncations if other.node == repair.node and other.file == repair.file]


def _truncations_by_server(trace: LossTrace, node: str) -> Iterator[_Truncation]:
    """Yield a truncation for each line "Truncating the AOF FILE at offset N" in a node's log."""
    for time, match, log_line in trace.logged(node, TRUNCATED):
        file, offset = match.groups()
        yield _Truncation(node=node, time=time, file=file, size=int(offset), server_log_line=log_line)
