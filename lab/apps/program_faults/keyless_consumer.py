"""Aims the kill of a consumer whose handled keys only the test knows, by the brokers' count of its pending messages."""

import time
from typing import Final

from checkers.programs.groups import states_of
from lab.apps.program_faults.watched_consumer import BACKLOG_S, HOLD_S, LOGGING_S, SETTLE_S, WORK_S
from lab.apps.programs.program import Program
from lab.apps.programs.progress import Progress

LAST_STEPS: Final = 3
"""After its commit a consumer gets so many steps, to print the line that follows it, or to commit again."""


def freeze_after_commit(progress: Progress, program: Program) -> bool:
    """Let a program work off a backlog in short steps, between which its timers become due, and leave it frozen just
    after it has committed a message of that backlog. If it commits none, it is frozen after two usual intervals.
    That exposes the commit of an unfinished batch, but only by chance that of a single message. One that goes on
    committing is left to work off the backlog, in which it would often be between a commit and its line.

    Return whether messages have waited for it. The result is False at once if the brokers know no group of it.
    """
    recording = progress.cluster.recording
    groups = tuple(one.group for one in recording.ask_groups(progress.topic, [program]).memberships)

    def pending() -> int | None:
        answer = recording.ask_pending(progress.topic)
        if answer is None or not answer.groups:
            return None
        return sum(state.unacknowledged for state in states_of(groups, answer.groups))

    if not groups:
        return False
    try:
        program.run_for(0)
        earlier_keys = len(progress.acknowledged_ns())
        time.sleep(BACKLOG_S)
        if not (backlog := pending()):
            program.run_for(None)
            return False
        deadline = time.monotonic() + 2 * HOLD_S
        while time.monotonic() < deadline and not program.ended:
            program.run_for(WORK_S)
            time.sleep(2 * LOGGING_S)
            later_keys = len(progress.acknowledged_ns()) - earlier_keys
            if (count := pending()) is not None and count < (later_keys or backlog):
                break
        committed = len(progress.acknowledged_ns()) - (pending() or 0)
        for _ in range(LAST_STEPS):
            program.run_for(WORK_S / 2)
            time.sleep(SETTLE_S)
        if len(progress.acknowledged_ns()) - (pending() or 0) > committed + 1:  # one send may be unreported
            program.run_for(None)
            time.sleep(BACKLOG_S)
    except BaseException:  # such as Ctrl-C, after which no stop follows
        program.run_for(None)
        raise
    return True
