"""Tells a server's error response from a timeout or a lost connection, for the exceptions of any client library.

Many libraries derive their timeouts and connection errors from none of Python's, so the names of the classes count.
"""

from collections.abc import Sequence
from typing import Final

from lab.load.workloads.outcomes import TIMEOUT
from lab.systems.system_files.api import NotStored

_TIMEOUT_WORDS: Final = ("Timeout", "TimedOut")
_CONNECTION_WORDS: Final = ("Connect", "Disconnect")


def error_code(error: BaseException) -> str:
    """Return the code of an exception in the history: the same for all timeouts, otherwise the name of its class."""
    return TIMEOUT if _has_class_name_with(error, _TIMEOUT_WORDS) else type(error).__name__


def is_answer(error: BaseException) -> bool:
    """Return whether an exception is neither a timeout nor a failure of the connection."""
    return not isinstance(error, OSError | EOFError) and not _has_class_name_with(
        error, (*_TIMEOUT_WORDS, *_CONNECTION_WORDS)
    )


def _has_class_name_with(error: BaseException, words: tuple[str, ...]) -> bool:
    """Return whether the name of an exception's class, or of one of its bases, contains one of the words."""
    return any(word in kind.__name__ for kind in type(error).__mro__ for word in words)


def raise_for_batch(answers: Sequence[object]) -> None:
    """Raise an exception if the answer to any message of a batch is one. It is `NotStored` only if all of them are."""
    errors = [answer for answer in answers if isinstance(answer, BaseException)]
    if uncertain := [error for error in errors if not isinstance(error, NotStored)]:
        raise uncertain[0]
    if errors:
        raise errors[0] if len(errors) == len(answers) else RuntimeError(f"a part of a batch was refused: {errors[0]}")
