"""A finding of the audit: a problem with its severity, its place, its consequence and its fix."""

from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass
from enum import IntEnum
from pathlib import Path
from typing import Any, Final

from msgspec import Struct

from lab.findings.forecast import Failure


@dataclass(frozen=True, slots=True)
class Location:
    """Where a setting of a plan stands in the user's files, or where it belongs if they do not have it."""

    file: Path
    line: int | None  # None if the file does not have the setting
    key: str  # as that file spells it


class SettingPlace(Struct, frozen=True):
    """Where a setting stands, for a reader. If it `is_unset`, the text names the file or broker that lacks it."""

    text: str
    is_unset: bool = False

    def __str__(self) -> str:
        return self.text


class Severity(IntEnum):
    """What the problem puts at risk, the worst first."""

    LOSS = 0  # after a single failure
    OUTAGE = 1  # likewise
    DOUBT = 2
    RISK = 3  # harm needs several failures, a long absence, or a value that is only assumed
    FACT = 4


SEVERITY_TEXT: Final = {
    Severity.LOSS: "loses messages",
    Severity.OUTAGE: "stops service",
    Severity.DOUBT: "not as it looks",
    Severity.RISK: "further risks",
    Severity.FACT: "for information",
}


@dataclass(frozen=True, slots=True)
class Fix:
    """One setting to change, by its name for --set. `places` is empty if no file is known for it."""

    setting: str
    value: str
    places: tuple[Location, ...] = ()

    def __str__(self) -> str:
        return f"{self.setting}={self.value}"

    def to_json(self) -> dict[str, Any]:
        """Return the fix as plain JSON values."""
        places = [{"file": str(place.file), "line": place.line, "key": place.key} for place in self.places]
        return {"setting": self.setting, "value": self.value, "places": places}


@dataclass(frozen=True, slots=True)
class Finding:
    """One problem: what it is, where it is set, what it can cost, and what to change. The texts are clauses."""

    kind: str
    """The stable id, as --accept takes it."""
    severity: Severity
    problem: str
    place: SettingPlace | str
    cost: str
    change: str
    subject: str = ""
    """The group or broker that has the problem. Equal findings of several subjects are merged."""
    _: KW_ONLY
    location: Location | None = None  # the first of its places
    fixes: tuple[Fix, ...] = ()  # the part of `change` that settings can make
    event: str = ""  # of an assessment, which shows the harm with the user's own settings
    command: str = ""  # shows the harm on real servers
    condition: str = ""  # what it takes for granted: "unless an option of the command line sets it"
    source: str = ""  # in the vendor's documentation or code
    topics: tuple[str, ...] = ()  # those that have it; empty if it is about the whole cluster
    harmed_by: tuple[frozenset[Failure], ...] = ()
    """An event with all failures of one of these sets does the harm, although the lab's run may not show it."""
    is_error: bool = False  # it makes the exit code 1 unless it is accepted
    is_accepted: bool = False

    @property
    def where(self) -> str:
        """The place as text."""
        return str(self.place)

    @property
    def level(self) -> str:
        """The severity in the words of linters: error, warning or note."""
        if self.is_error:
            return "error"
        return "note" if self.severity is Severity.FACT else "warning"

    @property
    def sentence(self) -> str:
        """The problem and its consequence."""
        return f"{self.problem}: {self.cost}{f' ({self.condition})' if self.condition else ''}."

    @property
    def is_beyond_runs(self) -> bool:
        """Whether it is an error that the runs of an assessment may not show."""
        return self.is_error and bool(self.harmed_by)

    def harms(self, failures: frozenset[Failure]) -> bool:
        """Return whether it contradicts a promise for an event with these failures."""
        return any(needed <= failures for needed in self.harmed_by)

    def to_json(self) -> dict[str, Any]:
        """Return the finding for programs."""
        return {
            "id": self.kind,
            "kind": self.kind,
            "severity": self.level,
            "risk": SEVERITY_TEXT[self.severity],
            "what": self.problem,
            "where": self.where,
            "file": self.location and str(self.location.file),
            "line": self.location and self.location.line,
            "cost": self.cost,
            "change": self.change,
            "fixes": [fix.to_json() for fix in self.fixes],
            "command": self.command or None,
            "condition": self.condition or None,
            "source": self.source or None,
            "topics": list(self.topics),
            "accepted": self.is_accepted,
        }


def is_unset(place: SettingPlace | str) -> bool:
    """Tell whether a place is that of a missing setting."""
    return isinstance(place, SettingPlace) and place.is_unset


def joined_places(places: Iterable[SettingPlace | str]) -> SettingPlace:
    """Return several places as one, which is unset if any of them is."""
    distinct = dict.fromkeys(places)
    return SettingPlace(", ".join(map(str, distinct)), any(map(is_unset, distinct)))
