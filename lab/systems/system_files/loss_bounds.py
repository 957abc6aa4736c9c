"""What the modules ``loss_bounds`` of the shipped systems share."""

import math
import re
from collections.abc import Iterator
from typing import Final

from checkers.loss_bounds import Hazard, HazardKind, ScaledLimit
from checkers.remedy import Remedy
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
            kind, remedy, amount, small = HazardKind.AGE_LIMIT, None, limit.age_s, SCALED_S
        elif limit.size is not None:
            kind, remedy, amount, small = HazardKind.SIZE_LIMIT, to_refuse, limit.size, SCALED_BYTES
        else:
            kind, remedy, amount, small = HazardKind.LENGTH_LIMIT, to_refuse, limit.messages or 0, SCALED_MESSAGES
        scaled = scaled_down(setting, value, amount, small)
        yield Hazard(kind, setting or limit.setting, remedy or Remedy(), amount, scaled=scaled)
    for setting, value in promise.to_keep_progress.items():
        yield Hazard(HazardKind.NEW_GROUP_SKIPS, setting, Remedy({setting: value}))
