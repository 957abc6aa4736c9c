"""Tells a log that begins late because its node never copied the older part from one that retention has shortened."""

from __future__ import annotations

from collections.abc import Iterable

from checkers.facts.observations import Status


def has_only_uncopied_beginnings(statuses: Iterable[Status]) -> bool:
    """Return whether some log of a group begins late, although no node has deleted anything.

    That is so if each node reported an empty log just before every move of its beginning. A node that was seen to
    delete may have obeyed a limit which the history cannot rule out, such as the usage of the machine's disk.
    """
    last: dict[str, tuple[int, int]] = {}
    begins_late = False
    for status in statuses:
        if status.log_bounds is None:
            continue
        begin, _ = status.log_bounds
        former_begin, former_end = last.get(status.node, (0, None))
        if begin > former_begin:
            if former_end != former_begin:
                return False
            begins_late = True
        last[status.node] = status.log_bounds
    return begins_late
