"""`Effect`: the things that a fault can do to its targets. Checks ask for these, and never for a fault's name."""

from enum import StrEnum
from typing import Final


class Effect(StrEnum):
    """One thing that a fault does to its targets. `nemesis.effects.Effect`, which the checkers may not import, has the
    same members and defines each."""

    ENDS_PROCESS = "ends-process"
    RESTARTS_PROCESS = "restarts-process"
    FREEZES_PROCESS = "freezes-process"
    LIMITS_RESOURCES = "limits-resources"
    LOSES_UNSYNCED = "loses-unsynced"
    LOSES_STORE = "loses-store"
    CORRUPTS_STORE = "corrupts-store"
    FAILS_DISK = "fails-disk"
    SLOWS_DISK = "slows-disk"
    CUTS_NETWORK = "cuts-network"
    DEGRADES_NETWORK = "degrades-network"
    CUTS_REDUNDANT_LINK = "cuts-redundant-link"
    SHIFTS_CLOCK = "shifts-clock"
    PROMOTES = "promotes"
    TRANSFERS_LEADERSHIP = "transfers-leadership"
    ADDS_MEMBER = "adds-member"
    REMOVES_MEMBER = "removes-member"
    ADDS_GROUP = "adds-group"
    REMOVES_GROUP = "removes-group"
    FINALIZES_UPGRADE = "finalizes-upgrade"
    STOPS_LOAD = "stops-load"
    RUNS_COMMAND = "runs-command"
    ALTERS_TOPIC = "alters-topic"
    ADDS_PARTITIONS = "adds-partitions"
    CHANGES_CONSUMERS = "changes-consumers"
    DISCONNECTS_DATABASE = "disconnects-database"
    USER_DEFINED = "user-defined"


SILENCES: Final = (Effect.ENDS_PROCESS, Effect.FREEZES_PROCESS)
"""The target answers nothing until it is started or resumed. A node that was removed may still answer."""

STOPS_WORK: Final = (*SILENCES, Effect.RESTARTS_PROCESS, Effect.REMOVES_MEMBER, Effect.REMOVES_GROUP)
"""The target may not work at all while the fault lasts."""

TAKES_STORE: Final = (Effect.LOSES_STORE, Effect.REMOVES_MEMBER)
"""The store of the target is deleted or given up on purpose. The drain may leave such a node out."""

LOSES_DATA: Final = (Effect.LOSES_STORE, Effect.LOSES_UNSYNCED)
"""The target loses all its data, or the data that was not synced."""

TAKES_COPIES: Final = (*LOSES_DATA, Effect.REMOVES_MEMBER)
"""The group has fewer copies of some messages afterwards. A message without a promise may be missing."""

HARMS_STORE: Final = (Effect.FAILS_DISK, Effect.SLOWS_DISK, Effect.CORRUPTS_STORE)
"""The store of the target stays, and works badly."""

HARMS_MACHINE: Final = (*HARMS_STORE, Effect.LIMITS_RESOURCES, Effect.USER_DEFINED)
"""The target may go on, work badly, or exit."""

DEGRADES: Final = (*HARMS_MACHINE, Effect.DEGRADES_NETWORK)
"""Only the target works badly: packets from and to its host arrive late, if at all."""

HARMLESS_EFFECTS: Final = (
    Effect.CUTS_REDUNDANT_LINK,
    Effect.SHIFTS_CLOCK,
    Effect.FINALIZES_UPGRADE,
    Effect.ALTERS_TOPIC,
    Effect.DISCONNECTS_DATABASE,
)
"""No node is disturbed in anything that its group may depend on. That excuses no failure of the service."""

CHANGES_ROLES: Final = (Effect.PROMOTES, Effect.TRANSFERS_LEADERSHIP, Effect.ADDS_MEMBER, Effect.REMOVES_MEMBER)
"""An operator changes the leader or the members of a group on purpose."""

NEEDS_HEALING: Final = (Effect.CUTS_NETWORK, Effect.FREEZES_PROCESS)
"""The fault lasts until it is healed, even if its event calls it permanent. Before that a missing message proves
nothing."""
