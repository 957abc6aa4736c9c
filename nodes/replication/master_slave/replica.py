"""The slave's side of master/slave replication, as a state machine without I/O: frames in; frames and log changes out.

The order of the actions is the order in which they must be carried out, each durable where
`epoch_history` says so. An acknowledgement leaves only through `stored`, after the driver has carried
them out.
"""

from collections.abc import Sequence
from enum import Enum

from nodes.flaws import Flaw
from nodes.replication.master_slave.epochs import Comparison, EpochTable, agreement, compare, own_bytes_start
from nodes.replication.master_slave.frame_types import (
    SETTINGS_TABLES,
    Ack,
    Agree,
    Data,
    Frame,
    Hello,
    Merged,
    Meta,
    MetaChanges,
    OffsetsBack,
    Ping,
    Refuse,
    Reset,
    TableKind,
    WantChanges,
)
from nodes.replication.master_slave.frames import encode
from nodes.replication.master_slave.limits import HELLO_TIMEOUT_S, WHOLE_TABLE_MAX
from nodes.replication.master_slave.ports import Identity, Timing
from nodes.replication.master_slave.progress import Marks
from nodes.replication.master_slave.replica_actions import (
    AdoptEpochTable,
    AppendRecords,
    ChangeTable,
    ClearEpochTable,
    CloseConnection,
    GiveUp,
    InstallTable,
    LogEvent,
    ReplicaAction,
    RestartLog,
    SaveLostTail,
    SendBytes,
    TruncateLog,
)

__all__ = ["Phase", "ReplicaMachine"]


class Phase(Enum):
    """Where a connection to the primary stands."""

    AWAY = "away"
    INTRODUCED = "introduced"
    FOLLOWING = "following"


class ReplicaMachine:
    """One replica over all its connections; at most one at a time.

    `asked`: an operator wants this node to be a replica. One that only had to give way to another master does not throw
    a whole log away by itself: the two may be strangers that share a name.
    """

    def __init__(
        self,
        identity: Identity,
        store_id: str,
        marks: Marks,
        *,
        timing: Timing = Timing(),  # noqa: B008 (an immutable value)
        flaws: frozenset[Flaw] = frozenset(),
        asked: bool = True,
    ) -> None:
        self.identity = identity
        self.store_id = store_id
        self.marks = marks
        self._asked = asked
        self.phase = Phase.AWAY
        self.primary_end = 0
        """The end of the primary's log, as far as this replica knows."""
        self._timing = timing
        self._flaws = flaws
        self._hello: Hello | None = None
        self._number = 0
        self._expected = 0
        self._confirmed: int | None = None
        self._heard = 0.0
        self._last_sent_at = 0.0
        self._resets_seen = 0
        self._versions: dict[TableKind, int] = {}
        self._wants_changes = False

    @property
    def tables(self) -> dict[str, int]:
        """The sequence of each table that the primary has sent on this connection."""
        return {kind.name: version for kind, version in self._versions.items()}

    def connected(
        self, claims: EpochTable, highest: int, followed: tuple[int, str] | None, begin: int, end: int, now: float
    ) -> list[ReplicaAction]:
        """A connection to the primary stands: introduce this store. `begin` and `end` are those of its log."""
        self.phase = Phase.INTRODUCED
        self._heard = self._last_sent_at = now
        self._confirmed = None
        self._resets_seen = 0
        self._versions = {}
        self._wants_changes = False
        self.marks.reconnected()
        self._hello = Hello(
            self.identity.group,
            self.store_id,
            self.identity.broker_id,
            begin,
            end,
            highest,
            followed or (0, ""),
            claims.upto(end),
        )
        return [SendBytes(encode(self._hello))]

    def disconnected(self) -> None:
        """The connection is gone."""
        self.phase = Phase.AWAY

    def received(self, frames: Sequence[Frame], now: float) -> list[ReplicaAction]:
        """Frames arrived. After carrying out what is returned, call `stored`."""
        self._heard = now
        actions: list[ReplicaAction] = []
        pieces: list[bytes] = []
        offset = self._expected
        for frame in frames:
            if self.phase is Phase.AWAY:
                break
            if isinstance(frame, Data):
                wrong = self._data_error(frame)
                if wrong is None:
                    pieces.append(frame.data)
                    self._expected += len(frame.data)
                    continue
                actions += self._append(offset, pieces)
                actions += self._close(wrong)
                return actions
            actions += self._append(offset, pieces)
            pieces = []
            actions += self._on_frame(frame)
            offset = self._expected
        actions += self._append(offset, pieces)
        if self.phase is Phase.FOLLOWING:
            self.primary_end = max(self.primary_end, self._expected)
        return actions

    def stored(self, end: int, now: float) -> list[ReplicaAction]:
        """All actions so far are carried out and `end` is written to the log file: acknowledge it, once."""
        if self.phase is not Phase.FOLLOWING or end != self._expected or end == self._confirmed:
            return []
        self._confirmed = end
        return self._send(Ack(self._number, end), now)

    def tick(self, now: float) -> list[ReplicaAction]:
        """Time has passed: progress, heartbeat, a silent primary."""
        if self.phase is Phase.AWAY:
            return []
        silent = now - self._heard
        if self.phase is Phase.INTRODUCED:
            return self._close(f"no answer to HELLO for {silent:.1f} s") if silent >= HELLO_TIMEOUT_S else []
        if silent >= self._timing.housekeeping_s:
            return self._close(f"the primary is silent for {silent:.1f} s")
        self.marks.expire(now)
        actions = self._offsets_back(now)
        if now - self._last_sent_at >= self._timing.heartbeat_s:
            actions += self._send(Ping(self._confirmed or 0), now)
        return actions

    # Frames.

    def _on_frame(self, frame: Frame) -> list[ReplicaAction]:
        match frame:
            case Agree():
                return self._on_agree(frame)
            case Refuse(reason, number, text):
                refusal_event = LogEvent("primary-refused", {"reason": reason.name, "epoch": number, "text": text})
                return [refusal_event, *self._close(f"refused: {text}")]
            case Ping(end):
                self.primary_end = end
                return []
            case Meta() | MetaChanges() | Merged() | Reset() if self.phase is Phase.FOLLOWING:
                return self._on_table(frame)
            case _:
                return self._close(f"{type(frame).__name__} is not expected in phase {self.phase.value}")

    def _on_agree(self, agree: Agree) -> list[ReplicaAction]:
        hello = self._hello
        last = agree.table.last
        if hello is None or self.phase is not Phase.INTRODUCED or last is None:
            return self._close("AGREE is not expected")
        number, id_ = hello.followed
        if last.number < number or (last.number == number and last.id != id_):
            return self._close(f"the primary has epoch {last.number}, this replica has followed {number}")
        decision = compare(agree.table, agree.begin, agree.end, hello.table, hello.begin, hello.end, self._flaws)
        if decision != Comparison(agree.start, agree.full_resync):
            # Both sides judge from the same two tables; if they differ, one of them is wrong, and cutting is final.
            return self._close(f"the primary says {agree.start}, this replica finds {decision.start}")
        shared = agreement(agree.table, agree.end, hello.table, hello.end)
        lost_from = max(shared, hello.begin) if shared else own_bytes_start(hello.table, number, hello.end)
        if not shared and lost_from < hello.end and not self._asked:
            text = f"its log of {hello.end - lost_from} bytes has nothing in common with that of the master"
            return [GiveUp(text), *self._close(text)]
        actions: list[ReplicaAction] = []
        if lost_from < hello.end and (agree.full_resync or agree.start < hello.end):
            actions.append(SaveLostTail(lost_from, hello.end))
        if agree.full_resync:
            actions += [ClearEpochTable(), RestartLog(agree.start)]
        elif agree.start < hello.end:
            actions.append(TruncateLog(agree.start))
        actions.append(AdoptEpochTable(agree.table, agree.highest))
        fields: dict[str, object] = {
            "epoch": last.number,
            "start": agree.start,
            "was": hello.end,
            "reseed": agree.full_resync,
            "primary_end": agree.end,
        }
        actions.append(LogEvent("primary-followed", fields))
        self.phase = Phase.FOLLOWING
        self._number = last.number
        self._expected = agree.start
        self.primary_end = agree.end
        # Marks made before this connection: they do not know of any reset by this primary.
        actions += self._offsets_back(self._heard)
        return actions

    def _on_table(self, frame: Meta | MetaChanges | Merged | Reset) -> list[ReplicaAction]:
        match frame:
            case Meta(kind, version, payload):
                if version < self._versions.get(kind, 0):
                    return self._close(f"table {kind.name} went back to version {version}")
                self._versions[kind] = version
                progress = self.marks.progress() if kind is TableKind.CONSUMER_OFFSETS else {}
                if kind not in SETTINGS_TABLES or len(payload) <= WHOLE_TABLE_MAX or self._wants_changes:
                    return [InstallTable(kind, payload, progress)]
                self._wants_changes = True
                return [InstallTable(kind, payload, progress), *self._send(WantChanges(), self._heard)]
            case MetaChanges(kind, version, payload):
                if kind not in SETTINGS_TABLES or self._versions.get(kind) != version - 1:
                    return self._close(f"changes of table {kind.name} to version {version} are not expected")
                self._versions[kind] = version
                return [ChangeTable(kind, payload)]
            case Merged(sequence):
                self.marks.merged(sequence, self._heard)
            case Reset(sequence, progress):
                self._resets_seen = max(self._resets_seen, sequence)
                self.marks.reset(progress)
        return []

    def _data_error(self, data: Data) -> str | None:
        """Why these bytes cannot be appended, or None."""
        if self.phase is not Phase.FOLLOWING:
            return "log bytes before AGREE"
        if data.number != self._number:
            return f"log bytes of epoch {data.number}, agreed is {self._number}"
        if data.offset != self._expected:
            return f"log bytes at {data.offset}, expected at {self._expected}"
        if not data.data:
            return "no log bytes"
        return None

    # Out.

    def _append(self, offset: int, pieces: list[bytes]) -> list[ReplicaAction]:
        if not pieces:
            return []
        return [AppendRecords(offset, pieces[0] if len(pieces) == 1 else b"".join(pieces))]

    def _offsets_back(self, now: float) -> list[ReplicaAction]:
        outgoing = self.marks.outgoing()
        if outgoing is None:
            return []
        sequence, progress = outgoing
        return self._send(OffsetsBack(sequence, self._resets_seen, progress), now)

    def _send(self, frame: Frame, now: float) -> list[ReplicaAction]:
        self._last_sent_at = now
        return [SendBytes(encode(frame))]

    def _close(self, reason: str) -> list[ReplicaAction]:
        self.phase = Phase.AWAY
        return [CloseConnection(reason)]
