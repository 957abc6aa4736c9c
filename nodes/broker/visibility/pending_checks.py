"""Tracks the transaction check-backs that a broker has sent to one producer and that have no answer yet. Pure.

A check-back may wait in a socket, in a proxy or in the producer's own queue, and none of them reports that. Some
clients also send no answer when they do not know the outcome. But a producer works through its check-backs in order, so
its answers show how far it has come: a check-back is still on its way as long as the producer answers earlier ones.
"""

from collections import OrderedDict
from collections.abc import Hashable, Iterator
from typing import NamedTuple

__all__ = ["PendingChecks"]


_PATIENCE_MAX_S = 10.0
"""How long the next answer of a slow producer is awaited at most, unless the check interval is longer."""


class _Sent(NamedTuple):
    at_s: float
    size: int


class PendingChecks[Key: Hashable]:
    """The unanswered check-backs of one producer, each named by a key. Times are those of the event loop."""

    def __init__(self) -> None:
        self.queued_bytes = 0
        self._queued: OrderedDict[Key, _Sent] = OrderedDict()
        """Those that the producer may not have reached yet, the oldest first."""
        self._reached_s: dict[Key, float] = {}
        """The others, each with the time at which the producer answered a later one."""
        self._answered_s = float("-inf")
        self._pause_s = 0.0
        """The longest time that the producer has taken from one answer to the next."""
        self._pause_began_s: float | None = None

    def __len__(self) -> int:
        return len(self._queued) + len(self._reached_s)

    def __contains__(self, key: Key) -> bool:
        return key in self._queued or key in self._reached_s

    def __iter__(self) -> Iterator[Key]:
        yield from self._reached_s
        yield from self._queued

    @property
    def queued(self) -> int:
        """Number of check-backs that the producer may not have reached yet."""
        return len(self._queued)

    def silence_s(self, now_s: float) -> float:
        """Return for how long the producer has had check-backs and answered none."""
        return 0.0 if self._pause_began_s is None else now_s - self._pause_began_s

    def add(self, key: Key, size: int, now_s: float) -> None:
        """Note that a check-back of `size` bytes was sent. No other one with this key may be pending."""
        self._queued[key] = _Sent(now_s, size)
        self.queued_bytes += size
        if self._pause_began_s is None:
            self._pause_began_s = now_s

    def discard(self, key: Key) -> None:
        """Forget a check-back, if it is pending."""
        self._reached_s.pop(key, None)
        if (sent := self._queued.pop(key, None)) is not None:
            self.queued_bytes -= sent.size

    def expire(self, key: Key) -> None:
        """Forget a check-back whose answer has not come in time, and no longer take the producer for a slow one."""
        if key in self._queued:
            self._pause_s = 0.0
        self.discard(key)

    def ended(self, key: Key, now_s: float, *, is_answer: bool) -> None:
        """Note that the producer has said something about a transaction, whose check-back need not be pending.

        `is_answer` is true if it has marked that as the answer to a check-back. Some clients never do, so the end of
        the transaction that was asked about first counts as an answer, too.
        """
        if is_answer or key == next(iter(self._queued), None):
            while key in self._queued:
                earlier = next(iter(self._queued))
                self.discard(earlier)
                self._reached_s[earlier] = now_s
            self._pause_s = max(self._pause_s, self.silence_s(now_s))
            self._answered_s = self._pause_began_s = now_s
        self.discard(key)
        if not self._queued:
            self._pause_s = 0.0
            self._pause_began_s = None

    def deadline_s(self, key: Key, wait_s: float) -> float:
        """Return when a pending check-back counts as unanswered, if a producer has `wait_s` once it has reached it."""
        if key in self._reached_s:
            return self._reached_s[key] + wait_s
        patience_s = max(wait_s, min(2 * self._pause_s, _PATIENCE_MAX_S))
        return max(self._queued[key].at_s + wait_s, self._answered_s + patience_s)

    def is_behind_others(self, key: Key, now_s: float, wait_s: float) -> bool:
        """Tell whether the producer has answered earlier check-backs since this one was sent, and still does so."""
        sent = self._queued.get(key)
        return sent is not None and sent.at_s < self._answered_s and now_s < self.deadline_s(key, wait_s)
