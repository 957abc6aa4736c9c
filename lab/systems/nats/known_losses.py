"""Lists the known bugs and pitfalls of NATS, such as message losses, and recognizes them in the logs of a failed run.

`make reference` writes them into docs/reference/defects.md.
"""

import re
from collections.abc import Sequence
from typing import Final

from checkers.declarations.check_names import CheckCode
from checkers.declarations.remedy import Remedy
from checkers.facts.faults.crashes import Missing
from checkers.facts.faults.fault_effects import TAKES_STORE, Effect
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import FLIPPED_BIT, LOST, UNREACHABLE, LossTrace
from checkers.node_logs.unusual import RESOLUTION_NS
from lab.systems.interface.known_losses import BY_DESIGN, UNBOUNDED, Category, KnownLoss, Promise, Versions
from lab.systems.interface.reproductions import (
    Control,
    ControlKind,
    Fix,
    Frequency,
    Harm,
    LostMessages,
    Precondition,
    Symptom,
)
from lab.systems.nats.reported_defects import REPORTED_DEFECTS, lines_of_enough_nodes

_CHECKSUM_DIFFERS: Final = re.compile(r"Stream metafile .*checksums do not match")
_ORPHANED: Final = re.compile(r"Detected orphaned stream '\S+ > (?!brokerlab-other-)")  # the lab deletes those itself
_RESTORED: Final = re.compile(r"Restored [\d,]+ messages for stream '\S+ > (?!brokerlab-other-)")
_UNREADABLE: Final = re.compile(r"(?i)metafile|Error recreating stream|Snapshot corrupt")
_READY: Final = re.compile(r"Server is ready")
_RELEASE: Final = re.compile(r"Version: +(\d+(?:\.\d+)+)")
_LOSING_AFTER_KILLS: Final = Versions(last="2.10.22")
_METADATA_SNAPSHOT_NS: Final = 65_000_000_000
"""A server that has run for this long has replaced its metadata log by a snapshot."""
_LOSS: Final = Symptom(CheckCode.ACKNOWLEDGED_SURVIVE)
_ON_2_12_1: Final = Control(ControlKind.RELEASE, "--version 2.12.1")


def _flip_on_one_node(trace: LossTrace) -> Sequence[LogEntry] | None:
    """A flipped bit hit only one of several copies. That no other cause is known does not suffice for a loss: the
    damaged node must lack the messages, and another replica must still have all of them."""
    flipped = {node for fault in trace.faults if Effect.CORRUPTS_STORE in fault.effects for node in fault.targets}
    is_one_copy = len(flipped) == 1 and trace.claims.copies > 1
    holders = {node for node, copies in trace.copies.items() if len(copies) >= trace.messages}
    if trace.outcome == LOST and (not holders or holders & flipped):
        return None
    return () if trace.cause == FLIPPED_BIT and is_one_copy and not trace.is_topic_gone else None


def _gap_while_catching_up(trace: LossTrace) -> Sequence[LogEntry] | None:
    """A node that syncs every write was down, lost power after its return, and lacks the messages. All of them were
    acknowledged before that power cut. Some may precede its stop, since a restarted node can copy them again."""
    if trace.cause != "gap-after-power-cut" or not trace.claims.synced:
        return None
    ending = [fault for fault in trace.faults if Effect.ENDS_PROCESS in fault.effects]
    spans = []
    for absence in (fault for fault in ending if fault.begin <= trace.last_ack and trace.first_sent <= fault.end):
        cuts = (fault for fault in ending if Effect.LOSES_UNSYNCED in fault.effects and fault.begin > absence.begin)
        ends = [cut.end for cut in cuts if set(absence.targets) & set(cut.targets) - trace.copies.keys()]
        if ends:
            spans.append((0, min(ends)))
    return () if trace.is_acknowledged_within(spans) else None


def _checksum_of_former_stream(trace: LossTrace) -> Sequence[LogEntry] | None:
    """A crashed node lacks its stream, and has logged since its start that the stream's checksum differs. No fault has
    changed stored bytes. Missing messages match only on a single server from which no fault can have taken them."""
    if any(Effect.CORRUPTS_STORE in fault.effects for fault in trace.faults):
        return None
    if trace.crash is not None:
        node = trace.crash.node
        lacks_stream = trace.cause == Missing.TOPIC
        since = trace.begin
    elif len(trace.logs) == 1 and not _may_have_harmed_files(trace):
        node = next(iter(trace.logs))
        lacks_stream = trace.is_topic_gone
        since = trace.last_ack
    else:
        return None
    refusals = [entry for time, _, entry in trace.logged(node, _CHECKSUM_DIFFERS) if time >= since - RESOLUTION_NS]
    return refusals if lacks_stream and refusals else None


def _update_hid_creation(trace: LossTrace) -> Sequence[LogEntry] | None:
    """A server crashed after a change of a stream and before its first snapshot, and later deleted the stream as an
    orphan. No fault can have taken or changed its metadata log."""
    lacks_stream = trace.is_topic_gone or trace.cause == Missing.TOPIC or trace.outcome == UNREACHABLE
    changes = [fault.begin for fault in trace.faults if fault.effects & {Effect.ALTERS_TOPIC, Effect.ADDS_MEMBER}]
    if not lacks_stream or not changes or _may_have_harmed_files(trace):
        return None
    deletions = []
    for node in trace.logs:
        if (crashed := _first_early_crash(trace, node, min(changes))) is not None:
            deletions += [entry for time, _, entry in trace.logged(node, _ORPHANED) if time > crashed]
    return lines_of_enough_nodes(trace, deletions)


def _orphaned_after_kills(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Killed servers deleted the stream as an orphan, or without a word. No fault has changed the stream or harmed
    files, and no kill waited for a file operation, as the later defects need."""
    lacks_stream = trace.is_topic_gone or trace.cause == Missing.TOPIC or trace.outcome == UNREACHABLE
    is_changed = any(fault.effects & {Effect.ALTERS_TOPIC, Effect.ADDS_MEMBER} for fault in trace.faults)
    is_aimed = any(crash.operation for crash in trace.crashes)
    kills = [fault.begin for fault in trace.faults if Effect.ENDS_PROCESS in fault.effects]
    if not lacks_stream or not kills or is_changed or is_aimed or _may_have_harmed_files(trace):
        return None
    deletions = [entry for node in trace.logs for time, _, entry in trace.logged(node, _ORPHANED) if time > min(kills)]
    silent = [entry for node in trace.logs if (entry := _restore_before_deletion(trace, node))]
    return lines_of_enough_nodes(trace, deletions) or lines_of_enough_nodes(trace, deletions + silent)


def _restore_before_deletion(trace: LossTrace, node: str) -> LogEntry | None:
    """Return the line in which a server last restored the stream from intact files, if it has lacked the stream since
    then, and all faults were kills. Any new bug may look the same, so even a user's build must be of an old release."""
    if not any(match[1] in _LOSING_AFTER_KILLS for _, match, _ in trace.logged(node, _RELEASE)):
        return None
    restores = list(trace.logged(node, _RESTORED))
    are_all_kills = all(fault.effects == {Effect.ENDS_PROCESS} for fault in trace.faults)
    if not restores or not are_all_kills or any(trace.logged(node, _UNREADABLE)):
        return None
    restored_at, _, entry = restores[-1]
    has_started_without = sum(time >= restored_at for time, _, _ in trace.logged(node, _READY)) > 1
    return entry if has_started_without or trace.is_topic_gone or trace.cause == Missing.TOPIC else None


def _first_early_crash(trace: LossTrace, node: str, since: int) -> int | None:
    """Return when a node first crashed after an instant, if it had not run for long enough to write a snapshot."""
    started = 0
    for fault in sorted(trace.faults, key=lambda fault: fault.begin):
        if Effect.ENDS_PROCESS in fault.effects and node in fault.targets:
            if fault.begin - started > _METADATA_SNAPSHOT_NS:
                return None
            if fault.end > since:
                return fault.begin
            started = fault.end
    return None


def _may_have_harmed_files(trace: LossTrace) -> bool:
    """Tell whether a fault may have taken or changed what a server had written."""
    harms = {*TAKES_STORE, Effect.CORRUPTS_STORE, Effect.FAILS_DISK}
    if not trace.claims.synced:
        harms.add(Effect.LOSES_UNSYNCED)
    return any(fault.effects & harms for fault in trace.faults)


KNOWN_LOSSES: Final = (
    KnownLoss(
        "what is not synced, when all nodes lose power",
        "nats-power",
        seen_in=("2.12.1",),
        affects=BY_DESIGN,
        remedies=(Remedy({"sync_interval": "always"}),),
        remedies_from="2.10.23",
        source="nats-server #7564",
    ),
    KnownLoss(
        "Replicas diverge permanently when one node loses power between pauses.",
        "nats-power-one",
        seen_in=("2.12.1",),
        affects=UNBOUNDED,
        remedies=(Remedy({"sync_interval": "always"}),),
        remedies_from="2.10.23",
        reports=("#7567",),
        needs=Precondition((Effect.LOSES_UNSYNCED,)),
        harm=Harm.DIVERGENCE,
        symptom=Symptom(CheckCode.READ_AS_WRITTEN, figure="inconsistent-offsets"),
        tries=6,
        frequency=Frequency(3, 5),
    ),
    KnownLoss(
        "the messages in the rest of a data file, after one flipped bit on one node",
        "nats-bit-flip",
        seen_in=("2.12.1", "2.15.3", "2.15.4"),
        affects=UNBOUNDED,
        reports=("#7549",),
        breaks=Promise.COPIED,
        evidence=_flip_on_one_node,
        damages=True,
        found_by_search=True,
        frequency=Frequency(1, 1),
    ),
    KnownLoss(
        "the messages in the rest of a data file, when one node loses power while catching up",
        "nats-catch-up",
        seen_in=("2.15.0", "2.15.3", "2.15.4"),
        affects=Versions(first="2.15"),
        remedies=(Remedy(version="2.14.10"),),
        source="no public report known; probably caused by #8447, where a review comment of 10 August 2026 warns of "
        "the unsynced writes of a catch-up",
        breaks=Promise.COPIED,
        evidence=_gap_while_catching_up,
        control=_ON_2_12_1,
        frequency=Frequency(3, 5),
        fix=Fix(
            "2.15.4",
            "filestore.go:5380",
            "A replicated stream syncs a full data file before it begins the next one.",
            before=LostMessages(61, 516),
            after=LostMessages(0, 553),
            leaves_open="It does not fill a gap that a replica already has.",
        ),
    ),
    KnownLoss(
        "A single server that is killed during a stream's update starts without that stream.",
        "nats-hidden-stream",
        seen_in=("2.12.1",),
        affects=Versions.union(Versions(last="2.14.10"), Versions("2.15.0", "2.15.3")),
        remedies=(Remedy(version="2.15.4"),),
        fixed_in=("2.14.11", "2.15.4"),
        source="no public report known; #4195 is related",
        mechanism="It replaces `meta.inf` before `meta.sum`, and its start skips a stream whose checksum differs.",
        mitigation="Back up the store first; the lab has not tried this repair. The messages stay on the disk, and "
        "creating the stream again may bring them back, without consumers.",
        evidence=_checksum_of_former_stream,
        loses_messages=False,
        found_by_search=True,
        frequency=Frequency(1, 1),
        category=Category.REDISCOVERED,
    ),
    KnownLoss(
        "the whole stream, when all servers are killed within a minute of its creation and after its update.",
        "nats-orphaned-stream",
        seen_in=("2.12.1",),
        affects=Versions(first="2.10.23", last="2.12.2"),
        remedies=(Remedy(version="2.14.10"),),
        fixed_in=("2.12.3",),
        source="caused by #6069, and fixed by #7540",
        mechanism="In the replay of the metadata log, the update cancels the creation, and is then ignored. Each "
        "killed server deletes its replica as an orphan 30 s after its start.",
        breaks=Promise.WRITTEN,
        evidence=_update_hid_creation,
        needs_new_topic=True,
        reports=("#7540",),
        control=Control(ControlKind.RELEASE, "--version 2.15.4"),
        found_by_search=True,
        frequency=Frequency(1, 1),
    ),
    KnownLoss(
        "the whole stream, after one or more kills",
        "nats-kills",
        seen_in=("2.10.22",),
        affects=_LOSING_AFTER_KILLS,
        remedies=(Remedy(version="2.10.23"),),
        reports=("#6888",),
        evidence=_orphaned_after_kills,
        breaks=Promise.WRITTEN,
        symptom=_LOSS,
        control=_ON_2_12_1,
        tries=6,
        frequency=Frequency(1, 2),
    ),
    KnownLoss(
        "the whole stream, after one or more kills",
        "nats-kills --version 2.9.25 --set sync_interval=2m",
        seen_in=("2.9.25",),
        affects=_LOSING_AFTER_KILLS,
        remedies=(Remedy(version="2.10.23"),),
        reports=("#4410", "#6188"),
        id="nats-kills-2.9",
        same_as="nats-kills",
        breaks=Promise.WRITTEN,
        needs=Precondition((Effect.ENDS_PROCESS,)),
        harm=Harm.LOSS_OF_ALL,
        symptom=_LOSS,
        control=_ON_2_12_1,
        tries=5,
        frequency=Frequency(6, 16),
    ),
    KnownLoss(
        "what a killed consumer held, with the ack policy `none`",
        "nats-no-ack",
        seen_in=("2.12.1",),
        affects=BY_DESIGN,
        remedies=(Remedy({"client.ack_policy": "explicit"}),),
        source="NATS' manual, consumers",
    ),
    *REPORTED_DEFECTS,
)
