"""Helpers for all brokers' retention and size limits: list them as risks, and scale one down so that a test reaches it.

The modules ``loss_bounds`` in `brokers` use them.
"""

import math
import re
from collections.abc import Iterator
from typing import Final

from checkers.declarations.loss_bounds import Hazard, HazardKind, ScaledLimit
from checkers.declarations.remedy import Remedy
from lab.systems.system_files.api import Promise

WRITEBACK_S: Final = 30.0
"""After about so long Linux writes a changed page by itself (vm.dirty_expire_centisecs)."""
SCALED_S: Final = 8
SCALED_MESSAGES: Final = 100
SCALED_BYTES: Final = 30_000
"""Limits that an absence of a few seconds exceeds, and that working consumers do not reach."""


def scaled_down(setting: str, value: str, amount: float, small: float) -> ScaledLimit | None:
    """Return a limit whose ``value`` means ``amount``, with the least whole number of its unit that means ``small`` or
    more. A smaller one stays as it is. None if the value is no number with a unit."""
    if amount <= small:
        return ScaledLimit({}, amount)
    if not setting or (parts := re.fullmatch(r"([1-9]\d{0,30})([A-Za-z]*)", value)) is None:
        return None
    number = math.ceil(int(parts[1]) * small / amount)
    return ScaledLimit({setting: f"{number}{parts[2]}"}, number * amount / int(parts[1]))


def hazards_of(promise: Promise, to_refuse: Remedy | None = None) -> Iterator[Hazard]:
    """Yield the hazards that a promise names itself. With ``to_refuse``, a full topic refuses new messages."""
    for limit in promise.limits:
        setting, _, value = limit.setting.rpartition("=")
        if limit.age_s is not None:
            kind = HazardKind.AGE_LIMIT
            remedy = None
            amount = limit.age_s
            small = SCALED_S
        elif limit.size is not None:
            kind = HazardKind.SIZE_LIMIT
            remedy = to_refuse
            amount = limit.size
            small = SCALED_BYTES
        else:
            kind = HazardKind.LENGTH_LIMIT
            remedy = to_refuse
            amount = limit.messages or 0
            small = SCALED_MESSAGES
        scaled = scaled_down(setting, value, amount, small)
        yield Hazard(kind, setting or limit.setting, remedy or Remedy(), amount, scaled=scaled)
    for setting, value in promise.to_keep_progress.items():
        yield Hazard(HazardKind.NEW_GROUP_SKIPS, setting, Remedy({setting: value}))
