"""The known losses of NATS. `make reference` writes their table in docs/nats.md."""

import re
from collections.abc import Sequence
from typing import Final

from checkers.facts.crashes import Missing
from checkers.facts.fault_effects import Effect
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import LossTrace
from checkers.node_logs.unusual import RESOLUTION_NS
from checkers.remedy import Remedy
from lab.systems.interface.known_losses import BY_DESIGN, UNBOUNDED, KnownLoss, Promise, Versions

_CHECKSUM_DIFFERS: Final = re.compile(r"Stream metafile .*checksums do not match")


def _flip_on_one_node(trace: LossTrace) -> Sequence[LogEntry] | None:
    """A flipped bit is the proven cause, and it hit only one of several copies."""
    flipped = {node for fault in trace.faults if Effect.CORRUPTS_STORE in fault.effects for node in fault.targets}
    is_one_copy = len(flipped) == 1 and trace.claims.copies > 1
    return () if trace.cause == "corrupted" and is_one_copy and not trace.is_topic_gone else None


def _gap_while_catching_up(trace: LossTrace) -> Sequence[LogEntry] | None:
    """A node that syncs every write missed the messages while it was down, lost power after its return, and lacks
    them."""
    if trace.cause != "gap-after-power-cut" or not trace.claims.synced:
        return None
    ending = [fault for fault in trace.faults if Effect.ENDS_PROCESS in fault.effects]
    for absence in (fault for fault in ending if fault.begin <= trace.last_ack and trace.first_sent <= fault.end):
        cuts = (fault for fault in ending if Effect.LOSES_UNSYNCED in fault.effects and fault.begin > absence.begin)
        if any(set(absence.targets) & set(cut.targets) - trace.copies.keys() for cut in cuts):
            return ()
    return None


def _checksum_of_former_stream(trace: LossTrace) -> Sequence[LogEntry] | None:
    """A crashed node lacks its stream, and has logged since its start that the stream's checksum differs. No fault has
    changed stored bytes."""
    is_damaged = any(Effect.CORRUPTS_STORE in fault.effects for fault in trace.faults)
    if trace.crash is None or trace.cause != Missing.TOPIC or is_damaged:
        return None
    refusals = trace.logged(trace.crash.node, _CHECKSUM_DIFFERS)
    return [entry for time, _, entry in refusals if time >= trace.begin - RESOLUTION_NS] or None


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
        "one node loses power between pauses; replicas diverge for good",
        "nats-power-one",
        seen_in=("2.12.1",),
        affects=UNBOUNDED,
        remedies=(Remedy({"sync_interval": "always"}),),
        remedies_from="2.10.23",
        source="#7567",
    ),
    KnownLoss(
        "the messages in the rest of a data file, after one flipped bit on one node",
        "nats-bit-flip",
        seen_in=("2.12.1", "2.15.3", "2.15.4"),
        affects=UNBOUNDED,
        source="#7549",
        breaks=Promise.COPIED,
        evidence=_flip_on_one_node,
    ),
    KnownLoss(
        "the messages in the rest of a data file, when one node loses power while catching up",
        "nats-catch-up",
        seen_in=("2.15.0", "2.15.3", "2.15.4"),
        affects=Versions(first="2.15"),
        remedies=(Remedy(version="2.14.10"),),
        source="no public report known; probably caused by #8447",
        breaks=Promise.COPIED,
        evidence=_gap_while_catching_up,
    ),
    KnownLoss(
        "access to a stream, when a single server is killed during the stream's update.",
        "nats-hidden-stream",
        seen_in=("2.12.1",),
        affects=UNBOUNDED,
        source="no public report known; #4195 is related",
        mechanism="It replaces `meta.inf` before `meta.sum`, and its start skips a stream whose checksum differs.",
        mitigation="The messages stay on the disk; creating the stream again can bring them back, without consumers.",
        evidence=_checksum_of_former_stream,
        loses_messages=False,
    ),
    KnownLoss(
        "the whole stream, after repeated kills",
        "nats-kills",
        seen_in=("2.10.22",),
        affects=Versions(last="2.10.22"),
        remedies=(Remedy(version="2.10.23"),),
        source="#6888",
        breaks=Promise.WRITTEN,
    ),
    KnownLoss(
        "the whole stream, after repeated kills",
        "nats-kills --version 2.9.25 --set sync_interval=2m",
        seen_in=("2.9.25",),
        affects=Versions(last="2.10.22"),
        remedies=(Remedy(version="2.10.23"),),
        source="#4410, #6188",
        id="nats-kills-2.9",
        released_id="nats-kills",
        breaks=Promise.WRITTEN,
    ),
    KnownLoss(
        "what a killed consumer held, with the ack policy `none`",
        "nats-no-ack",
        seen_in=("2.12.1",),
        affects=BY_DESIGN,
        remedies=(Remedy({"client.ack_policy": "explicit"}),),
        source="NATS' manual, consumers",
    ),
)
