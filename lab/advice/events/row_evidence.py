"""The figures and sentences with which `lab assess` reports what one failure scenario has put at risk."""

from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from checkers.explanation.coverage_sentences import CONDITIONS, counted_were, sends_clause
from checkers.facts.faults.risk_windows import Stopped
from checkers.text.formatting import many


class EvidenceKind(StrEnum):
    """What `Evidence.count` counts."""

    NO_FOLLOWER = "no-follower"
    """The sends that began while the leader's replication was cut, before it was killed, frozen, or lost its power or
    its disk."""
    NO_FSYNC = "no-fsync"
    """The sends that began while fsyncs were held: in `power-all`, and in `power-leader` if no other replica can take
    over."""
    NO_OUTSIDE_COPY = "no-outside-copy"
    """The sends that began while the replication out of a zone with several replicas was cut, in `lose-zone`."""
    LAG = "lag"
    """The sends that began while no follower could copy: in `lag-then-lose-leader`, unless a majority must confirm."""
    BETWEEN_FAILOVERS = "between-failovers"
    """The acknowledgements between the two kills of `old-master-returns`."""
    DURING_FAULT = "during-fault"
    """The sends that began while the faults lasted, in any event that has no other kind."""
    LATE_SENDS = "late-sends"
    """The sends that waited in the held connections of `late-requests`."""
    REDELIVERIES = "redeliveries"
    """The deliveries that were repeated after `kill-consumer`."""
    TAKEN_OVER = "taken-over"
    """The deliveries that were repeated in `pause-consumer`, without those of messages that are stored twice."""


WINDOWS: Final = {
    EvidenceKind.NO_FOLLOWER: Stopped.REPLICATION,
    EvidenceKind.NO_FSYNC: Stopped.FSYNC,
    EvidenceKind.NO_OUTSIDE_COPY: Stopped.OUTSIDE_REPLICATION,
}
_RISKS: Final = {
    EvidenceKind.NO_FOLLOWER: "Only the leader has such a message, so it is lost if the leader's host fails.",
    EvidenceKind.NO_OUTSIDE_COPY: "Only nodes that fail together have such a message.",
    EvidenceKind.NO_FSYNC: "Such a message is not on disk yet, so a power cut can lose it.",
}


@dataclass(frozen=True, slots=True)
class Evidence:
    """What one run of an event has put at risk."""

    kind: EvidenceKind
    count: int
    acknowledged: int | None = None  # those sends that were acknowledged within the same time
    window_s: float | None = None  # the length of the window before the fault
    acknowledged_before: int = 0  # all messages before the event
    is_risk: bool = False  # these acknowledgements came too early, whether or not their messages were lost

    @property
    def text(self) -> str:
        """The evidence in one sentence, and the risk in another."""
        return f"{self._clause()}. {_RISKS[self.kind]}" if self.is_risk else f"{self._clause()}."

    def to_json(self) -> dict[str, Any]:
        """Return the evidence as plain JSON values."""
        return {
            "kind": self.kind.value,
            "count": self.count,
            "acknowledged": self.acknowledged,
            "window_s": self.window_s,
            "acknowledged_before": self.acknowledged_before,
            "risk": self.is_risk,
            "text": self.text,
        }

    def _clause(self) -> str:
        if self.kind is EvidenceKind.REDELIVERIES:
            return f"After the kill, {many(self.count, 'delivery')} repeated an earlier one"
        if self.kind is EvidenceKind.TAKEN_OVER:
            return f"The freeze caused {many(self.count, 'duplicate delivery')}"
        if self.kind is EvidenceKind.LATE_SENDS:
            return f"{counted_were(self.count, 'send')} caught in the held connections"
        if self.kind is EvidenceKind.LAG:
            return f"Before the leader failed, {self._sends('while no follower could copy')}"
        if self.kind is EvidenceKind.BETWEEN_FAILOVERS:
            before = counted_were(self.acknowledged_before, "message")
            return f"{before} acknowledged before the first failover, and {self.count:,} more before the second"
        if self.kind is EvidenceKind.DURING_FAULT:
            before = counted_were(self.acknowledged_before, "message")
            return f"{before} acknowledged before the event; {self._sends('during it')}"
        sends = self._sends(f"while {CONDITIONS[WINDOWS[self.kind]]}")
        return f"In the last {1000 * (self.window_s or 0):.0f} ms before the fault, {sends}"

    def _sends(self, when: str) -> str:
        return sends_clause(self.count, self.acknowledged or 0, when)
