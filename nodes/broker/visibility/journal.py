"""Keeps the state of transactions, timers or POP as records in the commit log, from which a new master rebuilds it.

Its records are ordinary messages on an internal topic. They are therefore replicated, committed and truncated together
with the messages that they are about, in both modes of replication, and nodes of earlier releases copy them unread.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from functools import partial

import msgspec

from nodes.broker.header_fields import RequestError
from nodes.broker.runtime.core import BrokerCore
from nodes.broker.runtime.pipeline import Reply
from nodes.remoting.codes import ResponseCode
from nodes.remoting.command import FLAG_ONEWAY, Command
from nodes.remoting.connection import Connection, Handler
from nodes.remoting.message import StoredMessage, decode_record
from nodes.store.errors import StoreRefused
from nodes.store.results import Appended, MessageIn
from nodes.time_slices import Steps

__all__ = ["Journal", "read_message"]


_BATCH = 64
_BATCH_BYTES = 256 * 1024
_DEFERRED_MAX = 10_000
_DEFERRED_BYTES_MAX = 32 * 1024 * 1024
_FIELD_BYTES = 100
"""About the memory that a header field takes beside its text."""
_RETRY_S = 1.0
_REWRITE_PAUSE_S = 30.0
"""How long after a failure the state is not written in full again."""
_PART_BYTES = 32 * 1024
_RECORD_HEAD_BYTES = 700
"""What a record takes in a file of the log beside its entries, with long names of a group and a topic."""


def read_message(core: BrokerCore, topic: str, queue_id: int, offset: int) -> StoredMessage | None:
    """Return the readable message at a queue offset, or None if there is none. Raises OSError."""
    records = core.store.read_queue(topic, queue_id, offset, 1, 1).records
    return decode_record(records[0]) if records else None


def _memory_of(command: Command) -> int:
    """Return about how many bytes a request takes while it waits."""
    fields = command.ext
    texts = sum(map(len, fields)) + sum(map(len, fields.values())) + len(command.remark or "")
    return len(command.body) + texts + _FIELD_BYTES * len(fields)


def _in_turn(actions: list[Callable[[], None]]) -> Steps[None]:
    for action in actions:
        action()
        yield


class Journal[Record: msgspec.Struct]:
    """Appends and reads the records of one internal topic, and defers requests while the state is rebuilt."""

    def __init__(
        self, core: BrokerCore, topic: str, record_type: type[Record], rewrite_failed: str = "journal-not-rewritten"
    ) -> None:
        self.is_loaded = False
        """True while this node is master and its state is complete."""
        self._core = core
        self._topic = topic
        self._rewrite_failed = rewrite_failed
        """The name of the event that is logged when `rewrite` fails."""
        self._decoder = msgspec.json.Decoder(record_type)
        self._loading: asyncio.Future[None] | asyncio.TimerHandle | None = None
        self._actions: list[Callable[[], None]] = []
        self._deferred: list[Callable[[], None]] = []
        """Each serves one request that has arrived while the state was rebuilt."""
        self._deferred_bytes = 0
        self._rewriting: asyncio.Task[None] | None = None

    # Rebuilding the state

    def load(self, rebuild: Callable[[], Steps[None]]) -> None:
        """Rebuild the state in time slices, because this node has become master. After an error it begins again."""
        loading = self._loading = self._core.slicer.run(rebuild())
        if loading.done():
            self._loaded(rebuild, loading)
        else:
            loading.add_done_callback(partial(self._loaded, rebuild))

    def _loaded(self, rebuild: Callable[[], Steps[None]], loading: asyncio.Future[None]) -> None:
        error = None if loading.cancelled() else loading.exception()
        if loading is not self._loading:
            return
        if error is not None:
            self._core.log.error("journal-not-readable", topic=self._topic, reason=error)
            self._loading = self._core.loop.call_later(_RETRY_S, self.load, rebuild)
            return
        self._loading = None
        self.is_loaded = True
        self._run_deferred()

    def unload(self) -> None:
        """Stop, because this node is no longer master. Deferred requests are refused."""
        for work in (self._loading, self._rewriting):
            if work is not None:
                work.cancel()
        self._loading = None
        self._rewriting = None
        self.is_loaded = False
        self._run_deferred()

    def when_loaded(self, action: Callable[[], None]) -> None:
        """Call `action` at once, or, while the state is rebuilt, when that has ended or was given up."""
        if self._loading is None:
            action()
        else:
            self._actions.append(action)

    def _run_deferred(self) -> None:
        actions = self._actions
        deferred = self._deferred
        self._actions = []
        self._deferred = []
        self._deferred_bytes = 0
        for action in actions:
            action()
        if deferred:
            self._core.slicer.run(_in_turn(deferred))

    def guard(self, handler: Handler) -> Handler:
        """Return a handler that calls `handler` only on a master whose state is complete."""

        def guarded(connection: Connection, command: Command) -> Command | None:
            if self._loading is not None:
                size = _memory_of(command)
                if len(self._deferred) >= _DEFERRED_MAX or self._deferred_bytes + size > _DEFERRED_BYTES_MAX:
                    raise RequestError(ResponseCode.SYSTEM_BUSY, f"this new master still reads {self._topic}")
                self._deferred.append(partial(answer_later, connection, command))
                self._deferred_bytes += size
                return None
            self.check_writable()
            try:
                return handler(connection, command)
            except OSError as error:
                self._core.log.error("read-failed", code=command.code, reason=error)
                raise RequestError(ResponseCode.SYSTEM_ERROR, f"the store cannot be used: {error}") from None

        def answer_later(connection: Connection, command: Command) -> None:
            try:
                response = guarded(connection, command)
            except RequestError as error:
                response = command.reply(error.code, error.remark, error.ext)
            if response is not None:
                connection.reply(command, response)

        return guarded

    # Reading

    def last(self) -> Record | None:
        """Return the newest record, or None if there is none. Raises OSError."""
        return next(self.read(self._core.store.queue_end(self._topic, 0) - 1), None)

    @property
    def has_expired(self) -> bool:
        """True if there were records, and retention has deleted all of them. Raises OSError."""
        begin, end = self._core.store.queue_bounds(self._topic, 0)
        return begin >= end > 0

    @property
    def next_offset(self) -> int:
        """The offset that the next record will get."""
        return self._core.store.next_offset(self._topic, 0)

    def offset_behind(self, offset_log: int) -> int:
        """Return the offset of the first record at or behind a log offset."""
        return self._core.store.queue_offset_at(self._topic, 0, offset_log)

    def read(self, offset: int) -> Iterator[Record]:
        """Yield the records from `offset` on, as far as retention has left them. Raises OSError."""
        store = self._core.store
        while True:
            begin, _ = store.queue_bounds(self._topic, 0)
            batch = store.read_queue(self._topic, 0, max(offset, begin), _BATCH, _BATCH_BYTES)
            if not batch.records:
                return
            for message in [decode_record(record) for record in batch.records]:
                try:
                    yield self._decoder.decode(message.body)
                except (msgspec.MsgspecError, UnicodeDecodeError) as error:  # earlier releases let clients send here
                    self._core.log.warning("record-skipped", offset_log=message.offset_log, reason=error)
            offset = batch.next_offset

    # Writing

    @property
    def is_writable(self) -> bool:
        """True if `append` may be called."""
        return self.is_loaded and self._core.can_append and self._core.serving.failed is None

    def check_writable(self) -> None:
        """Raise RequestError unless `append` may be called."""
        core = self._core
        if core.serving.failed is not None:
            raise RequestError(ResponseCode.SERVICE_NOT_AVAILABLE, f"the store has failed: {core.serving.failed}")
        if not self.is_writable:
            raise core.not_master_error()

    def append(self, record: Record, after: Sequence[MessageIn] = ()) -> Appended:
        """Append the messages `after` and then a record, all or nothing. Raises RequestError.

        A log that has the record has the messages, too. A record alone is accepted on a nearly full disk as well, so
        that consumers can go on.
        """
        core = self._core
        self.check_writable()
        body = msgspec.json.encode(record)
        message = MessageIn(self._topic, 0, body, "", 0, 0, core.clock.now_ms(), core.store_host)
        try:
            appended = core.store.append([*after, message], core.store_host, own=not (after and core.store.disk_full))
        except StoreRefused as refused:
            raise RequestError(ResponseCode.SYSTEM_BUSY, str(refused)) from None
        core.pipeline.flush_soon()
        return appended

    def entries_per_record(self, entry_bytes: int) -> int:
        """Return how many entries of a size go into one record that is quickly written and fits a file of the log."""
        room = min(_PART_BYTES, self._core.config.mapped_file_size_commit_log - _RECORD_HEAD_BYTES)
        return max(1, room // entry_bytes)

    def rewrite(self, write_state: Callable[[], Steps[None]]) -> None:
        """Have the whole state written soon and in time slices, so that the next master need not read earlier records.

        Does nothing while that is under way or has failed lately, and on a node that is not master.
        """
        if self._rewriting is None and self.is_loaded:
            self._rewriting = self._core.loop.create_task(self._rewrite(write_state))

    async def _rewrite(self, write_state: Callable[[], Steps[None]]) -> None:
        try:
            await self._core.slicer.run(write_state())
        except (RequestError, OSError) as error:
            self._core.log.warning(self._rewrite_failed, topic=self._topic, reason=error, pause_s=_REWRITE_PAUSE_S)
            await asyncio.sleep(_REWRITE_PAUSE_S)
        self._rewriting = None

    def reply_when_safe(self, connection: Connection, command: Command, ext: dict[str, str] | None = None) -> None:
        """Answer with success once all records so far are as safe as a message with SEND_OK, else with an error."""
        core = self._core
        if command.flag & FLAG_ONEWAY:
            return
        if core.pipeline.full:  # what the request has changed stays, so the outcome is unknown
            raise RequestError(ResponseCode.SYSTEM_ERROR, f"{core.pipeline.waiting} answers wait for disk or replica")
        reply = Reply(connection, command.opaque, b"{}", strict=True, response=command.reply(ext=ext))
        core.pipeline.submit(core.store.append_end, reply)
