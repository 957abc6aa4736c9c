"""What the lab knows of a consumer while it prepares a stop: which keys wait for it, and which it has committed."""

import time
from collections.abc import Callable
from typing import Final

from checkers.programs.groups import Share, group_of_victims
from checkers.programs.handling import unhandled_keys
from checkers.programs.keys import printing_times_by_key
from lab.apps.programs.program import Program
from lab.apps.programs.progress import Progress, Standing

POLL_S: Final = 0.02
HOLD_S: Final = 6.5
"""A hold outlasts the usual commit interval of five seconds."""
SETTLE_S: Final = 0.15
"""In this time the lab reads the last lines, and a commit that was sent reaches the brokers."""
LATE_COMMIT_S: Final = 1.5
"""Brokers on a busy machine can take so long to show a commit."""
LOGGING_S: Final = 0.25
"""A correct consumer prints a key at most so long after its commit."""
WORK_S: Final = 0.008
"""A shorter silence between two keys may be the wait for the answer to a commit."""
RUN_S: Final = 0.1
ROUNDS: Final = 8
BACKLOG_S: Final = 2.0
INTO_BACKLOG: Final = 5
"""After so many of a backlog's keys, a consumer is usually in the middle of a batch."""
FREEZES_AFTER_COMMIT: Final = 5
"""A crash between a commit and its line follows only when so many freezes have found the consumer there. A correct
consumer is there only by chance, as when the answer is slow; a careless one is there regularly."""
LONGEST_FREEZE_S: Final = 4.0
"""A longer one could end the consumer's session."""
STEPS_S: Final = 12.0
STANDBY_S: Final = 3.0


class WatchedConsumer:
    """A consumer's ``program`` before one of its stops. It gets ``patience_s`` to print a key."""

    def __init__(self, progress: Progress, program: Program, patience_s: float) -> None:
        self.progress = progress
        self.program = program
        self.patience_s = patience_s
        self.uncommitted_s = 0.0  # see `ConsumerStop`
        self.is_work_missed = False  # see `Moment.MISSED`
        memberships = progress.cluster.recording.ask_groups(progress.topic, progress.consumers).memberships
        self.members = group_of_victims([program.name], progress.consumers, memberships)[1]
        times_ns = progress.acknowledged_ns()
        missing = set(unhandled_keys(times_ns, self.members))
        newest_ns = max((t_ns for text, t_ns in times_ns.items() if text not in missing), default=0)
        self.passed = set(printing_times_by_key({text: 0 for text in missing if times_ns[text] < newest_ns}))
        """Keys that the group has left out before, perhaps by its filter."""
        self._first_backlog = self.waiting()

    def has_uncommitted_key(self) -> bool:
        """Return whether the brokers show that a handled message is not committed, and so comes again after a crash."""
        standing = self.standing()
        if standing.stored is None:
            return sum(group.unacknowledged for group in standing.groups) > self.waiting()
        return bool(standing.uncommitted(self.program.handled[-1:]))

    def holds_next_line(self) -> bool:
        """Let a waiting line through, and return whether the consumer then comes to wait in the write of a key."""
        return self.program.hold_output(passes_line=True) or self.wait_until(self.program.hold_output, self.patience_s)

    def is_working(self) -> bool:
        """Wait for a further key of the consumer. One that has had none since its start, while its group goes on, is a
        standby."""
        consumer = self.program
        consumer.run_for(None)
        began_ns = time.monotonic_ns()

        def has_worked(program: Program, after_s: float = 0.0) -> bool:
            return max(program.handled_ns[-1:], default=0) > began_ns + after_s * 1e9

        def is_standby() -> bool:
            return not consumer.has_handled_since_start and any(has_worked(one, STANDBY_S) for one in self.members)

        self.wait_until(lambda: has_worked(consumer) or is_standby(), self.patience_s)
        return has_worked(consumer)

    def standing(self) -> Standing:
        """Ask the brokers, and return the standing of the consumer's group."""
        own = (one for one in self.progress.standings() if self.program in one.share.consumers)
        return next(own, Standing(Share([self.program], []), (), None))

    def given_up(self) -> list[str]:
        """Return the keys that the group has committed, and has not handled."""
        return self.standing().given_up(self.passed)

    def stays_before_commit(self) -> bool:
        """Keep the frozen consumer so, and return whether the brokers then still show no commit without its key."""
        time.sleep(LATE_COMMIT_S)
        return not self.given_up()

    def waiting(self) -> int:
        """Return how many acknowledged keys, or batches of them, the consumer's group has yet to handle."""
        texts = [text for text in self.progress.acknowledged_ns() if text not in self.passed]
        return len(unhandled_keys(texts, self.members))

    def is_sending(self) -> bool:
        return not all(producer.ended for producer in self.progress.producers)

    def is_running_out(self) -> bool:
        """Return whether the search has used up a third of a backlog that no producer fills again."""
        return not self.is_sending() and self.waiting() < self._first_backlog * 2 / 3

    def may_get_work(self) -> bool:
        return not self.program.ended and (self.is_sending() or self.waiting() > 0)

    def wait_until(self, holds: Callable[[], object], timeout_s: float) -> bool:
        """Wait until something holds, and return whether it does. The wait ends when the consumer can get no work."""
        deadline = time.monotonic() + timeout_s
        while not holds():
            if time.monotonic() >= deadline or not self.may_get_work():
                return False
            time.sleep(POLL_S)
        return True
