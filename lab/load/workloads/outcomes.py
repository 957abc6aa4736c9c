"""Classifies an operation as ok, fail (it certainly did not happen) or info (unknown), and rates acknowledgements.

The strength of an acknowledgement follows from what the configuration *guarantees*, never from what usually happens.
"""

from dataclasses import dataclass, field
from typing import Any, Final

from lab.recording.event import fault_text

TIMEOUT: Final = "TIMEOUT"
"""The code of an error that stands for no answer in time."""


@dataclass(frozen=True, slots=True)
class Guarantee:
    """What a broker's configuration guarantees before it acknowledges; ``copies`` includes the leader's own."""

    copies: int = 1
    flushed: bool = False

    @property
    def level(self) -> str:
        """The field ``ack`` of an acknowledged send in the history."""
        return "replicated" if self.copies >= 2 else "local"


@dataclass(frozen=True, slots=True)
class Completion:
    """How an operation ended: the type of the event, and its extra fields."""

    kind: str  # ok, fail, info
    extras: dict[str, Any] = field(default_factory=dict)
    is_refusal: bool = False
    """Whether a server has answered with the error in ``extras``. That alone does not make the outcome certain."""

    @property
    def unknown(self) -> bool:
        """Whether the outcome is unknown, so that the client process must be retired."""
        return self.kind == "info"


@dataclass(frozen=True, slots=True)
class Refusals:
    """The sends of one worker that a server has answered with an error."""

    count: int = 0
    unknown: int = 0  # so many of them may be stored all the same
    last_answer: str = ""

    def including(self, completion: Completion) -> Refusals:
        """Return the counts with one more refused send."""
        return Refusals(self.count + 1, self.unknown + completion.unknown, completion.extras["error"]["text"])


def broken(error: BaseException, phase: str) -> Completion:
    """Return the completion for an unexpected exception: unknown, with the exception's text."""
    if isinstance(error, TimeoutError):
        return Completion("info", {"error": fault_text(TIMEOUT, phase, "the client library did not answer")})
    return Completion("info", {"error": fault_text(type(error).__name__, phase, str(error))})
