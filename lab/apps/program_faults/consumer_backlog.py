"""Tracks which messages wait for a user's consumer and which it has committed, while `lab try` prepares to stop it."""

import time
from collections import Counter
from collections.abc import Callable, Collection, Mapping
from typing import Final

from checkers.programs.groups import Share, group_of_victims
from checkers.programs.handling import unhandled_keys
from checkers.programs.keys import is_among, possible_keys, printing_times_by_key
from lab.apps.program_faults.consumer_work import Handling
from lab.apps.programs.program import Program
from lab.apps.programs.progress import Progress, Standing

POLL_S: Final = 0.02
CATCH_UP_S: Final = 5
LONGEST_INTERVAL_S: Final = 65.0
"""The lab waits for a commit at least so long, since some libraries commit once a minute."""
STANDBY_S: Final = 3.0
"""A consumer that has had no key since its start is a standby if another member works for so long."""


class ConsumerBacklog:
    """A consumer's ``program`` before one of its stops. It gets ``patience_s`` to handle a key. Of a program that
    reports no keys, only the acknowledged ones are known."""

    def __init__(self, progress: Progress, program: Program, patience_s: float) -> None:
        self._progress = progress
        self.program = program
        self.patience_s = patience_s
        self.commit_patience_s = max(patience_s, LONGEST_INTERVAL_S)
        self.is_standby = False
        self._read = Counter[tuple[str, bool]]()
        self._handled: set[str] = set()
        self._open: dict[str, int] = {}  # the unhandled keys, with the times of their acknowledgement
        self._is_behind = False  # it has failed to catch up, so that is not tried again
        self._paused: list[Program] = []
        self.is_producer = program in progress.producers
        memberships = progress.cluster.recording.ask_groups(progress.topic, progress.consumers).memberships
        self._members = group_of_victims([program.name], progress.consumers, memberships)[1]
        times_ns = progress.acknowledged_ns()
        missing = set(unhandled_keys(times_ns, self._members))
        newest_ns = max((t_ns for text, t_ns in times_ns.items() if text not in missing), default=0)
        self._passed = set(printing_times_by_key({text: 0 for text in missing if times_ns[text] < newest_ns}))
        """Keys that the group has left out before, by its filter or until their redelivery."""

    def pause_others(self) -> None:
        """Freeze the other consumers. They would take the backlog, or give up on a lock that the held one has."""
        others = (one for one in self._progress.consumers if one is not self.program)
        self._paused += [one for one in others if not one.is_producer and one.set_paused(is_paused=True)]

    def resume_others(self) -> bool:
        """Undo `pause_others`, and return whether any was paused."""
        paused, self._paused = self._paused, []
        for program in paused:
            program.set_paused(is_paused=False)
        return bool(paused)

    def await_keys(self, count: int) -> bool:
        """Wait until the consumer has handled so many further keys, and return whether it has handled any."""
        consumer = self.program
        began_ns = time.monotonic_ns()

        def keys() -> int:
            return len(consumer.handled_ns if consumer.is_consumer else self._progress.acknowledged_ns())

        def is_standby() -> bool:
            latest_ns = max((t_ns for member in self._members for t_ns in member.handled_ns[-1:]), default=0)
            return (
                consumer.is_consumer and not consumer.has_handled_since_start and latest_ns > began_ns + STANDBY_S * 1e9
            )

        before = keys()
        self.wait_until(lambda: keys() >= before + count or is_standby(), self.patience_s)
        self.is_standby = is_standby()
        return keys() > before or not consumer.is_consumer

    def handlings_since(self, since_ns: int) -> list[Handling]:
        """Return the times of the keys that the consumer has first handled after a moment."""
        acknowledged_ns = printing_times_by_key(self._progress.acknowledged_ns())
        handled_ns = printing_times_by_key(self.program.handled_times if self.program.is_consumer else {})
        return [
            Handling(key, acknowledged_ns.get(key, t_ns), t_ns) for key, t_ns in handled_ns.items() if t_ns > since_ns
        ]

    def has_handled_one_since(self, since_ns: int) -> bool:
        """Return whether the consumer has handled a key that was acknowledged after a moment."""
        is_active = max(self.program.handled_ns[-1:], default=0) > since_ns
        return is_active and any(one.acknowledged_ns > since_ns for one in self.handlings_since(since_ns))

    def is_any_acknowledged_since(self, keys: Collection[str], since_ns: int) -> bool:
        """Return whether one of these keys was acknowledged after a moment."""
        times_ns = printing_times_by_key(self._progress.acknowledged_ns())
        return any(times_ns.get(key, 0) > since_ns for key in keys)

    def await_handled_until(self, until_ns: int, timeout_s: float) -> bool:
        """Wait until the group has handled the keys that were acknowledged before a moment; return whether it has."""
        return self.program.is_consumer and self.wait_until(lambda: not self.waiting(until_ns), timeout_s)

    def await_catching_up(self) -> bool:
        """Wait a few seconds for the end of a backlog, as long as it shrinks and further messages will follow. Return
        whether it has ended, or is so short that only the lines may be late."""
        for _ in range(CATCH_UP_S if self.is_sending() and self.program.is_consumer and not self._is_behind else 0):
            before = self.waiting()
            began_ns = time.monotonic_ns()
            if self.wait_until(lambda: not self.waiting(), 1.0) or not self.waiting(began_ns):
                return True
            if self.waiting() >= before:
                break
        self._is_behind = True
        return False

    def await_commit(self) -> float | None:
        """Wait until the newest handled key is committed, and return how long that took; None if it was not in time."""
        began_s = time.monotonic()
        newest = self.newest_key()
        while self.is_uncommitted(newest):
            if time.monotonic() >= began_s + self.commit_patience_s:
                return None
            time.sleep(10 * POLL_S)
        return time.monotonic() - began_s

    def newest_key(self) -> list[str]:
        """Return the key that the consumer has handled last, if there is one."""
        return list(self.program.handled_times)[-1:] if self.program.is_consumer else []

    def is_uncommitted(self, keys: list[str]) -> bool:
        """Return whether the group's positions prove that it would get one of these keys again."""
        return bool(keys) and (standing := self.standing()).is_certain and bool(standing.uncommitted(keys))

    def has_uncommitted_key(self) -> bool:
        """Return whether the brokers show that a handled message is not committed, and so comes again after a crash."""
        standing = self.standing()
        if standing.stored is None:
            return sum(group.unacknowledged for group in standing.groups) > self.waiting()
        return bool(standing.uncommitted(self.newest_key()))

    def standing(self) -> Standing:
        """Ask the brokers, and return the standing of the consumer's group."""
        own = (one for one in self._progress.standings() if self.program in one.share.consumers)
        return next(own, Standing(Share([self.program], []), (), None))

    def given_up(self) -> list[str]:
        """Return the keys that the group has committed, and has not handled."""
        return self.standing().given_up(self._passed) if self.program.is_consumer else []

    def waiting(self, until_ns: float = float("inf")) -> int:
        """Return how many keys, or batches of them, the group has yet to handle of those acknowledged by a moment."""
        for program in self._members:
            self._handled.update(possible_keys(self._unread(program, program.handled_times)))
        for program in self._progress.producers:
            new = self._unread(program, program.times)
            self._open |= {text: program.times[text] for text in new if text not in self._passed}
        self._open = {text: t_ns for text, t_ns in self._open.items() if not is_among(text, self._handled)}
        return sum(t_ns <= until_ns for t_ns in self._open.values())

    def _unread(self, program: Program, times_ns: Mapping[str, int]) -> list[str]:
        """Return the keys that one of a program's records has got since the last call, since waits ask often."""
        record = program.name, times_ns is program.times
        texts = list(times_ns)[self._read[record] :]
        self._read[record] += len(texts)
        return texts

    def has_other_topics(self) -> bool:
        """Return whether the cluster has a further topic of the application, to which a consumer may send."""
        cluster = self._progress.cluster
        return any(name != cluster.plan.load.topic for name in cluster.messages(self._progress.topic).other_topics())

    def is_sending(self) -> bool:
        """Return whether a producer still runs."""
        return not all(producer.ended for producer in self._progress.producers)

    def may_get_work(self) -> bool:
        """Return whether the consumer runs, and a key waits for it or may follow."""
        return not self.program.ended and (self.is_sending() or (self.program.is_consumer and self.waiting() > 0))

    def wait_until(self, holds: Callable[[], object], timeout_s: float) -> bool:
        """Wait until something holds, and return whether it does. The wait ends when the consumer can get no work."""
        deadline = time.monotonic() + timeout_s
        while not holds():
            if time.monotonic() >= deadline or not self.may_get_work():
                return False
            time.sleep(POLL_S)
        return True
