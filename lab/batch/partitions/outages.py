"""For `lab run partitions`: the outages under one network partition, and the messages that it left on a single node."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from checkers.facts.service.downtime import Affected, downtime_of
from checkers.results.fault_course import NOTABLE_S, CourseKind, FaultCourse
from checkers.results.summary import Interval, RecoveryState
from lab.batch.partitions.measured_cut import cut_of
from lab.stages.loading.service_trends import LEAST_STAY_S
from lab.stages.results.outcome import Fault, Outcome

STOPPING_SHARE: Final = 2 / 3
"""An outage that takes this share of its cut has stopped the service, unless that came back and stayed."""


@dataclass(frozen=True, slots=True)
class Outage:
    """A time for which the worst group or queue was certainly unserved.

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
    def is_notable(self) -> bool:
        """Whether it is too long to count as continued service."""
        return self.seconds >= NOTABLE_S

    def text(self, before_length: str = "") -> str:
        """Return its length, and when it began if that was not with the cut. `before_length` is a word like "for "."""
        length = seconds_text(self.seconds)
        if self.is_endless:
            text = f"{before_length}{length}, and not back at the end"
        elif self.follows_healing:
            text = f"{before_length}{length} once healed"
        elif self.from_s is not None and abs(self.from_s) >= NOTABLE_S:
            beginning = f"{abs(self.from_s):.0f} s {'into' if self.from_s > 0 else 'before'} the cut"
            text = f"{before_length}{length}, from {beginning}"
        else:
            text = f"during the cut ({length})" if self.stops else before_length + length
        return text + ", in part" * self.is_partial


@dataclass(frozen=True, slots=True)
class CutEffects:
    """The worst of each figure in the runs of one cut, of which `shown` is the worst.

    `sends` and `deliveries` are the longest outages, and None if they were not measured. `further` has the other
    outages of sends. `single_copies` counts the acknowledged messages that only a leader had at the healing.
    """

    shown: Outcome
    sends: Outage | None = None
    deliveries: Outage | None = None
    further: Sequence[Outage] = ()
    single_copies: int = 0
    left_majority_unused: bool = False

    @property
    def outages(self) -> list[Outage]:
        """Those of sends and deliveries that are notable."""
        return [outage for outage in (self.sends, *self.further, self.deliveries) if outage and outage.is_notable]

    @property
    def stops_service(self) -> bool:
        """Whether sends or deliveries stopped, wholly or in part."""
        return any(outage.stops for outage in self.outages)

    def sends_text(self, before_length: str = "") -> str:
        """Return all outages of sends in the order of time; see `Outage.text`."""
        outages = sorted(filter(None, (self.sends, *self.further)), key=lambda outage: outage.from_s or 0.0)
        return ", and ".join(outage.text(before_length) for outage in outages)


def effects_of(runs: Sequence[Outcome]) -> CutEffects:
    """Return the effects of a cut from the runs that had no other fault."""
    courses = [course for course in map(course_of, runs) if course]
    return CutEffects(
        shown=max(runs, key=lambda run: (run.lost or 0, _weight(_sends(run) or Outage(-1.0))), default=Outcome()),
        sends=_worst(map(_sends, runs)),
        deliveries=_worst(map(_deliveries, runs)),
        further=max(map(_further, runs), key=lambda outages: sum(map(_seconds, outages)), default=[]),
        single_copies=max((sum(course.single_copies.values()) for course in courses), default=0),
        left_majority_unused=any(course.left_majority_unused for course in courses),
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
    return replace(longest, stops=True) if longest and longest.is_notable and cut.course.stops_service else longest


def _further(outcome: Outcome) -> list[Outage]:
    """Return the notable outages of a run's sends besides the longest, in the order of time."""
    cut, longest = _partition(outcome), _sends(outcome)
    if cut is None or longest is None:
        return []
    outages = filter(None, (_recorded_outage(rto, outcome, cut) for rto in outcome.outages))
    others = (one for one in outages if (one.seconds, one.from_s) != (longest.seconds, longest.from_s))
    return [one for one in others if one.is_notable]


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
    return None if sends and sends.is_notable and longest and not longest.is_notable else longest


def _recorded_outage(rto: Mapping[str, Any], outcome: Outcome, cut: Fault) -> Outage | None:
    """Return the outage in the record of a recovery time; None if no operation shows whether there was one."""
    if rto["state"] == RecoveryState.NO_DATA:
        return None
    outage, down = _outage(rto["rto"], rto["certain"], outcome, cut), downtime_of(rto)
    return replace(outage, is_partial=bool(outage.is_notable and down and down.affected is not Affected.TOPIC))


def _outage(seconds: Interval, certain: tuple[float, float], outcome: Outcome, cut: Fault) -> Outage:
    """Return an outage from the bounds of its length, and the seconds of the run between which it was `certain`.

    A cut ends soon after the service is back, so a slow failover takes most of it, too, and is no stop.
    """
    least_s, most_s = seconds
    if least_s < NOTABLE_S:
        return Outage(least_s)
    (begin_s, end_s), healed_s, measured = certain, cut.healing.begin_s, cut_of(outcome)
    has_stayed = end_s <= healed_s - LEAST_STAY_S or (end_s < healed_s and measured and measured.ended_steady)
    takes_most = least_s >= STOPPING_SHARE * (healed_s - cut.injection.end_s)
    is_late = begin_s >= healed_s
    stops = most_s is None or begin_s < healed_s <= end_s or (takes_most and not has_stayed and not is_late)
    from_s = round(begin_s - cut.injection.begin_s, 3)
    return Outage(least_s, from_s, stops=stops, is_endless=most_s is None, follows_healing=is_late)


def _seconds(outage: Outage) -> float:
    return outage.seconds
