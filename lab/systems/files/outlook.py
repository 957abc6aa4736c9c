"""What the modules ``outlook`` of the shipped systems share."""

from collections.abc import Iterator
from typing import Final

from checkers.outlook import Hazard, HazardKind
from checkers.remedy import Remedy
from lab.systems.files.api import Promise

WRITEBACK_S: Final = 30.0
"""After about so long Linux writes a changed page by itself (vm.dirty_expire_centisecs)."""


def hazards_of(promise: Promise, to_refuse: Remedy | None = None) -> Iterator[Hazard]:
    """Yield the hazards that a promise names itself. With ``to_refuse``, a full topic refuses new messages."""
    for limit in promise.limits:
        setting = limit.setting.rpartition("=")[0] or limit.setting
        if limit.age_s is not None:
            yield Hazard(HazardKind.AGE_LIMIT, setting, amount=limit.age_s)
        elif limit.size is not None:
            yield Hazard(HazardKind.SIZE_LIMIT, setting, to_refuse or Remedy(), limit.size)
        else:
            yield Hazard(HazardKind.LENGTH_LIMIT, setting, to_refuse or Remedy(), limit.messages or 0)
    for setting, value in promise.to_keep_progress.items():
        yield Hazard(HazardKind.NEW_GROUP_SKIPS, setting, Remedy({setting: value}))
