"""Implements the ability ``pending`` with the method of that name in a system file."""

import math
from collections.abc import Callable
from typing import Any, Final

from lab.systems.interface.contract import TopicUnreadError
from lab.systems.interface.pending import PendingMessages, PendingRange, bounded, too_many_groups
from lab.systems.system_files.api import Pending
from lab.systems.system_files.connection import Connection, is_position
from lab.systems.system_files.system_file import CallFailedError, SystemFile

EXPECTED: Final = "a list of Pending, with whole numbers as counts and (partition, first, end) as ranges"


class FilePending:
    """``connection`` and ``group_name`` are as for `FileSending`."""

    def __init__(
        self,
        file: SystemFile,
        broker_count: int,
        connection: Callable[[int], Connection],
        group_name: Callable[[int], str],
    ) -> None:
        self._file = file
        self._broker_count = broker_count
        self._connection = connection
        self._group_name = group_name
        self._first = 0  # the number of the broker with which the last successful call began

    async def pending(self, topic: str) -> list[PendingMessages]:
        """See `Abilities`. Any broker may be down, so each is tried first once."""
        reasons = []
        for first in range(self._first, self._first + self._broker_count):
            try:
                groups = await self._ask(first, topic)
            except CallFailedError as failure:
                reasons.append(str(failure))
                continue
            self._first = first % self._broker_count
            if refusal := too_many_groups(topic, len(groups)):
                raise TopicUnreadError(refusal)
            return [bounded(self._converted(group)) for group in groups]
        raise TopicUnreadError("; ".join(dict.fromkeys(reasons)))

    async def _ask(self, first: int, topic: str) -> list[Pending]:
        """Return the file's checked answer. Raises CallFailedError."""
        connection = self._connection(first)
        try:
            groups = await connection.pending(topic)
        finally:
            await connection.close()
        if not isinstance(groups, list) or not all(map(_is_pending, groups)):
            system: Any = self._file.system
            raise self._file.wrong_result(system.pending, groups, EXPECTED)
        return groups

    def _converted(self, pending: Pending) -> PendingMessages:
        ranges = None
        if pending.ranges is not None:
            ranges = tuple(PendingRange(self._group_name(number), first, end) for number, first, end in pending.ranges)
        return PendingMessages(
            group=pending.group,
            held=pending.held,
            unacknowledged=pending.unacknowledged,
            redelivery_s=pending.redelivery_s,
            ranges=ranges,
            is_exact=pending.is_exact is True,
        )


def _is_pending(value: object) -> bool:
    if not isinstance(value, Pending) or not isinstance(value.group, str) or not is_position(value.unacknowledged):
        return False
    if value.held is not None and not (is_position(value.held) and value.held <= value.unacknowledged):
        return False
    timer_s = value.redelivery_s
    if timer_s is not None and not (type(timer_s) in (int, float) and 0 <= timer_s < math.inf):
        return False
    if value.ranges is None:
        return True
    lacks_ranges = value.unacknowledged > 0 and not value.ranges
    return isinstance(value.ranges, list | tuple) and not lacks_ranges and all(map(_is_range, value.ranges))


def _is_range(value: object) -> bool:
    if not isinstance(value, list | tuple) or len(value) != 3:
        return False
    partition, first, end = value
    return is_position(partition) and is_position(first) and (end is None or (is_position(end) and first <= end))
