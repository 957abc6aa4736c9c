"""Applies --rate, --size and --workload of `lab assess` to the client load, with as many clients as that rate needs."""

import math
import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from lab.advice.config_parsing.configuration import Configuration
from lab.errors import PlanError, SetupError
from lab.plan.workload_catalogue import WORKLOADS, workload_names
from lab.plan.workload_needs import need_mistakes
from lab.stages.checking.checked_plan import NOWHERE, plan_of_tables
from lab.systems.registry import driver_of

RATE_OF_PRODUCER: Final = 25
"""A producer has one send under way, so it keeps this rate while answers take up to 40 ms."""
RATE_OF_CONSUMER: Final = 100
PRODUCERS: Final = range(16, 257)
CONSUMERS: Final = range(2, 65)
SIZES: Final = range(48, 4_000_001)
UNITS: Final = {"": 1, "k": 1000, "ki": 1 << 10, "m": 1_000_000, "mi": 1 << 20}


def apply_load_options(
    configurations: Sequence[Configuration], rate: int | None, size: int | str | None, workload: str | None = None
) -> list[Configuration]:
    """Return the configurations with the values of --rate, --size and --workload in their load.

    None keeps the present value. A rate also sets the number of producers, unless the load has one. Raises PlanError.
    """
    defaults = {}
    chosen: dict[str, int | str] = {}
    if workload is not None:
        chosen["workload"] = _checked_workload(workload)
    if rate is not None:
        defaults["clients"] = _round_up_within(PRODUCERS, rate / RATE_OF_PRODUCER)
        chosen["rate"] = rate
    if size is not None:
        chosen["message_bytes"] = _parse_message_size(str(size))
    if not chosen:
        return list(configurations)
    changed = []
    for configuration in configurations:
        load = {**defaults, **configuration.tables.get("load", {}), **chosen}
        changed.append(replace(configuration, tables={**configuration.tables, "load": load}))
        if workload is not None:
            _refuse_unmet_needs(changed[-1])
    return changed


def _refuse_unmet_needs(configuration: Configuration) -> None:
    """Raise PlanError if a cluster's clients cannot run its workload. This needs no server, so it also works in a dry
    run and before a download."""
    plan = plan_of_tables(configuration.tables, NOWHERE)
    try:
        unmet_needs = driver_of(plan).unmet_needs(plan)
    except SetupError:  # a client library or the survey of a compose file is missing; the full check comes later
        return
    if mistake := next(need_mistakes(plan, unmet_needs), None):
        raise PlanError(f"{configuration.name}: {mistake.words}")


def consumers_needed(rate: int) -> int:
    """Return how many consumers keep up with `rate` sends a second."""
    return _round_up_within(CONSUMERS, rate / RATE_OF_CONSUMER)


def _checked_workload(name: str) -> str:
    """Return the value of --workload. Raises PlanError unless it names a workload with messages."""
    if name not in WORKLOADS:
        raise PlanError(f"--workload {name}: an assessment is about messages; choose {workload_names()}")
    return name


def _round_up_within(allowed: range, wanted: float) -> int:
    """Return `wanted` rounded up, or the nearest end of the `allowed` range if it lies outside."""
    return max(allowed[0], min(math.ceil(wanted), allowed[-1]))


def _parse_message_size(text: str) -> int:
    """Return the bytes of a value of --size, such as "2048" or "2KiB". Raises PlanError for any other text, and for a
    size outside `SIZES`."""
    match = re.fullmatch(r"(\d{1,9}(?:\.\d+)?) ?((?:[km]i?)?)b?", text.strip().lower())
    size = round(float(match[1]) * UNITS[match[2]]) if match else 0
    if size not in SIZES:
        raise PlanError(f"--size {text}: a message has {SIZES[0]} to {SIZES[-1]:,} bytes; write 2048 or 2KiB")
    return size
