"""The record type for a broker's known bug: the versions that have it, its remedies and its reproduction.

`lab defects` lists these records. Most of the bugs lose messages, hence the name.
"""

import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import lru_cache
from typing import Final

from checkers.declarations.claims import Claims
from checkers.declarations.remedy import Remedy
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import LossTrace
from lab.systems.interface.index_gaps import IndexGaps
from lab.systems.interface.reproductions import Control, ControlKind, Fix, Frequency, Harm, Precondition, Symptom
from lab.systems.interface.versions import version_numbers


@dataclass(frozen=True, slots=True)
class Versions:
    """The versions that may have a loss. Give an end only if the versions beyond it are known to be free of the loss.

    An end such as "2.15" stands for all of 2.15.x. A loss that `is_by_design` is intended behaviour, and no defect.
    """

    first: str = ""
    last: str = ""
    is_by_design: bool = False
    intervals: tuple[Versions, ...] = ()  # only if some versions between `first` and `last` are free; see `union`

    @classmethod
    def union(cls, *intervals: Versions) -> Versions:
        """Return the versions of several intervals, given in ascending order, as after a fix that was backported."""
        return cls(intervals[0].first, intervals[-1].last, intervals=intervals)

    def __contains__(self, version: str) -> bool:
        """Only the numbers that both have are compared, so a version such as "latest" may have every loss."""
        if self.intervals:
            return any(version in interval for interval in self.intervals)
        return not _is_before(version, self.first) and not _is_before(self.last, version)

    @property
    def is_bounded(self) -> bool:
        """Whether some versions are known to be free of the loss."""
        return bool(self.first or self.last or self.intervals)

    def interval_of(self, version: str) -> Versions:
        """Return the newest interval that contains a version, or else the whole range."""
        return next((interval for interval in reversed(self.intervals) if version in interval), self)


BY_DESIGN: Final = Versions(is_by_design=True)
UNBOUNDED: Final = Versions()
"""Of a defect of which neither the beginning nor a fix is known."""
UNREPORTED: Final = "no public report known"
"""Part of the `source` of a defect without `reports`."""


class Category(StrEnum):
    """How an entry counts in the totals of the defects. docs/reference/defects.md explains each value."""

    FOUND = "found"
    REDISCOVERED = "rediscovered"
    REPRODUCED = "reproduced"
    PITFALL = "pitfall"


class Promise(StrEnum):
    """What settings may promise of an acknowledged message, and a defect may break."""

    STORED = "stored"  # the server has it, and delivers it; all settings promise that
    WRITTEN = "written"  # it survives a kill
    SYNCED = "synced"  # the leader has it on its disk
    COPIED = "copied"  # it survives whatever happens to one node
    ALL_IN_SYNC = "all-in-sync"  # every replica that may become the leader has it

    def is_made_by(self, claims: Claims) -> bool:
        """Return whether the settings with these claims make the promise."""
        return {
            Promise.STORED: True,
            Promise.WRITTEN: claims.written,
            Promise.SYNCED: claims.synced or claims.leader_synced,
            Promise.COPIED: claims.copies > 1,
            Promise.ALL_IN_SYNC: claims.all_in_sync and claims.replicas > 1,
        }[self]


@dataclass(frozen=True, slots=True)
class Avoidance:
    """The key of a plan with which a search avoids an accepted defect. It matters only with one kind of `fault`."""

    table: str
    key: str
    value: str | bool
    fault: str


@dataclass(frozen=True, slots=True)
class KnownLoss:
    """One loss or other defect that the lab has reproduced.

    Its `id` is unique in its system and never changes, since verdicts store it. By default it is the name of its plan.

    An entry that is not by design is a defect. `make track-record` runs it and its control, so it needs `evidence` or a
    `symptom`. If a release has fixed it, end `affects` before that release, and name a release that the lab has
    run in a `Remedy(version=...)`.
    """

    what: str
    run: str  # the arguments of `lab run` that show it
    seen_in: tuple[str, ...]  # the versions in which the lab has seen it; nothing follows from them for others
    affects: Versions
    remedies: tuple[Remedy, ...] = ()  # each of them is enough
    remedies_from: str = ""  # the first version in which they work
    remedies_replicas: int | None = None  # the only size of a group for which they work
    procedure: str = ""  # what an operator can do to avoid it
    procedure_lines: tuple[tuple[str, str], ...] = ()
    """The keys and values of a `procedure` that only adds lines to each node's file, which a run does not take from
    there. A patch writes them, and an audit does not report the defect for files that have them."""
    mode: str = ""  # the only mode of the system of which the loss and its remedies are known
    source: str = ""  # the vendor's manual, or a phrase with numbers in its tracker; by default its `reports`
    events: tuple[str, ...] = ()  # those of an assessment in which the lab has seen it, so that forecasts allow for it
    cause: str = ""  # the name of the `Cause` by which the verdict of such an event shows it
    id: str = ""
    mechanism: str = ""  # a sentence with the mistake in the server's code, if that is known
    mitigation: str = ""  # a sentence about what lowers the risk or repairs the damage, and avoids nothing for certain
    breaks: Promise | None = None  # None if it is by design, or if no setting promises otherwise
    evidence: Callable[[LossTrace], Sequence[LogEntry] | IndexGaps | None] | None = None
    """Returns None unless this defect explains the place and the size of a loss, and else the log lines that show it,
    if any. Without it, no verdict names the defect, but a run with its `symptom` offers it as a candidate."""
    operation: str = ""  # a clause about the usual step of operators that causes it, of which the audit warns
    least_replicas: int = 1  # smaller groups cannot have the loss
    loses_messages: bool = True
    """False if it loses nothing (a stall, a redelivery, a node that does not start), or if the messages stay on the
    disk and a repair brings them back. Audits and assessments only name such a defect, and their results ignore it."""
    needs_new_topic: bool = False  # only a topic that has just been created can have the loss
    is_only_named: bool = False
    """True if it loses messages, but only after steps that no configuration shows and no assessment takes. Audits and
    assessments then treat it like a defect that loses nothing."""
    reports: tuple[str, ...] = ()
    """The numbers of the public reports of this very defect, such as "#3661" or "KAFKA-16814". A defect without any
    must say "no public report known" in its `source`."""
    same_as: str = ""
    """The id of the entry whose defect this one shows with another plan. Totals and lists count the two once."""
    symptom: Symptom | None = None
    """How a run shows the defect. With `evidence` it is optional, and the verdict must name the defect as well."""
    control: Control | None = None
    """By default the plan with the first of `remedies`; see `effective_control`."""
    tries: int = 3
    """The defect counts as not shown after so many runs without it."""
    frequency: Frequency | None = None
    """How often `run` has shown the defect; None if nobody has counted."""
    found_by_search: bool | None = None
    """Whether `lab search` has found it from the system, release, mode and settings alone; None if it has not tried."""
    category: Category | None = None
    """By default REPRODUCED if it has `reports`, and else FOUND; see `effective_category`."""
    damages: bool = False
    """True if it may show as a damaged body, a differing replica, or a commit, vote or read that is taken back. Only
    then does `evidence` get such traces."""
    shifts_positions: bool = False
    """True if a queue is rebuilt without the lost messages, so that the defect also explains its wrong offsets."""
    library: str = ""
    """The client library that has the defect. `seen_in` and `affects` are then its releases, and not the servers'."""
    not_in_mode: str = ""
    """A mode that is known to be free of the loss."""
    avoided_by: Avoidance | None = None
    """A remedy or procedure that leaves the promise of the settings as it is."""
    removes_topic: bool = False
    """True if `evidence` matches a group that never recovers only when its topic is gone. The defect then also explains
    the missing route."""
    ends_service: bool = False
    """True if it loses nothing, but one usual failure stops a usual cluster until an operator repairs it. The audit
    warns of it, and so does advice that leads into it."""
    needs: Precondition | None = None
    """A defect without `evidence` must give it: only a run in which it holds offers the defect as a candidate."""
    harm: Harm | None = None
    """The shape of the harm, which a defect without `evidence` must give: only a run with such a harm offers it as a
    candidate. `evidence` tests the shape itself, by the outcome of its trace."""
    fix: Fix | None = None
    """A change that the lab has tried. A vendor's fix is in `fixed_in`."""
    draft_report: str = ""
    """The path in this repository of a report for the vendor, which has not been submitted."""
    fixed_in: tuple[str, ...] = ()
    """The first release with the vendor's fix in each series; by default the releases of `remedies`."""

    def __post_init__(self) -> None:
        if not self.source:
            object.__setattr__(self, "source", ", ".join(self.reports))
        if not self.id:
            object.__setattr__(self, "id", self.run.split()[0].rpartition("/")[2])

    @property
    def is_defect(self) -> bool:
        """Whether it is a mistake of the system, and not its intended behaviour."""
        return not self.affects.is_by_design

    @property
    def effective_category(self) -> Category:
        """The `category` of a defect, or else the one that follows from its reports."""
        return self.category or (Category.REPRODUCED if self.reports else Category.FOUND)

    @property
    def is_pitfall(self) -> bool:
        """Whether the vendor probably intends it, so that results must not call it a defect."""
        return self.category is Category.PITFALL

    @property
    def first_fixed(self) -> str:
        """The first release with a fix after `affects`; empty if none is known."""
        return self.first_fixed_after(self.affects.last)

    def first_fixed_after(self, version: str) -> str:
        """Return the next release with a fix for an affected version, which may be a backport; empty if none is
        known."""
        last = self.affects.interval_of(version).last
        fixes = self.fixed_in or [remedy.version for remedy in self.remedies]
        return min((fix for fix in fixes if _is_before(last, fix)), key=_numbers, default="")

    @property
    def effective_control(self) -> Control:
        """The `control`, or else the plan with the first remedy, or else the statement that there is none."""
        if self.control is not None:
            return self.control
        if not self.remedies:
            return Control(ControlKind.NONE, reason="No fix and no remedy is known.")
        remedy = self.remedies[0]
        return Control(ControlKind.RELEASE if remedy.version else ControlKind.REMEDY, shlex.join(remedy.arguments()))

    @property
    def control_run(self) -> str:
        """The arguments of `lab run` for the control; empty if there is none."""
        control = self.effective_control
        return "" if control.kind is ControlKind.NONE else f"{control.run or self.run} {control.options}".strip()

    @property
    def threatens_topics_in_use(self) -> bool:
        """Whether audits and assessments, which are about existing topics, warn of it."""
        return self.loses_messages and not self.needs_new_topic and not self.is_only_named

    def breaks_promise_of(self, claims: Claims) -> bool:
        """Return whether it loses messages which the settings with these claims promise to keep."""
        return self.breaks is not None and self.breaks.is_made_by(claims)

    def fits_mode(self, mode: str) -> bool:
        """Return whether the entry may be about a cluster in this mode, which is empty if it is not known."""
        return not mode or (self.mode in ("", mode) and mode != self.not_in_mode)

    def remedies_work_in(self, version: str) -> bool:
        """Return whether this version is known to obey the remedies. Older ones may take a setting and ignore it."""
        return _numbers(version) >= _numbers(self.remedies_from)

    def is_added(self, version: str, next_version: str) -> bool:
        """Return whether a change of the version leads from one without the loss to one that may have it."""
        return bool(_numbers(next_version)) and version not in self.affects and next_version in self.affects


def _numbers(version: str) -> tuple[int, ...]:
    """Return the numbers of a version, or of the tag of an image."""
    return version_numbers(version.partition("@")[0].rpartition(":")[2])


@lru_cache(maxsize=4096)
def _is_before(version: str, other: str) -> bool:
    numbers = _numbers(version)
    others = _numbers(other)
    return numbers[: len(others)] < others[: len(numbers)]
