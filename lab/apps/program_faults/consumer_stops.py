"""Pauses a user's consumer just before a chosen write, so that `lab try` can crash or stop it in mid-message.

A consumer that is paused before the first write for a message has done nothing for it. So whatever it commits then is
committed too early, however quick its work is.
"""

import contextlib
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from checkers.programs.observations import ConsumerStop, HeldWrite, Moment
from checkers.programs.outages import OUTAGE
from lab.apps.program_faults.consumer_backlog import ConsumerBacklog
from lab.apps.program_faults.consumer_work import Work, possible_work, work_of_rows
from lab.apps.program_faults.held_consumer import HOLD_S, POLL_S, SETTLE_S, BypassError, HeldConsumer, MissedWorkError
from lab.apps.programs.program import Program
from lab.apps.programs.progress import Progress
from lab.apps.programs.request_loop import SINGLY
from nemesis.timing.write_orders import Release, Report, Sink, Watch

WATCHED_KEYS: Final = 8
"""The writes for so many keys show what the consumer's work is. So many also wait for it at its SIGTERM."""
SHORTEST_BACKLOG: Final = 3
"""One message passes, one is held, and one is only fetched."""
EARLY_LINES: Final = (
    "it prints keys without waiting for its writes. Flush each write before you print its key, or take the keys "
    "from its database with --handled-query"
)
NO_WRITE: Final = "it handled messages without any write that the lab can hold, as with a mapped file or io_uring"


def writes_to_crash_at(count: int) -> list[int]:
    """Return before which of the ``count`` writes for one message a consumer is crashed. A crash at a later write
    leaves more of the work half done, so the last one and one in the middle stand for all others."""
    return sorted({1, count // 2 + 1, count})


def has_untried_write(crashes: Sequence[ConsumerStop]) -> bool:
    """Return whether a consumer has a write to crash at that its earlier ``crashes`` have left out."""
    write = crashes[-1].write if crashes else None
    return write is not None and len(crashes) < len(writes_to_crash_at(write.count))


def earlier_crashes(progress: Progress, consumer: Program) -> list[ConsumerStop]:
    """Return the stops at which a consumer was held and killed."""
    orderly = {fault.id for fault in progress.cluster.recording.faults if "signal=TERM" in fault.spec}
    return [stop for stop in _earlier_stops(progress, consumer) if stop.write is not None and stop.fault not in orderly]


def _earlier_stops(progress: Progress, consumer: Program) -> list[ConsumerStop]:
    notes = progress.cluster.recording.notes
    return [note for note in notes if isinstance(note, ConsumerStop) and note.program == consumer.name]


def hold_for_stop(progress: Progress, consumer: Program, action: str, patience_s: float) -> ConsumerStop:
    """Prepare a consumer for the ``action`` of a kill, and return the observation of that, without the fault's id. Each
    further crash of a consumer comes at the next of its writes."""
    began_ns = time.monotonic_ns()
    with _holding(progress, consumer, patience_s) as backlog:
        stop = _hold(backlog, _earlier_stops(progress, consumer), earlier_crashes(progress, consumer), action)
        repeats = action == "kill" and consumer.is_consumer and backlog.has_uncommitted_key()
    now_ns = time.monotonic_ns()
    return replace(stop, t_ns=now_ns, took_ns=now_ns - began_ns, repeats=repeats)


def hold_for_outage(progress: Progress, consumer: Program, patience_s: float) -> None:
    """Hold a consumer before its last write for a message, if that can be done. The caller releases it once the
    database is gone, so that this write fails. An earlier one may be a pool's test of its connection, after which the
    pool would wait for the database, and the handler would see no error."""
    with _holding(progress, consumer, patience_s) as backlog:
        _hold(backlog, _earlier_stops(progress, consumer), earlier_crashes(progress, consumer), OUTAGE)


@contextlib.contextmanager
def _holding(progress: Progress, consumer: Program, patience_s: float) -> Iterator[ConsumerBacklog]:
    """Yield the backlog of a consumer that the block holds. If it also answers requests, these come one at a time, or
    they would fill its threads and connections faster than the lab lets their writes pass."""
    backlog = ConsumerBacklog(progress, consumer, patience_s)
    singly = consumer.requests.output_file.with_name(SINGLY) if consumer.requests else None
    try:
        if singly:
            singly.touch()
        yield backlog
    except BaseException:  # such as Ctrl-C, after which no fault follows
        consumer.order_writes(Release())
        raise
    finally:
        if singly:
            singly.unlink(missing_ok=True)
        backlog.resume_others()


def confirm_repetition(progress: Progress, fault_id: str) -> None:
    """Correct the observation of a crash that has just happened, if a timer has still committed what was handled."""
    notes = progress.cluster.recording.notes
    for place, stop in enumerate(notes):
        if isinstance(stop, ConsumerStop) and stop.fault == fault_id and stop.repeats:
            consumer = next(one for one in progress.consumers if one.name == stop.program)
            backlog = ConsumerBacklog(progress, consumer, 0)
            if backlog.standing().stored is not None:  # a mere count may have changed by a redelivery
                notes[place] = replace(stop, repeats=backlog.has_uncommitted_key())


def _hold(
    backlog: ConsumerBacklog, earlier: Sequence[ConsumerStop], crashes: Sequence[ConsumerStop], action: str
) -> ConsumerStop:
    """Hold the consumer's work. A producer's writes may all belong to its sending, and then the next kind is tried."""
    consumer = backlog.program
    stop = ConsumerStop(t_ns=0, program=consumer.name, fault="", moment=Moment.IDLE, took_ns=0)
    if obstacle := consumer.order_writes(Report()).obstacle:
        return replace(stop, moment=Moment.UNHELD, obstacle=obstacle)
    held = None
    has_written = any(one.obstacle or (one.write and not one.write.is_line) for one in earlier)
    for work in _watch_work(backlog, has_written=has_written):
        if work.is_buffered:
            return replace(stop, moment=Moment.UNHELD, obstacle=EARLY_LINES)
        held = HeldConsumer(backlog, work)
        try:
            count = crashes[-1].write.count if crashes and crashes[-1].write else held.count_writes()
            numbers = writes_to_crash_at(count)
            number = numbers[len(crashes) % len(numbers)] if action == "kill" else 1
            uncommitted_s = 0.0
            if action == OUTAGE:
                _hold_last_write(held, count)
            elif action != "kill":
                _hold_in_backlog(held, backlog, count)
            elif number == 1:
                uncommitted_s = _hold_first_write(held, backlog, count)
            else:
                _hold_later_write(held, backlog, number, count)
            _meet_message(held, backlog, count)
            held.await_late_lines()
            write = _held_write(held, backlog, number, count)
            return replace(stop, moment=Moment.AT_WRITE, write=write, uncommitted_s=uncommitted_s)
        except MissedWorkError as error:
            held.release()
            if isinstance(error, BypassError):
                return replace(stop, moment=Moment.UNHELD, obstacle=EARLY_LINES)
            if not backlog.is_producer:
                break
    if held is not None and not held.has_met_write and consumer.is_consumer and backlog.await_keys(1):
        return replace(stop, moment=Moment.UNHELD, obstacle=NO_WRITE)
    return replace(stop, is_standby=backlog.is_standby)


def _watch_work(backlog: ConsumerBacklog, *, has_written: bool) -> list[Work]:
    """Watch a few messages go through, and return what may be the work on them; nothing if none comes.

    If that seems to be only the line, the watch goes on to a message that was sent during it, since the lines may be
    older, or all of one batch. It is never the line if the consumer ``has_written`` other work at an earlier stop.
    """
    consumer = backlog.program
    backlog.await_catching_up()
    consumer.order_writes(Watch())
    began_ns = time.monotonic_ns()
    work = _watched_work(backlog, began_ns) if backlog.await_keys(WATCHED_KEYS) else []
    if work and work[0].is_line and consumer.is_consumer:
        backlog.await_keys(WATCHED_KEYS // 2)
        backlog.wait_until(lambda: backlog.has_handled_one_since(began_ns) or not backlog.is_sending(), HOLD_S)
        work = _watched_work(backlog, began_ns)
    consumer.order_writes(Release())
    return [one for one in work if not (has_written and one.is_line)]


def _watched_work(backlog: ConsumerBacklog, began_ns: int) -> list[Work]:
    consumer = backlog.program
    watched = consumer.order_writes(Report()).state.watched
    handlings = backlog.handlings_since(began_ns)
    sends = sum(len(one.times_ns) for one in watched if one.destination.sink is Sink.CLUSTER)
    own_sends = len(handlings) * backlog.is_producer  # or fewer, if it sends batches or by a script
    may_send = 2 * sends > 3 * own_sends or (sends > 0 and backlog.has_other_topics())
    if consumer.is_consumer and consumer.has_handled_rows:
        return [work_of_rows(may_send=may_send)]
    return possible_work(watched, handlings, consumer.handled_texts(WATCHED_KEYS), may_send=may_send)


def _hold_first_write(held: HeldConsumer, backlog: ConsumerBacklog, count: int) -> float:
    """Hold the first write for a message until the consumer's timers have had their turn. Return for how long the lab
    has waited in vain for a commit, or 0."""
    held.hold_next_message()
    if held.commits_within(SETTLE_S) or _outlasts_timer(held, backlog, count, HOLD_S):
        return 0.0
    held.release()
    backlog.await_keys(1)
    interval_s = None if backlog.await_commit() is None or not backlog.await_keys(1) else backlog.await_commit()
    held.hold_next_message()
    if not held.commits_within(SETTLE_S) and interval_s is not None and interval_s + SETTLE_S > HOLD_S:
        _outlasts_timer(held, backlog, count, interval_s + 2 * SETTLE_S)
    return backlog.commit_patience_s if interval_s is None and backlog.is_sending() else 0.0


def _outlasts_timer(held: HeldConsumer, backlog: ConsumerBacklog, count: int, hold_s: float) -> bool:
    """Hold a message of the backlog for so long, or until a timer has committed the one before. Return whether
    the consumer has made a commit by the end, or the brokers cannot tell.

    One message passes first, so that the consumer fetches the backlog, and may commit past a message that stays held.
    One passes afterwards, since a timer in the held thread fires only then.
    """
    may_pass = held.pass_message(count)
    newest = backlog.newest_key()
    if held.commits_within(SETTLE_S):
        return True
    has_timer = backlog.is_uncommitted(newest)
    if held.commits_within(hold_s - SETTLE_S, lambda: has_timer and not backlog.is_uncommitted(newest)):
        return True
    for _ in range(2 * may_pass):  # the second one leaves a handled message uncommitted, so that it comes again
        if backlog.waiting() < 2 or not held.pass_message(count):
            break
        has_timer = backlog.is_uncommitted(backlog.newest_key())
        if held.commits_within(SETTLE_S):
            return True
        if not has_timer or backlog.is_uncommitted(backlog.newest_key()):
            break
    return not backlog.is_uncommitted(newest)


def _hold_later_write(held: HeldConsumer, backlog: ConsumerBacklog, number: int, count: int) -> None:
    """Hold the write with this number for a message. The first may have followed the line of the message before, so a
    timer gets its turn again at the last."""
    held.hold_next_message()
    held.pass_message(count)  # the hold may have begun in a message whose key the producer had not printed yet
    held.pass_writes(number - 1)
    has_timer = number == count and backlog.is_uncommitted(backlog.newest_key())
    held.commits_within(HOLD_S if has_timer else SETTLE_S)


def _hold_last_write(held: HeldConsumer, count: int) -> None:
    """Hold the last write for a message that directly follows another, so that its connection has not been idle."""
    held.hold_next_message()
    held.commits_within(SETTLE_S)  # further messages arrive meanwhile
    held.pass_message(count)
    held.pass_writes(count - 1)


def _hold_in_backlog(held: HeldConsumer, backlog: ConsumerBacklog, count: int) -> None:
    """Hold the first write for a message, while the consumer has fetched further ones."""
    held.hold_next_message()
    backlog.wait_until(lambda: backlog.waiting() >= WATCHED_KEYS or not backlog.is_sending(), HOLD_S)
    if not backlog.is_producer:  # which sends nothing while it is held
        backlog.wait_until(
            lambda: backlog.waiting() >= SHORTEST_BACKLOG or not backlog.is_sending(), backlog.patience_s
        )
    for _ in range(WATCHED_KEYS // 2):
        if backlog.waiting() < 2 or not held.pass_message(count):
            break
        if (in_hand := backlog.standing().in_hand()) is None or in_hand > 1:
            break
    held.commits_within(SETTLE_S)


def _meet_message(held: HeldConsumer, backlog: ConsumerBacklog, count: int) -> None:
    """Make sure that a message waits for the held consumer. Raises MissedWorkError.

    A program that is also the producer may be held in a write for its sending. So its writes pass one by one, until it
    has committed an unhandled message, or has had the time to handle a few.
    """
    for step in range(6 * count + 1 if backlog.is_producer else 0):
        if (backlog.given_up() and held.commits_within(SETTLE_S)) or (step > 2 * count and backlog.waiting()):
            break
        held.pass_writes(1, follows_newest=step <= 4 * count)
        time.sleep(POLL_S)
    if not (backlog.waiting() or (held.has_met_message and not backlog.is_producer)):
        raise MissedWorkError


def _held_write(held: HeldConsumer, backlog: ConsumerBacklog, number: int, count: int) -> HeldWrite:
    sink, name = held.destination
    if held.work.is_line:
        name = "its output"
    elif sink is not Sink.CLUSTER:
        name = name.removeprefix(f"{Path.cwd()}/").removesuffix("-wal").removesuffix("-journal")  # SQLite's own files
    else:
        name = "the cluster"
    return HeldWrite(
        destination=name,
        number=number,
        count=count,
        is_line=held.work.is_line,
        committed=(committed := tuple(backlog.given_up())),
        is_unwritten=held.has_written_nothing_for(committed, number),
    )
