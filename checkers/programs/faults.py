"""`FaultTimes`: when a fault began and was healed, for comparing it with the output of a user's programs."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from checkers.results.risk import Hit


@dataclass(slots=True)
class FaultTimes:
    """When one fault began and when it was healed, by the same clock as the keys of the programs."""

    id: str
    spec: str
    done: str
    lasts: bool  # the fault cannot be healed
    at_ns: int
    healed_ns: int | None = None
    programs: tuple[str, ...] = ()  # the user's programs at which it is aimed
    asked_ns: int = 0  # when the test asked for it; a shutdown takes seconds from then on
    hit: Hit = Hit.BROKERS
    misses_replicas: bool = False  # it hit only brokers that hold no replica of the topic
    seen: dict[str, Any] = field(default_factory=dict)  # by the waits of its plan: "service" and "reaction"
    windows_ns: Sequence[tuple[int, int]] = ()  # when replication or fsyncs were stopped just before it
    phrase: str = ""  # such as "kill of the leader"; empty in recordings of earlier releases

    @property
    def name(self) -> str:
        """The fault for a sentence, with its article."""
        return f"the {self.phrase}" if self.phrase else f"{self.spec} ({self.id})"


def fault_end_ns(fault: FaultTimes) -> int:
    """Return when a fault was healed; for one that cannot be healed or is still open, when it began."""
    return fault.at_ns if fault.lasts or fault.healed_ns is None else fault.healed_ns


def last_end_ns(faults: Sequence[FaultTimes]) -> int:
    """Return when the last of these faults was healed; 0 without any. One that was not healed counts with its
    beginning."""
    return max(map(fault_end_ns, faults), default=0)
