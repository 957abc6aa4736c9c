"""A finding of the audit: one setting to change, and how severe the problem is."""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import IntEnum
from typing import Any, Final

from lab.systems.rocketmq.deployment.cluster import SettingPlace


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
    place: SettingPlace | str
    cost: str
    change: str
    subject: str = ""
    """The group or broker that has the problem. Equal findings of several subjects are merged."""

    @property
    def where(self) -> str:
        """The place as text."""
        return str(self.place)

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


def is_unset(place: SettingPlace | str) -> bool:
    """Tell whether a place is that of a missing setting."""
    return isinstance(place, SettingPlace) and place.is_unset


def joined_places(places: Iterable[SettingPlace | str]) -> SettingPlace:
    """Return several places as one, which is unset if any of them is."""
    distinct = dict.fromkeys(places)
    return SettingPlace(", ".join(map(str, distinct)), any(map(is_unset, distinct)))
