"""For `lab assess`: builds the settings that make brokers roll over to a second log file before the first fault."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from lab.plan.aging_table import ROLLED_FILE
from lab.plan.plan import Plan
from lab.plan.schedules.aged_plans import MESSAGES_PER_FILE
from lab.systems.registry import driver_of

FILL_S: Final = 4


@dataclass(frozen=True, slots=True)
class AgedLog:
    """The table [aging] of a plan, and the settings and the keys of [load] that it needs."""

    aging: Mapping[str, Any]
    settings: Mapping[str, str] = field(default_factory=dict)
    load: Mapping[str, Any] = field(default_factory=dict)


def aged_log(plan: Plan) -> AgedLog:
    """Return the additions to a plan that make the brokers roll over to a second log file before the first fault.

    The additions are settings for small log files, and a message size that fills one in `FILL_S` seconds. If the lab
    cannot see or hasten the roll of a file, the run only waits for as many messages as are sent in that time.
    """
    driver = driver_of(plan)
    can_see_files = not plan.simulated and driver.survey is None
    roll_sign = driver.aging_signs(plan).get(ROLLED_FILE) if can_see_files else None
    messages = FILL_S * plan.load.rate
    if roll_sign is None or not roll_sign.file_bytes or not plan.load.rate:
        return AgedLog(aging={"messages": messages})
    filling_bytes = math.ceil(roll_sign.file_bytes * len(plan.cluster.nodes) / messages)
    largest_bytes = roll_sign.file_bytes // MESSAGES_PER_FILE
    message_bytes = min(max(plan.load.message_bytes, filling_bytes), largest_bytes)
    return AgedLog(aging={"until": ROLLED_FILE}, settings=roll_sign.sooner, load={"message_bytes": message_bytes})
