"""Recognizes the bug in which slaves of RocketMQ 5.3.2 and 5.3.3 lose their topics once one topic has an attribute."""

import math
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from checkers.declarations.remedy import Remedy
from checkers.facts.faults.crashes import Missing
from checkers.facts.faults.fault_effects import Effect
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import STALLED, UNREACHABLE, LossTrace
from lab.systems.interface.known_losses import KnownLoss, Versions
from lab.systems.interface.reproductions import Control, ControlKind, Frequency

_COPY_FAILED: Final = re.compile(r"SyncTopicConfig Exception.*only add attribute is supported")
_COPIED: Final = re.compile(r"Update slave topic config from master")
_TO_MASTER: Final = re.compile(r"Begin to change to master")
_FAILOVER_NS: Final = 30_000_000_000
"""For so long, the old master and the clients' old routes may outlast a promotion."""


def promoted_without_topics(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return the lines in which a slave failed to restore its topics, if the service ended when that slave became the
    master; otherwise None."""
    if trace.crash is not None:
        return _lost_after_return(trace, trace.crash.node) if trace.cause == Missing.TOPIC else None
    if trace.outcome == UNREACHABLE and trace.refusals:
        began, latest = trace.last_served, math.inf
    elif trace.outcome == STALLED:
        began, latest = trace.first_sent, (trace.first_sent + trace.last_ack) / 2  # it must explain most of the stall
    else:
        return None
    for node, promoted_at in _promotions(trace):
        is_in_outage = began - _FAILOVER_NS <= promoted_at <= latest
        if is_in_outage and (failures := _failed_copies(trace, node, promoted_at)):
            return failures
    return None


def _lost_after_return(trace: LossTrace, node: str) -> Sequence[LogEntry] | None:
    """A restarted node lacks its topic since its own copy failed, or since it copied from a master without topics."""
    if own := _failed_copies(trace, node, trace.last_ack):
        return own
    copied_at = [time for time, _, _ in trace.logged(node, _COPIED) if trace.begin <= time <= trace.last_ack]
    of_peers = replace(trace, logs=trace.peer_logs)
    for peer, promoted_at in _promotions(of_peers):
        if any(time >= promoted_at for time in copied_at) and (failures := _failed_copies(of_peers, peer, promoted_at)):
            return failures
    return None


def _promotions(trace: LossTrace) -> Iterator[tuple[str, int]]:
    for node in trace.logs:
        yield from ((node, time) for time, _, _ in trace.logged(node, _TO_MASTER))
    for fault in trace.faults:
        if Effect.PROMOTES in fault.effects:
            yield from ((node, fault.begin) for node in fault.targets)


def _failed_copies(trace: LossTrace, node: str, until: int) -> list[LogEntry]:
    """Return the failures of a node since it last copied the topics, up to an instant."""
    copied_at = max((time for time, _, _ in trace.logged(node, _COPIED) if time <= until), default=0)
    return [entry for time, _, entry in trace.logged(node, _COPY_FAILED) if copied_at <= time <= until]


TYPED_TOPICS: Final = KnownLoss(
    "Once any topic has a `message.type` or another attribute, a slave loses even untyped topics. "
    "After a failover nobody can send or read.",
    "rocketmq/typed-topics",
    seen_in=("5.3.3",),
    affects=Versions(first="5.3.2", last="5.3.3"),
    remedies=(Remedy(version="5.5.1"),),
    fixed_in=("5.3.4",),
    least_replicas=2,
    reports=("#9403", "#9499", "#9547", "#9804", "#9925"),
    source="#9403, #9499, #9547, #9804, #9925; fixed by #9404",
    mechanism="A slave deletes its topics, and stops restoring them at the first that has a `message.type`.",
    mitigation="After a failover, create the topics again.",
    loses_messages=False,
    ends_service=True,
    removes_topic=True,
    evidence=promoted_without_topics,
    frequency=Frequency(1, 1),
    control=Control(
        ControlKind.RELEASE,
        "--version 5.5.1",
        reason="The fix was merged before 5.3.4; the lab has not run that release.",
    ),
)
