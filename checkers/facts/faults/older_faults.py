"""Looks up by its name what a fault did, for histories of earlier releases, which did not record a fault's effects.

Only here do the checkers know faults by name. The table is closed: a new fault records its effects and gets no row.
"""

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Final

from checkers.facts.faults.fault_effects import Effect

FAILING_DISK: Final = "ailing"
"""The family of a disk that fails for a time and keeps its data: a `disk` fault whose `asked` contains `how=`. Any
other `disk` fault loses the data."""

_EFFECTS_BY_FAMILY: Final[Mapping[str, tuple[Effect, ...]]] = {
    "kill": (Effect.ENDS_PROCESS,),
    "crash": (Effect.ENDS_PROCESS,),
    "restart": (Effect.RESTARTS_PROCESS,),
    "pause": (Effect.FREEZES_PROCESS,),
    "power": (Effect.ENDS_PROCESS, Effect.LOSES_UNSYNCED),
    "powerloss": (Effect.ENDS_PROCESS, Effect.LOSES_UNSYNCED),
    "destroy": (Effect.ENDS_PROCESS, Effect.LOSES_STORE),
    "disk": (Effect.LOSES_STORE,),
    FAILING_DISK: (Effect.FAILS_DISK,),
    "corrupt": (Effect.CORRUPTS_STORE,),
    "starve": (Effect.LIMITS_RESOURCES,),
    "clock": (Effect.SHIFTS_CLOCK,),
    "partition": (Effect.CUTS_NETWORK,),
    "blackhole": (Effect.CUTS_NETWORK,),
    "line": (Effect.DEGRADES_NETWORK,),
    "unplug": (Effect.CUTS_REDUNDANT_LINK,),
    "promote": (Effect.PROMOTES,),
    "transfer": (Effect.TRANSFERS_LEADERSHIP,),
    "add": (Effect.ADDS_MEMBER,),
    "remove": (Effect.REMOVES_MEMBER,),
}

PERMANENT_KINDS: Final = frozenset({"destroy", "promote", "remove"})
"""The families that nothing heals, unless the event says otherwise."""


@lru_cache(maxsize=1024)
def family(kind: str, asked: str = "") -> str:
    """Return the first word of a fault's kind, such as `partition` for `partition:halves`.

    `asked` has the fault's targets and options. A `disk` fault with an option such as `how=slow` keeps its data, while
    a plain one loses it, so the former gets a family of its own.
    """
    if kind.endswith(".py"):  # a user's kill.py is not the lab's kill
        return kind
    first_word = re.split(r"[^a-z0-9]+", kind.lower(), maxsplit=1)[0]
    return FAILING_DISK if first_word == "disk" and "how=" in asked else first_word


@lru_cache(maxsize=1024)
def effects_by_name(kind: str, asked: str) -> frozenset[Effect]:
    """Look up a fault's effects by its kind and options (`asked`), for old histories that do not record effects.

    An unknown kind has none.
    """
    name = family(kind, asked)
    if name == FAILING_DISK and "how=slow" in asked.split(","):
        return frozenset({Effect.SLOWS_DISK})
    return frozenset(_EFFECTS_BY_FAMILY.get(name, ()))
