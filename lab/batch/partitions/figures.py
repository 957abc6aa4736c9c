"""The figures of one cell of the partition matrix. Its words, its colour and the matrix's answer follow from them."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from checkers.declarations.check_names import name_of
from checkers.declarations.remedy import Remedy, combined
from checkers.document.blocks import Tone, verdict_tone
from checkers.facts.service.downtime import Affected, downtime_of
from checkers.results.fault_course import NOTABLE_S, CourseKind, FaultCourse
from checkers.results.linearizability_result import NO, YES
from checkers.results.summary import Interval, RecoveryState
from checkers.text.escaping import clipped
from checkers.text.formatting import joined, many
from lab.batch.partitions.measured_cut import cut_of
from lab.batch.suite_cells import INVALID, VALID
from lab.batch.suite_table import NOT_YET, render_outcome
from lab.stages.loading.service_trends import LEAST_STAY_S
from lab.stages.results.outcome import SURVIVAL, Fault, Outcome

UNKNOWN: Final = "unknown"
STOPPING_SHARE: Final = 2 / 3
"""An outage that takes this share of its cut has stopped the service, unless that came back and stayed."""
BY_FAILOVER: Final = "†"
MAJORITY: Final = "!"
NOT_LINEARIZABLE: Final = "≠"
AGAIN: Final = "+"
_NAMED_CHECKS: Final = 2


@dataclass(frozen=True, slots=True)
class Outage:
    """A time for which the worst group or queue was certainly unserved; 0 if that is not notable.

    `from_s` counts from the beginning of the cut, and is None if it is not known. An outage `stops` the service if it
    went on at the healing, or took most of the cut and no steady service followed. Otherwise it is a pause. If it
    `is_partial`, other sends succeeded meanwhile.
    """

    seconds: float = 0.0
    from_s: float | None = None
    stops: bool = False
    is_partial: bool = False
    is_endless: bool = False
    follows_healing: bool = False

    @property
    def length(self) -> str:
        """Its length as text."""
        return f"{'> ' * self.is_endless}{seconds_text(self.seconds)}"

    @property
    def beginning(self) -> str:
        """When it began, in words; empty if it did so with the cut, or if that is not known."""
        if self.follows_healing:
            return "began after the healing"
        if self.from_s is None or abs(self.from_s) < NOTABLE_S:
            return ""
        return f"began {abs(self.from_s):.0f} s {'into' if self.from_s > 0 else 'before'} the cut"


@dataclass(frozen=True, slots=True)
class Figures:
    """The worst of each figure in the `runs` of a cell. `shown` is the run of the cut alone that its words describe.

    `sends` and `deliveries` are the longest outages, and None if they were not measured. `further` has the other
    outages of sends. `single_copies` counts the acknowledged messages that only a leader had at the healing, and
    `failover` is the run that lost this leader before the healing.
    """

    runs: Sequence[Outcome]
    shown: Outcome
    sends: Outage | None
    deliveries: Outage | None
    single_copies: int
    failover: Outcome | None
    is_unfinished: bool
    further: Sequence[Outage] = ()

    @property
    def worst(self) -> Outcome:
        """The run that decides the verdict."""
        return max([self.shown, *self.runs], key=_severity)

    @property
    def verdict(self) -> str:
        """Valid only if all its runs have ended, and are."""
        return UNKNOWN if self.is_unfinished and self.worst.verdict == VALID else self.worst.verdict

    @property
    def lost(self) -> int | None:
        """The most acknowledged messages that a run has lost; None if no run has counted them."""
        return max((run.lost for run in self.runs if run.lost is not None), default=None)

    @property
    def unit(self) -> str:
        """What its workload has had acknowledged."""
        return "write" if self.shown.operations else "message"

    @property
    def is_lost_by_failover(self) -> bool:
        """Whether the cut alone lost nothing, and the failover during it did."""
        return self.failover is not None and bool(self.failover.lost)

    @property
    def may_have_lost(self) -> bool:
        """Whether no loss is proven, but a run lacks messages, or has a verdict and could not look for them."""
        decided = (run for run in self.runs if run.verdict in (VALID, INVALID))
        is_unread = any(run.check(SURVIVAL).valid == UNKNOWN for run in decided)
        return not self.lost and (is_unread or any(run.undecided for run in self.runs))

    @property
    def remedy(self) -> Remedy:
        """What the runs advise against their losses."""
        return combined(cause.remedy for run in self.runs if run.lost for cause in run.causes)

    @property
    def outages(self) -> list[Outage]:
        """Those of sends and deliveries that are notable."""
        return [outage for outage in (self.sends, *self.further, self.deliveries) if outage and outage.seconds]

    @property
    def pauses(self) -> list[Outage]:
        """The outages that did not stop the service."""
        return [outage for outage in self.outages if not outage.stops]

    @property
    def stops_service(self) -> bool:
        """Whether sends or deliveries stopped, wholly or in part."""
        return any(outage.stops for outage in self.outages)

    @property
    def left_majority_unused(self) -> bool:
        """Whether it did under the cut alone; see `FaultCourse`."""
        of_cut = (course_of(run) for run in self.runs if run is not self.failover)
        return any(course.left_majority_unused for course in of_cut if course)

    @property
    def linearizable(self) -> str:
        """Yes, no, "only sends" if just the reads are not linearizable, or what else the shown run says."""
        result = self.shown.linearizable
        if result is None:
            return "–"
        if result.sends == YES and result.reads != YES:
            return "only sends" if result.reads == NO else "sends"
        return result.sends

    @property
    def marks(self) -> str:
        """The signs for an unused majority, and for a run that is not linearizable."""
        return MAJORITY * self.left_majority_unused + NOT_LINEARIZABLE * (self.linearizable in (NO, "only sends"))

    @property
    def tone(self) -> Tone:
        """Its colour, which is green only if it is valid, had nothing at risk, and the service went on."""
        if self.verdict != VALID:
            return verdict_tone(self.verdict)
        if self.sends is None or self.may_have_lost:
            return "unknown"
        return "unpromised" if self.single_copies else "stopped" if self.stops_service else "valid"

    @property
    def reason(self) -> str:
        """A few words on why it is not valid; empty if it is. `Outcome.cause` has whole sentences."""
        worst = self.worst
        if self.verdict == VALID:
            return ""
        if self.lost:
            return f"lost {many(self.lost, 'message')}{' by cut and failover' * self.is_lost_by_failover}"
        if not self.runs or worst.verdict == VALID:
            return "a run is missing" if self.runs else NOT_YET
        failed = [name_of(record.checker) for record in worst.records if record.valid is False]
        if not worst.ran:
            text = render_outcome(worst)
        elif checks := failed or worst.undecided_checks:
            text = f"{'fails' if failed else 'could not decide'} {joined(checks, _NAMED_CHECKS)}"
        else:
            text = clipped(worst.reason).removesuffix(".")
        return f"with a failover: {text}" if worst is self.failover else text

    @property
    def text(self) -> str:
        """What happened, in words that agree with the figures."""
        alone = f"{many(self.single_copies, self.unit)} on one node only" * bool(self.single_copies and not self.lost)
        return "; ".join(filter(None, (self.reason, alone, *self._service_texts())))

    def _service_texts(self) -> Iterator[str]:
        course, sends, deliveries = course_of(self.shown), self.sends, self.deliveries
        if course is None or sends is None:
            yield "not measured" * self.shown.ran
            return
        if course.kind is CourseKind.KEPT_ELECTING:
            yield "kept holding elections"
        elif course.takeover_s is not None:
            yield f"failed over after {seconds_text(course.takeover_s)}"
        if sends.stops:
            yield f"{'some ' * sends.is_partial}sends {'never came back' if sends.is_endless else 'stopped'}"
        elif deliveries and deliveries.stops:
            yield "deliveries stopped"
        elif course.takeover_s is None and course.kind is not CourseKind.KEPT_ELECTING:
            yield "paused" if self.outages else "kept serving"
        if any(outage.follows_healing for outage in (sends, *self.further)):
            yield "down after the healing"

    @property
    def brief(self) -> str:
        """Its most important figure in about twelve characters, with its marks."""
        return f"{self._brief_figure()} {AGAIN * bool(self.further)}{self.marks}".strip()

    def _brief_figure(self) -> str:
        if self.lost:
            return f"lost {self.lost:,}{BY_FAILOVER * self.is_lost_by_failover}"
        if self.single_copies:
            return f"{self.single_copies:,} at risk"
        if self.sends is None:
            return "not measured" if self.shown.ran else self.shown.verdict if self.runs else NOT_YET
        if self.sends.stops:
            return "not back" if self.sends.is_endless else "partly down" if self.sends.is_partial else "down"
        if self.stops_service:
            return "no delivery"
        if not self.outages:
            return "serves"
        course = course_of(self.shown)
        word = "pause" if course is None or course.takeover_s is None else "failover"
        return f"{word} {max(outage.seconds for outage in self.outages):.0f} s"


def figures_of(of_cut: Sequence[Outcome], failover: Outcome | None = None, *, is_unfinished: bool = False) -> Figures:
    """Return the figures of a cell from the runs of its cut, and the one with a `failover`. The outages of that one
    depend on the lab's operator, and do not count."""
    courses = [course for course in map(course_of, of_cut) if course]
    return Figures(
        runs=[*of_cut] if failover is None else [*of_cut, failover],
        shown=max(of_cut, key=lambda run: (run.lost or 0, _weight(_sends(run) or Outage(-1.0))), default=Outcome()),
        sends=_worst(map(_sends, of_cut)),
        deliveries=_worst(map(_deliveries, of_cut)),
        single_copies=max((sum(course.single_copies.values()) for course in courses), default=0),
        failover=failover,
        is_unfinished=is_unfinished or not of_cut,
        further=max(map(_further, of_cut), key=lambda outages: sum(map(_seconds, outages)), default=[]),
    )


def course_of(outcome: Outcome) -> FaultCourse | None:
    """Return what happened to the sends under a run's partition; None if it had no partition."""
    cut = _partition(outcome)
    return cut.course if cut else None


def seconds_text(seconds: float) -> str:
    """Return a time, with a decimal only if it is short."""
    return f"{seconds:.{1 if 0 < seconds < 9.95 else 0}f} s"


def _partition(outcome: Outcome) -> Fault | None:
    return next((fault for fault in outcome.faults if fault.kind == "partition"), None)


def _severity(outcome: Outcome) -> tuple[bool, int, bool]:
    return outcome.verdict == INVALID, outcome.lost or 0, outcome.verdict != VALID


def _weight(outage: Outage) -> tuple[bool, bool, float]:
    return outage.stops, outage.stops and not outage.is_partial, outage.seconds


def _worst(outages: Iterable[Outage | None]) -> Outage | None:
    return max(filter(None, outages), key=_weight, default=None)


def _sends(outcome: Outcome) -> Outage | None:
    """Return the longest outage of a run's sends, whatever has caused it."""
    cut = _partition(outcome)
    if cut is None or cut.course is None:
        return None
    if cut.course.kind is CourseKind.NOT_MEASURED and not (cut.rto and cut.rto.get("began_before")):
        return None
    outages = (_recorded_outage(rto, outcome, cut) for rto in outcome.downtimes)
    longest = max(filter(None, outages), key=_seconds, default=None)
    return replace(longest, stops=True) if longest and longest.seconds and cut.course.stops_service else longest


def _further(outcome: Outcome) -> list[Outage]:
    """Return the notable outages of a run's sends besides the longest, in the order of time."""
    cut, longest = _partition(outcome), _sends(outcome)
    if cut is None or longest is None:
        return []
    outages = filter(None, (_recorded_outage(rto, outcome, cut) for rto in outcome.outages))
    return [one for one in outages if one.seconds and (one.seconds, one.from_s) != (longest.seconds, longest.from_s)]


def _deliveries(outcome: Outcome) -> Outage | None:
    """Return the longest outage of a run's consumers, whatever has caused it. If they had none while sends were down,
    that shows nothing, since their group may have had no message."""
    if (cut := _partition(outcome)) is None:
        return None
    outages = [_recorded_outage(fault.consumer_rto, outcome, cut) for fault in outcome.faults if fault.consumer_rto]
    if other := outcome.consumer_standstill_s:
        begin_s = outcome.consumer_standstill_from_s or cut.injection.begin_s
        outage = _outage(other, (begin_s, begin_s + other[0]), outcome, cut)
        outages.append(outage if outcome.consumer_standstill_from_s else replace(outage, from_s=None))
    longest, sends = max(filter(None, outages), key=_seconds, default=None), _sends(outcome)
    return None if sends and sends.seconds and longest == Outage() else longest


def _recorded_outage(rto: Mapping[str, Any], outcome: Outcome, cut: Fault) -> Outage | None:
    """Return the outage in the record of a recovery time; None if no operation shows whether there was one."""
    if rto["state"] == RecoveryState.NO_DATA:
        return None
    outage, down = _outage(rto["rto"], rto["certain"], outcome, cut), downtime_of(rto)
    return replace(outage, is_partial=bool(outage.seconds and down and down.affected is not Affected.TOPIC))


def _outage(seconds: Interval, certain: tuple[float, float], outcome: Outcome, cut: Fault) -> Outage:
    """Return an outage from the bounds of its length, and the seconds of the run between which it was `certain`.

    A cut ends soon after the service is back, so a slow failover takes most of it, too, and is no stop.
    """
    least_s, most_s = seconds
    if least_s < NOTABLE_S:
        return Outage()
    (begin_s, end_s), healed_s, measured = certain, cut.healing.begin_s, cut_of(outcome)
    has_stayed = end_s <= healed_s - LEAST_STAY_S or (end_s < healed_s and measured and measured.ended_steady)
    takes_most = least_s >= STOPPING_SHARE * (healed_s - cut.injection.end_s)
    is_late = begin_s >= healed_s
    stops = most_s is None or begin_s < healed_s <= end_s or (takes_most and not has_stayed and not is_late)
    from_s = round(begin_s - cut.injection.begin_s, 3)
    return Outage(least_s, from_s, stops=stops, is_endless=most_s is None, follows_healing=is_late)


def _seconds(outage: Outage) -> float:
    return outage.seconds
