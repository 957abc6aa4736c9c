"""Checks that the arguments and results of a workload's operations can be written to the history as JSON."""

import json
from typing import Any, Final

import msgspec

MAX_JSON_BYTES: Final = 1_000_000


def json_copy(value: object) -> Any:
    """Return a copy of a value by a round trip through JSON. Raises ValueError with what is expected instead.

    The standard library encodes it, because msgspec would turn bytes, dates and NaN into other values.
    """
    try:
        text = json.dumps(value, allow_nan=False, separators=(",", ":"))
        if len(text) <= MAX_JSON_BYTES:
            return msgspec.json.decode(text)
    except TypeError, ValueError, RecursionError, msgspec.DecodeError:
        raise ValueError("a JSON value (None, a boolean, number or string, or a list or dict of those)") from None
    raise ValueError(f"a value of at most {MAX_JSON_BYTES:,} bytes")
