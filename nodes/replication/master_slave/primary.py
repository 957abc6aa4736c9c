"""The master's side of master/slave replication, as a state machine without I/O: frames and time in, frames out.

What counts as an acknowledgement is decided here and nowhere else:

* only an ACK that a replica sends after AGREE, on this connection, for this epoch, and for an offset between the point
  of agreement and what was sent on this connection. The end that a replica reports before it was compared says nothing
  (RocketMQ issues 1155 and 3015 took it as an acknowledgement);
* one store is one copy, however many connections it has: the newest connection replaces the older one.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from nodes.flaws import Flaw
from nodes.replication.master_slave.epochs import Epoch, EpochTable, compare
from nodes.replication.master_slave.frame_types import (
    SETTINGS_TABLES,
    Ack,
    Agree,
    Data,
    Frame,
    Hello,
    Merged,
    OffsetsBack,
    Ping,
    Progress,
    Refusal,
    Refuse,
    Reset,
    TableKind,
    WantChanges,
)
from nodes.replication.master_slave.frames import FrameError, encode
from nodes.replication.master_slave.limits import (
    FRAME_MAX,
    HELLO_TIMEOUT_S,
    OFFSETS_INTERVAL_S,
    REMEMBERED_MAX,
    RESETS_MAX,
    SESSIONS_MAX,
    WINDOW_MAX,
)
from nodes.replication.master_slave.master_epochs import MasterEpoch, is_superseded, promotion_count, render_epoch
from nodes.replication.master_slave.ports import Identity, PrimaryTables, ReplicaState, SourceLog, Timing
from nodes.replication.master_slave.primary_actions import (
    Acked,
    Action,
    Close,
    EpochNumberSeen,
    LogEvent,
    Send,
    Superseded,
)
from nodes.replication.master_slave.sent_table import SentTable

__all__ = ["PrimaryMachine", "whole_records"]

_SIZE_BYTES: Final = 4


@dataclass(slots=True)
class _Session:
    """One connection. `acked` is None until the replica confirmed the agreement."""

    number: int
    peer: str
    heard: float
    sent_at: float
    hello: Hello | None = None
    key: str = ""
    start: int = 0
    sent: int = 0
    acked: int | None = None
    wants_changes: bool = False


@dataclass(slots=True)
class _Copy:
    """One store. `end`: what it holds for certain; None until it confirmed."""

    hello: Hello
    peer: str
    end: int | None
    session: int | None


def whole_records(data: bytes | bytearray | memoryview) -> int:
    """Length of the whole records at the start of `data`; every record begins with its size in 4 bytes.

    Replicas get whole records only, so a replica that is promoted at any moment ends with one.
    Raises ValueError if a size makes no sense.
    """
    position = 0
    while position + _SIZE_BYTES <= len(data):
        size = int.from_bytes(data[position : position + _SIZE_BYTES], "big")
        if not _SIZE_BYTES < size < FRAME_MAX:
            raise ValueError(f"a record of {size} bytes")
        if position + size > len(data):
            break
        position += size
    return position


class PrimaryMachine:
    """All replicas of one primary during one epoch. Every method returns what is to be done, in order."""

    def __init__(
        self,
        identity: Identity,
        store_id: str,
        epoch: Epoch,
        table: EpochTable,
        source: SourceLog,
        tables: PrimaryTables,
        *,
        timing: Timing = Timing(),  # noqa: B008 (an immutable value)
        highest: int = 0,
        flaws: frozenset[Flaw] = frozenset(),
        window_max: int = WINDOW_MAX,
    ) -> None:
        self.identity = identity
        self.store_id = store_id
        self.epoch = epoch
        self.table = table
        self.highest = max(highest, epoch.number)
        self._source = source
        self._tables = tables
        self._timing = timing
        self._flaws = flaws
        self._window_max = window_max
        self._sessions: dict[int, _Session] = {}
        self._copies: dict[str, _Copy] = {}
        self._sent_tables = {kind: SentTable(kind, tables) for kind in TableKind}
        self._resets: dict[tuple[str, int], int] = {}
        self._reset_sequence = 0

    # What the broker asks.

    def acked(self, copies: int) -> int:
        """The largest offset below which at least `copies` stores, this one included, hold every byte in their files.

        0 if there are not that many. `copies` of 1 or less waits for nobody.
        """
        if copies <= 1:
            return self._source.written_end
        ends = [copy.end for copy in self._copies.values() if copy.end is not None]
        if copies == 2:
            return max(ends, default=0)
        if len(ends) < copies - 1:
            return 0
        ends.sort(reverse=True)
        return ends[copies - 2]

    def in_sync(self) -> int:
        """How many other stores are connected, compared, and less than haSlaveFallbehindMax behind."""
        return len(
            {
                session.key
                for session in self._sessions.values()
                if session.acked is not None and self._source.written_end - session.acked < self._timing.fall_behind_max
            }
        )

    def replicas(self) -> list[ReplicaState]:
        """Every store that was compared in this epoch, connected or not."""
        end = self._source.written_end
        return [
            ReplicaState(
                store_id=copy.hello.store_id,
                broker_id=copy.hello.broker_id,
                peer=copy.peer,
                ack=copy.end or 0,
                lag=max(0, end - (copy.end or 0)),
                connected=copy.session is not None,
                compared=copy.end is not None,
            )
            for copy in self._copies.values()
        ]

    @property
    def sessions(self) -> int:
        """Connections now, those that have not yet introduced themselves included."""
        return len(self._sessions)

    # What happens to it.

    def connected(self, number: int, peer: str, now: float) -> list[Action]:
        """A connection was accepted. `number` names it from now on and is never used again."""
        if len(self._sessions) >= SESSIONS_MAX:
            return [Close(number, f"more than {SESSIONS_MAX} replication connections")]
        self._sessions[number] = _Session(number, peer, heard=now, sent_at=now)
        return []

    def disconnected(self, number: int) -> list[Action]:
        """The connection is gone. What its store has acknowledged stays true."""
        session = self._sessions.pop(number, None)
        if session is None or session.hello is None:
            return []
        copy = self._copies.get(session.key)
        if copy is None or copy.session != number:
            return []
        copy.session = None
        self._forget_oldest()
        fields: dict[str, object] = {"broker_id": copy.hello.broker_id, "peer": copy.peer, "ack": copy.end}
        return [LogEvent("replica-lost", fields), Acked()]

    def received(self, number: int, frames: Sequence[Frame], now: float) -> list[Action]:
        """Frames arrived on a connection."""
        session = self._sessions.get(number)
        if session is None:
            return []
        session.heard = now
        actions: list[Action] = []
        for frame in frames:
            match frame:
                case Ack():
                    actions += self._on_ack(session, frame)
                case Hello():
                    actions += self._on_hello(session, frame, now)
                case OffsetsBack():
                    actions += self._on_offsets_back(session, frame, now)
                case WantChanges():
                    session.wants_changes = session.hello is not None
                case Ping():
                    pass
                case _:
                    actions += self._close(session, f"{type(frame).__name__} is not for a primary")
            if number not in self._sessions:
                return actions
        actions += self._pump(session, now)
        return actions

    def advanced(self, now: float) -> list[Action]:
        """The log has grown: send what fits into each replica's window."""
        actions: list[Action] = []
        for session in list(self._sessions.values()):
            actions += self._pump(session, now)
        return actions

    def tables_changed(self, now: float) -> list[Action]:
        """Send topics and groups at once if they changed; offsets wait for `tick`."""
        return self._send_tables(SETTINGS_TABLES, now)

    def complete(self, now: float) -> tuple[list[Action], dict[str, int]]:
        """Send every table that has changed. With the sequence of each one's newest state: a replica that has that has
        the whole table."""
        actions = self._send_tables(tuple(TableKind), now)
        return actions, {kind.name: self._sent_tables[kind].sequence for kind in TableKind}

    def reset(self, progress: Progress, now: float) -> list[Action]:
        """An operator set these offsets: tell the replicas, and disregard older progress of consumers there."""
        self._reset_sequence += 1
        for key, queues in progress.items():
            for queue_id in queues:
                self._resets.pop((key, queue_id), None)
                self._resets[key, queue_id] = self._reset_sequence
        while len(self._resets) > RESETS_MAX:
            del self._resets[next(iter(self._resets))]
        frame = encode(Reset(self._reset_sequence, progress))
        actions = [action for session in self._followers() for action in self._send(session, frame, now)]
        return actions + self._send_tables((TableKind.CONSUMER_OFFSETS,), now)

    def tick(self, now: float) -> list[Action]:
        """Time has passed: offsets, heartbeats, silent peers. To be called every OFFSETS_INTERVAL_S or so."""
        actions = self.tables_changed(now)
        due = [kind for kind in TableKind if kind not in SETTINGS_TABLES and self._due(kind, now)]
        actions += self._send_tables(due, now)
        for session in list(self._sessions.values()):
            silent = now - session.heard
            if session.hello is None:
                if silent >= HELLO_TIMEOUT_S:
                    actions += self._close(session, f"no HELLO within {HELLO_TIMEOUT_S} s")
            elif silent >= self._timing.housekeeping_s:
                actions += self._close(session, f"silent for {silent:.1f} s")
            elif now - session.sent_at >= self._timing.heartbeat_s:
                actions += self._send(session, encode(Ping(self._source.written_end)), now)
        return actions

    # Frames.

    def _on_hello(self, session: _Session, hello: Hello, now: float) -> list[Action]:
        if session.hello is not None:
            return self._close(session, "a second HELLO")
        refusal = self._refusal(hello)
        actions: list[Action] = []
        if hello.highest > self.highest:
            self.highest = hello.highest
            actions.append(EpochNumberSeen(hello.highest))
        newest = self._newest_master(hello)
        if is_superseded(MasterEpoch(self.epoch.number, self.epoch.id), newest, serving=False):
            actions.append(Superseded(newest, session.peer))
        if refusal is not None:
            reason, text = refusal
            actions += self._send(session, encode(Refuse(reason, self.epoch.number, text)), now)
            return actions + self._close(session, text)
        double = Flaw.DOUBLE_COUNT_REPLICA in self._flaws
        session.key = f"{hello.store_id}/{session.number}" if double else hello.store_id
        older = self._copies.get(session.key)
        if older is not None and older.session is not None and older.session in self._sessions:
            actions += self._close(self._sessions[older.session], "the same store has connected anew")
        end = self._source.written_end
        decision = compare(self.table, self._source.min_offset, end, hello.table, hello.begin, hello.end, self._flaws)
        actions += self._send_tables(tuple(TableKind), now)  # all followers have the same state of each table
        session.hello = hello
        session.start = session.sent = decision.start
        if Flaw.SPLICE_DIVERGED not in self._flaws:  # with it, no record of this log need begin there
            self._source.verify_next(decision.start)
        held = hello.end if Flaw.STALE_ACK_OFFSET in self._flaws else None
        self._copies.pop(session.key, None)
        self._copies[session.key] = _Copy(hello, session.peer, held, session.number)
        self._forget_oldest()
        agree = Agree(
            self.store_id,
            decision.start,
            decision.full_resync,
            self._source.min_offset,
            end,
            self.highest,
            self.table,
        )
        fields: dict[str, object] = {
            "broker_id": hello.broker_id,
            "peer": session.peer,
            "store": hello.store_id,
            "its_end": hello.end,
            "start": decision.start,
            "cut": max(0, hello.end - decision.start) if not decision.full_resync else hello.end - hello.begin,
            "reseed": decision.full_resync,
            "end": end,
        }
        actions.append(LogEvent("replica-joined", fields))
        actions += self._send(session, encode(agree), now)
        actions += self._send(session, encode(Reset(self._reset_sequence, {})), now)
        for table in self._sent_tables.values():
            table.advance(now)
            actions += self._send_table(session, table, now)
        return actions

    @staticmethod
    def _newest_master(hello: Hello) -> MasterEpoch:
        """The newest epoch that this replica has bytes of or has followed. One that it has only heard of may never have
        served anybody."""
        number, id_ = hello.followed
        last = hello.table.upto(hello.end).last
        return MasterEpoch(number, id_) if last is None or last.number < number else MasterEpoch(last.number, last.id)

    def _refusal(self, hello: Hello) -> tuple[Refusal, str] | None:
        number, id_ = hello.followed
        if hello.group != self.identity.group:
            return Refusal.OTHER_GROUP, f"this is {self.identity.group}, not {hello.group}"
        if hello.store_id == self.store_id:
            return Refusal.OWN_STORE, "the replica has this primary's store id: its folder is a copy of this one"
        if number > self.epoch.number or (number == self.epoch.number and id_ != self.epoch.id):
            # Its log may hold messages that the newer primary has acknowledged on the strength of this copy.
            action = "promote" if promotion_count(number) > promotion_count(self.epoch.number) else "restart"
            text = (
                f"the replica has followed a newer master (epoch {render_epoch(number)}) than this one"
                f" (epoch {render_epoch(self.epoch.number)}); to make this one the master again, {action} it"
            )
            return Refusal.SUPERSEDED, text
        return None

    def _on_ack(self, session: _Session, ack: Ack) -> list[Action]:
        if session.hello is None or ack.number != self.epoch.number:
            return self._close(session, f"ACK of epoch {ack.number} before agreement on it")
        floor = session.start if session.acked is None else session.acked
        if not floor <= ack.end <= session.sent:
            return self._close(session, f"ACK of {ack.end}, expected {floor} to {session.sent}")
        first = session.acked is None
        session.acked = ack.end
        copy = self._copies[session.key]
        copy.end = max(ack.end, copy.hello.end) if Flaw.STALE_ACK_OFFSET in self._flaws else ack.end
        if first:
            fields: dict[str, object] = {"broker_id": copy.hello.broker_id, "peer": session.peer, "ack": ack.end}
            return [LogEvent("replica-following", fields), Acked()]
        return [Acked()]

    def _on_offsets_back(self, session: _Session, frame: OffsetsBack, now: float) -> list[Action]:
        if session.hello is None:
            return self._close(session, "progress before HELLO")
        progress: Progress = {}
        for key, queues in frame.progress.items():
            for queue_id, offset in queues.items():
                if self._resets.get((key, queue_id), 0) <= frame.resets_seen:
                    progress.setdefault(key, {})[queue_id] = offset
        if progress:
            self._tables.merge(progress)
        # MERGED makes the replica forget its marks, so that the table after it is installed as it is: also what a reset
        # or the end of a queue has kept from being merged. It is sent even if nothing in it has changed.
        actions = self._send(session, encode(Merged(frame.sequence)), now)
        self._sent_tables[TableKind.CONSUMER_OFFSETS].send_again()
        return actions + self._send_tables((TableKind.CONSUMER_OFFSETS,), now)

    # Log bytes.

    def _pump(self, session: _Session, now: float) -> list[Action]:
        """Send what is new, as far as the window of unacknowledged bytes allows."""
        if session.hello is None:
            return []
        actions: list[Action] = []
        end = self._source.written_end
        window_end = (session.start if session.acked is None else session.acked) + self._window_max
        while session.sent < min(end, window_end):
            if session.sent < self._source.min_offset:
                return actions + self._close(session, f"retention has deleted what it needs from {session.sent}")
            try:
                data = self._batch(session.sent, end)
            except (ValueError, OSError) as problem:
                return actions + self._close(session, f"the log cannot be read at {session.sent}: {problem}")
            frame = encode(Data(self.epoch.number, session.sent, data))
            session.sent += len(data)
            actions += self._send(session, frame, now)
        return actions

    def _batch(self, offset: int, end: int) -> bytes:
        """Whole records from `offset`: about a batch, or one larger record."""
        data = self._source.read_log(offset, min(self._timing.batch_max, end - offset))
        complete_bytes = whole_records(data)
        if complete_bytes == 0:
            size = int.from_bytes(data[:_SIZE_BYTES], "big")
            if offset + size > end:
                raise ValueError(f"a record of {size} bytes reaches beyond the end {end}")
            data = self._source.read_log(offset, size)
            complete_bytes = whole_records(data)
            if complete_bytes == 0:
                raise ValueError(f"a record of {size} bytes is not there")
        return bytes(data[:complete_bytes])

    # Tables.

    def _due(self, kind: TableKind, now: float) -> bool:
        return now - self._sent_tables[kind].at >= OFFSETS_INTERVAL_S

    def _send_tables(self, kinds: Sequence[TableKind], now: float) -> list[Action]:
        actions: list[Action] = []
        for kind in kinds:
            table = self._sent_tables[kind]
            if table.is_outdated() and (followers := self._followers()):
                table.advance(now)
                for session in followers:
                    actions += self._send_table(session, table, now)
        return actions

    def _send_table(self, session: _Session, table: SentTable, now: float) -> list[Action]:
        try:
            return self._send(session, table.frame(changes_only=session.wants_changes), now)
        except FrameError as problem:
            return [LogEvent("table-not-replicated", {"table": table.kind.name, "reason": str(problem)})]

    # Sessions.

    def _followers(self) -> list[_Session]:
        return [session for session in self._sessions.values() if session.hello is not None]

    def _send(self, session: _Session, data: bytes, now: float) -> list[Action]:
        session.sent_at = now
        return [Send(session.number, data)]

    def _close(self, session: _Session, reason: str) -> list[Action]:
        return [Close(session.number, reason), *self.disconnected(session.number)]

    def _forget_oldest(self) -> None:
        """Remember at most REMEMBERED_MAX stores, connected ones always."""
        while len(self._copies) > REMEMBERED_MAX:
            gone = next((key for key, copy in self._copies.items() if copy.session is None), None)
            if gone is None:
                return
            del self._copies[gone]
