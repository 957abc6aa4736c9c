"""Describes and recognizes RocketMQ's known bugs when a broker starts with files that a crash has left incomplete."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Final

from checkers.declarations.check_names import CheckCode
from checkers.declarations.remedy import Remedy
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.restarts import FAILED_START
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import NOT_INDEXED, LossTrace, TracedFault
from checkers.node_logs.unusual import RESOLUTION_NS
from lab.systems.interface.index_gaps import IndexGap, IndexGaps
from lab.systems.interface.known_losses import UNBOUNDED, UNREPORTED, Avoidance, KnownLoss, Promise, Versions
from lab.systems.interface.reproductions import Control, ControlKind, Frequency, Harm, Precondition, Symptom

_EPOCH_FILE: Final = "epochFileCheckpoint"
_TOPIC_PATHS: Final = frozenset({"config", "config/topics.json"})
_MISSING_NUMBER: Final = re.compile(r"NumberFormatException: (?:Cannot parse null string|null)")
_QUEUE_FILE: Final = r"\S*/consumequeue/(?P<queue>[^/\s]+/\d+)/(?P<file>\d{20})"
_QUEUE_FILE_LOADED: Final = re.compile(rf"load {_QUEUE_FILE} OK")
_QUEUE_RECOVERED: Final = re.compile(
    rf"recover (?:current consume queue over|last consume queue file over, last mapped file) {_QUEUE_FILE}"
)
_QUEUE_END: Final = re.compile(rf"recover current consume queue over {_QUEUE_FILE} (?P<end>\d+)")
_LOG_RECOVERED: Final = re.compile(r"recover physics file end, \S*/commitlog/(?P<file>\d{20}) pos=(?P<position>\d+)")
_RECOVERY_BEGINS: Final = re.compile(r"recover from this mapped file \S*/commitlog/(?P<file>\d{20})")
_RECOVERY_LIMIT: Final = re.compile(r"recoverAbnormally maxRecoverNum: (?P<files>\d+)")
_LOG_FILE_LOADED: Final = re.compile(r"load \S*/commitlog/(?P<file>\d{20}) OK")
_MISPLACED_ENTRY: Final = re.compile(r"logic queue order maybe wrong, .* Diff: [1-9]")  # entries before it are missing
_BACKUP_REFUSED: Final = re.compile(r"load \S*/config/\w+\.json(?:\.bak)? Failed")
_RECOVERED_QUEUE_FILES: Final = 3
"""A start reads only so many of the newest files of each queue."""


@dataclass(frozen=True, slots=True)
class _Recovery:
    """The start of a broker after a `crash`. It read the commit log up to `log_end`, and said so in `line`."""

    crash: TracedFault
    time: int
    log_end: int
    line: LogEntry

    @property
    def is_after_power_cut(self) -> bool:
        return Effect.LOSES_UNSYNCED in self.crash.effects


def empty_epoch_file(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return the exception of a broker that did not start after a crash had left its file of epochs empty, or None."""
    if trace.crash is None or trace.cause != FAILED_START:
        return None
    if not any(file.path.rpartition("/")[2] == _EPOCH_FILE and file.size == 0 for file in trace.crash.files):
        return None
    entries = trace.logs.get(trace.crash.node, ())  # the exception is on stderr, whose lines have no time
    return [entry for entry in entries if _MISSING_NUMBER.search(entry.text)][:1] or None


def cuts_that_took_topics(trace: LossTrace) -> Iterator[tuple[str, TracedFault]]:
    """Yield each node and power cut for which the file of the topics was not synced, and after which the node denied
    the topic, and its group stored no message any more."""
    for cut in trace.faults:
        for node, paths in cut.unsynced_files.items():
            denied_at = trace.refusals.get((node, "TOPIC_NOT_EXIST"), -1)
            if not _TOPIC_PATHS.isdisjoint(paths) and trace.last_served < cut.end and cut.begin < denied_at:
                yield node, cut


def damaged_config(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return the lines in which a broker that did not start after a power cut could read neither a JSON file nor its
    backup. A broker that has started without its topics logs nothing. For any other trace, return None."""
    if any(cuts_that_took_topics(trace)):
        return ()
    if trace.crash is None or trace.cause != FAILED_START:
        return None
    if not any(Effect.LOSES_UNSYNCED in fault.effects and fault.begin <= trace.begin for fault in trace.faults):
        return None
    refusals = trace.logged(trace.crash.node, _BACKUP_REFUSED)
    return [entry for time, _, entry in refusals if time >= trace.begin - RESOLUTION_NS] or None


def early_checkpoint(trace: LossTrace) -> IndexGaps | None:
    """Return the unindexed messages that precede the log file at which a recovery after a power cut began, if it found
    a gap in a queue."""
    return _late_recovery(trace, is_at_limit=False)


def recovery_limit(trace: LossTrace) -> IndexGaps | None:
    """Like `early_checkpoint`, for a recovery that began so late because it may read only a number of files."""
    return _late_recovery(trace, is_at_limit=True)


def _began_at_limit(trace: LossTrace, node: str, recovery: _Recovery, first_file: int) -> bool:
    """Return whether a recovery that began at this log file went back as many files as its settings allow."""
    limits = [int(match["files"]) for match, _ in _lines_of_start(trace, node, _RECOVERY_LIMIT, recovery)]
    loaded = {int(match["file"]) for match, _ in _lines_of_start(trace, node, _LOG_FILE_LOADED, recovery)}
    return sum(file >= first_file for file in loaded) in limits


def _late_recovery(trace: LossTrace, *, is_at_limit: bool) -> IndexGaps | None:
    """Return the unindexed messages whose log files a recovery after a power cut has skipped.
    `is_at_limit` chooses between recoveries that `commitLogRecoverMaxNum` has limited, and the others."""
    gaps = []
    for node, copies in trace.copies.items():
        unindexed = [copy for copy in copies if not copy.is_indexed]
        for recovery in _recoveries(trace, node):
            beginnings = _lines_of_start(trace, node, _RECOVERY_BEGINS, recovery)
            misplaced = _lines_of_start(trace, node, _MISPLACED_ENTRY, recovery)
            if not (recovery.is_after_power_cut and beginnings and misplaced):
                continue
            match, beginning = beginnings[-1]
            _, first_misplaced = misplaced[0]
            first_file = int(match["file"])
            skipped = [copy for copy in unindexed if copy.log_offset < first_file]
            if _began_at_limit(trace, node, recovery, first_file) == is_at_limit:
                gaps.append(IndexGap(node, skipped, (beginning, first_misplaced), shifts_positions=True))
    return IndexGaps.of(gaps)


def unsynced_queue_file(trace: LossTrace) -> IndexGaps | None:
    """Return the unindexed messages that a broker wrote before a kill, if its start after a later power cut skipped the
    queue files of that time."""
    gaps = []
    for node, copies in trace.copies.items():
        recoveries = list(_recoveries(trace, node))
        log_ends = [0, *(recovery.log_end for recovery in recoveries)]
        for place, (log_begin, log_end) in enumerate(pairwise(log_ends)):
            after_kill = recoveries[place]
            unsynced = [copy for copy in copies if not copy.is_indexed and log_begin <= copy.log_offset < log_end]
            after_power_cut = next((later for later in recoveries[place:] if later.is_after_power_cut), None)
            if not unsynced or after_kill.is_after_power_cut or after_power_cut is None:
                continue
            if _has_skipped_older_files(trace, node, after_kill, after_power_cut):
                gaps.append(IndexGap(node, unsynced, (after_kill.line, after_power_cut.line)))
    return IndexGaps.of(gaps)


def checkpoint_after_kill(trace: LossTrace) -> IndexGaps | None:
    """Return the unindexed messages from before a kill whose log files the recovery after the next power cut skipped,
    if that cut took queue entries which the start after the kill had read."""
    gaps = []
    for node, copies in trace.copies.items():
        if trace.outcome != NOT_INDEXED and node not in trace.acknowledgers:
            continue  # a slave's queues do not explain what its master has lost
        for after_kill, after_power_cut in pairwise(_recoveries(trace, node)):
            beginnings = _lines_of_start(trace, node, _RECOVERY_BEGINS, after_power_cut)
            if after_kill.is_after_power_cut or not after_power_cut.is_after_power_cut or not beginnings:
                continue
            match, beginning = beginnings[-1]
            skipped_end = min(int(match["file"]), after_kill.log_end)
            skipped = [copy for copy in copies if not copy.is_indexed and copy.log_offset < skipped_end]
            if skipped and _has_shorter_queue(trace, node, after_kill, after_power_cut):
                gaps.append(IndexGap(node, skipped, (after_kill.line, beginning), shifts_positions=True))
    return IndexGaps.of(gaps)


def _has_shorter_queue(trace: LossTrace, node: str, first: _Recovery, second: _Recovery) -> bool:
    """Return whether the second recovery found fewer entries in some queue than the first."""
    later_ends = _queue_ends(trace, node, second)
    return any(later_ends.get(queue, end) < end for queue, end in _queue_ends(trace, node, first).items())


def _queue_ends(trace: LossTrace, node: str, recovery: _Recovery) -> dict[str, int]:
    return {match["queue"]: int(match["end"]) for match, _ in _lines_of_start(trace, node, _QUEUE_END, recovery)}


def _recoveries(trace: LossTrace, node: str) -> Iterator[_Recovery]:
    crashes = [fault for fault in trace.faults if Effect.ENDS_PROCESS in fault.effects and node in fault.targets]
    for time, match, entry in trace.logged(node, _LOG_RECOVERED):
        if earlier := [crash for crash in crashes if crash.begin <= time]:
            crash = max(earlier, key=lambda fault: fault.begin)
            yield _Recovery(crash, time, int(match["file"]) + int(match["position"]), entry)


def _has_skipped_older_files(trace: LossTrace, node: str, first: _Recovery, second: _Recovery) -> bool:
    """Return whether the second recovery read no file of some queue before the one in which the first had ended."""
    loaded = _queue_files(trace, node, _QUEUE_FILE_LOADED, second)
    for queue, last_file in _queue_files(trace, node, _QUEUE_RECOVERED, first):
        newer = [file for other_queue, file in loaded if other_queue == queue and file >= last_file]
        if len(newer) >= _RECOVERED_QUEUE_FILES:
            return True
    return False


def _queue_files(trace: LossTrace, node: str, pattern: re.Pattern[str], recovery: _Recovery) -> set[tuple[str, int]]:
    """Return the queue and the file's number of each matching line that a node has logged during a start."""
    return {(match["queue"], int(match["file"])) for match, _ in _lines_of_start(trace, node, pattern, recovery)}


def _lines_of_start(
    trace: LossTrace, node: str, pattern: re.Pattern[str], recovery: _Recovery
) -> list[tuple[re.Match[str], LogEntry]]:
    """Return the matching lines that a node has logged between a crash and the end of its recovery."""
    lines = trace.logged(node, pattern)
    return [(match, entry) for time, match, entry in lines if recovery.crash.begin <= time <= recovery.time]


_DAMAGED_CONFIG: Final = KnownLoss(
    "A broker does not start again after power cuts have damaged a JSON file in its store and that file's backup.",
    "rocketmq/damaged-config",
    seen_in=("4.9.7",),
    affects=Versions(last="5.3.3"),
    remedies=(Remedy(version="5.5.1"),),
    fixed_in=("5.3.4",),
    reports=("#1498", "#3401", "#9705"),
    mechanism="`ConfigManager.persist` syncs neither of them, and copies a damaged file over its backup. "
    "If `topics.json` and its backup are empty or gone, the broker starts without its topics.",
    mitigation="No message is destroyed: restore the file. Deleting both loses the topics, groups or offsets in them, "
    "and a group without offsets may skip its backlog.",
    evidence=damaged_config,
    removes_topic=True,
    symptom=Symptom(CheckCode.PROCESSES_HEALTHY, after_crash=FAILED_START, logged=_BACKUP_REFUSED.pattern),
    loses_messages=False,
    control=Control(ControlKind.RELEASE, "--version 5.5.1 --set timerWheelEnable=false"),
    frequency=Frequency(1, 1),
    found_by_search=True,
)
UNSYNCED_FILE_DEFECTS: Final = (
    KnownLoss(
        "With controllers, a broker does not start again after a kill while it stores a new epoch, or after a power "
        "cut soon after its first start.",
        "rocketmq/controller-empty-epoch-file",
        draft_report="examples/rocketmq-reports/empty-epoch-file.md",
        seen_in=("5.5.1",),
        affects=Versions(first="5.0"),
        mode="controller",
        source=f"{UNREPORTED}; #9705 fixed a similar defect of other files",
        mechanism="It overwrites `epochFileCheckpoint` in place and without a sync. `CheckpointFile.read` fails at "
        "the empty file, and does not try the backup.",
        mitigation="No message is destroyed: delete the empty file, and start the broker.",
        evidence=empty_epoch_file,
        loses_messages=False,
        frequency=Frequency(3, 3),
        found_by_search=True,
    ),
    KnownLoss(
        "With very small consume queue files, a kill and a power cut soon after it leave a file of zeros in a queue, "
        "even with `SYNC_FLUSH`. With the default size, one queue would need 600,000 messages between the two, before "
        "Linux writes the file by itself.",
        "rocketmq/unsynced-queue-file",
        draft_report="examples/rocketmq-reports/unsynced-queue-file.md",
        seen_in=("5.5.1",),
        affects=UNBOUNDED,
        procedure="keep the default of `mappedFileSizeConsumeQueue`",
        source=f"{UNREPORTED}; #7355 is related",
        mechanism="A start takes all files for synced, and checks only the last three of each queue.",
        breaks=Promise.SYNCED,
        evidence=unsynced_queue_file,
        is_only_named=True,
        control=Control(
            ControlKind.REMEDY,
            "--set mappedFileSizeConsumeQueue=6000000 --set flushConsumeQueueLeastPages=0",
            reason="The second setting brings about the syncs for which the faults wait.",
        ),
        frequency=Frequency(3, 3),
        found_by_search=True,
    ),
    KnownLoss(
        "A kill soon after the commit log has begun a new file, and a power cut soon after the next start, leave "
        "messages out of the consume queues, even with `SYNC_FLUSH` and queue files of the default size. All this must "
        "happen before Linux writes the queues by itself, usually within 30 s.",
        "rocketmq/checkpoint-after-kill",
        seen_in=("5.5.1",),
        affects=UNBOUNDED,
        source=f"{UNREPORTED}; #10073 is related",
        mechanism="A start takes the queues for synced and advances the checkpoint, so the next recovery skips the "
        "older log file.",
        breaks=Promise.SYNCED,
        evidence=checkpoint_after_kill,
        is_only_named=True,
        shifts_positions=True,
        same_as="unsynced-queue-file",
        frequency=Frequency(1, 1),
        found_by_search=True,
    ),
    KnownLoss(
        "A power cut soon after the commit log has begun a new file leaves messages out of the consume queues, even "
        "with `SYNC_FLUSH`. In 4.x, a file of the key index must have become full in between.",
        "rocketmq/early-checkpoint",
        seen_in=("4.9.7", "5.3.3"),
        affects=Versions(last="5.4.0"),
        remedies=(Remedy(version="5.5.0"),),
        reports=("#678", "#10073"),
        mechanism="The checkpoint counts unsynced queue entries as synced, so the recovery skips their log file.",
        breaks=Promise.SYNCED,
        evidence=early_checkpoint,
        shifts_positions=True,
        control=Control(ControlKind.RELEASE, "--version 5.5.1 --set timerWheelEnable=false"),
        frequency=Frequency(2, 2),
    ),
    KnownLoss(
        "With small commit log files, a power cut leaves messages out of the consume queues, even with `SYNC_FLUSH`. "
        "With the default size, a broker would have to store about 8 GiB before Linux writes a queue by itself.",
        "rocketmq/recovery-limit",
        seen_in=("5.5.1",),
        affects=Versions(first="5.4.0"),
        procedure="raise `commitLogRecoverMaxNum` above the number of log files",
        source=UNREPORTED,
        mechanism="A recovery reads at most the last ten log files, even if its checkpoint is older. So does a "
        "start after `consumequeue` was deleted, with files of any size.",
        breaks=Promise.SYNCED,
        evidence=recovery_limit,
        is_only_named=True,
        shifts_positions=True,
        control=Control(ControlKind.REMEDY, "--set commitLogRecoverMaxNum=1000"),
        avoided_by=Avoidance("broker", "commitLogRecoverMaxNum", "1000", fault="power"),
        frequency=Frequency(3, 3),
        found_by_search=True,
    ),
    _DAMAGED_CONFIG,
    replace(
        _DAMAGED_CONFIG,
        what="A broker does not start again after a power cut that leaves a sector of zeros in each unsynced file.",
        run="rocketmq/damaged-tail",
        id="damaged-tail",
        same_as=_DAMAGED_CONFIG.id,
        mechanism="",
        evidence=None,  # verdicts name the defect once
        harm=Harm.FAILED_START,
        frequency=Frequency(1, 1),
        found_by_search=None,
        needs=Precondition((Effect.LOSES_UNSYNCED,)),
    ),
)
