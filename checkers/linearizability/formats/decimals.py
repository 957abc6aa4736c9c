"""Parses the decimal numbers of a history file without rounding: as an integer or float if exact, else as text."""

import math
from decimal import Decimal, InvalidOperation
from typing import Final

DIGITS_MAX: Final = 4000
"""Longer numbers are refused: turning them into integers takes quadratic time."""


def decimal(text: str) -> float | int | str:
    """Return the number of a decimal text. Raises ValueError for a number that is too large or too long.

    Two texts give equal values iff they are the same number: 1.0 is 1. A number that no float holds becomes a text that
    ends with M, as EDN writes such numbers, so that it differs from a string of the same digits.
    """
    number = float(text)
    if not math.isfinite(number):
        raise ValueError(f"the number {text[:40]} is too large")
    if len(text) > DIGITS_MAX:
        raise ValueError(f"a number of {len(text)} digits")
    if len(text) < 16 and 1e-300 < abs(number) < 2**53:  # here every decimal of 15 digits has a float of its own
        return int(number) if number.is_integer() else number
    try:
        exact = Decimal(text)
    except InvalidOperation:
        raise ValueError(f"the exponent of the number {text[:40]} is too long") from None
    if exact and not number:
        raise ValueError(f"the number {text[:40]} is too close to 0")
    if exact == exact.to_integral_value():
        return int(exact)
    return number if exact == Decimal(repr(number)) else f"{exact:f}".rstrip("0") + "M"
