"""Reads the offset range and message count of each queue under test, with the client of the broker's Python adapter."""

from collections.abc import Callable, Sequence
from itertools import groupby

from lab.plan.topology import Queue
from lab.systems.interface.contract import TopicUnreadError
from lab.systems.interface.extents import Extent
from lab.systems.system_files.load_clients.connection import Connection
from lab.systems.system_files.system_file import CallFailedError


class FileExtents:
    """Asks for the extents of the load's ``queues``, which are sorted by topic and partition. ``connection`` returns
    a new client that begins with the broker of a given number."""

    def __init__(self, queues: Sequence[Queue], connection: Callable[[int], Connection]) -> None:
        self._queues = queues
        self._connection = connection
        self._first_broker = 0

    async def read(self) -> dict[Queue, Extent]:
        """Return what each queue holds (its extent: offsets and message count), as far as the system reports it.

        Raises TopicUnreadError. Each call has a new client, since an older one may be connected to a former leader.
        """
        connection = self._connection(self._first_broker)
        extents = {}
        try:
            for topic, queues in groupby(self._queues, key=lambda queue: queue.topic):
                for partition, queue in enumerate(queues):
                    if (extent := await connection.extent(topic, partition)) is not None:
                        extents[queue] = extent
        except CallFailedError as failure:
            self._first_broker += 1  # the next call tries another broker first
            raise TopicUnreadError(str(failure)) from None
        finally:
            await connection.close()
        return extents
