"""One error, warning or note of `lab audit`, with its place in the user's files, its consequence and its fix."""

from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass, replace
from enum import Enum, IntEnum, StrEnum, auto
from pathlib import Path
from typing import Any, Final

from lab.advice.findings.forecast import Failure, Service
from lab.plan.settings.deployment import BROKER
from lab.plan.settings.formats.text_files import Place

ONE_HOST_CAUSE: Final = "one host"
"""The `Finding.cause` of nodes that are known to share a host, whatever their roles and rules."""
SCHEDULER_CAUSE: Final = "scheduler"
"""That of pods which nothing keeps apart."""
DEFAULT_FLUSH: Final = "the default flush"
"""The `Finding.brief` of a late fsync that the vendor has chosen."""


@dataclass(frozen=True, slots=True)
class Location:
    """Where a setting of a plan stands in the user's files, or where it belongs if they do not have it."""

    file: Path
    line: int | None  # None if the file does not have the setting
    key: str  # as that file spells it


@dataclass(frozen=True, slots=True)
class Where:
    """A place as a reader sees it, with the name of its first file and its line there, if it has them."""

    text: str
    file: str = ""
    line: int = 0
    is_unset: bool = False  # the problem is that a setting or a broker is missing, which an unread file may disprove
    parts: tuple[Where, ...] = ()  # if it stands for several places

    def __str__(self) -> str:
        return self.text


class ConsumerName(str):
    """STREAM/consumer among the topics of a finding. A slash alone does not tell: a queue is called VHOST/queue."""

    stream: str

    @classmethod
    def of(cls, stream: str, consumer: str) -> ConsumerName:
        """Return the name of one consumer of a stream."""
        name = cls(f"{stream}/{consumer}")
        name.stream = stream
        return name


def topics_json(names: Iterable[str]) -> list[str]:
    """Return the names of topics for JSON. A stream comes once, before its consumers, so that programs can select by
    either. All are plain strings, since msgspec encodes no subclass of `str`."""
    listed: list[str] = []
    for name in names:
        if isinstance(name, ConsumerName):
            listed.append(name.stream)
        listed.append(str(name))
    return [*dict.fromkeys(listed)]


@dataclass(frozen=True, slots=True)
class AffectedParts:
    """The names of the groups, brokers or places for which one finding stands, and of the others of its cluster."""

    affected: frozenset[str] = frozenset()
    spared: frozenset[str] = frozenset()


class Counted(Enum):
    """When a finding makes a cluster promise less than its baseline."""

    IF_NEW = auto()
    IF_NEW_WITH_REPLICAS = auto()  # as an error, and only if the baseline had several replicas
    IF_VERSION_CHANGED = auto()
    BY_MEASURE = auto()  # the measures of a forecast cover it; without a forecast, if it is new
    AS_UNJUDGED = auto()
    NEVER = auto()


class Basis(StrEnum):
    """What a finding rests on. The screen folds those that would hold for any cluster or that the lab only assumes."""

    STATED = "stated"  # a line in the owner's files or source code, an option, or the shape of the cluster
    VENDOR_DEFAULT = "vendor-default"  # of a server, a topic, an image or an operator; no file changes it
    LIBRARY_DEFAULT = "library-default"  # of a client library that the owner's application is known to use
    ASSUMED_CLIENT = "assumed-client"  # no file shows such a client, so the lab judges its own
    ASSUMED_TOPIC = "assumed-topic"  # no file describes a topic, so the lab judges one with the defaults


class Footprint(Enum):
    """A deployment that its owner can see to have no redundancy."""

    ONE_NODE = auto()
    ONE_HOST = auto()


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
    typed: str = ""  # in the syntax of the user's files, if that differs
    is_in_code: bool = False  # the application's source code must change, so no patch makes it

    def __str__(self) -> str:
        return self.typed or f"{self.setting}={self.value}"

    def to_json(self) -> dict[str, Any]:
        """Return the fix as plain JSON values."""
        places = [{"file": str(place.file), "line": place.line, "key": place.key} for place in self.places]
        return {"setting": self.setting, "value": self.value, "places": places}


@dataclass(frozen=True, slots=True, kw_only=True)
class Details:
    """What a check tells about a problem beside its texts, and what its finding takes over."""

    setting: str = ""  # the key of the one at which it stands
    name: str = ""  # of its known defect in the manual, which --accept takes, too
    role: str = BROKER  # of the nodes that have it
    basis: Basis = Basis.STATED
    extent: AffectedParts = AffectedParts()  # empty if it is about the cluster as a whole
    location: Location | None = None  # the first of its places
    places: tuple[Place, ...] = ()  # for the screen, which quotes their lines
    cause: str = ""  # findings with the same one have one entry on the screen
    is_general: bool = False  # every cluster has it that keeps the vendor's defaults, or that is deployed in this way
    brief: str = ""  # for a general error: a few words that stand for it when it is folded
    fixes: tuple[Fix, ...] = ()  # the part of `change` that settings can make
    event: str = ""  # of an assessment, which shows the harm with the user's own settings
    command: str = ""  # shows the harm on real servers
    condition: str = ""  # what it takes for granted: "unless an option of the command line sets it"
    source: str = ""  # in the vendor's documentation or code
    topics: tuple[str, ...] = ()  # those that have it; empty if it is about the whole cluster
    harmed_by: tuple[frozenset[Failure], ...] = ()
    """An event with all failures of one of these sets does the harm, although the lab's run may not show it."""
    service: Service = Service.CONTINUES  # the best that remains when a leader fails
    service_without_fault: Service = Service.CONTINUES
    is_undecided: bool = False  # it makes the exit code 3 unless it is accepted


@dataclass(frozen=True, slots=True)
class Finding(Details):
    """One problem: what it is, where it is set, what it can cost, and what to change. The texts are clauses."""

    kind: str
    """The stable id, as --accept takes it."""
    severity: Severity
    problem: str
    place: Where | str
    cost: str
    change: str
    subject: str = ""  # the groups or brokers that have the problem
    _: KW_ONLY
    rule: str = ""  # the id of its rule, with which `kind` begins
    replaces: str = ""  # the id of the common rule that it stands in for
    counted: Counted = Counted.IF_NEW
    about: str = ""  # as of its rule
    is_chosen: bool = False  # it only repeats what the owner has evidently decided
    footprint: Footprint | None = None  # the deployment from which it follows
    caution: str = ""  # the end of `change`, which says why a more obvious fix is wrong
    marks_key: bool = False  # the screen marks the whole setting in its line, and not only the value
    comes_first: bool = False  # it is a misread line, from which other findings may follow
    effects: tuple[str, ...] = ()  # the parts of `cost`, if it has several
    is_error: bool = False  # it makes the exit code 1 unless it is accepted
    is_accepted: bool = False

    @property
    def where(self) -> str:
        """The place as text."""
        return str(self.place)

    @property
    def file_name(self) -> str:
        """The path of its first file; empty if it has none."""
        return str(self.location.file) if self.location else ""

    @property
    def ids(self) -> frozenset[str]:
        """The ids by which --accept excuses it."""
        return frozenset(filter(None, (self.kind, self.rule, self.replaces, self.name)))

    @property
    def level(self) -> str:
        """The severity in the words of linters: error, warning or note."""
        return level_of(self.severity, is_error=self.is_error)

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
            "basis": self.basis.value,
            "source": self.source or None,
            "topics": topics_json(self.topics),
            "accepted": self.is_accepted,
        }


def level_of(severity: Severity, *, is_error: bool) -> str:
    """Return a severity in the words of linters: error, warning or note."""
    if is_error:
        return "error"
    return "note" if severity is Severity.FACT else "warning"


def joined_places(places: Iterable[Where]) -> Where:
    """Return one or more places as one, which lies in the first file and `is_unset` if any of them is."""
    distinct = [*dict.fromkeys(places)]
    text = ", ".join(dict.fromkeys(map(str, distinct)))
    parts = tuple(part for place in distinct for part in place.parts or [place])
    return replace(distinct[0], text=text, is_unset=any(place.is_unset for place in distinct), parts=parts)
