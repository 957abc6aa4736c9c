"""Tests crash recovery during a simulation: copies a broker's disk as a crash would leave it, and recovers the copy.

A fault of the plan strikes a few times in a run, and only between two callbacks. Such a "trial crash" leaves the run
alone, so it can strike after any single call to the disk: within the replacement of a file, a truncation or a recovery,
right after a file was created, and when a vote or an acknowledgement has just left.
"""

import random
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lab.simulation.disk import Folder, Inode, ProcessDisk, Volume
from lab.simulation.invariants.disk_log import DiskLog, Record, common_length
from lab.simulation.invariants.indexes import key_mismatch, queue_mismatch
from lab.simulation.invariants.raft_member import forgotten_promise
from lab.simulation.scheduler import ProcessLoop
from nodes.broker.leadership.dledger_start import known_committed
from nodes.broker.runtime.store_settings import store_config
from nodes.clock import Clock
from nodes.config import BrokerConfig
from nodes.log import EventLog
from nodes.replication.dledger.recovery import restore
from nodes.replication.dledger.state import GroupFiles
from nodes.store.store import MessageStore

EVERY_S: Final = 10.0
"""The mean time between two trial crashes at moments of one kind, however frequent they are."""
FREQUENT_S: Final = 1.0
RECORDS_DOUBLING: Final = 100
"""A recovery reads the whole log. With so many records, moments that recur within `FREQUENT_S`, such as appends, are
tried half as often, so that their cost for each second stays the same. Rarer ones, such as votes, are not affected."""
SHARE_MAX: Final = 0.2
"""The largest share of the moments of one kind at which a crash is tried."""
KILL_SHARE: Final = 0.2
SECTOR: Final = 512


class CrashChooser:
    """Chooses the moments of trial crashes for all brokers of a run: rare kinds of moments as often as common ones."""

    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        self._last_s: dict[tuple[str, str], float] = {}

    def is_due(self, kind: tuple[str, str], now_s: float, records: int) -> bool:
        """Return whether to try a crash at this moment, at which the log has so many records."""
        since_s = now_s - self._last_s.get(kind, 0.0)
        self._last_s[kind] = now_s
        every_s = EVERY_S * (1 + records / RECORDS_DOUBLING) if since_s < FREQUENT_S else EVERY_S
        return self.rng.random() < min(SHARE_MAX, since_s / every_s)


@dataclass(frozen=True, slots=True)
class TrialCrash:
    """The disk after a crash, with what the broker had written and promised before the step in which it crashed."""

    description: str
    volume: Volume
    records: list[Record]
    synced_end: int
    promised: tuple[int, str]  # see `RaftMember.promised`


def crashed_volume(volume: Volume, rng: random.Random) -> tuple[str, Volume]:
    """Draw a kind of crash; return its name and a copy of the volume after it."""
    copy = Volume(rng)
    if rng.random() < KILL_SHARE:
        copy.root = _after_kill(volume.root, {})
        return "a kill", copy
    names_kept = rng.choice((0.0, 0.5, 1.0))
    writes_kept = rng.choice((0.0, 0.5, 1.0))
    copy.root = _after_power_cut(volume.root, rng, names_kept, writes_kept)
    kept = f"{names_kept:.0%} of the unsynced names and {writes_kept:.0%} of the unsynced writes"
    return f"a power cut that keeps about {kept}", copy


def _after_kill(folder: Folder, copies: dict[Inode | Folder, Inode | Folder]) -> Folder:
    """Return an exact copy, in which what is not synced stays so."""
    copy = Folder()
    for names, copied_names in ((folder.seen, copy.seen), (folder.stable, copy.stable)):
        for name, entry in names.items():
            if entry not in copies:
                copies[entry] = _after_kill(entry, copies) if isinstance(entry, Folder) else entry.copy()
            copied_names[name] = copies[entry]
    return copy


def _after_power_cut(folder: Folder, rng: random.Random, names_kept: float, writes_kept: float) -> Folder:
    """Return a copy that has these shares of the unsynced changes; a write that is kept may be torn."""
    copy = Folder()
    for name in {**folder.stable, **folder.seen}:
        entry = folder.stable.get(name)
        if entry is not folder.seen.get(name) and rng.random() < names_kept:
            entry = folder.seen.get(name)
        if isinstance(entry, Folder):
            copy.seen[name] = _after_power_cut(entry, rng, names_kept, writes_kept)
        elif entry is not None:
            inode = copy.seen[name] = Inode(entry.stable)
            for offset, data in entry.changes:
                if rng.random() < writes_kept:
                    inode.change(offset, data if not data or rng.random() < writes_kept else _torn(offset, data, rng))
            inode.sync(inode.version)
    copy.sync()
    return copy


def _torn(offset: int, data: bytes, rng: random.Random) -> bytes:
    """Return the first sectors of a write; a disk writes each sector whole or not at all."""
    return data[: rng.choice(range(SECTOR - offset % SECTOR, len(data) + SECTOR, SECTOR))]


def recovery_failures(
    crash: TrialCrash, log_after: DiskLog, config: BrokerConfig, loop: ProcessLoop, clock: Clock
) -> Iterator[tuple[str, str]]:
    """Recover from a trial crash; yield each broken invariant with the end of a sentence about the broker.

    `log_after` is the log at the end of the step that the crash has interrupted: a record that the step has dropped
    or added may be there or not.
    """
    disk = ProcessDisk(crash.volume, loop, loop, Path())
    settings = store_config(config)
    store = MessageStore(disk, settings, clock, EventLog("trial"), config.flaws)
    log = DiskLog(crash.volume, settings.commit_log_folder, settings.segment_size, log_after.parsed)
    files = GroupFiles(disk, settings.root, config.dledger_group, config.dledger_self_id)
    try:
        recovery = store.open(known_committed(disk, config) if config.enable_dledger else 0)
        if recovery.lost_flushed:
            yield "false-sync", f"would miss {recovery.lost_flushed} bytes that its flush mark counts as synced"
        if config.enable_dledger:
            members = {member.id: member.address for member in config.dledger_peers}
            restored = restore(store, files, members, 0).restored
            term = max([restored.hard.term, *(row.term for row in restored.rows)])
            if forgotten := forgotten_promise(crash.promised, term, restored.hard.vote):
                yield "vote-forgotten", f"would start with {forgotten}"
            state = f"{files.folder}/state.json"
            if crash.volume.find(state) is not crash.volume.find_stable(state):
                yield "vote-not-synced", "would start with a term and vote that are not synced, and rely on them"
        log.refresh()
        store.show_committed(store.written_end)
        if mismatch := queue_mismatch(store, log) or key_mismatch(store, log):
            yield "index-differs", f"would start with a wrong index: {mismatch}"
    except Exception as error:
        yield "recovery-fails", f"could not start again: {type(error).__name__}: {error}"
        return
    if store.flushed_end > log.synced_end():
        yield "false-sync", f"would count its log as synced up to byte {store.flushed_end}, not {log.synced_end()}"
    same = common_length(crash.records, log.records)
    before = crash.records[same:]
    recovered = set(log.records[same:])
    compared_from = log.records[same - 1].end if same else 0
    after = {record for record in log_after.records if record.offset >= compared_from}
    for record in before:
        if record.end <= crash.synced_end and record in after and record not in recovered:
            yield (
                "synced-record-lost",
                f"would lose the record at byte {record.offset}, synced up to {crash.synced_end}",
            )
            break
    if returned := [record.offset for record in recovered - after - set(before)]:
        yield "cut-record-returns", f"would have a record at byte {min(returned)} that it had cut off"
