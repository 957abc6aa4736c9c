"""Finds the moment at which a consumer has committed a message that it has not finished, by holding its output."""

import time
from collections import Counter
from enum import Enum, auto
from itertools import count
from typing import Final

from checkers.programs.keys import printing_times_by_key
from checkers.programs.observations import Moment
from lab.apps.program_faults.watched_consumer import (
    BACKLOG_S,
    FREEZES_AFTER_COMMIT,
    HOLD_S,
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
from lab.apps.programs.progress import Standing

LONGEST_INTERVAL_S: Final = 65.0
LONGEST_BATCH_S: Final = 200.0
"""By default, Kafka removes a consumer that has not polled for five minutes."""
REPORTING_S: Final = 1.0
"""A producer prints a key at most so long after a consumer could fetch its message."""
LONG_WORK_S: Final = 0.06
"""After so long a silence, a freeze seldom falls into the wait for the answer to a commit."""
WATCHED_KEYS: Final = 16
"""A timer that is not much longer than the work commits only some messages long before their lines."""


class _Order(Enum):
    """Whether a consumer prints a key before it commits that message."""

    LINE_FIRST = auto()
    COMMIT_FIRST = auto()  # by longer than the answer to a commit takes
    TOGETHER = auto()  # or the brokers do not tell positions


def await_early_commit(consumer: WatchedConsumer) -> Moment | None:
    """Hold the output for the usual commit interval, and again for the consumer's own if that is longer."""
    last_key = consumer.program.handled[-1:]
    uncommitted = consumer.standing().uncommitted(consumer.program.handled)
    if (order := _order_of_line_and_commit(consumer)) is _Order.COMMIT_FIRST:
        return Moment.AFTER_COMMIT
    consumer.program.run_for(None)
    if order is _Order.TOGETHER:
        consumer.holds_next_line()
        time.sleep(BACKLOG_S)  # for work that was handed to other threads
    elif _commits_held_message(consumer, HOLD_S):
        return Moment.HELD
    longest_s = max(LONGEST_INTERVAL_S, consumer.patience_s)
    deadline = time.monotonic() + longest_s
    looks_without_commit = 0
    began = time.monotonic()
    for looks in count(1):
        standing = consumer.standing()
        if _stays_unhandled(consumer, standing):
            return Moment.AFTER_COMMIT
        is_late = any(key in uncommitted and not standing.is_committed(key) for key in last_key)
        looks_without_commit += is_late
        consumer.uncommitted_s = longest_s if is_late and time.monotonic() >= deadline else 0.0
        # The first lines are those that the hold has kept back.
        has_seen_keys = min(consumer.program.handled_ns[-WATCHED_KEYS:]) / 1e9 > began + LOGGING_S
        has_watched = looks >= ROUNDS and time.monotonic() > began + (REPORTING_S if has_seen_keys else STEPS_S)
        is_over = has_watched or consumer.is_running_out()
        if (is_over and not is_late) or consumer.uncommitted_s or not consumer.may_get_work():
            break
    if looks_without_commit > 1 and (committed := list(filter(standing.is_committed, uncommitted))):
        interval_s = time.monotonic() - consumer.program.handled_times[committed[0]] / 1e9
        if _commits_held_message(consumer, min(interval_s, longest_s) + BACKLOG_S):
            return Moment.HELD
    return Moment.AFTER_COMMIT if _stays_unhandled(consumer, consumer.standing()) else None


def _commits_held_message(consumer: WatchedConsumer, hold_s: float) -> bool:
    """Keep the consumer in the write of a key, and return whether it commits a message that it has not finished.

    That proves nothing if its commits go on without its lines, as beside a background logger.
    """
    consumer.holds_next_line()
    # It should wait early in a new batch, and not in a line that says that it has nothing to do.
    earlier = max(1, min(consumer.waiting(), INTO_BACKLOG) * consumer.is_sending())
    consumer.wait_until(lambda: consumer.waiting() > earlier + INTO_BACKLOG, BACKLOG_S)
    if not (
        all(consumer.holds_next_line() for _ in range(earlier))
        and consumer.wait_until(consumer.waiting, LONGEST_FREEZE_S)
    ):
        return False
    for wait_s in (hold_s, LATE_COMMIT_S, LATE_COMMIT_S):
        fetched_ns = time.monotonic_ns() + REPORTING_S * 1e9
        time.sleep(wait_s)
        if given_up := consumer.given_up():
            times_ns = printing_times_by_key(consumer.progress.acknowledged_ns())
            if any(times_ns[key] > fetched_ns for key in given_up):
                return False
            return not _commits_more_than(consumer, given_up, hold_s)
        if not consumer.holds_next_line():  # a timer in the handler's own thread is overdue now
            return False
    return False


def _commits_more_than(consumer: WatchedConsumer, given_up: list[str], interval_s: float) -> bool:
    """Wait for a further commit. A consumer that works on beside its logger may make none before the end of its
    batch, so it gets as long as it has last needed for the number of messages that wait, and then an interval."""
    waiting = consumer.waiting() - len(given_up)
    times_ns = consumer.program.handled_ns[-max(2, waiting) :]
    batch_s = (times_ns[-1] - times_ns[0]) / 1e9 / len(times_ns) * waiting
    deadline = time.monotonic() + min(batch_s, LONGEST_BATCH_S) + interval_s
    while time.monotonic() < deadline:
        time.sleep(REPORTING_S)
        if consumer.given_up() != given_up:
            return True
    return False


def _order_of_line_and_commit(consumer: WatchedConsumer) -> _Order:
    """Return what comes first, and leave the consumer frozen after a commit if that does.

    In each round it runs beyond a held line, for a time that approaches that of its work. It is frozen while the
    brokers are asked, so a commit that was sent has time to arrive, and no timer sends another.
    """
    deadline = time.monotonic() + 2 * HOLD_S
    seen = Counter[_Order]()
    run_s = 2 * WORK_S
    for _ in range(3 * ROUNDS):
        consumer.program.run_for(None)
        is_late = time.monotonic() > deadline + seen[_Order.COMMIT_FIRST] * HOLD_S
        if seen.total() > 1 and (is_late or consumer.is_running_out()):
            break
        if not all(consumer.holds_next_line() for _ in range(2)):  # an overdue timer has committed the first one
            break
        consumer.wait_until(lambda: consumer.waiting() > 1, LOGGING_S)
        run = consumer.program.run_for(run_s)
        time.sleep(SETTLE_S)
        if (standing := consumer.standing()).stored is None:
            break
        ages_s = [run.ran_s - line_s for line_s in run.key_lines_s]
        earlier_key = consumer.program.handled[::-1][sum(age_s < WORK_S for age_s in ages_s) :][:1]
        order = _Order.TOGETHER
        if standing.is_certain and standing.uncommitted(earlier_key):
            time.sleep(LATE_COMMIT_S)
            order = _Order.LINE_FIRST if consumer.standing().uncommitted(earlier_key) else order
        elif standing.given_up(consumer.passed) and min(ages_s, default=0) >= LONG_WORK_S:
            order = _Order.COMMIT_FIRST
        seen[order] += 1
        if seen[_Order.LINE_FIRST] == 2 or seen[_Order.COMMIT_FIRST] == FREEZES_AFTER_COMMIT:
            return order
        is_at_work = sum(age_s >= WORK_S for age_s in ages_s) < 2 and consumer.waiting() > 0
        run_s = min(1.5 * run_s, 2 * LOGGING_S) if is_at_work else max(run_s / 2, 2 * WORK_S)
    return _Order.TOGETHER


def _stays_unhandled(consumer: WatchedConsumer, standing: Standing) -> bool:
    """Let the output flow, and freeze the consumer if it does not soon print all keys that it had committed."""
    consumer.program.run_for(None)
    time.sleep(LOGGING_S if standing.given_up(consumer.passed) else RUN_S)
    if standing.given_up(consumer.passed):
        consumer.program.run_for(0)
        time.sleep(SETTLE_S)
        if standing.given_up(consumer.passed):
            return True
        consumer.program.run_for(None)
    return False
