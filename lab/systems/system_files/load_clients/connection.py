"""Wraps one client of a broker's Python adapter (system file), with a time limit and a result check for each call."""

import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from inspect import isawaitable, signature
from typing import Any, Final

from checkers.text.escaping import visible_line
from lab.systems.interface.extents import Extent
from lab.systems.system_files.api import POSITION_LIMIT, Client, NeverComplete, Node, NotStored, Stored
from lab.systems.system_files.load_clients.call_thread import CallsInLoop, CallThread
from lab.systems.system_files.method_signatures import CLIENT_METHODS, OPTIONAL_CLIENT_METHODS
from lab.systems.system_files.present_brokers import present_brokers
from lab.systems.system_files.system_file import CallFailedError, SystemFile
from lab.systems.system_files.whole_numbers import is_whole, with_plain_numbers

Entry = tuple[int, bytes]
"""The position and the body of a message."""
CONNECT_S: Final = 10.0
READ_S: Final = 20.0
STORED_S: Final = 120.0
PENDING_S: Final = 10.0
CLOSE_S: Final = 5.0
SEND_GRACE_S: Final = 1.0  # after its timeout, in case the library does not end a send
READ_BATCH: Final = 256
READ_BYTES: Final = 2_000_000
ENTRIES: Final = f"a list of (position, body) with rising positions below {POSITION_LIMIT:,} and bytes as bodies"


def as_list(result: Iterable[Any] | Awaitable[Iterable[Any]]) -> Any:
    """Return the result of a call with a generator turned into a list. Call this in the thread of the call, because a
    generator may talk to a node."""
    return list(result) if not isawaitable(result) and isinstance(result, Iterable) else result


def checked_entries(file: SystemFile, method: Callable[..., Any], result: object, first: int = 0) -> list[Entry]:
    """Return the messages that a call returned. Raises CallFailedError unless their positions rise from ``first``."""
    if not isinstance(result, Iterable):
        raise file.wrong_result(method, result, ENTRIES)
    entries = []
    for entry in result:
        is_pair = isinstance(entry, tuple | list) and len(entry) == 2
        if not is_pair or not isinstance(entry[1], bytes | bytearray):
            raise file.wrong_result(method, [entry], ENTRIES)
        position = file.whole_number(method, "position", entry[0])
        if not is_position(position):
            raise file.wrong_result(method, [entry], ENTRIES)
        if position < first:
            raise file.wrong_result(method, [entry], f"a position from {first} on")
        entries.append((position, bytes(entry[1])))
        first = position + 1
    return entries


class Connection:
    """A client in a thread of its own. All methods but `close` raise CallFailedError; do not use it after that."""

    def __init__(
        self, file: SystemFile, nodes: Sequence[Node], first: int, enter: Callable[[], None] | None = None
    ) -> None:
        self._file = file
        self._nodes = present_brokers(nodes, first)
        self._thread = (
            CallsInLoop() if file.clients_never_block and enter is None else CallThread(enter or (lambda: None))
        )
        self._client: Client | None = None

    async def open(self) -> Client:
        """Return the file's client; the first call makes it."""
        if self._client is None:
            if not self._file.has("client"):
                raise CallFailedError(f"{self._file.name} has no method client() for messages", is_mistake=False)
            system = self._file.system
            client = await self._call(system.client, lambda: system.client(self._nodes), CONNECT_S)
            if mistakes := self._file.method_mistakes(client, CLIENT_METHODS, OPTIONAL_CLIENT_METHODS):
                raise CallFailedError("; ".join(mistakes), is_mistake=True)
            self._client = client
        assert self._client is not None
        return self._client

    async def send(self, topic: str, body: bytes, timeout_s: float, partition: int = 0, label: str = "") -> int | None:
        """Send one message, and return its position; None in a system without positions. Raises NotStored, too."""
        client: Any = await self.open()
        if label and not self._file.has("send_labelled", client):
            text = "filtered_consumer() needs a client with send_labelled(self, topic, body, timeout_s, label)"
            raise CallFailedError(f"{self._file.name}: {text}", is_mistake=True)
        method = client.send_labelled if label else client.send
        labels = (label,) if label else ()
        send = partial(method, topic, body, timeout_s, *labels, *self._file.partition_argument(partition))
        return self._checked_position(method, await self._call(method, send, timeout_s + SEND_GRACE_S))

    async def send_batch(
        self, topic: str, bodies: Sequence[bytes], timeout_s: float, partition: int
    ) -> list[int | None] | None:
        """Like `send`, for several messages."""
        client: Any = await self.open()
        if not self._file.has("send_batch", client):
            text = "load.send_batch needs a client with send_batch(self, topic, bodies, timeout_s)"
            raise CallFailedError(f"{self._file.name}: {text}", is_mistake=True)
        send = partial(client.send_batch, topic, bodies, timeout_s, *self._file.partition_argument(partition))
        answers = await self._call(client.send_batch, lambda: as_list(send()), timeout_s + SEND_GRACE_S)
        if not isinstance(answers, list | tuple) or len(answers) != len(bodies):
            raise self._file.wrong_result(client.send_batch, answers, "a list with what send() returns for each body")
        positions = [self._checked_position(client.send_batch, answer) for answer in answers]
        return positions if self._file.has_positions else None

    def _checked_position(self, method: Callable[..., Any], position: Any) -> int | None:
        if not self._file.has_positions and position is None:
            return None
        if not is_position(position):  # for example False, or a future: neither is an acknowledgement
            expected = f"a position below {POSITION_LIMIT:,} (or None, with positions = False in class System)"
            raise self._file.wrong_number(method, position, expected)
        return int(position) if self._file.has_positions else None

    async def publish(
        self, topic: str, body: bytes, keys: Sequence[str], timeout_s: float
    ) -> tuple[int, int | None] | None:
        """Send one message as an application would, and return its partition and position; None if the client cannot.
        Raises NotStored, too."""
        client: Any = await self.open()
        if not self._file.has("publish", client):
            return None
        publish = partial(client.publish, topic, body, keys, timeout_s)
        place = await self._call(client.publish, publish, timeout_s + SEND_GRACE_S)
        is_pair = isinstance(place, tuple | list) and len(place) == 2
        if not is_pair or not is_position(place[0]) or not (place[1] is None or is_position(place[1])):
            raise self._file.wrong_result(client.publish, place, "a pair of a partition and a position or None")
        return with_plain_numbers((place[0], place[1]))

    async def ends(self, topic: str, partition: int = 0) -> tuple[int, int]:
        """Return the first position, and one more than the last."""
        client = await self.open()
        ends = await self._call(
            client.ends, partial(client.ends, topic, *self._file.partition_argument(partition)), READ_S
        )
        if isinstance(ends, tuple | list) and len(ends) == 2:
            first = self._file.whole_number(client.ends, "first", ends[0])
            end = self._file.whole_number(client.ends, "end", ends[1])
            if is_position(first) and is_position(end):
                return first, end
        raise self._file.wrong_result(client.ends, ends, "a pair of positions")

    async def extent(self, topic: str, partition: int) -> Extent | None:
        """Return what a partition holds now; None if the client cannot tell. Without positions, its ends() may take
        messages away from the consumers in order to count them."""
        client: Any = await self.open()
        if self._file.has("extent", client):
            ask = partial(client.extent, topic, *self._file.partition_argument(partition))
            extent = with_plain_numbers(await self._call(client.extent, ask, READ_S))
            self._file.check_numbers(client.extent, [extent], Extent)
            if isinstance(extent, Extent) and _is_well_formed(extent):
                return extent
            raise self._file.wrong_result(client.extent, extent, "an Extent of whole numbers, with bytes as bodies")
        if not self._file.has_positions:
            return None
        first, end = await self.ends(topic, partition)
        return Extent(first=first, end=end)

    async def read(
        self, topic: str, position: int, partition: int = 0, message_bytes: int = 1, limit: int = READ_BATCH
    ) -> list[Entry]:
        """Return the next messages from a position on, which must be below the end. Of large messages fewer are asked
        for, so that the read ends within an operation's time."""
        client = await self.open()
        limit = min(limit, max(1, READ_BYTES // message_bytes))
        read = partial(client.read, topic, position, limit, *self._file.partition_argument(partition))
        result = await self._call(client.read, lambda: as_list(read()), READ_S)
        return checked_entries(self._file, client.read, result, position)

    async def stored(self, topic: str, known: Mapping[int, Stored]) -> list[Stored] | None:
        """Return the messages of a topic that any application may have written; None if the client cannot tell.
        It may leave out those before the ``known`` one of a partition. Raises NeverComplete with the messages that are
        left, if some may have been removed."""
        client: Any = await self.open()
        if not self._file.has("stored", client):
            return None
        options = {"known": known} if known and "known" in signature(client.stored).parameters else {}
        try:
            messages = await self._call(client.stored, lambda: _collected(client.stored(topic, **options)), STORED_S)
        except NeverComplete as error:
            reason = visible_line(self._file.masked(str(error))) or str(self._file.failure(error, client.stored))
            raise NeverComplete(reason, found=self._checked_stored(client.stored, list(error.found))) from None
        return self._checked_stored(client.stored, messages)

    def _checked_stored(self, method: Callable[..., Any], messages: object) -> list[Stored]:
        if not isinstance(messages, list) or not all(map(_is_stored, messages)):
            raise self._file.wrong_result(method, messages, "a list of Stored, with bytes as bodies")
        return messages

    async def pending(self, topic: str) -> object:
        """Return the unchecked result of the system's pending(), which needs the client's host but not the client."""
        system: Any = self._file.system
        return await self._call(system.pending, lambda: as_list(system.pending(self._nodes, topic)), PENDING_S)

    async def end_sessions(self, topic: str) -> None:
        """Call the system's end_sessions(), which needs the client's host but not the client."""
        system: Any = self._file.system
        await self._call(system.end_sessions, lambda: system.end_sessions(self._nodes, topic), PENDING_S)

    async def read_all(self, topic: str, partition: int = 0, known: Stored | None = None) -> list[Entry]:
        """Return all messages between the ends that a partition has now; if it has positions, from a known one on."""
        start = known.position if known and self._file.has_positions else 0
        return [entry async for batch in self.batches(topic, partition, start=start) for entry in batch]

    async def batches(
        self, topic: str, partition: int, message_bytes: int = 1, last: int | None = None, start: int = 0
    ) -> AsyncIterator[list[Entry]]:
        """Yield the messages between the ends that a partition has now, from the position ``start`` on.

        A read that returns nothing before the end is a failure, because what it left out must not be taken for lost.
        Behind the position ``last`` it is none: the markers of transactions may stand there.
        """
        client = await self.open()
        limit = getattr(client, "final_read_limit", READ_BATCH)
        first, end = await self.ends(topic, partition)
        position = max(first, start)
        while position < end:
            batch = await self.read(topic, position, partition, message_bytes, limit)
            if not batch and last is not None and position > last:
                break
            if not batch:
                text = f"read() returned nothing at position {position}, though ends() says that {end} is the end"
                raise CallFailedError(f"{self._file.place(client.read)}: {text}", is_mistake=False)
            yield batch
            position = batch[-1][0] + 1

    async def close(self) -> None:
        """Close the client, whatever it raises, and end its thread."""
        client = self._client
        self._client = None
        try:
            if client is not None:
                with contextlib.suppress(Exception):
                    await self._thread.call(client.close, CLOSE_S)
        finally:
            self._thread.close()

    async def _call(self, method: Callable[..., Any], call: Callable[[], Any], timeout_s: float) -> Any:
        try:
            return await self._thread.call(call, timeout_s)
        except Exception as error:
            sends = [getattr(self._client, name, None) for name in ("send", "send_labelled", "send_batch", "publish")]
            if isinstance(error, NotStored) and method in sends:
                raise
            if isinstance(error, NeverComplete) and method == getattr(self._client, "stored", None):
                raise
            failure = self._file.failure(error, method)
            if isinstance(error, NeverComplete) and error.args:  # its text is for the user, and shows no mistake
                failure = CallFailedError(visible_line(self._file.masked(str(error))), is_mistake=False)
            failure.is_final = isinstance(error, NeverComplete)
            raise failure from None


def _collected(result: Any) -> Any:
    """Return the result of stored() as `as_list` does. If a generator raises NeverComplete, that error gets the
    messages that came before it."""
    if not isinstance(result, Iterator):
        return as_list(result)
    messages = []
    try:
        for message in result:
            messages.append(message)  # noqa: PERF402 - list() would drop them at the error
    except NeverComplete as error:
        raise NeverComplete(*error.args, found=[*messages, *error.found]) from None
    return messages


def _is_well_formed(extent: Extent) -> bool:
    bodies = extent.bodies or ()
    has_numbers = all(field is None or is_position(field) for field in (extent.first, extent.end, extent.count))
    return has_numbers and isinstance(bodies, Sequence) and all(isinstance(body, bytes) for body in bodies)


def _is_stored(message: object) -> bool:
    return isinstance(message, Stored) and isinstance(message.body, bytes) and not isinstance(message.keys, str)


def is_position(value: object) -> bool:
    """Return whether a value is a position that the contract allows."""
    return is_whole(value) and 0 <= value < POSITION_LIMIT
