"""Bugs that a plan can switch on in the lab's own clients, to test that the checkers notice them.

Each one records something that was not observed, or leaves out a required step.
"""

from enum import StrEnum
from typing import Final

OVERLOOKED_OFFSET: Final = 10
"""The offset in each queue of the message that an overlooking consumer never handles."""
FLAWED_EVERY: Final = 4
"""The flaws of transactors act on one in so many transactions."""
TIMER_EXCESS_S: Final = 5
"""How much later than planned a producer with the flaw `late-timer` sets its timers."""


class ClientFlaw(StrEnum):
    """One planted flaw. All are off unless a plan names them."""

    TIMEOUT_AS_FAILURE = "timeout-as-failure"
    """A send without an answer is recorded as one that did not happen."""
    OVERLOOK = "overlook"
    """A push consumer reports one message of each queue as handled without calling its handler."""
    CONTRARY_CHECK_BACK = "contrary-check-back"
    """A producer answers check-backs with the opposite of its decision."""
    COMMIT_BEFORE_HANDLING = "commit-before-handling"
    """A pull consumer commits the offset behind the messages that it has pulled, and then handles them."""
    COMMIT_AT_END = "commit-at-end"
    """A pull consumer commits nothing until the load has ended."""
    LATE_TIMER = "late-timer"
    """A producer sets each timer five seconds later than it records."""
    ABORT_FOR_COMMIT = "abort-for-commit"
    """A transactor aborts a transaction that it records as committed."""
    COMMIT_FOR_ABORT = "commit-for-abort"
    """A transactor commits the transactions that it records as aborted."""
    COMMIT_HALF = "commit-half"
    """A transactor commits the first message of a transaction alone, and records an unknown outcome."""
    FORGET_PROGRESS = "forget-progress"
    """A stage of a pipeline commits its outputs without its progress, and starts anew."""
    SKIP_INPUT = "skip-input"
    """A stage of a pipeline goes past an input without processing it."""
    CONCURRENT_LISTENER = "concurrent-listener"
    """A push consumer of ordered messages has a concurrent listener, so later messages overtake one that it retries."""
