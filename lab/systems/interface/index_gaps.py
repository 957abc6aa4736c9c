"""Decides whether known bugs that leave stored messages out of a broker's index explain all messages that a run lost.

Several such bugs can share one loss.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import NOT_INDEXED, LossTrace, Place, StoredCopy


class IndexGap(NamedTuple):
    """The affected messages that one incident has left out of a node's index, and the lines that show it."""

    node: str
    copies: Sequence[StoredCopy]
    lines: Sequence[LogEntry]
    shifts_positions: bool = False  # later messages take the free positions, so readers may skip as many of those
    shifted_since: int | None = None  # the beginning of a fault after which entries are wrong, even before the gap
    overwritten: range = range(0)  # the log offsets at which entries of any queue point at records that replaced theirs
    displaces_later: bool = True  # False if `copies` has all messages whose entries the incident has made wrong
    left_out: Sequence[Place] = ()  # the records that readers pass, even if they were never acknowledged
    assigned_twice: Sequence[Place] = ()  # the offsets that a leader with this gap has given to a second record


@dataclass(frozen=True, slots=True)
class IndexGaps:
    """All gaps of one defect. It is named only if the gaps of all defects together explain the whole loss."""

    gaps: Sequence[IndexGap]

    @classmethod
    def of(cls, gaps: Iterable[IndexGap]) -> IndexGaps | None:
        """Return the gaps that have any of the affected messages; None if none has."""
        with_messages = [gap for gap in gaps if gap.copies]
        return cls(with_messages) if with_messages else None


def explain_all_messages(gaps: Iterable[IndexGap], trace: LossTrace) -> bool:
    """Return whether each message of a trace is in one of the gaps, or has been displaced by one."""
    explained = _messages(copy for gap in gaps for copy in (*gap.copies, *_displaced(gap, trace)))
    unindexed = _messages(copy for copies in trace.copies.values() for copy in copies if not copy.is_indexed)
    return explained >= unindexed and len(explained) >= trace.messages


def _displaced(gap: IndexGap, trace: LossTrace) -> list[StoredCopy]:
    """Return the affected messages behind a gap that it explains as well. The index may be wrong for all of them,
    but readers miss at most as many as the gap has."""
    if not gap.displaces_later:
        return []
    last_offset = max(copy.log_offset for copy in gap.copies)
    later = [copy for copy in trace.copies[gap.node] if copy.log_offset > last_offset]
    if trace.outcome == NOT_INDEXED:
        return [copy for copy in later if not copy.is_indexed]
    return later[: len(gap.copies)] if gap.shifts_positions else []


def _messages(copies: Iterable[StoredCopy]) -> set[tuple[int, int]]:
    return {(copy.sent, copy.place_in_batch) for copy in copies}
