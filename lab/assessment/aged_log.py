"""How the run of an event gets a log of several files within seconds. Nothing runs here."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from lab.generator.aged_plans import MESSAGES_PER_FILE
from lab.plans.aging_table import ROLLED_FILE
from lab.plans.plan import Plan
from lab.systems.registry import product_of

FILL_S: Final = 4


@dataclass(frozen=True, slots=True)
class AgedLog:
    """The table [aging] of a plan, and the settings and the keys of [load] that it needs."""

    aging: Mapping[str, Any]
    settings: Mapping[str, str] = field(default_factory=dict)
    load: Mapping[str, Any] = field(default_factory=dict)


def aged_log(plan: Plan) -> AgedLog:
    """Return small files, and messages that fill one in `FILL_S`. If the lab cannot see or hasten the roll of a file,
    it only waits for the messages of that time."""
    product = product_of(plan)
    sign = None if plan.simulated or product.survey is not None else product.aging_signs(plan).get(ROLLED_FILE)
    if sign is None or not sign.file_bytes or not plan.load.rate:
        return AgedLog({"messages": FILL_S * plan.load.rate})
    filling_bytes = math.ceil(sign.file_bytes * len(plan.cluster.nodes) / (FILL_S * plan.load.rate))
    message_bytes = min(max(plan.load.message_bytes, filling_bytes), sign.file_bytes // MESSAGES_PER_FILE)
    return AgedLog({"until": ROLLED_FILE}, sign.sooner, {"message_bytes": message_bytes})
