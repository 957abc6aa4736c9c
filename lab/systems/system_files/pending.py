"""Asks a broker's Python adapter (system file) for a topic's unacknowledged messages, and ends consumers' sessions."""

import contextlib
import math
from collections.abc import Callable
from typing import Any, Final

from lab.systems.interface.contract import TopicUnreadError
from lab.systems.interface.pending import PendingMessages, PendingRange, group_count_refusal, limit_ranges
from lab.systems.system_files.api import Pending
from lab.systems.system_files.load_clients.connection import Connection, is_position
from lab.systems.system_files.system_file import CallFailedError, SystemFile
from lab.systems.system_files.whole_numbers import with_plain_numbers

EXPECTED: Final = "a list of Pending, with whole numbers as counts and (partition, first, end) as ranges"


class FilePending:
    """Asks a system file (the Python adapter for one broker product) for the unacknowledged messages of a topic.

    ``connection`` returns a client that begins with the broker of a given number, and ``group_name`` the name of the
    partition of a given number.
    """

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
        """Return the unacknowledged messages of each consumer group of a topic. Raises TopicUnreadError.

        Any broker may be down, so each is tried first once.
        """
        reasons = []
        for first in range(self._first, self._first + self._broker_count):
            try:
                groups = await self._ask(first, topic)
            except CallFailedError as failure:
                reasons.append(str(failure))
                continue
            self._first = first % self._broker_count
            if refusal := group_count_refusal(topic, len(groups)):
                raise TopicUnreadError(refusal)
            return [limit_ranges(self._convert(group)) for group in groups]
        raise TopicUnreadError("; ".join(dict.fromkeys(reasons)))

    async def end_sessions(self, topic: str) -> None:
        """Remove all members from the consumer groups of a topic. If that fails, their sessions end by themselves."""
        connection = self._connection(self._first)
        try:
            with contextlib.suppress(CallFailedError):
                await connection.end_sessions(topic)
        finally:
            await connection.close()

    async def _ask(self, first: int, topic: str) -> list[Pending]:
        """Call the system file's method `pending`, beginning with the broker number ``first``, and return its checked
        answer. Raises CallFailedError."""
        connection = self._connection(first)
        try:
            groups = with_plain_numbers(await connection.pending(topic))
        finally:
            await connection.close()
        system: Any = self._file.system
        self._file.check_numbers(system.pending, groups, Pending)
        if not isinstance(groups, list) or not all(map(_is_valid_pending, groups)):
            raise self._file.wrong_result(system.pending, groups, EXPECTED)
        return groups

    def _convert(self, pending: Pending) -> PendingMessages:
        """Convert a system file's `Pending` to the lab's own type, whose ranges name their partitions instead of
        numbering them."""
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


def _is_valid_pending(value: object) -> bool:
    """Return whether a value that a system file has returned is a `Pending` with consistent counts, timer and
    ranges."""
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
    return isinstance(value.ranges, list | tuple) and not lacks_ranges and all(map(_is_valid_range, value.ranges))


def _is_valid_range(value: object) -> bool:
    """Return whether a value is a range (partition, first, end) of whole numbers, whose end is None or not before its
    first."""
    if not isinstance(value, list | tuple) or len(value) != 3:
        return False
    partition, first, end = value
    return is_position(partition) and is_position(first) and (end is None or (is_position(end) and first <= end))
