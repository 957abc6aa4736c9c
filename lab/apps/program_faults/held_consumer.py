"""Blocks one write of a user's consumer, such as to its database, while its offset commits and output go through."""

import math
import time
from collections.abc import Callable, Collection
from statistics import median_low
from typing import Final

from lab.apps.program_faults.consumer_backlog import ConsumerBacklog
from lab.apps.program_faults.consumer_work import Work
from nemesis.timing.write_orders import Destination, PassOne, Release, Report, WriteOrder

POLL_S: Final = 0.25
HOLD_S: Final = 6.5
"""A long hold outlasts the usual commit interval of five seconds."""
SETTLE_S: Final = 1.5
"""In this time a commit that was sent reaches the brokers, and a key that is due is printed."""
SAMPLES: Final = 3
"""The writes for so many messages are counted, since those for one may include a checkpoint. So often a hold is begun
anew if it has come in the middle of a message."""


class MissedWorkError(Exception):
    """The consumer has no work now, or the held writes are not its work."""


class BypassError(MissedWorkError):
    """The consumer prints keys without waiting for the held writes."""


class HeldConsumer:
    """The consumer of a ``backlog``, whose ``work`` is held. All methods but `release` raise MissedWorkError."""

    def __init__(self, backlog: ConsumerBacklog, work: Work) -> None:
        self._backlog = backlog
        self._program = backlog.program
        self.work = work
        self._needs_lines = self._program.is_consumer and not (work.is_line or self._program.has_handled_rows)
        """Whether a message may be done although its key is not known yet. A stop at that moment would be unfair."""
        self._is_settled = False
        """Whether all messages are handled that may have had a write."""
        self.has_met_write = False
        self.has_met_message = False
        """Whether a key has waited during the hold. Another member may have taken it over since."""
        self._order(Report())

    @property
    def _passed_ns(self) -> int:
        """When a write of its work has last passed, at the latest."""
        return self._writes.state.passed_ns

    @property
    def destination(self) -> Destination:
        """Where the newest held write goes."""
        self._await_write()
        return self._writes.state.held[-1]

    def count_writes(self) -> int:
        """Return how many writes the consumer makes for one message; 1 for batches, and if its keys are unknown."""
        if not self._program.is_consumer:
            return 1
        self._begin()
        self._backlog.pause_others()
        self._pass_until_key()
        return median_low(self._pass_until_key() for _ in range(SAMPLES))

    def hold_next_message(self) -> None:
        """Hold the consumer before the first write for a message, after it has handled all earlier ones if it can.

        A consumer that has several messages in work may block in the held write before it has printed a finished one.
        So the hold begins when it has caught up. If it never does, it is held after a key.
        """
        for _ in range(SAMPLES):
            self.release()
            has_caught_up = self._backlog.await_catching_up()
            self._begin()
            self._program.refresh_handled()
            wait_s = SETTLE_S if has_caught_up else 0
            self._is_settled = self.work.is_line or self._backlog.await_handled_until(self._passed_ns, wait_s)
            if self._is_settled or not has_caught_up:
                break
        self._backlog.pause_others()
        if self._program.is_consumer and not self._is_settled:
            self._pass_until_key()

    def pass_writes(self, count: int, *, follows_newest: bool = True) -> None:
        """Let so many writes pass, and hold the next. Unless it ``follows_newest``, all threads get their turn."""
        for _ in range(count):
            self._order(PassOne(follows_newest), POLL_S)
            self._await_write()

    def pass_message(self, writes: int) -> bool:
        """Let the writes for one message pass, which are at most so many. If its line does not follow, hold a later
        message anew and return False."""
        lines = self._key_lines()
        for _ in range(writes):
            self.pass_writes(1)
            if self._key_lines() > lines:
                return True
        if not self._needs_lines or self._backlog.wait_until(lambda: self._key_lines() > lines, SETTLE_S):
            return True
        self.hold_next_message()
        return False

    def commits_within(self, seconds: float, is_over: Callable[[], bool] = lambda: False) -> bool:
        """Keep the consumer held for so long or until that ``is_over``, and until its lines have ended. Return True as
        soon as the brokers show that it has committed a message which it has not handled."""
        began_s = last_line_s = time.monotonic()
        lines = self._key_lines()
        while True:
            time.sleep(POLL_S)
            self._refuse_bypass()
            self.has_met_message = self.has_met_message or self._backlog.waiting() > 0
            now_s = time.monotonic()
            if lines != (lines := self._key_lines()) and not self._program.has_handled_rows:
                last_line_s = now_s
            if last_line_s > began_s + HOLD_S:
                raise BypassError
            if now_s >= last_line_s + min(seconds, SETTLE_S):
                ends = now_s >= began_s + seconds or is_over()
                if self._backlog.given_up():
                    return True
                if ends:
                    return False

    def await_late_lines(self) -> None:
        """Give the lines of finished messages a long time, unless they are known to have come."""
        if self._needs_lines and not self._is_settled:
            self._backlog.await_handled_until(self._passed_ns, HOLD_S - (time.monotonic_ns() - self._passed_ns) / 1e9)

    def has_written_nothing_for(self, keys: Collection[str], number: int) -> bool:
        """Return whether one of these unhandled keys has certainly had no write. ``number`` is that of the held one."""
        is_sent_since = self._backlog.is_any_acknowledged_since(keys, self._passed_ns + round(SETTLE_S * 1e9))
        return bool(keys) and (is_sent_since or (self._is_settled and number == 1))

    def release(self) -> None:
        """Let all consumers work freely."""
        self._order(Release())
        self._backlog.resume_others()

    def _begin(self) -> None:
        self._order(self.work.hold, POLL_S)
        self._await_write()

    def _pass_until_key(self) -> int:
        """Let writes pass until the consumer has handled a key, and return how many there were for each key."""
        deadline = time.monotonic() + self._backlog.patience_s
        before = self._key_lines()
        writes = 0
        while (lines := self._key_lines()) == before:
            if time.monotonic() >= deadline:
                raise MissedWorkError
            self.pass_writes(1, follows_newest=False)
            writes += 1
        return max(1, math.ceil(writes / (lines - before)))

    def _key_lines(self) -> int:
        """Return how many lines or rows with keys the consumer has by now."""
        if self._program.is_consumer and self._program.has_handled_rows:
            self._program.refresh_handled()
            return len(self._program.handled_ns)
        self._order(Report())
        return self._writes.key_lines

    def _await_write(self) -> None:
        """Wait until a write is held. Paused consumers go on if that takes long, since one may have a lock."""
        began_s = time.monotonic()
        has_resumed = False
        while not self._writes.state.held:
            self._refuse_bypass()
            if time.monotonic() >= began_s + self._backlog.patience_s or not self._backlog.may_get_work():
                raise MissedWorkError
            if time.monotonic() >= began_s + SETTLE_S:
                has_resumed |= self._backlog.resume_others()
            self._order(Report(), POLL_S)
        if has_resumed:
            self._backlog.pause_others()
        self.has_met_write = True

    def _refuse_bypass(self) -> None:
        """Raise BypassError if the consumer has handled a message that was sent after its last write. Its rows may
        be those of another member."""
        if self._needs_lines and self._backlog.has_handled_one_since(self._passed_ns + round(SETTLE_S * 1e9)):
            raise BypassError

    def _order(self, order: WriteOrder, wait_s: float = 0.0) -> None:
        self._writes = self._program.order_writes(order, wait_s)
