"""Brings a consumer to a moment at which a stop shows its mistakes, and keeps it there until the stop.

A stop must not fall between a correct consumer's commit and the line with which it reports that work. So the consumer
is left at one of the moments of `Moment`, each of which has its own evidence against that.
"""

import time

from checkers.programs.observations import ConsumerStop, Moment
from lab.apps.program_faults.backlog_steps import (
    freeze_between_messages,
    freeze_for_crash,
    freeze_for_signal,
    step_through_backlog,
)
from lab.apps.program_faults.early_commit import await_early_commit
from lab.apps.program_faults.watched_consumer import WatchedConsumer
from lab.apps.programs.program import Program
from lab.apps.programs.progress import Progress


def await_stop_moment(progress: Progress, consumer: Program, action: str, patience_s: float) -> ConsumerStop:
    """Prepare a consumer for the ``action`` of a kill, and return the observation of that, without the fault's id."""
    began_ns = time.monotonic_ns()
    watched = WatchedConsumer(progress, consumer, patience_s)
    try:
        moment = _reach(watched, is_crash=action == "kill")
        repeats = watched.has_uncommitted_key()
    except BaseException:  # such as Ctrl-C, after which no stop follows
        for program in progress.consumers:
            program.run_for(None)
        raise
    now_ns = time.monotonic_ns()
    return ConsumerStop(
        t_ns=now_ns,
        program=consumer.name,
        fault="",
        moment=moment,
        took_ns=now_ns - began_ns,
        uncommitted_s=watched.uncommitted_s,
        repeats=repeats,
    )


def _reach(consumer: WatchedConsumer, *, is_crash: bool) -> Moment:
    """Return the moment at which the consumer now waits, frozen or in a write. An orderly stop needs a backlog
    more than a commit, so only a crash waits for one."""
    if not consumer.is_working():
        return Moment.IDLE
    if consumer.program.handled.database:
        return step_through_backlog(consumer, is_crash=is_crash)
    if is_crash and (moment := await_early_commit(consumer)):
        return moment
    others = [member for member in consumer.members if member is not consumer.program and not member.handled.database]
    for member in others:  # or else they would take the backlog
        member.hold_output()
    moment = (freeze_for_crash if is_crash else freeze_for_signal)(consumer) or freeze_between_messages(consumer)
    for member in others:
        member.run_for(None)
    return moment
