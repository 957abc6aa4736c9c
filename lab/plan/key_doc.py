"""Attaches a description and an example to a key of a test plan, for the manual, `lab new` and error messages."""

from collections.abc import Sequence
from typing import Any

from msgspec import Meta

from lab.plan.duration import Duration

Setting = str | int | float | bool


def key_doc(
    text: str,
    example: Any,
    *,
    words: Sequence[str] = (),
    least: Duration | None = None,
    most: Duration | None = None,
    without: str = "",
) -> Meta:
    """Return the documentation of a key, which the reference, new plans and messages use.

    ``words`` are all values that the key may have. ``least`` and ``most`` are the limits of a duration. ``without``
    says what applies if the key is left out, if that depends on more than its default.
    """
    bounds = {"words": tuple(words), "least": least, "most": most, "without": without}
    return Meta(description=text, examples=[example], extra=bounds)
