"""Freezes a consumer between a commit and its next line with handled keys, if those lines are seconds apart.

The brokers report a commit soon enough for that, so the consumer runs freely. A pause would make the flush of a buffer
overdue along with the commit timer, and the buffer would be empty at the kill.
"""

import asyncio
from typing import Final

from lab.programs.commit_watch import Commit, CommitWatch
from lab.programs.consumer_steps import LONGEST_INTERVAL_S, RARE_LINES_S, FrozenConsumer

POLL_S: Final = 0.03
LONGEST_WATCH_S: Final = 2 * LONGEST_INTERVAL_S
WATCHED_FLUSHES: Final = 12
"""The lab watches about so many flushes for a commit in the middle of one."""
NEXT_MESSAGE_S: Final = RARE_LINES_S / 2
"""So long after a line, the consumer has got another message."""


async def meets_commit_between_lines(consumer: FrozenConsumer, watch: CommitWatch) -> bool:
    """Let a frozen consumer run, freeze it again, and return whether that is between a commit and its next line.

    A second commit after a line is the best moment, since the first one has covered all that the consumer had handled.
    If none comes, the first one will do.
    """
    flushes_s = min(WATCHED_FLUSHES * consumer.message_s or LONGEST_WATCH_S, LONGEST_WATCH_S)
    if await _freezes_after_commits(2, consumer, watch, flushes_s):
        return True
    return await _freezes_after_commits(1, consumer, watch, LONGEST_INTERVAL_S)


async def _freezes_after_commits(needed: int, consumer: FrozenConsumer, watch: CommitWatch, timeout_s: float) -> bool:
    """Let the consumer run until it has committed so often since its last line, and freeze it. Return False if the
    time is over first."""
    printed = consumer.output.count()
    commits = 0
    began_s = line_s = earlier_question_s = consumer.now_s()
    await consumer.resume()
    while (question_s := consumer.now_s()) < began_s + timeout_s:
        if watch.commit(await consumer.ask_groups()) is not Commit.NONE:
            commits += 1
            if commits >= needed and earlier_question_s >= line_s + NEXT_MESSAGE_S:
                await consumer.freeze()
                if consumer.output.count() == printed:
                    return True
                await consumer.resume()
        if consumer.output.count() != printed:
            printed = consumer.output.count()
            commits = 0
            line_s = consumer.now_s()
        earlier_question_s = question_s
        await asyncio.sleep(POLL_S)
    await consumer.freeze()
    return False
