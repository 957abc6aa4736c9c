"""Hooks into the disk calls and packets of each simulated broker, and passes them to the invariant checks."""

import re
from collections import defaultdict
from functools import lru_cache
from typing import Final

from lab.simulation.disk import DiskEvent
from lab.simulation.hosts import SimulatedHosts
from lab.simulation.invariants.disk_log import DiskLog, ParsedRecords, Record, json_in
from lab.simulation.invariants.findings import Findings
from lab.simulation.invariants.indexes import queue_mismatch
from lab.simulation.invariants.raft_group import RaftGroup
from lab.simulation.invariants.raft_member import RaftMember
from lab.simulation.invariants.trial_crashes import CrashChooser, TrialCrash, crashed_volume, recovery_failures
from lab.simulation.tcp import Connection, HostLoop
from nodes.broker.broker import Broker
from nodes.broker.runtime.store_settings import store_config
from nodes.config import BrokerConfig, BrokerRole, FlushDiskType
from nodes.replication.dledger.wire import Decoder, WireError
from nodes.replication.raft import messages
from nodes.replication.raft.ready import Role

_SEND_OK: Final = re.compile(
    rb'\{"code":0,"extFields":\{[^{}]*"msgId":"[0-9A-F]*([0-9A-F]{16})","queueId":"\d+","queueOffset":"\d+"([^{}]*)\}'
)
"""The header of a successful answer to a send. A message's id ends with its log offset."""
_DIGITS: Final = re.compile(r"\d+")
_PROMISES: Final = (messages.Vote, messages.VoteReply, messages.AppendReply)
type _Claims = tuple[int, int, int, int, Role | None, int]
"""The synced and the readable end of a store; the durable end, commit, role and term of its Raft core."""
_NO_CLAIMS: Final[_Claims] = (-1, -1, 0, 0, None, 0)


class Invariants:
    """The watches over all brokers of one run."""

    def __init__(self, hosts: SimulatedHosts, *, tries_crashes: bool) -> None:
        self.findings = Findings()
        self.hosts = hosts
        self.chooser = CrashChooser(hosts.scheduler.random("trial crashes")) if tries_crashes else None
        self._groups: dict[str, _Group] = {}
        self._watches: dict[str, BrokerWatch] = {}

    def watch(self, node: str, broker: Broker, loop: HostLoop) -> None:
        """Watch a new process of a broker, from before it opens its store."""
        name = broker.config.broker_name
        if name not in self._groups:
            self._groups[name] = _Group(broker.config, self.findings)
        if node not in self._watches or self._watches[node].has_lost_disk:
            self._watches[node] = BrokerWatch(node, broker.config, loop.host, self._groups[name], self)
        self._watches[node].attach(broker, loop)

    def close(self) -> None:
        """Check the indexes of the running brokers, and record the totals."""
        for watch in self._watches.values():
            watch.check_queues()
        self.findings.close()


class _Group:
    """What the brokers with one brokerName have in common."""

    def __init__(self, config: BrokerConfig, findings: Findings) -> None:
        voters = frozenset(member.id for member in config.dledger_peers)
        self.raft = RaftGroup(findings, voters) if config.enable_dledger else None
        self.writers: dict[Record, set[str]] = defaultdict(set)  # of masters and slaves: who has written each record
        self.parsed: ParsedRecords = {}
        self.lost_disks = 0
        self.is_suspended = False
        self._name = config.broker_name
        self._findings = findings

    def suspend(self, reason: str) -> None:
        """End all checks of this group."""
        if not self.is_suspended:
            self.is_suspended = True
            self._findings.suspended(self._name, reason)


class BrokerWatch:
    """Follows one broker through all its processes, for as long as it keeps its disk."""

    _broker: Broker
    _loop: HostLoop

    def __init__(self, node: str, config: BrokerConfig, host: str, group: _Group, run: Invariants) -> None:
        settings = store_config(config)
        self.has_lost_disk = False
        self._node = node
        self._group = group
        self._run = run
        self._findings = run.findings
        self._root = settings.root
        self._volume = run.hosts.volumes[host]
        self._volume.observer = self._disk_event
        self._log = DiskLog(self._volume, settings.commit_log_folder, settings.segment_size, group.parsed)
        self._member: RaftMember | None = None
        if group.raft is not None:
            self._member = RaftMember(node, config, self._volume, self._log, group.raft, run.findings)
        self._has_recovered = False
        self._has_changed = False  # the disk, since the last step
        self._claims = _NO_CLAIMS
        self._synced_end = 0  # as the store last claimed; the next recovery must keep that much
        self._decoders: dict[Connection, Decoder | None] = {}  # None for a connection that carries no Raft messages
        self._crashes: list[TrialCrash] = []
        self._last_event = ""

    def attach(self, broker: Broker, loop: HostLoop) -> None:
        """Go on with a new process."""
        self._broker = broker
        self._loop = loop
        self._has_recovered = False
        self._claims = _NO_CLAIMS
        self._decoders = {}
        self._crashes = []
        loop.after_step = self._after_step
        loop.on_send = self._sent

    @property
    def _syncs(self) -> bool:
        return self._broker.config.flush_disk_type is FlushDiskType.SYNC_FLUSH

    def check_queues(self) -> None:
        """Compare the consume queues of a running broker with its log."""
        if self._group.is_suspended or not self._has_recovered or self._loop.stopped_by or self._has_failed():
            return
        store = self._broker.store
        if store.append_end != store.written_end:
            return
        try:
            mismatch = queue_mismatch(store, self._log)
        except OSError as error:
            mismatch = str(error)
        if mismatch:
            self._broken("index-differs", f"has a wrong index: {mismatch}")

    # --- steps

    def _after_step(self) -> None:
        if self._group.is_suspended or not (self._has_recovered or self._check_recovery()):
            return
        has_dropped = self._read_log()
        if self._loop.stopped_by or self._has_failed():
            self._allow_for_unfinished_cut()
            self._crashes = []
            return
        self._check_claims()
        if has_dropped:
            self.check_queues()
        while self._crashes:
            self._try_recovery(self._crashes.pop(0))

    def _has_failed(self) -> bool:
        member = self._broker.core.member
        return self._broker.store.failed is not None or (member is not None and member.failed is not None)

    def _check_recovery(self) -> bool:
        """Check a process that has just recovered its store; return False if it has not come so far."""
        if not hasattr(self._broker, "roles"):
            return False
        self._has_recovered = True
        self._findings.checked["recoveries"] += 1
        self._log.note_change(0)
        dropped, added = self._log.refresh()
        if dropped and dropped[0].end <= self._synced_end:
            text = f"has started without the record at byte {dropped[0].offset}; it had synced up to {self._synced_end}"
            self._broken("synced-record-lost", text)
        self._note_records(dropped, added, is_deliberate=False)
        if self._member is not None and self._broker.core.member is not None:
            self._member.started(self._broker.core.member.raft, self._broker.config)
        self.check_queues()
        return True

    def _read_log(self) -> bool:
        """Take over the changes of the log; return whether it has lost records."""
        if not self._has_changed:
            return False
        self._has_changed = False
        self._claims = _NO_CLAIMS
        dropped, added = self._log.refresh()
        self._note_records(dropped, added, is_deliberate=not self._has_failed())
        return bool(dropped)

    def _note_records(self, dropped: list[Record], added: list[Record], *, is_deliberate: bool) -> None:
        if dropped:
            self._synced_end = min(self._synced_end, dropped[0].offset)
        if self._member is not None:
            self._member.log_changed(dropped, added, is_deliberate=is_deliberate)
        else:
            for record in added:
                self._group.writers[record].add(self._node)

    def _allow_for_unfinished_cut(self) -> None:
        """The next start finishes a truncation, or the installation of a snapshot, that a failing disk interrupts."""
        cut = json_in(self._volume.find(f"{self._root}/cut.json"), is_synced=False)
        self._synced_end = min(self._synced_end, cut.get("end", self._synced_end))
        if self._member is not None and not self._member.saved_state(is_synced=False).get("joined"):
            self._synced_end = 0

    def _check_claims(self) -> None:
        """Check the positions that the store and the Raft core hold, if they or the disk have changed."""
        store = self._broker.store
        member = self._broker.core.member
        flushed_end = store.flushed_end
        visible_end = store.visible_end
        claims: _Claims = (flushed_end, visible_end, 0, 0, None, 0)
        if member is not None:
            raft = member.raft
            if raft.end != store.written_end:
                return  # the core's orders are not carried out yet, or it has not heard of a write
            claims = (flushed_end, visible_end, raft.durable, raft.committed, raft.role, raft.term)
        if claims == self._claims:
            return
        self._claims = claims
        self._synced_end = flushed_end
        log = self._log
        synced_end = log.synced_end()
        if store.flushed_end > synced_end:
            text = f"counts its log as synced up to byte {store.flushed_end}, but its disk has synced {synced_end}"
            self._broken("false-sync", text)
        if self._member is not None and self._group.raft is not None:
            self._member.check_claims()
            safe_end = self._group.raft.committed.end
            safe = "committed"
            if log.begin > safe_end:
                self._broken("committed-changed", f"has deleted its log up to {log.begin}, committed are {safe_end}")
        else:
            safe_end, safe = (synced_end, "synced") if self._syncs else (log.end, "written")
        if store.visible_end > safe_end:
            text = f"lets consumers read its log up to byte {store.visible_end}, but it is {safe} up to {safe_end}"
            self._broken("readable-too-early", text)

    # --- packets

    def _sent(self, connection: Connection, data: bytes) -> None:
        if self._group.is_suspended or not (self._has_recovered or self._check_recovery()):
            return
        if self._read_log():
            self.check_queues()
        if not self._has_failed():
            self._check_claims()
        sent = [] if self._member is None else self._raft_messages(connection, data)
        for message in sent:
            assert self._member is not None
            self._member.sent(message)
            if isinstance(message, _PROMISES):
                self._moment(f"sent {type(message).__name__}")
        for offset, further_fields in () if sent else _SEND_OK.findall(data):
            self._check_send_ok(int(offset, 16), has_waited=b'"waited":"false"' not in further_fields)
            self._moment("answered SEND_OK")

    def _raft_messages(self, connection: Connection, data: bytes) -> list[messages.Message]:
        if connection not in self._decoders:
            self._decoders[connection] = Decoder()
        decoder = self._decoders[connection]
        try:
            sent = [] if decoder is None else [envelope.message for envelope in decoder.feed(data)]
        except WireError:
            sent = []
        if decoder is not None and decoder.hello is None:  # a member begins each of its connections with a Hello
            self._decoders[connection] = None
        return sent

    def _check_send_ok(self, offset: int, *, has_waited: bool) -> None:
        self._findings.checked["answers SEND_OK"] += 1
        record = self._log.record_at(offset)
        raft = self._group.raft
        core = self._broker.core
        copies = (core.config.in_sync_replicas or 2) if core.serving.role is BrokerRole.SYNC_MASTER else 1
        if record is None:
            problem = "is not in its log"
        elif raft is not None:
            problem = "" if raft.committed.holds(raft.entry_of(record)) else "is not committed"
        elif has_waited and self._syncs and record.end > self._log.synced_end():
            problem = f"is not synced: its disk has synced {self._log.synced_end()} bytes"
        elif has_waited and len(self._group.writers[record]) < copies:
            problem = f"has reached {len(self._group.writers[record])} of the {copies} brokers that were promised"
        else:
            problem = ""
        if problem:
            self._broken("acknowledged-too-early", f"answered SEND_OK for the record at byte {offset}, which {problem}")

    # --- the disk

    def _disk_event(self, event: DiskEvent, path: str, offset: int) -> None:
        group = self._group
        name = path.removeprefix(f"{self._root}/")
        if event is DiskEvent.DAMAGED:
            group.suspend(f"a fault has flipped a bit on the disk of {self._node}")
        elif event is DiskEvent.POWER_LOST:
            if group.raft is not None and not self._syncs:
                group.suspend(f"{self._node} has lost its power, which a group with ASYNC_FLUSH need not survive")
        elif event is DiskEvent.WIPED:
            self.has_lost_disk = True
            group.lost_disks += 1
            if self._member is not None and group.raft is not None:
                group.raft.last_entries[self._member.name] = group.raft.empty
                if 2 * group.lost_disks >= len(group.raft.committed.voters):
                    group.suspend("the group has lost the disks of half its voters")
        elif not name.startswith("config"):
            self._has_changed = True
            if event is not DiskEvent.SYNCED and path.startswith(f"{self._log.folder}/"):
                self._log.note_change(int(path.rpartition("/")[2]) + offset)
            self._moment(f"{event} {name}")

    def _moment(self, event: str) -> None:
        """Perhaps try a crash right after this event. The kind of a moment is the event with the one before it."""
        chooser = self._run.chooser
        if chooser is None or self._loop.stopped_by or self._volume.failures or self._group.is_suspended:
            return
        kind = _kind_of(event)
        before = self._last_event
        self._last_event = kind
        if chooser.is_due((before, kind), self._loop.time(), len(self._log.records)):
            crash, volume = crashed_volume(self._volume, chooser.rng)
            promised = (0, "") if self._member is None else self._member.promised
            description = f"{crash}, right after it {event}"
            self._crashes.append(TrialCrash(description, volume, list(self._log.records), self._synced_end, promised))

    def _try_recovery(self, crash: TrialCrash) -> None:
        self._findings.checked["trial crashes"] += 1
        clock = self._run.hosts.clocks[self._loop.host]
        for invariant, text in recovery_failures(crash, self._log, self._broker.config, self._loop, clock):
            self._broken(invariant, f"{text} (tried on a copy of its disk: {crash.description})")
        crash.volume.release()

    def _broken(self, invariant: str, text: str) -> None:
        self._findings.broken(invariant, self._node, text)


@lru_cache(maxsize=1024)
def _kind_of(event: str) -> str:
    """Return an event without the parts in which its repetitions differ: numbers, and the names of topics."""
    return _DIGITS.sub("", "consumequeue" if "consumequeue" in event else event)
