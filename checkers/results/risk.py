"""The rule that a fault which put no message at risk proves nothing, shared by `lab run`, `lab try` and `lab assess`.

An example is the kill of a broker whose queue was empty. Such a fault is named, and does not count as survived. If all
faults of brokers are of that kind, the result is unknown. So it is if the settings allow a power cut to lose data, and
none met any, since no other fault tests that. Each command finds out from its own record which messages a fault has put
at risk.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, StrEnum, auto
from typing import Final

NOTHING_AT_RISK: Final = "nothing-at-risk"
"""The name of the finding."""
UNDER_WAY_NS: Final = 100_000_000
"""A message that was acknowledged more recently may be on its way to a consumer, and does not count as waiting."""
NAMED_FAULTS: Final = 3
NO_RISK_CELL: Final = "none at risk"
"""Stands in a table of faults in place of the number of lost messages."""


class RiskGap(StrEnum):
    """Why a fault could not have shown a loss."""

    NOTHING_SENT = "nothing-sent"
    """The fault ended before the first send, and not in idle time that a load followed. The other gates decide whether
    that may pass."""
    NO_REPLICA = "no-replica"
    """The fault hit only brokers without a replica of the topic."""
    EMPTY_QUEUE = "empty-queue"
    """Consuming removes messages, and none had waited for 0.1 s. A crash during `idle` still counts if later sends go
    on from the queue's position, and so does any fault after which positions are used again."""
    REMOVED_BY_DELIVERY = "removed-by-delivery"
    """A delivery removes the message, so a backlog may be in the client library and not in the queue."""
    IDLE_WINDOW = "idle-window"
    """No send was due to be acknowledged in the window before the fault."""
    STUCK_WINDOW = "stuck-window"
    """A message was in flight when the lab blocked the fsyncs of several nodes. Later sends may have waited for that
    message, and not for their own fsync. Lower `--rate`."""
    NOTHING_UNSYNCED = "nothing-unsynced"
    """The settings allow this power cut to lose what is not synced, but nothing was acknowledged in the second before
    it. Unless another power cut met such data, the run is unknown, whatever its other faults put at risk."""
    NO_SEND_HELD = "no-send-held"
    """The connections of a `hold` carried no send."""
    IDLE_CONSUMER = "idle-consumer"
    """A consumer was killed while it held no message. Only the event `kill-consumer` is then unknown."""
    NO_SPACE_NEEDED = "no-space-needed"
    """A disk without FUSE was full, but its node logged no lack of space, and no send to its group failed or waited."""
    ALL_EXCUSED = "all-excused"
    """All messages at stake are gone, as a command's `may_remove` allows."""
    ALL_EXPIRED = "all-expired"
    """A limit of the topic has removed all messages at stake, and none was seen after the fault had struck."""
    NO_DEPENDENT_ANSWER = "no-dependent-answer"
    """In a workload without messages, no answer after the fault depends on a change before it."""


class Hit(Enum):
    """What a fault has hit."""

    BROKERS = auto()  # or their network
    REST_OF_CLUSTER = auto()
    NO_NODE = auto()  # a step that is not known to disturb one, such as a command or a wrong clock
    CLIENTS = auto()


@dataclass(frozen=True, slots=True)
class FaultRisk:
    """One fault that took effect. `name` is for sentences, and `gap` is None if messages were at risk."""

    name: str
    hit: Hit
    gap: RiskGap | None = None
    may_lose_unsynced: bool = False  # it is a power cut by which the settings allow a loss
    met_unsynced: bool = False


_CLAUSES: Final = {
    RiskGap.NOTHING_SENT: "put no message at risk: none had been sent yet",
    RiskGap.NO_REPLICA: "put no message at risk: the targets held no replica",
    RiskGap.EMPTY_QUEUE: "put no message at risk: the consumers had emptied the queue, so it had nothing to lose",
    RiskGap.REMOVED_BY_DELIVERY: (
        "may have put no message at risk: a message leaves the queue as soon as it is sent to a consumer"
    ),
    RiskGap.IDLE_WINDOW: "put no new message at risk: no send was due to be acknowledged in the window before",
    RiskGap.STUCK_WINDOW: (
        "may have put no new message at risk: sends in the window before may have waited for an older message's fsync"
    ),
    RiskGap.NOTHING_UNSYNCED: (
        "met no unsynced data, whose loss the settings allow: nothing was acknowledged in the second before"
    ),
    RiskGap.NO_SEND_HELD: "put no message at risk: the connections that were held carried no send",
    RiskGap.IDLE_CONSUMER: "put no delivered message at risk: the consumers held none",
    RiskGap.NO_SPACE_NEEDED: "may have put no message at risk: no target logged a lack of space, and no send suffered",
    RiskGap.ALL_EXCUSED: "could show no loss: all messages at stake are gone, as the plan allows with may_remove",
    RiskGap.ALL_EXPIRED: "could show no loss: all messages at stake had expired before the next read",
    RiskGap.NO_DEPENDENT_ANSWER: "put nothing at risk: no later answer depends on an earlier change",
}
_REMEDIES: Final = {
    RiskGap.NOTHING_SENT: "Let the fault begin later.",
    RiskGap.NO_REPLICA: "Aim at the leader or at a follower.",
    RiskGap.IDLE_WINDOW: "Raise --rate.",
    RiskGap.STUCK_WINDOW: "Lower --rate.",
    RiskGap.NOTHING_UNSYNCED: "Cut the power while the cluster acknowledges.",
    RiskGap.NO_SEND_HELD: "Use producers that keep their connections open.",
    RiskGap.NO_SPACE_NEEDED: 'Keep the disk full for longer, with until = "no-space", or send more: --rate.',
    RiskGap.ALL_EXCUSED: "Send messages that no command may remove.",
    RiskGap.ALL_EXPIRED: "Run again with a higher limit.",
}


def lacks_risk(faults: Sequence[FaultRisk], needed: float = 1) -> bool:
    """Tell whether fewer faults of brokers than `needed` put messages at risk, so that the result is unknown.

    Without a fault of a broker, those of the rest of the cluster count, and without these the steps that disturb no
    node. How much must be sent around a fault is left to the gates of a run. Of the power cuts that may lose unsynced
    data, one must have met some, unless nothing is `needed`.
    """
    cuts = [fault for fault in faults if fault.may_lose_unsynced]
    if needed and cuts and not any(cut.met_unsynced for cut in cuts):
        return True
    of_cluster = [fault for fault in faults if fault.hit is not Hit.CLIENTS]
    of_nodes = [fault for fault in of_cluster if fault.hit is not Hit.NO_NODE]
    deciding = [fault for fault in of_nodes if fault.hit is Hit.BROKERS] or of_nodes or of_cluster
    return sum(fault.gap in (None, RiskGap.NOTHING_SENT) for fault in deciding) < min(needed, len(deciding))


def risk_sentences(faults: Iterable[FaultRisk], remedies: Mapping[RiskGap, str]) -> list[tuple[str, str]]:
    """Return two sentences for each kind of gap: one names its faults, and one says what to change. `remedies` has the
    second for the gaps that depend on who makes the load."""
    names: dict[RiskGap, list[str]] = {}
    for fault in faults:
        if fault.gap is not None:
            names.setdefault(fault.gap, []).append(fault.name)
    return [(f"{_subject(own)} {_CLAUSES[gap]}.", remedies.get(gap) or _REMEDIES[gap]) for gap, own in names.items()]


def _subject(names: Sequence[str]) -> str:
    if len(names) > NAMED_FAULTS:
        names = [*names[:NAMED_FAULTS], f"{len(names) - NAMED_FAULTS} more"]
    *first, last = names
    return f"The faults {', '.join(first)} and {last}" if first else f"The fault {last}"
