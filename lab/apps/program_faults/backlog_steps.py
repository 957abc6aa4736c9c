"""Lets a consumer work off a backlog in short steps, and leaves it frozen in a message or between two."""

import time
from collections import Counter
from collections.abc import Iterator
from itertools import pairwise
from statistics import median_high
from typing import Final

from checkers.programs.observations import Moment
from lab.apps.program_faults.watched_consumer import (
    BACKLOG_S,
    FREEZES_AFTER_COMMIT,
    HOLD_S,
    INTO_BACKLOG,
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


def freeze_in_work(consumer: WatchedConsumer, *, is_crash: bool) -> Moment | None:
    """Freeze the consumer early in a message of a backlog, if its work takes long enough for that."""
    freezes = Counter[bool]()
    for is_in_batch in _freezes_in_work(consumer, 2 * INTO_BACKLOG if is_crash else BATCHES_KEYS):
        is_after_commit = is_crash and bool(consumer.given_up())
        freezes[is_after_commit] += 1
        needed = FREEZES_AFTER_COMMIT if is_after_commit else FREEZES_BEFORE_COMMIT
        is_last = not consumer.is_sending() and consumer.waiting() < INTO_BACKLOG
        if is_in_batch and (freezes[is_after_commit] >= needed or is_last or not is_crash):
            return Moment.AFTER_COMMIT if is_after_commit else Moment.IN_WORK
    return None


def _freezes_in_work(consumer: WatchedConsumer, keys: int) -> Iterator[bool]:
    """Let the consumer work off a backlog of so many keys in steps. After each step that has left it frozen in a
    message, yield whether it is probably in the middle of a batch.

    A freeze outlasts whatever the consumer waits for. So it finishes its messages at once when it goes on, and is
    then silent for as long as the next ones take. If it regularly needs further steps until its next key, as with
    a pause between messages, only the last of them is certain to be work.
    """
    if (silence_s := _silence_after_freezes(consumer)) is None:
        return
    begins_s, ends_s = silence_s
    if consumer.is_sending():
        consumer.program.run_for(None)
        consumer.wait_until(lambda: consumer.waiting() < 2, BACKLOG_S)
    backlog = _build_backlog(consumer, keys)
    began = time.monotonic()
    step_s = (begins_s + ends_s) / 2
    lines = silent_steps = freezes = 0
    silent_steps_before_lines: list[int] = []
    while backlog and time.monotonic() < began + STEPS_S + freezes * LONGEST_FREEZE_S:
        run = consumer.program.run_for(step_s)
        lines += len(run.key_lines_s)
        if run.key_lines_s:
            silent_steps_before_lines.append(silent_steps)
            silent_steps = 0
        else:
            silent_steps += 1
        is_in_batch = lines >= INTO_BACKLOG or backlog < INTO_BACKLOG or time.monotonic() > began + STEPS_S / 2
        latest = silent_steps_before_lines[1:][-REGULAR_MESSAGES:]
        usual_steps = min(latest) if len(latest) == REGULAR_MESSAGES and step_s >= WORK_S else 0
        is_silent = max(run.key_lines_s, default=0.0) + WORK_S / 3 < run.ran_s < 0.8 * ends_s
        is_in_work = is_silent and silent_steps == usual_steps and backlog > len(run.key_lines_s)
        backlog = _freeze_for_backlog(consumer, SETTLE_S, len(run.key_lines_s) + 1)
        if is_in_work:
            freezes += 1
            yield is_in_batch


def _build_backlog(consumer: WatchedConsumer, keys: int) -> int:
    """Freeze the consumer when so many keys wait for it, and return their number. A slow producer needs
    longer for them than a freeze may last, so the consumer waits in the write of a key instead."""
    if _freeze_for_backlog(consumer, BACKLOG_S) < keys and consumer.is_sending():
        consumer.program.run_for(None)
        consumer.program.hold_output()
        consumer.wait_until(lambda: consumer.waiting() >= keys or not consumer.is_sending(), consumer.patience_s)
    return _freeze_for_backlog(consumer, 0)


def _silence_after_freezes(consumer: WatchedConsumer) -> tuple[float, float] | None:
    """Return from when until when after a freeze the consumer usually prints no key, although keys wait for it.

    The result is None if that is too short for work. If other gaps are short, a long one may be a slow answer of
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
        return None
    begins_s = median_high(begin_s for begin_s, _ in silences_s)
    ends_s = sorted(end_s for _, end_s in silences_s)[1]
    return (begins_s, ends_s) if ends_s - begins_s >= WORK_S * (2 if short_gaps > 1 else 1) else None


def freeze_between_messages(consumer: WatchedConsumer) -> Moment:
    """Freeze the consumer when it has printed all keys that it has committed, and let further ones wait for it."""
    for attempt in range(ROUNDS):
        run = consumer.program.run_for(RUN_S + attempt * WORK_S)  # out of step with a steady producer
        time.sleep(SETTLE_S)
        if max(run.key_lines_s, default=0.0) + WORK_S / 2 < run.ran_s and not consumer.given_up():
            break
    return Moment.IN_BACKLOG if _freeze_for_backlog(consumer, BACKLOG_S / 2) else Moment.IDLE


def step_through_backlog(consumer: WatchedConsumer, *, is_crash: bool) -> Moment:
    """Let a consumer whose database has its keys work in short steps, between which its timers become due. Any
    moment is fair, since a row is the work itself."""
    _freeze_for_backlog(consumer, BACKLOG_S)
    rows = len(consumer.program.handled_ns)
    deadline = time.monotonic() + (2 * HOLD_S if is_crash else BACKLOG_S)
    while time.monotonic() < deadline and (is_crash or len(consumer.program.handled_ns) < rows + INTO_BACKLOG):
        consumer.program.run_for(WORK_S)
        time.sleep(2 * LOGGING_S)
        if is_crash and consumer.given_up():
            return Moment.AFTER_COMMIT
        if consumer.waiting() < 2 and not consumer.is_sending():
            break
    return Moment.IN_BACKLOG if _freeze_for_backlog(consumer, 0) else Moment.IDLE


def _freeze_for_backlog(consumer: WatchedConsumer, shortest_s: float, keys: int = 1) -> int:
    """Keep the consumer frozen for so long, and then until so many keys wait for it. Return how many do."""
    consumer.program.run_for(0)
    time.sleep(shortest_s)
    consumer.wait_until(lambda: consumer.waiting() >= keys or not consumer.is_sending(), LONGEST_FREEZE_S - shortest_s)
    return consumer.waiting()
