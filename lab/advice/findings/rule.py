"""The type of a rule of `lab audit`: its id, severity, texts and check function.

Its findings, `--accept`, `--baseline`, SARIF and the manual all follow from this one value.
"""

import pkgutil
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import KW_ONLY, dataclass, field, fields, replace
from importlib import import_module
from pathlib import Path
from typing import Any

from lab.advice.findings.finding import Basis, Counted, Details, Finding, Location, Severity, Where, level_of
from lab.advice.findings.forecast import Failure
from lab.plan.settings.formats.text_files import Place

type Check[T] = Callable[[T], Iterable[Match]]


@dataclass(frozen=True, slots=True)
class Match(Details):
    """What a check has found. Fields that it leaves empty get the values of its rule."""

    problem: str
    place: Where | str
    _: KW_ONLY
    severity: Severity | None = None
    cost: str = ""
    change: str = ""
    amount: str = ""  # fills {amount} in the cost of the rule
    subject: str = ""  # the group or broker that has the problem; equal matches of several are merged


@dataclass(frozen=True, kw_only=True)
class Rule[T]:
    """One kind of problem. Its check gets a `T`, such as one topic or the nodes of a cluster. The texts are clauses."""

    id: str  # as --accept takes it
    finds: str  # Markdown for the manual
    severity: Severity  # the worst that a match may have
    milder: str = ""  # for the manual: when a match has a lower severity
    cost: str = ""
    change: str = ""  # for a match that names none
    source: str = ""  # in the vendor's documentation or code
    about: str = ""  # for a rule of all systems: the key of its source in `Outlook.sources`
    replaces: str = ""  # the id of the common rule that would report the same problem
    cause: str = ""  # for a match that names none: findings with the same one have one entry on the screen
    is_general: bool = False  # a match that rests on a vendor's default says nothing about one cluster, and is folded
    is_chosen: bool = False  # a match at a stated value only repeats it, and is folded unless it is an error
    marks_key: bool = False  # as of a `Finding`
    comes_first: bool = False  # as of a `Finding`, for its errors
    counted: Counted = Counted.IF_NEW
    harmed_by: tuple[frozenset[Failure], ...] = ()  # for its matches that lose messages
    is_always_error: bool = False  # also for a severity that is a warning otherwise
    check: Check[T] = field(default=lambda _: (), compare=False)

    def __call__(self, check: Check[T]) -> Rule[T]:
        """Return the rule with this check, so that a rule can stand above its check as a decorator."""
        return replace(self, check=check)

    def findings(
        self, checked: T, paths: Mapping[str, Path] | None = None, sources: Mapping[str, str] | None = None
    ) -> Iterator[Finding]:
        """Yield a finding for each match. ``paths`` are the user's files by name, and ``sources`` the vendor's."""
        for match in self.check(checked):
            yield self.finding(match, paths, sources)

    def finding(
        self, match: Match, paths: Mapping[str, Path] | None = None, sources: Mapping[str, str] | None = None
    ) -> Finding:
        """Return the finding for one match."""
        severity = self.severity if match.severity is None else match.severity
        location = match.location
        if location is None and isinstance(match.place, Where) and paths and (path := paths.get(match.place.file)):
            location = Location(path, match.place.line or None, "")
        match = replace(
            match,
            location=location,
            places=match.places or _places_of(match.place, paths or {}),
            cause=match.cause or self.cause,
            is_general=match.is_general or (self.is_general and match.basis is Basis.VENDOR_DEFAULT),
            source=match.source or self.source or (sources or {}).get(self.about, ""),
            harmed_by=match.harmed_by or (self.harmed_by if severity is Severity.LOSS else ()),
        )
        return Finding(
            f"{self.id}-{match.name}" if match.name else self.id,
            severity,
            match.problem,
            match.place,
            match.cost or self.cost.replace("{amount}", match.amount),
            match.change or self.change,
            match.subject,
            rule=self.id,
            replaces=self.replaces,
            counted=self.counted,
            about=self.about,
            marks_key=self.marks_key,
            comes_first=self.comes_first and self.is_error(severity),
            is_chosen=self.is_chosen and match.basis is Basis.STATED,
            is_error=self.is_error(severity),
            **{member.name: getattr(match, member.name) for member in fields(Details)},
        )

    @property
    def level(self) -> str:
        """The level of its worst findings."""
        return level_of(self.severity, is_error=self.is_error(self.severity))

    def is_error(self, severity: Severity) -> bool:
        """Return whether a finding of this rule with this severity fails the audit."""
        return (self.is_always_error and severity is not Severity.FACT) or severity <= Severity.OUTAGE


def _places_of(place: Where | str, paths: Mapping[str, Path]) -> tuple[Place, ...]:
    """Return the parts of a place that lie in the user's files. One without a line is named by its whole text."""
    parts = (place.parts or (place,)) if isinstance(place, Where) else ()
    return tuple(
        Place(part.file if part.line else part.text, paths[part.file], part.line)
        for part in parts
        if part.file in paths
    )


def rules_in(package: str) -> tuple[Rule[Any], ...]:
    """Return the rules that the modules of a package define, by the names of the modules and then in their order."""
    names = sorted(module.name for module in pkgutil.iter_modules(import_module(package).__path__))
    values = (value for name in names for value in vars(import_module(f"{package}.{name}")).values())
    return tuple({value.id: value for value in values if isinstance(value, Rule)}.values())
