"""Lets a consumer work off a backlog in short steps, and leaves it frozen in a message or between two."""

import time
from collections import Counter
from collections.abc import Iterator
from itertools import pairwise
from statistics import median_high, median_low
from typing import Final, NamedTuple

from checkers.programs.observations import Moment
from lab.apps.program_faults.watched_consumer import (
    BACKLOG_S,
    FREEZES_AFTER_COMMIT,
    INTO_BACKLOG,
    LATE_COMMIT_S,
    LOGGING_S,
    LONGEST_FREEZE_S,
    ROUNDS,
    RUN_S,
    SETTLE_S,
    STEPS_S,
    WORK_S,
    WatchedConsumer,
)

BATCHES_KEYS: Final = 32
"""With so many keys in four queues, the batch of one queue goes on beyond `INTO_BACKLOG` keys."""
REGULAR_MESSAGES: Final = 3
"""A step without a key counts as work if so many messages in a row had it; a single one may be a slow commit."""
FREEZES_BEFORE_COMMIT: Final = 3
"""A crash before the commit follows when so many freezes have found the consumer there."""
STEPS_INTO_BATCH: Final = 3
"""An orderly stop waits so many steps for a new batch. At the end of one, a commit of all fetched messages is right."""
STEP_PERIOD_S: Final = 0.4994
"""A timer that is overdue fires at the start of a step, when the message that it commits ends too. If its interval is
five seconds, it fires next 6 ms into a step, in the following message. Other multiples of 0.5 s drift there too."""
SHORT_STEP_S: Final = 1.5 * WORK_S
CRASH_STEPS_S: Final = (
    *[SHORT_STEP_S] * 40,
    *(interval_ms / 1000 + late_s for late_s in (0.004, 0.007) for interval_ms in range(50, 500, 50)),
)
"""The later steps are for timers below half a second, which fire at a step's start and again just before its end."""


class _Step(NamedTuple):
    """A run of ``seconds`` ends in the work on a message if the consumer was silent for its last ``silence_s``, and
    the freeze came within ``longest_s``."""

    seconds: float
    silence_s: float
    longest_s: float


class _Silence(NamedTuple):
    """A time after a freeze. It ``is_long`` if most messages take so long that a stop must be able to meet one."""

    begins_s: float
    ends_s: float
    is_long: bool


def freeze_for_crash(consumer: WatchedConsumer) -> Moment | None:
    """Freeze the consumer early in a message of a backlog, if its work takes long enough for that."""
    freezes = Counter[bool]()
    for is_in_batch, _, _ in _freezes_in_work(consumer, 2 * INTO_BACKLOG):
        is_after_commit = bool(consumer.given_up())
        freezes[is_after_commit] += 1
        needed = FREEZES_AFTER_COMMIT if is_after_commit else FREEZES_BEFORE_COMMIT
        is_last = not consumer.is_sending() and consumer.waiting() < INTO_BACKLOG
        is_due = is_in_batch and (freezes[is_after_commit] >= needed or is_last)
        if is_due and (is_after_commit or consumer.stays_before_commit()):
            return Moment.AFTER_COMMIT if is_after_commit else Moment.IN_WORK
    return None


def freeze_for_signal(consumer: WatchedConsumer) -> Moment | None:
    """The same for an orderly stop, which should come in the middle of a batch, and before the work is overdue.

    A consumer without a handler ends at once, so it must not be between a commit and its line. After its last step the
    brokers cannot be asked any more. So it gets that step only if its lines precede its commits, or if it has a single
    worker, which no freeze has found after a commit.
    """
    is_line_first = consumer.holds_next_line() and not consumer.wait_until(consumer.given_up, 2 * LOGGING_S)
    steps_at_end = freezes_after_commit = 0
    for is_in_batch, step, lines in _freezes_in_work(consumer, BATCHES_KEYS):
        if consumer.given_up():
            freezes_after_commit += 1
            if freezes_after_commit == ROUNDS:
                break
        elif is_in_batch:
            has_more = consumer.waiting() > STEPS_INTO_BATCH
            if has_more and steps_at_end < STEPS_INTO_BATCH and _is_at_end_of_batch(consumer):
                steps_at_end += 1
                continue
            if has_more and not freezes_after_commit and (is_line_first or lines == 1):
                consumer.program.step_before_signal(*step)
            elif not consumer.stays_before_commit():
                continue
            return Moment.IN_WORK
    return None


def _freezes_in_work(consumer: WatchedConsumer, keys: int) -> Iterator[tuple[bool, _Step, int]]:
    """Let the consumer work off a backlog of so many keys in steps. After each step that has left it frozen in a
    message, yield whether it is probably in the middle of a batch, the step, and how many lines with keys it has
    printed in it. Of several workers, one may be silent because it waits for the answer to its commit.

    A freeze outlasts whatever the consumer waits for. So it finishes its messages at once when it goes on, and is
    then silent for as long as the next ones take. If it regularly needs further steps until its next key, as with
    a pause between messages, only the last of them is certain to be work.
    """
    begins_s, ends_s, is_long = _silence_after_freezes(consumer)
    if begins_s == ends_s:
        consumer.is_work_missed = is_long
        return
    backlog = _build_backlog(consumer, keys)
    began = time.monotonic()
    step = _Step((begins_s + ends_s) / 2, WORK_S / 3, begins_s + 0.8 * (ends_s - begins_s))
    lines = silent_steps = freezes = 0
    silent_steps_before_lines: list[int] = []
    while backlog and time.monotonic() < began + STEPS_S + freezes * LONGEST_FREEZE_S:
        run = consumer.program.run_for(step.seconds)
        lines += len(run.key_lines_s)
        if run.key_lines_s:
            silent_steps_before_lines.append(silent_steps)
            silent_steps = 0
        else:
            silent_steps += 1
        is_in_batch = lines >= INTO_BACKLOG or backlog < INTO_BACKLOG or time.monotonic() > began + STEPS_S / 2
        latest = silent_steps_before_lines[1:][-REGULAR_MESSAGES:]
        usual_steps = min(latest) if len(latest) == REGULAR_MESSAGES and step.seconds >= WORK_S else 0
        is_silent = run.silence_s > step.silence_s and run.ran_s < step.longest_s
        is_in_work = is_silent and silent_steps == usual_steps and backlog > len(run.key_lines_s)
        backlog = _freeze_for_backlog(consumer, SETTLE_S, len(run.key_lines_s) + 1)
        if is_in_work:
            freezes += 1
            yield is_in_batch, step, len(run.key_lines_s)
    has_stepped = len(silent_steps_before_lines) > INTO_BACKLOG  # and has not only filled a buffer
    consumer.is_work_missed = is_long and has_stepped and (backlog > 1 or not freezes)


def _build_backlog(consumer: WatchedConsumer, keys: int) -> int:
    """Freeze the consumer when so many keys wait for it, and return their number. A slow producer needs
    longer for them than a freeze may last, so the consumer waits in the write of a key instead."""
    if not consumer.is_sending():
        return _freeze_for_backlog(consumer, SETTLE_S)
    consumer.program.run_for(None)
    consumer.wait_until(lambda: consumer.waiting() < 2, BACKLOG_S)
    _freeze_outside_commit(consumer)  # or the wait for the answer may time out, and the line would never come
    if _freeze_for_backlog(consumer, BACKLOG_S - LATE_COMMIT_S) < keys:
        consumer.program.run_for(None)
        consumer.program.hold_output()
        consumer.wait_until(lambda: consumer.waiting() >= keys or not consumer.is_sending(), consumer.patience_s)
    return _freeze_for_backlog(consumer, 0)


def _silence_after_freezes(consumer: WatchedConsumer) -> _Silence:
    """Return from when until when after a freeze the consumer usually prints no key, although keys wait for it.

    That time is empty if it is too short for work. If other gaps are short, a long one may be a slow answer of
    the brokers, so it must then be twice as long.
    """
    silences_s = []
    short_gaps = 0
    for _ in range(ROUNDS):
        backlog = _freeze_for_backlog(consumer, SETTLE_S, 2)
        run = consumer.program.run_for(RUN_S)
        times_s = [0.0, *[*run.key_lines_s, run.ran_s][:backlog]]
        silences_s += [pair for pair in pairwise(times_s) if pair[1] - pair[0] >= WORK_S][:1]
        short_gaps += sum(WORK_S / 8 < later - earlier < WORK_S for earlier, later in pairwise(run.key_lines_s))
    if len(silences_s) < ROUNDS // 2:
        return _Silence(0, 0, is_long=False)
    begins_s = median_high(begin_s for begin_s, _ in silences_s)
    ends_s = sorted(end_s for _, end_s in silences_s)[1]
    is_work = ends_s - begins_s >= WORK_S * (2 if short_gaps > 1 else 1)
    is_long = short_gaps <= 1 and median_low(end_s - begin_s for begin_s, end_s in silences_s) >= 2 * WORK_S
    return _Silence(begins_s, ends_s if is_work else begins_s, is_long)


def freeze_between_messages(consumer: WatchedConsumer) -> Moment:
    """Freeze the consumer when it has printed all keys that it has committed, and let further ones wait for it."""
    _freeze_outside_commit(consumer)
    backlog = _freeze_for_backlog(consumer, 0)
    if consumer.is_work_missed:
        return Moment.MISSED
    return Moment.IN_BACKLOG if backlog else Moment.IDLE


def _freeze_outside_commit(consumer: WatchedConsumer) -> None:
    """Try a few times to freeze the consumer when it has printed all keys that it has committed."""
    for attempt in range(ROUNDS):
        run = consumer.program.run_for(RUN_S + attempt * WORK_S)  # out of step with a steady producer
        time.sleep(SETTLE_S)
        if run.silence_s > WORK_S / 2 and not consumer.given_up() and consumer.stays_before_commit():
            return


def step_through_backlog(consumer: WatchedConsumer, *, is_crash: bool) -> Moment:
    """Let a consumer whose database has its keys work in short steps, between which its timers become due. Any
    moment is fair, since a row is the work itself."""
    _freeze_for_backlog(consumer, BACKLOG_S)
    rows = len(consumer.program.handled_ns)
    began = time.monotonic()
    for step, seconds in enumerate(CRASH_STEPS_S if is_crash else [SHORT_STEP_S] * (INTO_BACKLOG + STEPS_INTO_BATCH)):
        consumer.program.run_for(seconds, began + step * STEP_PERIOD_S)
        time.sleep(LOGGING_S)
        if is_crash and _has_given_up_rows(consumer):
            return Moment.AFTER_COMMIT
        is_in_batch = step >= INTO_BACKLOG - 1 or len(consumer.program.handled_ns) >= rows + INTO_BACKLOG
        if not is_crash and is_in_batch and not _is_at_end_of_batch(consumer):
            break
        if consumer.waiting() < 2 and not consumer.is_sending():
            break
    if not _freeze_for_backlog(consumer, 0):
        return Moment.IDLE
    if not is_crash and consumer.waiting() > 1:
        consumer.program.step_before_signal(2 * WORK_S)
    return Moment.IN_BACKLOG


def _has_given_up_rows(consumer: WatchedConsumer) -> bool:
    """Return whether a committed message has no row, even when the query has had time to show the last ones."""
    if not consumer.given_up():
        return False
    time.sleep(LOGGING_S)
    return bool(consumer.given_up())


def _is_at_end_of_batch(consumer: WatchedConsumer) -> bool:
    """Return whether the brokers show that after one more message the consumer may have no unbegun one in hand."""
    return (in_hand := consumer.standing().in_hand()) is not None and in_hand < 3


def _freeze_for_backlog(consumer: WatchedConsumer, shortest_s: float, keys: int = 1) -> int:
    """Keep the consumer frozen for so long, and then until so many keys wait for it. Return how many do."""
    consumer.program.run_for(0)
    time.sleep(shortest_s)
    consumer.wait_until(lambda: consumer.waiting() >= keys or not consumer.is_sending(), LONGEST_FREEZE_S - shortest_s)
    return consumer.waiting()
