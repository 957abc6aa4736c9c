"""Freezes a consumer just after its timer has committed, and before it finishes the message of that moment.

librdkafka's timer commits the message that is in work. A pause cannot show that: when it ends, the timer fires, but
what the work has waited for has happened, too. And the brokers answer too slowly to report a commit within a message.
So the search measures the interval, and lets the consumer begin a message just before the timer is due. It repeats
that in later intervals, until two freezes that are less than a message apart have come before and after the commit.
"""

import asyncio
from enum import Enum, auto
from statistics import median_low
from typing import Final, NamedTuple

from lab.programs.commit_timer import CommitTimer, Span, possible_timers
from lab.programs.commit_watch import Commit, CommitWatch
from lab.programs.consumer_steps import AFTER_LINE_S, BACKLOG_KEYS, LONGEST_INTERVAL_S, PAUSE_S, FrozenConsumer
from lab.programs.rare_lines import meets_commit_between_lines

SHORTEST_WORK_S: Final = 0.005
"""The lab cannot time a freeze within a shorter message."""
TIMED_PAUSES: Final = 3
POLL_S: Final = 0.03
RUN_SHARE: Final = 0.8
LONGEST_RUN_S: Final = 0.1
"""Before a freeze, the consumer runs for that share of a message, and at most so long."""
STEP_SHARE: Final = 0.6
"""The commit must fall into this last part of the run. The first part lets the message begin."""
ANSWER_S: Final = 0.1
"""The answer to a commit takes up to so long, and some timers wait for it before they go on."""
LONGEST_PAUSE_S: Final = 3.0
"""A longer pause could end the consumer's session, after which its timer would begin anew."""
FREEZES: Final = 12
"""The search freezes the consumer at most so often for each possible timer."""
CLOSE_FREEZES: Final = 2
"""So many must follow the commit closely, unless the positions show that it came in the run and not at its start."""


class Freeze(NamedTuple):
    """What the lab has seen of the run before a freeze."""

    follows_commit: bool
    is_in_message: bool  # the consumer was at work on one message throughout the last part of the run
    has_all_lines: bool  # the commit has as many positions as there were lines, which one at the run's start has not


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
        self._work_after_wait_s = 0.0  # how long a message takes, if the consumer waits between them

    async def meets_commit(self) -> bool:
        """Return whether the consumer is now frozen in a message during which it has committed."""
        consumer = self._consumer
        await consumer.work(3)  # its first lines may have preceded the fetch of the backlog
        if all(group.ranges is None for group in consumer.groups):
            return False
        if consumer.prints_rarely:
            await self._begin_watch()
            if await meets_commit_between_lines(consumer, self._watch):
                return True
        if consumer.message_s < SHORTEST_WORK_S:
            return False
        self._work_after_wait_s = await self._time_after_pauses()
        await self._begin_watch()
        if not consumer.is_alone:
            await self._work_after_pause(0.0)
        if len(commits := await self._observe_two_commits()) < 2:
            return False
        for timer in possible_timers(*commits):
            if not await consumer.await_backlog():
                break
            if (outcome := await self._search(timer)) is not Outcome.OTHER_TIMER:
                return outcome is Outcome.MET
        return False

    async def _begin_watch(self) -> None:
        """Watch for commits from now on, and find out which queues are those of other consumers."""
        self._watch = CommitWatch(self._consumer.groups)
        if not self._consumer.is_alone:
            await asyncio.sleep(PAUSE_S)  # in which the others commit
            self._watch.end_pause(await self._consumer.ask_groups())

    async def _time_after_pauses(self) -> float:
        """Return how long the consumer works after a pause until it prints a line; 0 if it does so at once.

        A pause outlasts whatever the consumer waits for. If that is its work, the line comes at once, and the next
        message begins. If it waits between messages, or computes, the work comes before the line.
        """
        times_s = []
        for _ in range(TIMED_PAUSES):
            await asyncio.sleep(min(self._consumer.message_s, LONGEST_PAUSE_S))
            await self._consumer.work(1)
            times_s.append(self._consumer.first_line_s)
        return median_low(times_s) if min(times_s) >= SHORTEST_WORK_S else 0.0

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
        await self._work_after_commit()
        return commits

    async def _search(self, timer: CommitTimer) -> Outcome:
        """Freeze the consumer once in each interval of a timer, ever closer to its commit."""
        before_s = after_s = None
        run_share = RUN_SHARE
        close_freezes = 0
        freeze = None
        for _ in range(FREEZES):
            run_s = min(run_share * (self._work_after_wait_s or self._consumer.message_s), LONGEST_RUN_S)
            step_s = STEP_SHARE * run_s
            if (offset_s := timer.next_offset(before_s, after_s, step_s)) is None:
                return Outcome.OTHER_TIMER
            await self._pause_until(timer.overdue_after(self._committed_s, self._consumer.now_s()))
            earlier_lines = self._consumer.lines
            has_fired = await self._work_after_pause(min(ANSWER_S, timer.interval_s / 5))
            if freeze and not freeze.follows_commit and not has_fired:  # no timer commits beside its work
                break
            freeze = await self._freeze_at(timer.due_after(self._committed_s) + offset_s, run_s, earlier_lines)
            if not freeze.follows_commit:
                before_s = offset_s
                continue
            after_s = offset_s
            if not freeze.is_in_message:
                run_share *= RUN_SHARE
            elif has_fired and before_s is not None and offset_s <= before_s + step_s:
                close_freezes += 1
                if freeze.has_all_lines or close_freezes == CLOSE_FREEZES:
                    return Outcome.MET
            await self._work_after_commit()
        return Outcome.GIVEN_UP

    async def _freeze_at(self, freeze_s: float, run_s: float, earlier_lines: int) -> Freeze:
        """Let the consumer run for ``run_s``, freeze it at ``freeze_s``, and return what that has shown.

        ``earlier_lines`` is how many lines it had printed when its timer last fired.
        """
        consumer = self._consumer
        earlier_groups = consumer.groups
        if await self._pause_until(freeze_s - run_s):
            return Freeze(follows_commit=True, is_in_message=False, has_all_lines=False)
        paused_s = consumer.now_s() - consumer.frozen_ns / 1e9
        may_wait = 0 < self._work_after_wait_s < consumer.message_s - paused_s
        printed = first_printed = consumer.output.count()
        await consumer.resume()
        if not self._work_after_wait_s:  # the line of the previous message comes first
            await asyncio.sleep(min((1 - STEP_SHARE) * run_s, AFTER_LINE_S))
            printed = consumer.output.count()
        await self._sleep_until(freeze_s)
        await consumer.freeze()
        follows_commit = self._note_commit()
        lines = consumer.lines - earlier_lines + (printed != first_printed)
        has_all_lines = self._watch.positions_since(earlier_groups) >= lines
        return Freeze(follows_commit, consumer.output.count() == printed and not may_wait, has_all_lines)

    async def _work_after_pause(self, work_s: float) -> bool:
        """Let the consumer finish a message, and more for about ``work_s`` if its backlog has enough. Return whether it
        has committed. An overdue timer fires at once, even with nothing to commit."""
        consumer = self._consumer
        groups = await consumer.ask_groups()
        if consumer.is_alone:
            self._watch.commit(groups)  # the brokers may show its own commit late
        else:
            self._watch.end_pause(groups)
        spare = min((group.unacknowledged for group in groups), default=0) - BACKLOG_KEYS
        resumed_s = consumer.now_s()
        await consumer.work(1 + max(0, min(spare, int(work_s / max(consumer.message_s, SHORTEST_WORK_S)))))
        has_committed = self._note_commit()
        self._committed_s = resumed_s
        return has_committed

    async def _work_after_commit(self) -> None:
        """Let the consumer get the answer to its commit, and finish a message for the next one."""
        await self._consumer.work(1)
        self._note_commit()

    async def _pause_until(self, end_s: float) -> bool:
        """Keep the consumer frozen, but for single messages that keep its session alive. Return whether it has
        committed in those."""
        has_committed = False
        while (remaining_s := end_s - self._consumer.now_s()) > LONGEST_PAUSE_S:
            await self._sleep_until(min(self._consumer.frozen_ns / 1e9 + LONGEST_PAUSE_S, end_s - remaining_s / 2))
            await self._consumer.work(1)
            has_committed |= self._note_commit()
        await self._sleep_until(end_s)
        return has_committed

    def _note_commit(self) -> bool:
        """Return whether the state at the last freeze shows a new commit, and remember its time."""
        if has_committed := self._watch.commit(self._consumer.groups) is not Commit.NONE:
            self._committed_s = self._consumer.frozen_ns / 1e9
        return has_committed

    async def _sleep_until(self, time_s: float) -> None:
        await asyncio.sleep(max(0.0, time_s - self._consumer.now_s()))
