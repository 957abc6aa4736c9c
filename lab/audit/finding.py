"""A finding of the audit: one setting to change, and how severe the problem is."""

from dataclasses import dataclass
from enum import IntEnum
from typing import Any, Final


class Severity(IntEnum):
    """What the problem puts at risk, the worst first."""

    LOSS = 0
    OUTAGE = 1
    DOUBT = 2


SEVERITY_TEXT: Final = {
    Severity.LOSS: "loses messages",
    Severity.OUTAGE: "stops service",
    Severity.DOUBT: "not as it looks",
}


@dataclass(frozen=True, slots=True)
class Finding:
    """One problem: what it is, where it is set, what it can cost, and what to change."""

    kind: str
    severity: Severity
    problem: str
    where: str
    cost: str
    change: str
    subject: str = ""
    """The group or broker that has the problem. Equal findings of several subjects are merged."""

    def to_json(self) -> dict[str, Any]:
        """Return the finding for programs."""
        return {
            "kind": self.kind,
            "risk": SEVERITY_TEXT[self.severity],
            "what": self.problem,
            "where": self.where,
            "cost": self.cost,
            "change": self.change,
        }
