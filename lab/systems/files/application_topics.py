"""Sends a test's own messages and empties the cluster for the next test, through the methods of a system file."""

from collections.abc import Awaitable, Callable, Collection, Sequence
from typing import Any, Final

from lab.errors import PlanError
from lab.systems.contract import NotAcknowledgedError, StoredMessage
from lab.systems.files.api import NotStored
from lab.systems.files.connection import Connection
from lab.systems.files.system_file import CallFailedError
from nemesis.world import LeverError

DELETE_S: Final = 60.0


class FileSending:
    """Implements `Sending`. ``connection`` returns a new client that begins with the broker of a number, and
    ``group_name`` the name of a partition."""

    def __init__(self, connection: Callable[[int], Connection], group_name: Callable[[int], str]) -> None:
        self._connection = connection
        self._group_name = group_name

    async def send(self, topic: str, body: bytes, keys: Sequence[str], first: int, timeout_s: float) -> StoredMessage:
        """Send with the client's publish(), or else with its send() to the first partition."""
        connection, is_open = self._connection(first), False
        try:
            await connection.open()
            is_open = True
            if (place := await connection.publish(topic, body, keys, timeout_s)) is None:
                if keys:
                    raise PlanError(
                        "the system file's client cannot send a key: give it a method publish(self, topic, body, "
                        "keys, timeout_s), or put the key into the body"
                    )
                place = 0, await connection.send(topic, body, timeout_s)
        except NotStored as refusal:
            raise NotAcknowledgedError(str(refusal), is_certain=True) from None
        except CallFailedError as failure:
            if failure.is_mistake:
                raise PlanError(str(failure)) from None
            raise NotAcknowledgedError(str(failure), is_certain=not is_open) from None
        finally:
            await connection.close()
        partition, position = place
        return StoredMessage(self._group_name(partition), -1 if position is None else position, body, tuple(keys))


class FileEmptying:
    """Implements `Emptying`. ``call`` takes a node, the name of a method of the file, and a time limit."""

    def __init__(self, call: Callable[[str, str, float], Awaitable[Any]]) -> None:
        self._call = call

    async def remember(self, leaders: Sequence[str]) -> None:
        """Do nothing: the file's delete_topics() knows what belongs to the system itself."""

    async def delete_topics(self, leaders: Sequence[str], created: Collection[str]) -> None:
        """See `Emptying`."""
        try:
            await self._call(leaders[0], "delete_topics", DELETE_S)
        except CallFailedError as failure:
            raise LeverError(str(failure)) from None
