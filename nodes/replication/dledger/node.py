"""Runs one member of a Raft group: carries out on disk and network what the I/O-free Raft algorithm decides.

Records get into the log in two ways only. A leader's broker appends to the store and calls `written`; a follower's
bytes arrive, are checked and written as the core orders. Before the core hears anything, it is told of what was
appended since (`settle`), so its end and the store's are always the same. What may leave when is the core's business:
a message is given out only when what it says is durable. asyncio on one thread.
"""

import asyncio
import dataclasses
import errno
from collections import deque
from collections.abc import Callable, Sequence
from random import Random

import msgspec

from nodes.flaws import Flaw
from nodes.log import EventLog
from nodes.replication.dledger.addresses import AddressBook
from nodes.replication.dledger.entries import check_batch, read_entries
from nodes.replication.dledger.events import logged
from nodes.replication.dledger.leader_probe import LeaderProbe
from nodes.replication.dledger.links import Links
from nodes.replication.dledger.records import (
    Lane,
    NoOpRecord,
    SnapshotData,
    decode_snapshot_data,
    encode_control,
    encode_snapshot_data,
    record_of,
)
from nodes.replication.dledger.recovery import RecoveredState
from nodes.replication.dledger.settings import GroupError, GroupSettings
from nodes.replication.dledger.state import GroupFiles
from nodes.replication.dledger.waiting import Waiting
from nodes.replication.dledger.wire import Envelope, Hello, encode
from nodes.replication.raft.core import Raft, RaftError
from nodes.replication.raft.membership import Membership
from nodes.replication.raft.messages import Append, InstallSnapshot, Message
from nodes.replication.raft.persistent import HardState
from nodes.replication.raft.ready import Read, Ready, Reset, Role, Truncate, Write
from nodes.replication.raft.status import Status
from nodes.store.errors import RecordDamaged, Refusal, StoreFailed, StoreRefused
from nodes.store.results import MessageIn
from nodes.store.store import MessageStore
from nodes.topic_names import SYSTEM_TOPIC

__all__ = ["GroupNode"]

_ATTACHED_MAX = 256
"""Batches that were read for followers and wait for their message."""
_RECENT_BYTES = 16 * 1024 * 1024
"""What was written last lies in memory still, as it was written."""


class GroupNode:
    """A member. `open` first, then `start`; everything else on the loop's thread."""

    def __init__(
        self,
        settings: GroupSettings,
        store: MessageStore,
        files: GroupFiles,
        recovered: RecoveredState,
        log: EventLog,
        rng: Random,
        flaws: frozenset[Flaw] = frozenset(),
    ) -> None:
        self.on_changed: Callable[[], None] = lambda: None
        """Role, term, leader or membership may be others than before."""
        self.on_committed: Callable[[int], None] = lambda end: None
        """The group has agreed on the log up to here."""
        self.on_failed: Callable[[str], None] = lambda reason: None
        """This member has stopped for good, for a reason that is not the store's."""
        self.applied: Callable[[], int] = lambda: 0
        """Log offset up to which the broker's tables contain everything."""
        self.snapshot: Callable[[], bytes] = lambda: b""
        """What the records of the lane STATE have led to, for a member that is to skip them."""
        self.install: Callable[[bytes, int], None] = lambda tables, begin: None
        """Take over such a state, durably; the log begins at this offset from now on."""
        self.settings = settings
        self.failed: str | None = None
        self._store = store
        self._files = files
        self._log = log
        self._sync_counts = settings.sync
        self._loop = asyncio.get_running_loop()
        self.raft = Raft(settings.name, settings.raft, recovered.restored, rng, self._loop.time(), flaws=flaws)
        self.leaders = dict(recovered.leaders)
        """Who led each term, as far as its no-op entry was read or its leader heard."""
        self.book = AddressBook(settings, store.config.segment_size)
        self.no_op_end = 0
        """Log offset behind the no-op entry of this member's newest term as leader: once committed, all before it
        is."""
        self._links = Links(self.book.hello, self, log, settings.peers)
        self._queue: deque[Ready] = deque()
        self._carrying = False
        self._data = b""
        self._attached: dict[tuple[str, int, int], bytes] = {}
        self._last_read: tuple[int, int, bytes] = (0, 0, b"")
        self._served: dict[str, int] = {}
        self._to_save: HardState | None = None
        self._saving: asyncio.Task[None] | None = None
        self._syncing: asyncio.Task[None] | None = None
        self._probing: asyncio.Task[None] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._tick_at = float("inf")
        self._committed = self._told_committed = recovered.restored.committed
        self._role_news = False
        self.waiting = Waiting()
        self._stopped = False
        store.on_flushed = self._flushed

    # What others ask

    @property
    def leading(self) -> bool:
        """This member leads and clients' records may be appended now."""
        return self.failed is None and self.raft.accepts

    @property
    def settled(self) -> bool:
        """This member leads and everything that earlier leaders have committed is committed here too."""
        return self.leading and self._committed >= self.no_op_end

    @property
    def name(self) -> str:
        """dLegerSelfId."""
        return self.settings.name

    @property
    def committed(self) -> int:
        """Log offset up to which the group has agreed, as far as this member knows."""
        return self._committed

    @property
    def leader_broker(self) -> str:
        """Where clients reach the leader; empty if not known."""
        return self.book.brokers.get(self.raft.leader, "") if self.raft.leader else ""

    def status(self) -> Status:
        """The state for operators. After a failure the core may be ahead by orders that were never carried out, so the
        positions are then limited to what the store holds."""
        status = self.raft.status()
        store = self._store
        if self.failed is None:
            return status
        end = store.written_end
        return dataclasses.replace(
            status,
            begin=min(status.begin, store.min_offset),
            end=end,
            durable=min(status.durable, end),
            committed=min(self._committed, end),
            rows=tuple(row for row in status.rows if row.start <= end),
        )

    def connected(self, name: str) -> bool:
        """A connection to this member stands."""
        return self._links.connected(name)

    # Life

    async def start(self) -> int:
        """Listen for the other members and connect to them. Returns the port. Raises ListenError."""
        port = await self._links.start(self.settings.host, self.settings.port)
        self._changed()
        self._schedule_tick()
        if self.settings.probes_leader:
            probe = LeaderProbe(self.raft, self._links, self.settings.raft.timing, self._leader_unreachable)
            self._probing = self._loop.create_task(probe.run())
        return port

    async def stop(self) -> None:
        """Say nothing more; wait for disk work under way."""
        self._stopped = True
        self._cancel_tick()
        if self._probing is not None:
            self._probing.cancel()
        self.waiting.forget("this node stops")
        await self._links.stop()
        self._store.on_flushed = None
        await asyncio.gather(*filter(None, (self._syncing, self._saving, self._probing)), return_exceptions=True)

    # A leader's records

    def append(self, lane: Lane, body: bytes) -> int:
        """Put a record behind what the broker has appended; returns its end. Written with the broker's next write.

        Raises StoreRefused, always where the group does not let this member append.
        """
        if not self.leading:
            raise StoreRefused(Refusal.BUSY, "this member does not lead its group")
        return self._append(lane, body)

    def _append(self, lane: Lane, body: bytes) -> int:
        place = self.settings.store_host
        now_ms = self._store.now_ms()
        message = MessageIn(SYSTEM_TOPIC, int(lane), body, "", 0, 0, now_ms, place)
        return self._store.append([message], place, own=True).end

    def written(self) -> None:
        """The broker has written what it appended."""
        if self.failed is None and self.raft.role is Role.LEADER and self._store.written_end > self.raft.end:
            self.call_core(self.raft.appended, self.raft.term, self._store.written_end, self._loop.time())
            if self._sync_counts:
                self._stable_soon()
            else:
                self.call_core(self.raft.stable, self._store.written_end, self.raft.generation, self._loop.time())

    async def committed_to(self, end: int) -> None:
        """Wait until this leader's log is committed up to `end`. Raises GroupError if it stops leading before."""
        self.settle()
        if self._committed >= end:
            return
        if self.raft.role is not Role.LEADER or self.failed is not None:
            raise GroupError("this node does not lead the group any more; whether the change stands is not known")
        await self.waiting.commit(end, self.raft.term)

    # Retention

    def before_deletion(self, begin: int) -> bool:
        """The log below `begin` is to be deleted: save a snapshot of it, durably. False if it must be kept. Raises
        OSError.

        A member that has not joined keeps everything: a head file beside a log that does not begin there is the trace
        of a snapshot whose installation a crash interrupted, and the next start would drop the whole log.
        """
        safe = min(self.raft.committed, self.raft.durable, self._store.flushed_end)
        if begin > safe or not self.raft.status().joined:
            return False
        left = encode_snapshot_data(SnapshotData(self._store.queue_ends(begin)))
        self._files.save_head(dataclasses.replace(self.raft.snapshot_at(begin), tables=left))
        return True

    def deleted(self, begin: int) -> None:
        """It was deleted."""
        if begin > self.raft.begin:
            self.settle()
            self.call_core(self.raft.log_head_deleted, begin, self._loop.time())

    def leave_older_term(self, known_term: int) -> None:
        """A name server has heard of another leader of this group's name in this term: lead in a later one only."""
        if self.failed is None and not self._stopped:
            self.settle()
            self.call_core(self.raft.leave_older_term, known_term, self._loop.time())

    # What connections tell

    def received(self, sender: str, envelopes: list[Envelope]) -> None:
        """Messages of one member."""
        for message, data in envelopes:
            if self.failed is not None or self._stopped:
                return
            if message.to != self.name:
                continue
            if isinstance(message, Append) and not self._valid(message, data):
                continue
            self.settle()
            self._data = data
            self.call_core(self.raft.receive, message, self._loop.time())
            self._data = b""

    def _valid(self, message: Append, data: bytes) -> bool:
        problem = check_batch(message.prev, message.end, data, self._store.config.segment_size)
        if problem is not None:
            self._links.warn_once(f"{message.sender} {problem}", peer=message.sender, reason=f"records: {problem}")
        return problem is None

    def closed_by(self, peer: str) -> None:
        """The connection with this member was closed or refused by its side."""
        if not self._stopped and self.failed is None:
            self.settle()
            self.call_core(self.raft.peer_lost, peer, self._loop.time())

    def _leader_unreachable(self, leader: str) -> None:
        self._log.event("leader-unreachable", leader=leader, term=self.raft.term)
        self.closed_by(leader)

    def reached(self, peer: str) -> None:
        """A connection to this member stands."""
        self._served.pop(peer, None)
        if not self._stopped and self.failed is None:
            self.settle()
            self.call_core(self.raft.peer_found, peer, self._loop.time())

    def introduced(self, hello: Hello) -> None:
        """A member said who and where it is."""
        if self.book.met(hello):
            self._links.members(self.book.others(self.raft.membership))

    # Carrying out

    def settle(self) -> None:
        """Report to the core what the broker has appended since: its end and the store's are the same afterwards."""
        if self.failed is not None or self.raft.role is not Role.LEADER or self._carrying:
            return
        try:
            self._store.write_pending()
        except StoreFailed as error:
            self.disk_failed(str(error))
            return
        self.written()

    def call_core(self, core_method: Callable[..., Ready], *arguments: object) -> None:
        """Give the core one input and carry out what it returns. Raises MembershipError."""
        try:
            ready = core_method(*arguments)
        except RaftError as error:  # what can never happen did: this member must not go on
            self._fail(str(error))
        else:
            self.process_ready(ready)

    def process_ready(self, ready: Ready) -> None:
        """Carry out, and whatever that leads to, in order; nothing any more once this member has failed."""
        if self.failed is not None:
            return
        self._queue.append(ready)
        if self._carrying:
            return
        self._carrying = True
        try:
            while self._queue and self.failed is None:
                self._carry_out(self._queue.popleft())
        except Exception as error:
            self._queue.clear()
            self._carrying = False
            if isinstance(error, OSError | StoreFailed) or self._store.failed is not None:
                self.disk_failed(str(error))
            else:  # what can never happen did: never go on
                self._fail(f"{type(error).__name__}: {error}")
                if not isinstance(error, RaftError):
                    raise
            return
        finally:
            self._carrying = False
        if self.raft.end != self._store.written_end and self.failed is None:
            self._fail(f"the log ends at {self._store.written_end}, the group believes at {self.raft.end}")
            return
        self._schedule_tick()
        try:
            self._notify_broker()
        except (OSError, StoreFailed) as read_error:  # what is committed cannot be read: never lead on without it
            self.disk_failed(str(read_error))

    def _notify_broker(self) -> None:
        """Tell the broker what has changed, once everything is carried out: it may append at once.

        Raises OSError and StoreFailed of what the broker does then.
        """
        if self._role_news:
            self._role_news = False
            self._changed()
        committed = self._committed
        if committed > self._told_committed:
            self._told_committed = committed
            self.on_committed(committed)

    def _carry_out(self, ready: Ready) -> None:
        if ready.save is not None:
            self._save(ready.save)
        for order in ready.log:
            match order:
                case Truncate(end):
                    self._truncate(end)
                    self._stable_soon()
                case Write(start, _, skip):
                    self._store.append_raw(start, memoryview(self._data)[skip:])
                    self._store.write_pending()
                    self._stable_soon()
                case Reset(head):
                    self._reset(order)
                    self._queue.append(self.raft.stable(head.begin, self.raft.generation, self._loop.time()))
        if ready.no_op is not None:
            start = self._store.written_end
            no_op = NoOpRecord(ready.no_op.term, ready.no_op.leader, start)
            self.no_op_end = self._write_own(encode_control(no_op), ready.no_op.term)
        if ready.membership_entry is not None:
            record = record_of(ready.membership_entry.membership, ready.membership_entry.term)
            self._write_own(encode_control(record), ready.membership_entry.term, ready.membership_entry.membership)
        for read in ready.reads:
            self._read(read)
        for message in ready.messages:
            self._send(message)
        for event in ready.events:
            name, fields = logged(event, self.name)
            self._log.event(name, **fields)
        self._role_news = self._role_news or ready.changed
        if ready.committed > self._committed:
            self._committed = ready.committed
            self.waiting.committed(self._committed, self.raft.term)

    def _truncate(self, end: int) -> None:
        try:
            self._store.truncate_to(end)
        except ValueError as error:  # members agree on ends of records: the disk has changed the one that begins there
            raise RecordDamaged(errno.EIO, str(error)) from error

    def _write_own(self, body: bytes, term: int, membership: Membership | None = None) -> int:
        try:
            self._append(Lane.CONTROL, body)
        except StoreRefused as error:
            raise StoreFailed(str(error)) from error
        end = self._store.write_pending()
        self._queue.append(self.raft.appended(term, end, self._loop.time(), membership))
        self._stable_soon()
        return end

    def _reset(self, order: Reset) -> None:
        """Drop the log and begin anew, tables first; what a crash leaves of it is removed by `recovery`."""
        head = order.head
        seed = decode_snapshot_data(order.head.tables)
        self._files.save_head(dataclasses.replace(head, tables=encode_snapshot_data(SnapshotData(seed.queues))))
        self._store.truncate_to(0)
        self._committed = max(self._committed, head.begin)
        self.install(seed.tables, head.begin)
        if head.begin:
            self._store.begin_at(head.begin, seed.queues)

    def _read(self, read: Read) -> None:
        start, end, data = self._last_read
        if not (start == read.start and end <= read.stop and data):
            data = read_entries(self._store, read.start, read.stop, read.max_bytes, self._store.config.segment_size)
            end = read.start + len(data)
            self._last_read = (read.start, end, data)
        if self._served.get(read.to) != read.start or self._store.written_end - end > _RECENT_BYTES:
            # It comes back, did not take them, or is far behind. Damaged records would end it, or hold it up.
            self._store.check(read.start, end)
        self._served[read.to] = end
        if len(self._attached) >= _ATTACHED_MAX:
            self._attached.clear()  # of messages that were never sent; one that is sent without its bytes is dropped
        self._attached[read.to, read.start, end] = data
        self._queue.append(self.raft.loaded(read, end, self._loop.time()))

    def _send(self, message: Message) -> None:
        data = b""
        if isinstance(message, Append) and message.end > message.prev:
            data = self._attached.pop((message.to, message.prev, message.end), b"")
            if not data:
                return
        elif isinstance(message, InstallSnapshot):
            seed = encode_snapshot_data(SnapshotData(self._store.queue_ends(message.head.begin), self.snapshot()))
            message = msgspec.structs.replace(message, head=dataclasses.replace(message.head, tables=seed))
        self._links.send(message.to, encode(message, data))

    def _changed(self) -> None:
        if self.raft.leader:
            self.leaders[self.raft.term] = self.raft.leader
        self._links.members(self.book.others(self.raft.membership))
        self.waiting.tell_news()
        if self.raft.role is not Role.LEADER:
            self._attached.clear()
            self._served.clear()
            self._last_read = (0, 0, b"")
            self.waiting.forget("this node does not lead the group any more; whether the change stands is not known")
        self.on_changed()

    # Durability

    def _save(self, hard: HardState) -> None:
        self._to_save = hard
        if self._saving is None:
            self._saving = self._loop.create_task(self._save_all())

    async def _save_all(self) -> None:
        try:
            while (hard := self._to_save) is not None and self.failed is None:
                self._to_save = None
                await self._files.save_state_async(hard)
                if not self._stopped:
                    self.settle()
                    self.call_core(self.raft.saved, hard, self._loop.time())
        except OSError as error:
            self.disk_failed(f"state.json: {error}")
        finally:
            self._saving = None

    def _stable_soon(self) -> None:
        """The log has changed: make it durable, in company."""
        if not self._sync_counts:
            self._queue.append(self.raft.stable(self._store.written_end, self.raft.generation, self._loop.time()))
        elif self._syncing is None:
            self._syncing = self._loop.create_task(self._sync_all())

    async def _sync_all(self) -> None:
        """Group commit: each turn syncs everything that was written while the one before ran."""
        try:
            while self.failed is None and not self._stopped:
                await self._store.sync()
                self._flushed(self._store.flushed_end)
                if self._store.flushed_end >= self._store.written_end:
                    break
        except (StoreFailed, StoreRefused) as error:
            self.disk_failed(str(error))
        finally:
            self._syncing = None

    def _flushed(self, end: int) -> None:
        """The store has synced: acknowledgements leave from here."""
        if self.failed is None and not self._stopped and not self._carrying and end > self.raft.durable:
            self.settle()
            self.call_core(self.raft.stable, min(end, self.raft.end), self.raft.generation, self._loop.time())

    # Time, waiting, the end

    def _schedule_tick(self) -> None:
        if self._stopped or self.failed is not None:
            return
        deadline = self.raft.deadline
        if self._timer is not None and self._tick_at <= deadline:
            return  # it rings early and is armed anew then
        self._cancel_tick()
        if deadline < float("inf"):
            self._tick_at = deadline
            self._timer = self._loop.call_at(deadline, self._on_deadline)

    def _cancel_tick(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _on_deadline(self) -> None:
        self._timer = None
        if self._stopped or self.failed is not None:
            return
        now = self._loop.time()
        if now >= self.raft.deadline:
            self.settle()
            self.call_core(self.raft.tick, now)
        self._schedule_tick()

    def disk_failed(self, reason: str) -> None:
        """The disk is broken, for good: a leader hands over with its last words."""
        if self.failed is not None:
            return
        ready = self.raft.disk_failed(self._loop.time())
        self._fail(f"the disk has failed: {reason}", ready.messages)

    def _fail(self, reason: str, last_words: Sequence[Message] = ()) -> None:
        self.failed = reason
        self._log.error("group-member-failed", reason=reason, term=self.raft.term, end=self._store.written_end)
        for message in last_words:
            self._links.send(message.to, encode(message))
        self._cancel_tick()
        self.waiting.forget(reason)
        self.on_failed(reason)
