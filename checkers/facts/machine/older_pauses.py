"""Infers the pauses of the machine in the histories of earlier releases, which did not record them.

During such a pause neither the clients nor the lab record anything. That silence alone proves little, for clients are
silent as well while everything hangs and they wait for answers. So the lab itself must have been late: it polls all
nodes at regular intervals, and did not when a poll was due. Histories of other recorders have no such regular polls,
and nothing is excused there.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.facts.observations import Observed
from checkers.history.columns import History, Int
from checkers.history.lab_events import MACHINE_CPU, MACHINE_STALL

type Span = tuple[int, int]

MIN_MACHINE_PAUSE_NS: Final = 500_000_000
"""Shorter pauses are common on a busy machine, and followers tolerate them."""

MIN_POLLS: Final = 5
"""With fewer polls of a node its polling interval is not known."""


@dataclass(frozen=True, slots=True, eq=False)
class PollSchedule:
    """The polls of one node: when each was sent, when it was over, and the usual pause until the next one, in
    nanoseconds."""

    asked_at: Int
    over: Int
    pause: int

    def missed(self, span: Span) -> bool:
        """Tell whether the lab missed a poll of this node: the poll became overdue during `span`, and was not sent
        until the span was over."""
        begin, end = span
        next_poll = int(np.searchsorted(self.asked_at, begin, side="right"))  # an index into the request times
        if not 0 < next_poll < len(self.asked_at):  # polling had not begun, or was over
            return False
        return begin <= self._overdue_at(next_poll) <= end <= int(self.asked_at[next_poll])

    def _overdue_at(self, poll: int) -> int:
        """Return the time from which poll number `poll` counts as late. It is due one polling interval (`pause`) after
        the previous poll ended."""
        previous_ended_at = int(self.over[poll - 1])
        tolerance = MIN_MACHINE_PAUSE_NS // 2  # half of the shortest machine freeze that is detected
        return previous_ended_at + self.pause + tolerance


def inferred_pauses(history: History, observed: Observed) -> tuple[Span, ...]:
    """Return the sorted spans in which the whole machine was paused: nothing was recorded for `MIN_MACHINE_PAUSE_NS`,
    and the lab missed its own regular polls. A simulated run has none, nor has one that has recorded its machine."""
    if history.meta.simulated or history.lab(MACHINE_CPU) or history.lab(MACHINE_STALL):
        return ()
    name_server_polls = _name_server_schedules(observed)
    broker_polls = _broker_schedules(observed)
    poll_times = [polls.asked_at for polls in (*name_server_polls, *broker_polls)]
    silences = _silences([history.events.time, *poll_times]) if poll_times else []
    return tuple(span for span in silences if _lab_missed_polls(name_server_polls, broker_polls, span))


def _name_server_schedules(observed: Observed) -> list[PollSchedule]:
    """Return when the lab asked for routes, with a schedule for each pair of name server and asking host."""
    return _poll_schedules(
        (f"{route.name_server} {route.source}", route.asked_at, route.time) for route in observed.routes
    )


def _broker_schedules(observed: Observed) -> list[PollSchedule]:
    """Return when the lab asked for statuses, with a schedule for each broker."""
    return _poll_schedules((status.node, status.asked_at, status.time) for status in observed.all_statuses)


def _silences(activity_times: list[Int]) -> list[Span]:
    """Merge some arrays of times, and return the gaps in them that are longer than `MIN_MACHINE_PAUSE_NS`."""
    times = np.concatenate(activity_times)
    times.sort(kind="stable")  # takes linear time, since the events are almost sorted
    gap_starts = np.flatnonzero(np.diff(times) > MIN_MACHINE_PAUSE_NS)
    return [(int(times[index]), int(times[index + 1])) for index in gap_starts]


def _poll_schedules(answers: Iterable[tuple[str, int, int]]) -> list[PollSchedule]:
    """Return the polling times and the median pause between polls for each node with at least `MIN_POLLS` polls.

    An answer is (name, time asked, time answered). One poll may have an answer for each of the node's partitions.
    """
    polls_by_name: dict[str, dict[int, int]] = {}  # {name: {asked_at: answered_at}}
    for name, asked_at, answered_at in answers:
        polls_by_name.setdefault(name, {})[asked_at] = answered_at
    schedules = []
    for polls in polls_by_name.values():
        if len(polls) >= MIN_POLLS:
            asked_times, answer_times = np.array(sorted(polls.items()), dtype=np.int64).T
            pauses = asked_times[1:] - answer_times[:-1]
            schedules.append(PollSchedule(asked_times, answer_times, int(np.median(pauses))))
    return schedules


def _lab_missed_polls(server_polls: Sequence[PollSchedule], broker_polls: Sequence[PollSchedule], span: Span) -> bool:
    """Tell whether the lab missed a due poll of any name server, or of most brokers. A single broker proves nothing,
    since a node that is gone is not polled any more."""
    missed = [polls.missed(span) for polls in broker_polls]
    return any(polls.missed(span) for polls in server_polls) or missed.count(True) > len(missed) / 2
