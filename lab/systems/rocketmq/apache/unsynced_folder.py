"""The known loss of whole files of the commit log, whose folder a broker never syncs, and how it is recognized."""

import math
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.explanation.loss_explanations import UNKNOWN
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import LOST, LossTrace, StoredCopy, TracedFault
from lab.systems.interface.known_losses import UNBOUNDED, UNREPORTED, Category, KnownLoss, Promise
from lab.systems.interface.reproductions import Control, ControlKind, Frequency

_CAUSES: Final = (UNKNOWN, "came-back-empty")
_LOG_FOLDER: Final = "commitlog"
_LOG_FILE: Final = re.compile(rf"{_LOG_FOLDER}/(?P<file>\d{{20}})")
_FILE_LOADED: Final = re.compile(rf"load \S*/{_LOG_FILE.pattern} OK")
_NO_FILES: Final = re.compile("The commitlog files are deleted")
_RECOVERY: Final = re.compile(f"{_FILE_LOADED.pattern}|{_NO_FILES.pattern}")


@dataclass(frozen=True, slots=True)
class _LostFiles:
    """The log offsets of the files that one power cut has removed. `line` is from the next start, at `restarted`."""

    ranges: Sequence[range]
    is_whole_log: bool
    restarted: int
    line: LogEntry

    def held(self, copy: StoredCopy) -> bool:
        """Return whether a message was in these files. A slave has its copy at the same offset as the master."""
        return copy.sent < self.restarted and any(copy.log_offset in offsets for offsets in self.ranges)


def unsynced_log_folder(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return lines of the starts after power cuts, or None unless each lost message was in a file of the commit log
    that its master lost because the folder was not synced."""
    if trace.outcome != LOST or trace.cause not in _CAUSES or len(trace.acknowledgers) != 1:
        return None
    (master,) = trace.acknowledgers
    if master in trace.copies:
        return None
    losses = list(_lost_files(trace, master))
    for lost in losses:
        if lost.is_whole_log and trace.last_ack < lost.restarted:
            return [lost.line]
    for copies in trace.copies.values():
        has_all_messages = len({copy.sent for copy in copies}) >= trace.messages
        if has_all_messages and all(_was_in_lost_file(copy, losses) for copy in copies):
            return [lost.line for lost in losses]
    return None


def _was_in_lost_file(copy: StoredCopy, losses: Sequence[_LostFiles]) -> bool:
    return any(lost.held(copy) for lost in losses)


def _lost_files(trace: LossTrace, node: str) -> Iterator[_LostFiles]:
    for cut in trace.faults:
        if lost := _files_lost_by(cut, trace, node):
            yield lost


def _files_lost_by(cut: TracedFault, trace: LossTrace, node: str) -> _LostFiles | None:
    """Return what a fault has removed of a node's commit log; None if nothing, or if the node did not start again."""
    names = cut.lost_names.get(node, ())
    lost_starts = [int(match["file"]) for match in map(_LOG_FILE.fullmatch, names) if match]
    if not lost_starts and _LOG_FOLDER not in names:
        return None
    later = [(time, match, entry) for time, match, entry in trace.logged(node, _RECOVERY) if time >= cut.begin]
    if not later:
        return None
    restarted, first_match, line = later[0]
    loaded_starts = [int(match["file"]) for _, match, _ in later if match["file"]]
    file_size = math.gcd(*lost_starts, *loaded_starts)  # all files have one size, and are named by their first offset
    ranges = [range(start, start + file_size) for start in lost_starts]
    return _LostFiles(ranges, is_whole_log=first_match["file"] is None, restarted=restarted, line=line)


UNSYNCED_LOG_FOLDER: Final = KnownLoss(
    "On a file system that promises no more than POSIX, a power cut can remove whole files of the commit log, even "
    "with `SYNC_FLUSH`. ext4 and XFS are not expected to show this, because the sync of a new file also stores its "
    "name. The lab simulates the loss of the names.",
    "rocketmq/unsynced-log-folder",
    seen_in=("5.5.1",),
    affects=UNBOUNDED,
    procedure="keep the store on XFS, or on ext4 with its journal",
    source=UNREPORTED,
    mechanism="The broker syncs the files of the commit log, but never their folder.",
    breaks=Promise.SYNCED,
    evidence=unsynced_log_folder,
    is_only_named=True,
    shifts_positions=True,
    control=Control(
        ControlKind.PROCEDURE,
        run="rocketmq/journaled-log-folder",
        reason="Its power cut leaves a state that ext4 and XFS allow.",
    ),
    frequency=Frequency(1, 1),
    found_by_search=True,
    category=Category.PITFALL,
)
