"""Reads when the test machine or its disk froze during a run, and computes the time that checks therefore leave out."""

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import Final
from weakref import WeakKeyDictionary

import msgspec

from checkers.facts.facts import Facts
from checkers.facts.observations import Status
from checkers.facts.service.serving_conditions import Span, merge_spans
from checkers.facts.spans import clip_spans
from checkers.history.lab_events import (
    MACHINE_STALL,
    MIN_STALL_NS,
    MachineStall,
    StallKind,
)

_TIME: Final = attrgetter("time")


@dataclass(frozen=True, slots=True)
class RecordedStall:
    """A stall of the machine. `settled_at` is the end of the elections that it has caused, or else its own end."""

    kind: StallKind
    begin: int
    end: int
    settled_at: int
    event: int


_stalls_by_facts: Final[WeakKeyDictionary[Facts, tuple[RecordedStall, ...]]] = WeakKeyDictionary()


def recorded_stalls(facts: Facts) -> tuple[RecordedStall, ...]:
    """Return the pauses of the lab and the stalls of its disk, in the order of time."""
    events = facts.history.lab(MACHINE_STALL)
    if not events:
        return ()
    if facts not in _stalls_by_facts:
        answers = sorted((status for status in facts.observed.statuses if status.answered), key=_TIME)
        stalls = []
        for event in events:
            stall = msgspec.convert(event.value, MachineStall)
            settled_at = max([stall.end, *_ends_of_elections(facts, stall, answers)])
            stalls.append(RecordedStall(stall.kind, stall.begin, stall.end, settled_at, event.index))
        _stalls_by_facts[facts] = tuple(stalls)
    return _stalls_by_facts[facts]


def _ends_of_elections(facts: Facts, stall: MachineStall, answers: Sequence[Status]) -> Iterator[int]:
    """Yield when each group had a serving leader again, if the role or the term of a node changed with the stall.

    An election counts only if it ends within the grace period, and before the next injection or healing.
    """
    progress = facts.history.meta.progress
    window_ns = round(progress.window_s * 1e9)
    actions = [time for fault in facts.cluster_faults for time in (fault.inject_begin, fault.heal_begin)]
    deadline = min([stall.end + round(progress.grace_s * 1e9), *(time for time in actions if time > stall.end)])
    first = bisect_left(answers, stall.begin - window_ns, key=_TIME)
    states: dict[tuple[str, str], tuple[str, int | None]] = {}
    electing: set[str] = set()
    for answer in answers[first : bisect_right(answers, deadline, key=_TIME)]:
        state = (answer.role, answer.term)
        has_changed = states.get((answer.group, answer.node), state) != state
        states[answer.group, answer.node] = state
        if has_changed and stall.begin < answer.time <= stall.end + window_ns:
            electing.add(answer.group)
        if answer.group in electing and answer.leads and answer.serving is not False:
            electing.remove(answer.group)
            yield answer.time


def stalled_spans(facts: Facts) -> list[Span]:
    """Return the sorted spans in which the machine stalled, with the elections that this caused.

    Suspected pauses count too, since they are enough to doubt a violation.
    """
    recorded = merge_spans((stall.begin, stall.settled_at) for stall in recorded_stalls(facts))
    return recorded or list(facts.suspected_pauses)


def excused_spans(facts: Facts) -> list[Span]:
    """Return the spans that the rules about time leave out. `judging.run_exemptions` states that as an exemption."""
    return stalled_spans(facts) if facts.history.lab(MACHINE_STALL) and facts.excuses_stalls else []


def excused_ns(facts: Facts, begin: int, end: int) -> int:
    """Return how much of the time from `begin` to `end` the rules about time leave out."""
    return sum(until - since for since, until in clip_spans(excused_spans(facts), begin, end))


def did_load_ignore(facts: Facts, stall: RecordedStall) -> bool:
    """Tell whether sends were acknowledged in the middle of a stall of the disk, so that they do not wait for it."""
    if stall.kind is not StallKind.DISK:
        return False
    margin_ns = MIN_STALL_NS // 2
    acknowledged_at = facts.history.events.time[facts.history.sends.returned[facts.is_acknowledged_by_send]]
    return bool(((stall.begin + margin_ns < acknowledged_at) & (acknowledged_at < stall.end - margin_ns)).any())


def stalls_that_held_up_load(facts: Facts) -> list[RecordedStall]:
    """Return the stalls that are shown to have reached the cluster. Only they can excuse what it failed to do."""
    return [stall for stall in recorded_stalls(facts) if facts.excuses_stalls and not did_load_ignore(facts, stall)]


def excused_outage_ns(facts: Facts, begin: int, end: int) -> int:
    """Return how much of a cluster's silence the machine is shown to have caused.

    That is the longest stall in it which held up the load. Stalls do not add up, since a cluster can serve between two.
    """
    stalls = recorded_stalls(facts) if facts.excuses_stalls else ()
    overlapping = (stall for stall in stalls if stall.begin < end and begin < stall.settled_at)
    spans = merge_spans((stall.begin, stall.settled_at) for stall in overlapping if not did_load_ignore(facts, stall))
    return max((until - since for since, until in clip_spans(spans, begin, end)), default=0)


def is_mostly_stalled(facts: Facts, begin: int, end: int) -> bool:
    """Tell whether the machine's recorded stalls cover more than half of the time from `begin` to `end`."""
    return 2 * excused_ns(facts, begin, end) > max(0, end - begin)
