"""Varies the load between the runs of `lab search`. Pure.

It mixes in batches, compression, bursts, messages that consumers always reject, and transactions that stay open.
"""

from collections.abc import Collection
from typing import Any, Final

from msgspec.structs import replace

from lab.plan.duration import Duration
from lab.plan.plan import NOISE, Plan
from lab.plan.schedules.situations.declaration import LoadNeed
from nemesis.catalogue import effects_of
from nemesis.effects import Effect

BATCH_MESSAGES: Final = 4
BATCH_BYTES: Final = 300_000  # at most; well below the brokers' default limits for one request
BURST_PERIOD: Final = Duration.seconds(3)
POISON_SHARE: Final = 0.02
UNDECIDED_SHARE: Final = 0.05


def with_load_features(plan: Plan, run_number: int, free_keys: Collection[str], needs: Collection[LoadNeed]) -> Plan:
    """Return the plan with the features whose turn it is. `run_number` counts a search's runs from 0.

    Only `free_keys` of [load] are set. `needs` are those of the run's situations. The periods of the features have no
    common divisor with that of the kinds of runs, so each kind also comes without each feature. Few runs have
    transactions, so all of those leave some undecided.
    """
    values: dict[str, Any] = {"undecided_share": UNDECIDED_SHARE}
    if run_number % 7 < 5:
        values["send_batch"] = max(1, min(BATCH_MESSAGES, BATCH_BYTES // plan.load.message_bytes))
    if run_number % 3 == 1 and _may_compress(plan, needs):
        values["compress"] = True
    if run_number % 5 in (1, 3) and LoadNeed.SMALL_MESSAGES not in needs:  # a slow link needs an even load
        values["burst_every"] = BURST_PERIOD
    if LoadNeed.REJECTIONS in needs or (run_number % 3 == 2 and LoadNeed.RETENTION not in needs):
        values["poison_share"] = POISON_SHARE
    return replace(plan, load=replace(plan.load, **{key: values[key] for key in values if key in free_keys}))


def _may_compress(plan: Plan, needs: Collection[LoadNeed]) -> bool:
    """Return whether compressed bodies still fill the files, and nothing in the run counts or looks for their bytes."""
    flips_bits = any(effects_of(fault).has(Effect.CORRUPTS_STORE) for fault in plan.nemesis.faults)
    counts_bytes = LoadNeed.LARGE_MESSAGES in needs or LoadNeed.RETENTION in needs
    return plan.load.bodies == NOISE and not flips_bits and not counts_bytes
