"""A queue's offset range and message count at one instant, as a broker reports them."""

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class Extent:
    """What one partition holds at one instant. A field is None if the system does not tell."""

    first: int | None = None  # the position of the oldest message; `end` if there is none
    end: int | None = None  # one more than the last position that was used
    count: int | None = None  # the number of messages, including delivered ones that await their acknowledgement
    bodies: Sequence[bytes] | None = None  # of those messages; without positions, they decide more than a count
