"""Freezes a consumer just after its timer has committed, and before it finishes the message of that moment.

librdkafka's timer commits the message that is in work. A pause cannot show that: when it ends, the timer fires, but
what the work has waited for has happened, too. And the brokers answer too slowly to report a commit within a message.
So the search measures the interval, and lets the consumer begin a message just before the timer is due. It repeats
that in later intervals, until two freezes that are less than a message apart have come before and after the commit.
"""

import asyncio
from enum import Enum, auto
from typing import Final

from lab.programs.commit_timer import CommitTimer, Span, next_offset, possible_timers
from lab.programs.commit_watch import Commit, CommitWatch
from lab.programs.frozen_consumer import PAUSE_S, FrozenConsumer

LONGEST_INTERVAL_S: Final = 65.0
SHORTEST_WORK_S: Final = 0.005
"""The lab cannot time a freeze within a shorter message."""
POLL_S: Final = 0.03
RUN_SHARE: Final = 0.8
LONGEST_RUN_S: Final = 0.1
"""Before a freeze, the consumer runs for that share of a message, and at most so long."""
STEP_SHARE: Final = 0.6
"""The commit must fall into this last part of the run. The first part lets the message begin."""
LONGEST_PAUSE_S: Final = 3.0
"""A consumer that loses its session would begin anew, with another timer."""
FREEZES: Final = 10
"""So many are tried for each possible timer."""


class Outcome(Enum):
    """How the search with one possible timer has ended."""

    MET = auto()
    OTHER_TIMER = auto()  # the commits came at other times
    GIVEN_UP = auto()


class TimerSearch:
    """The search for one consumer, which is frozen with a backlog. It is frozen after the search, too."""

    def __init__(self, consumer: FrozenConsumer) -> None:
        self._consumer = consumer
        self._watch = CommitWatch(())
        self._committed_s = 0.0  # when the last commit was seen

    async def meet_commit(self) -> CommitTimer | None:
        """Leave the consumer frozen in a message during which it has committed, and return its timer; None if the
        search has met no such commit."""
        consumer = self._consumer
        await consumer.work(3)  # its first lines may have preceded the fetch of the backlog
        if not consumer.groups or consumer.message_s < SHORTEST_WORK_S:
            return None
        self._watch = CommitWatch(consumer.groups)
        if not consumer.is_alone:
            await asyncio.sleep(PAUSE_S)  # in which the others commit
            await self._work_after_pause()
        if len(commits := await self._observe_two_commits()) < 2:
            return None
        for timer in possible_timers(*commits):
            if not await consumer.await_backlog():
                break
            if (outcome := await self._search(timer)) is not Outcome.OTHER_TIMER:
                return timer if outcome is Outcome.MET else None
        return None

    async def _observe_two_commits(self) -> list[Span]:
        """Let the consumer run, and return when its next two commits have come; fewer if one takes too long."""
        consumer = self._consumer
        commits: list[Span] = []
        self._committed_s = earlier_question_s = consumer.now_s()
        await consumer.resume()
        while len(commits) < 2 and consumer.now_s() < self._committed_s + LONGEST_INTERVAL_S:
            await asyncio.sleep(POLL_S)
            question_s = consumer.now_s()
            if self._watch.commit(await consumer.ask_groups()) is not Commit.NONE:
                self._committed_s = consumer.now_s()
                commits.append(Span(earlier_question_s, self._committed_s))
            earlier_question_s = question_s
        await consumer.freeze()
        self._note_commit()
        return commits

    async def _search(self, timer: CommitTimer) -> Outcome:
        """Freeze the consumer once in each interval of a timer, ever closer to its commit."""
        run_s = min(RUN_SHARE * self._consumer.message_s, LONGEST_RUN_S)
        step_s = STEP_SHARE * run_s
        before_s = after_s = None
        has_committed = True
        for _ in range(FREEZES):
            if (offset_s := next_offset(before_s, after_s, step_s, timer.error_s)) is None:
                return Outcome.OTHER_TIMER
            fired_s, has_fired = await self._let_timer_fire(timer)
            if not (has_committed or has_fired):  # no timer commits beside its work
                break
            freeze_s = timer.due_after(fired_s) + offset_s
            is_early = await self._pause_until(freeze_s - run_s)
            is_one_message = await self._run_until(freeze_s, step_s)
            has_committed = self._note_commit() or is_early
            if not has_committed:
                before_s = offset_s
            elif is_one_message and not is_early and before_s is not None and offset_s <= before_s + step_s:
                return Outcome.MET
            else:
                after_s = offset_s
        return Outcome.GIVEN_UP

    async def _let_timer_fire(self, timer: CommitTimer) -> tuple[float, bool]:
        """Pause until the timer is overdue, and let the consumer finish a message. Return when the pause has ended,
        and whether the consumer has committed."""
        await self._pause_until(timer.overdue_after(self._committed_s, self._consumer.now_s()))
        return await self._work_after_pause()

    async def _work_after_pause(self) -> tuple[float, bool]:
        """Let the consumer finish a message. Return when it was resumed, and whether it has committed."""
        self._watch.end_pause(await self._consumer.ask_groups())
        resumed_s = self._consumer.now_s()
        await self._consumer.work(1)
        has_committed = self._note_commit()
        self._committed_s = resumed_s  # a timer with nothing to commit has fired, too
        return resumed_s, has_committed

    async def _pause_until(self, end_s: float) -> bool:
        """Keep the consumer frozen, but for single messages that keep its session alive. Return whether it has
        committed in those."""
        has_committed = False
        while (remaining_s := end_s - self._consumer.now_s()) > LONGEST_PAUSE_S:
            await asyncio.sleep(min(LONGEST_PAUSE_S, remaining_s / 2))
            await self._consumer.work(1)
            has_committed |= self._note_commit()
        await self._sleep_until(end_s)
        return has_committed

    async def _run_until(self, freeze_s: float, step_s: float) -> bool:
        """Let the consumer run until a time, and return whether it has printed nothing in the last ``step_s``."""
        consumer = self._consumer
        await consumer.resume()
        await self._sleep_until(freeze_s - step_s)
        size = consumer.printed_size()
        await self._sleep_until(freeze_s)
        await consumer.freeze()
        return consumer.printed_size() == size

    def _note_commit(self) -> bool:
        """Return whether the state at the last freeze shows a new commit, and remember its time."""
        if has_committed := self._watch.commit(self._consumer.groups) is not Commit.NONE:
            self._committed_s = self._consumer.frozen_ns / 1e9
        return has_committed

    async def _sleep_until(self, time_s: float) -> None:
        await asyncio.sleep(max(0.0, time_s - self._consumer.now_s()))
