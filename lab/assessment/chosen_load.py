"""The load of --rate and --size, with as many clients as that rate needs."""

import math
import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from lab.errors import PlanError
from lab.systems.config_parsing.configuration import Configuration

RATE_OF_PRODUCER: Final = 25
"""A producer has one send under way, so it keeps this rate while answers take up to 40 ms."""
RATE_OF_CONSUMER: Final = 100
PRODUCERS: Final = range(16, 257)
CONSUMERS: Final = range(2, 65)
SIZES: Final = range(48, 4_000_001)
UNITS: Final = {"": 1, "k": 1000, "ki": 1 << 10, "m": 1_000_000, "mi": 1 << 20}


def with_load(configurations: Sequence[Configuration], rate: int | None, size: int | str | None) -> list[Configuration]:
    """Return the candidates with this rate and size of messages; None leaves them their own. Raises PlanError."""
    producers, chosen = {}, {}
    if rate is not None:
        producers["clients"], chosen["rate"] = _within(PRODUCERS, rate / RATE_OF_PRODUCER), rate
    if size is not None:
        chosen["message_bytes"] = _bytes(str(size))
    if not chosen:
        return list(configurations)
    return [
        replace(each, tables={**each.tables, "load": {**producers, **each.tables.get("load", {}), **chosen}})
        for each in configurations
    ]


def consumers_for(rate: int) -> int:
    """Return how many consumers keep up with a rate."""
    return _within(CONSUMERS, rate / RATE_OF_CONSUMER)


def _within(allowed: range, wanted: float) -> int:
    return max(allowed[0], min(math.ceil(wanted), allowed[-1]))


def _bytes(text: str) -> int:
    found = re.fullmatch(r"(\d{1,9}(?:\.\d+)?) ?((?:[km]i?)?)b?", text.strip().lower())
    size = round(float(found[1]) * UNITS[found[2]]) if found else 0
    if size not in SIZES:
        raise PlanError(f"--size {text}: a message has {SIZES[0]} to {SIZES[-1]:,} bytes; write 2048 or 2KiB")
    return size
