"""Bugs from the tracker of nats-server that need an uncommon setting or timing, and how to recognize each in a run."""

import math
import re
from collections import Counter
from collections.abc import Sequence
from typing import Final

from checkers.declarations.remedy import Remedy
from checkers.facts.faults.crashes import Missing
from checkers.facts.faults.fault_effects import Effect
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import LOST, NEVER_HANDLED, UNREACHABLE, LossTrace
from checkers.node_logs.unusual import RESOLUTION_NS
from lab.systems.interface.known_losses import Category, KnownLoss, Promise, Versions
from lab.systems.interface.reproductions import Control, ControlKind, Frequency

_WITH_ALL_FIXES: Final = Control(ControlKind.RELEASE, "--version 2.15.4")

_UNDECRYPTABLE: Final = re.compile(r"Error decrypting our stream metafile")
_STOPPED_IN_ORDER: Final = re.compile(r"JetStream Shutdown$")
_RESTORED: Final = re.compile(r"Restored ([\d,]+) messages for stream '\S+ > (?!brokerlab-other-)")
_EMPTY_SNAPSHOT: Final = re.compile(r"RAFT \[\S+ - _meta_\] Snapshot corrupt, too short")
_ORPHANED: Final = re.compile(r"Detected orphaned stream '\S+ > (?!brokerlab-other-)")
_CONSUMER_LEADER: Final = re.compile(r"new consumer leader for '\S+ > (\S+) > (\S+)'")

_NEW_MESSAGE_FOLDER: Final = re.compile(r"create \S+/streams/[^/]+/msgs")
_TEMPORARY_SNAPSHOT: Final = re.compile(r"/_meta_/snapshots/snap\.\d+\.\d+\.tmp$")


def lines_of_enough_nodes(trace: LossTrace, lines: Sequence[LogEntry]) -> Sequence[LogEntry] | None:
    """Return the lines in which servers gave up their copy of a stream, or None if that cannot explain the harm. One
    server keeps its group from becoming ready, but it takes a majority to lose the stream."""
    needed = min(len(trace.logs), trace.claims.replicas) // 2 + 1 if trace.outcome == LOST else 1
    return lines if len({line.node for line in lines}) >= needed else None


def _key_replaced_after_crash(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return the log lines that show that a server replaced the key of an encrypted stream; None if the run does not
    show that.

    The sign is a node that restored the stream after a crash, then shut down cleanly, and could not decrypt the stream
    at its next start.
    """
    if not _may_lack_stream(trace) or any(Effect.CORRUPTS_STORE in fault.effects for fault in trace.faults):
        return None
    refusals: list[LogEntry] = []
    for node in trace.logs:
        stops = [time for time, _, _ in trace.logged(node, _STOPPED_IN_ORDER)]
        restorations = [time for time, _, _ in trace.logged(node, _RESTORED)]
        if not stops or not restorations or restorations[0] > stops[0]:
            continue
        refusals += _logged_since(trace, node, _UNDECRYPTABLE, stops[0])
    return lines_of_enough_nodes(trace, refusals)


def _purge_reset_numbers(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return the log line that shows that a crash during a purge reset the stream's sequence numbers; None if the run
    does not show that.

    The sign is a server that crashed before creating the stream's folder for messages and restarted with 0 messages,
    and consumers that skipped only later messages, at positions which they had passed before the crash.
    """
    if trace.outcome != NEVER_HANDLED:
        return None
    for crash in trace.crashes:
        were_passed = all(time is not None and time < crash.time for time in trace.passed_times)
        are_later = trace.is_acknowledged_within([(crash.time, math.inf)])
        if _NEW_MESSAGE_FOLDER.fullmatch(crash.operation) and were_passed and are_later:
            since = crash.time - RESOLUTION_NS
            starts = [(found[1], entry) for time, found, entry in trace.logged(crash.node, _RESTORED) if time >= since]
            if starts and starts[0][0] == "0":
                return [starts[0][1]]
    return None


def _temporary_snapshot_chosen(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return the log lines that show that a server took an unfinished snapshot for its newest; None if the run does not
    show that.

    The sign is a node that started with an empty temporary snapshot file, failed to load it, and then deleted the
    stream as an orphan.
    """
    if not _may_lack_stream(trace):
        return None
    lines: list[LogEntry] = []
    for crash in trace.crashes:
        if any(size == 0 and _TEMPORARY_SNAPSHOT.search(path) for path, size in crash.file_sizes.items()):
            refusals = _logged_since(trace, crash.node, _EMPTY_SNAPSHOT, crash.time)
            deletions = _logged_since(trace, crash.node, _ORPHANED, crash.time)
            if refusals and deletions:
                lines += [*refusals, *deletions]
    return lines_of_enough_nodes(trace, lines)


def _removed_for_other_consumer(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return the log lines that show that a consumer's new leader removed the messages of another; None if the run does
    not show that.

    The sign is an election after the lost messages, on a work queue with several consumers. No node may have been
    stopped or cut off, since these versions have other ways to lose messages then.
    """
    harmless = {Effect.RUNS_COMMAND, Effect.ALTERS_TOPIC}
    is_calm = all(fault.effects <= harmless for fault in trace.faults)
    if trace.outcome != LOST or trace.is_topic_gone or not (trace.claims.consuming_removes and is_calm):
        return None
    elections = [election for node in trace.logs for election in trace.logged(node, _CONSUMER_LEADER)]
    consumers = Counter(stream for stream, _ in {found.groups() for _, found, _ in elections})
    since = trace.last_ack - RESOLUTION_NS
    return [entry for time, found, entry in elections if time >= since and consumers[found[1]] > 1] or None


def _removed_below_widened_filter(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return no log lines if a work queue has lost just the backlog of a subject that a consumer took over; else None.
    The server logs nothing about it."""
    is_removed = trace.outcome == LOST and trace.claims.consuming_removes and not trace.is_topic_gone
    return [] if is_removed and trace.is_between_filters else None


def _may_lack_stream(trace: LossTrace) -> bool:
    """Return whether the run's failure fits a missing stream: it is gone, has vanished from a node, or cannot be
    read."""
    return trace.is_topic_gone or trace.cause == Missing.TOPIC or trace.outcome == UNREACHABLE


def _logged_since(trace: LossTrace, node: str, pattern: re.Pattern[str], since: int) -> list[LogEntry]:
    """Return the lines of a node's log that match a pattern from the time `since` on, allowing for the coarse times of
    logs."""
    return [entry for time, _, entry in trace.logged(node, pattern) if time >= since - RESOLUTION_NS]


REPORTED_DEFECTS: Final = (
    KnownLoss(
        "an encrypted stream, when its server is killed within two minutes of its creation and later restarted",
        "nats-replaced-key",
        seen_in=("2.12.1",),
        affects=Versions.union(Versions("2.10", "2.11.11"), Versions("2.12.0", "2.12.3")),
        remedies=(Remedy(version="2.14.10"),),
        fixed_in=("2.11.12", "2.12.4"),
        reports=("#7678",),
        mechanism="A start without `index.db` does not load the stream's key. The next write of that index replaces "
        "`meta.key`, while `meta.inf` stays encrypted with the old key.",
        breaks=Promise.WRITTEN,
        evidence=_key_replaced_after_crash,
        frequency=Frequency(2, 2),
        control=_WITH_ALL_FIXES,
        is_only_named=True,
        found_by_search=True,
    ),
    KnownLoss(
        "new messages for a consumer, after a single server was killed during a purge",
        "nats-interrupted-purge",
        seen_in=("2.12.1",),
        affects=Versions(last="2.12"),
        remedies=(Remedy(version="2.14.10"),),
        fixed_in=("2.14.0",),
        reports=("#7676",),
        mechanism="A purge moves the stream's files away before it stores the last sequence number. The stream then "
        "starts again at 1, below the consumer's position.",
        breaks=Promise.STORED,
        evidence=_purge_reset_numbers,
        frequency=Frequency(2, 2),
        control=_WITH_ALL_FIXES,
        is_only_named=True,
        found_by_search=False,
    ),
    KnownLoss(
        "all replicas on a server that is killed while it writes a snapshot of the metadata",
        "nats-unfinished-snapshot",
        seen_in=("2.12.1",),
        affects=Versions.union(
            Versions("2.11.11", "2.11.17"), Versions("2.12.1", "2.12.8"), Versions("2.14.0", "2.14.0")
        ),
        remedies=(Remedy(version="2.14.10"),),
        fixed_in=("2.12.9", "2.14.1"),
        reports=("#8101",),
        mechanism="Its start takes the temporary file for the newest snapshot, and deletes the complete one. 30 s "
        "later it deletes its streams as orphans.",
        evidence=_temporary_snapshot_chosen,
        frequency=Frequency(2, 2),
        control=_WITH_ALL_FIXES,
        is_only_named=True,
        found_by_search=False,
    ),
    KnownLoss(
        "the backlog of a work queue, when a consumer with another filter gets a new leader",
        "nats-filtered-work-queue",
        seen_in=("2.10.17", "2.10.18"),
        affects=Versions("2.10.17", "2.10.18"),  # the fix in 2.10.18 spares only the messages above the ack floor
        remedies=(Remedy(version="2.10.19"),),
        reports=("#5612",),
        mechanism="The new leader removes all messages up to its consumer's position, whatever their subjects.",
        breaks=Promise.STORED,
        evidence=_removed_for_other_consumer,
        frequency=Frequency(1, 1),
        is_only_named=True,
    ),
    KnownLoss(
        "the backlog of a subject in a work queue, after that subject is added to an existing consumer's filter",
        "nats-widened-filter",
        seen_in=("2.12.1", "2.15.4"),
        affects=Versions(first="2.9.16"),
        source="no public report known; #7268 says that skipping the backlog is intended",
        mechanism="The consumer keeps its position. After a failover, and about every two minutes without one, "
        "the server takes messages below it that match the new filter for acknowledged, and removes them.",
        mitigation="Read the backlog with a new consumer before you widen the filter.",
        breaks=Promise.STORED,
        evidence=_removed_below_widened_filter,
        control=Control(ControlKind.PROCEDURE, run="nats-narrowed-filter"),
        is_only_named=True,
        category=Category.PITFALL,
    ),
)
