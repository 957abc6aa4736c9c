"""Replicates a broker's topics, consumer groups and offsets through the Raft log in DLedger mode.

Every change of these tables is a record in the log, and needs a commit to take effect.

The leader changes topics and consumer groups in its own tables at once, so that a send can follow the creation of its
topic. If it loses the leadership, changes that were not committed are undone. Consumer offsets and the progress of
delayed messages change on every member at the commit only, so an offset that a client has read never goes back because
of an election.

The files below `config` hold the state after the committed records up to a log offset that `applied.json` names; a
start applies the records after it. Records carry complete values, so applying some of them twice changes nothing.
"""

from collections.abc import Callable, Collection

import msgspec

from nodes.broker.metadata.consumer_offsets import OffsetsDocument
from nodes.broker.metadata.delay_levels import DelayOffsetsDocument
from nodes.broker.metadata.settings_table import SettingsTable
from nodes.broker.metadata.subscription_groups import GroupConfig, GroupsDocument
from nodes.broker.metadata.tables import BrokerTables, TableFile, TablesDamaged
from nodes.broker.metadata.topics import TopicConfig, TopicsDocument
from nodes.flaws import Flaw
from nodes.log import EventLog
from nodes.remoting.message import RecordError, decode_record
from nodes.replication.dledger.records import Lane
from nodes.replication.master_slave.frame_types import TableKind
from nodes.store.checksum import with_checksum, without_checksum
from nodes.store.disk import Disk
from nodes.store.errors import RESTORE_REMEDY, StoreFailed, StoreRefused
from nodes.store.store import MessageStore
from nodes.time_slices import Steps, run_at_once, run_in_slices
from nodes.topic_names import SYSTEM_TOPIC

__all__ = ["Change", "ReplicatedTables", "load_applied"]


_BATCH = 64
_BATCH_BYTES = 4 * 1024 * 1024
_APPLIED = "applied.json"
_SETTINGS_MAX = 1000
"""Topics, and groups, that one record carries at most."""
_OFFSETS_MAX = 5000
"""Consumer offsets that one record carries at most."""


class Change(msgspec.Struct, omit_defaults=True):
    """One record of changes. Topics and groups have their complete new value, or None if they were deleted."""

    topics: dict[str, TopicConfig | None] = {}
    groups: dict[str, GroupConfig | None] = {}
    forget_topics: list[str] = []
    """Topics whose messages and committed offsets are deleted at this record."""
    forget_groups: list[str] = []
    """Consumer groups whose committed offsets are deleted at this record."""
    offsets: dict[str, dict[int, int]] = {}
    """Committed offsets: `topic@group` to queue to offset."""
    delays: dict[int, int] = {}
    """Delay level to the offset of its next message to deliver."""


class _Applied(msgspec.Struct):
    """The content of applied.json."""

    position: int


class _Snapshot(msgspec.Struct):
    """All tables, for a member that installs a snapshot."""

    topics: TopicsDocument
    groups: GroupsDocument
    offsets: OffsetsDocument
    delays: DelayOffsetsDocument


_CHANGE = msgspec.json.Decoder(Change)


def load_applied(disk: Disk, root: str) -> int:
    """Return the log offset below which all records are in the saved tables.

    They are committed. Raises TablesDamaged.
    """
    path = f"{root}/config/{_APPLIED}"
    if not disk.exists(path):
        return 0
    text = without_checksum(disk.read_bytes(path))
    if text is None:
        raise TablesDamaged(f"{path}: checksum does not match; {RESTORE_REMEDY}")
    try:
        return msgspec.json.decode(text, type=_Applied).position
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise TablesDamaged(f"{path}: {error}; {RESTORE_REMEDY}") from error


def _encode_applied(position: int) -> bytes:
    """Encode applied.json, with a checksum, since everything before `position` counts as committed."""
    return with_checksum(msgspec.json.encode(_Applied(position)))


class _Logged[T]:
    """Topics or groups after all records that this leader has written."""

    def __init__(self, committed: dict[str, T]) -> None:
        self._entries = dict(committed)
        self._changes: int | None = None
        """The leader's table was equal to this one when it had so many changes."""

    def missing(self, table: SettingsTable[T]) -> list[tuple[str, T | None]]:
        """Return the entries in which the leader's table differs; None marks a name that it does not have."""
        recent = table.changes_since(self._changes)
        names = {**table.all(), **self._entries} if recent is None else recent.entries
        return [(name, table.get(name)) for name in names if table.get(name) != self._entries.get(name)]

    def add(self, written: list[tuple[str, T | None]], changes: int) -> None:
        """Note that the entries which were `missing` from a table of so many changes are in the log now."""
        for name, entry in written:
            if entry is None:
                del self._entries[name]
            else:
                self._entries[name] = entry
        self._changes = changes


class ReplicatedTables(BrokerTables):
    """The tables of one member of a DLedger group.

    `append` writes a record to the leader's log; it is None while this node does not lead.
    """

    def __init__(
        self, disk: Disk, root: str, log: EventLog, end_of: Callable[[str, int], int], store: MessageStore
    ) -> None:
        super().__init__(disk, root, log, end_of)
        self.append: Callable[[Lane, bytes], int] | None = None
        self.applied = 0
        """Log offset below which all committed records are in the tables."""
        self._store = store
        self._root = root
        self._next: int | None = None
        """Queue offset of the next record to apply; None if it must be looked up."""
        self._own_records_from = 0
        """Log offset from which on the records are this leader's own. Their topics and groups are in the tables
        already."""
        self._committed_topics: dict[str, TopicConfig] = {}
        """Topics after the committed records."""
        self._committed_groups: dict[str, GroupConfig] = {}
        self._logged_topics = _Logged(self._committed_topics)
        self._logged_groups = _Logged(self._committed_groups)
        self._deletions: tuple[list[str], list[str]] = ([], [])
        self._topics_committed = False
        self._queues_shortened = False
        """Queues of deleted topics begin later than the store's last checkpoint says."""
        self._saved_at = -1
        self._committed_changes = 0
        """Number of changes of the committed topics and groups."""
        self._saved_changes: dict[TableFile, tuple[int, ...]] = {}
        """The counters of changes that each table had when its file was encoded."""
        self._flaws: frozenset[Flaw] = frozenset()

    def load(self, flaws: frozenset[Flaw]) -> None:
        super().load(flaws)
        self._flaws = flaws
        self.applied = load_applied(self._disk, self._root)
        for name in TableFile:
            if self.applied and not self._disk.exists(f"{self._folder}/{name}"):
                raise TablesDamaged(
                    f"{self._folder}/{name} is missing, although {_APPLIED} says that it was saved; {RESTORE_REMEDY}"
                )
        self._adopt_loaded_tables()

    def _remedy(self, kind: TableKind) -> str:
        return RESTORE_REMEDY

    def _adopt_loaded_tables(self) -> None:
        self._committed_topics = self.topics.all()
        self._committed_groups = self.groups.all()
        self._committed_changes += 1
        self._next = None

    # Leading

    def lead(self, append: Callable[[Lane, bytes], int], own_from: int) -> None:
        """Begin to lead: records from the log offset `own_from` on are this node's own."""
        self.append = append
        self._own_records_from = own_from
        self._logged_topics = _Logged(self._committed_topics)
        self._logged_groups = _Logged(self._committed_groups)
        if Flaw.DROP_OFFSETS_ON_SWITCH in self._flaws:
            self.offsets.load(OffsetsDocument())  # planted: DROP_OFFSETS_ON_SWITCH
        if Flaw.OLD_OFFSETS_ON_SWITCH in self._flaws:
            self._load_table(TableKind.CONSUMER_OFFSETS)  # planted: OLD_OFFSETS_ON_SWITCH

    def follow(self) -> None:
        """Stop leading, and undo the changes of topics and groups that were not committed."""
        if self.append is None:
            return
        self.append = None
        self._deletions = ([], [])
        if self.topics.all() != self._committed_topics:
            self._log.event("tables-taken-back", topics=len(self._committed_topics))
            self.topics.load(
                TopicsDocument(data_version=self.topics.version, topic_config_table=dict(self._committed_topics))
            )
        if self.groups.all() != self._committed_groups:
            self.groups.load(GroupsDocument(self.groups.version, {}, dict(self._committed_groups)))
        self._own_records_from = 1 << 62

    def _save_changed(self) -> None:
        """Write changes of topics and groups to the log. Raises StoreRefused."""
        if self.append is None:
            return
        changed_topics = self._logged_topics.missing(self.topics)
        changed_groups = self._logged_groups.missing(self.groups)
        if not (changed_topics or changed_groups or any(self._deletions)):
            return
        for at in range(0, max(len(changed_topics), len(changed_groups), 1), _SETTINGS_MAX):
            until = at + _SETTINGS_MAX
            change = Change(dict(changed_topics[at:until]), dict(changed_groups[at:until]), *self._deletions)
            self.append(Lane.STATE, msgspec.json.encode(change))
            self._deletions = ([], [])
        self._logged_topics.add(changed_topics, self.topics.changes)
        self._logged_groups.add(changed_groups, self.groups.changes)

    def forget_topic(self, topic: str) -> None:
        self._deletions[0].append(topic)

    def forget_group(self, group: str) -> None:
        self._deletions[1].append(group)

    def write_progress(self, offsets: dict[tuple[str, int], int], delays: dict[int, int] | None = None) -> int:
        """Write consumer offsets and the progress of delayed messages to the log; returns the end of the last record.

        Keys of `offsets` are (`topic@group`, queue). Raises StoreRefused.
        """
        assert self.append is not None, "only a leader writes"
        end = 0
        items = list(offsets.items())
        for at in range(0, max(len(items), 1), _OFFSETS_MAX):
            change = Change(delays=delays or {})
            for (key, queue_id), offset in items[at : at + _OFFSETS_MAX]:
                change.offsets.setdefault(key, {})[queue_id] = offset
            end = self.append(Lane.STATE, msgspec.json.encode(change))
        return end

    # Applying

    def apply(self, committed: int) -> None:
        """Apply all records that are committed by now. Raises OSError."""
        store = self._store
        queue = int(Lane.STATE)
        if self._next is None:
            self._next = store.queue_offset_at(SYSTEM_TOPIC, queue, self.applied)
        topics_before = self.topics.changes
        while self._next < store.queue_bounds(SYSTEM_TOPIC, queue)[1]:
            batch = store.read_queue(SYSTEM_TOPIC, queue, self._next, _BATCH, _BATCH_BYTES)
            if not batch.records:
                break
            for stored in batch.records:
                try:
                    message = decode_record(stored)
                    change = _CHANGE.decode(message.body)
                except (RecordError, msgspec.MsgspecError) as error:
                    raise OSError(f"a record of the group's tables cannot be read: {error}") from None
                self._apply(change, message.offset_log)
            self._next = batch.next_offset
        self.applied = max(self.applied, committed)
        if self.topics.changes != topics_before or self._topics_committed:
            self._topics_committed = False
            self.on_topics_changed()

    def _apply(self, change: Change, position: int) -> None:
        own = self.append is not None and position >= self._own_records_from
        now_ms = self._store.now_ms()
        self._committed_changes += bool(change.topics or change.groups)
        for topic, config in change.topics.items():
            self._topics_committed = True
            if config is None:
                self._committed_topics.pop(topic, None)
                if not own:
                    self.topics.remove(topic, now_ms)
            else:
                self._committed_topics[topic] = config
                if not own and self.topics.get(topic) != config:
                    self.topics.put(config, now_ms)
        for group, settings in change.groups.items():
            if settings is None:
                self._committed_groups.pop(group, None)
                if not own:
                    self.groups.remove(group, now_ms)
            else:
                self._committed_groups[group] = settings
                if not own and self.groups.get(group) != settings:
                    self.groups.put(settings, now_ms)
        for topic in change.forget_topics:
            self._queues_shortened = True
            self._store.forget_before(topic, position)
            self.offsets.forget(topic=topic)
        for group in change.forget_groups:
            self.offsets.forget(group=group)
        for key, queues in change.offsets.items():
            topic, _, group = key.partition("@")
            for queue_id, offset in queues.items():
                self.offsets.commit(group, topic, queue_id, offset)
        for level, next_offset in change.delays.items():
            self.delays.delivered(level, next_offset)

    # Files

    def _changes(self) -> dict[TableFile, tuple[int, ...]]:
        """Return the counters of changes for each file; its content stays the same as long as they do."""
        return {
            TableFile.TOPICS: (self._committed_changes, self.topics.changes),
            TableFile.GROUPS: (self._committed_changes, self.groups.changes),
            TableFile.DELAY_OFFSETS: (self.delays.changes,),
            TableFile.CONSUMER_OFFSETS: (self.offsets.changes,),
        }

    def _file_contents(self, names: Collection[TableFile]) -> Steps[dict[str, bytes]]:
        """Encode these tables. What is committed between two steps may or may not be part of the result."""
        files = {}
        for name, document in (
            (
                TableFile.TOPICS,
                TopicsDocument(data_version=self.topics.version, topic_config_table=self._committed_topics),
            ),
            (TableFile.GROUPS, GroupsDocument(self.groups.version, {}, self._committed_groups)),
            (TableFile.DELAY_OFFSETS, self.delays.document()),
        ):
            if name in names:
                files[str(name)] = _pretty(document)
                yield
        if TableFile.CONSUMER_OFFSETS in names:
            files[str(TableFile.CONSUMER_OFFSETS)] = with_checksum((yield from self.offsets.encode(indented=True)))
        return files

    async def save_offsets(self) -> None:
        """Save the changed tables, and then the offset of the last record that was committed when this began.

        Records that are committed meanwhile may be in the saved tables already; a start applies them again, which
        changes nothing. The log is synced first: if the tables survived a power loss and the records behind them did
        not, consumers would skip the messages that take the place of the lost ones. The tables can be rebuilt from the
        log, so an error of the disk is only logged, and the next call tries again.
        """
        if self._saving or self.applied == self._saved_at:
            return
        self._saving = True
        position = self.applied
        number = self._blocking_saves
        changes = self._changes()
        changed = [name for name in changes if changes[name] != self._saved_changes.get(name)]
        try:
            files = await run_in_slices(self._file_contents(changed))
            if self._store.flushed_end < self.applied:
                await self._store.sync()
            if self._queues_shortened:
                self._queues_shortened = False
                await self._store.checkpoint()
            files[_APPLIED] = _encode_applied(position)
            for name, data in files.items():
                if number != self._blocking_saves:
                    return
                await self._disk.replace_atomically_async(f"{self._folder}/{name}", data)
            if number == self._blocking_saves:
                self._saved_at = position
                self._saved_changes = changes
        except StoreFailed, StoreRefused:
            return  # the store has logged the reason; the files that were saved before stay valid
        except OSError as error:
            self._log.error("table-not-saved", file=_APPLIED, reason=error)
        finally:
            self._saving = False

    def save_up_to(self, position: int) -> None:
        """Make sure that the saved tables have all records before this log offset, which are about to be deleted.
        Usually the periodic save has done that long ago. Raises OSError, StoreFailed."""
        if self._saved_at < position:
            self.save_now()

    def save_now(self) -> None:
        """Save all tables before the call returns. Raises OSError, StoreFailed."""
        self._blocking_saves += 1
        self._disk.settle()
        if self._store.flushed_end < self.applied <= self._store.written_end:
            self._store.sync_now()
        if self._queues_shortened:
            self._queues_shortened = False
            self._store.checkpoint_now()
        changes = self._changes()
        for name, data in run_at_once(self._file_contents(changes)).items():
            self._disk.replace_atomically(f"{self._folder}/{name}", data)
        self._disk.replace_atomically(f"{self._folder}/{_APPLIED}", _encode_applied(self.applied))
        self._saved_at = self.applied
        self._saved_changes = changes

    # Snapshots

    def snapshot_all(self) -> bytes:
        """Return all tables as of the last committed record."""
        return msgspec.json.encode(
            _Snapshot(
                TopicsDocument(data_version=self.topics.version, topic_config_table=dict(self._committed_topics)),
                GroupsDocument(self.groups.version, {}, dict(self._committed_groups)),
                self.offsets.document(),
                self.delays.document(),
            )
        )

    def install_all(self, data: bytes, begin: int) -> None:
        """Replace all tables by those of a snapshot and save them.

        The log begins at `begin` now. Raises OSError, ValueError.
        """
        snapshot = msgspec.json.decode(data, type=_Snapshot)
        self.topics.load(snapshot.topics)
        self.groups.load(snapshot.groups)
        self.offsets.load(snapshot.offsets)
        self.delays.load(snapshot.delays)
        self._adopt_loaded_tables()
        self.applied = begin
        self.save_now()
        self.on_topics_changed()


def _pretty(document: msgspec.Struct) -> bytes:
    return with_checksum(msgspec.json.format(msgspec.json.encode(document), indent=1))
