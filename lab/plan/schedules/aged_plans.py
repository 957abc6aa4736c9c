"""Chooses how far a run of `lab search` fills the stores before its first fault, such as until a log has rolled.

The choices come from what the broker's driver declares about its files. Pure and seeded.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from lab.plan.aging_table import CHECKPOINT, ROLLED_FILE, Aging, AgingSign, AgingSigns
from lab.plan.duration import Duration
from lab.plan.plan import Plan
from lab.plan.schedules.randomness import random_stream
from lab.plan.topology import topology_of
from nemesis.effects import Effect
from nemesis.vocabulary import effects_of

AGED_SHARE: Final = 2 / 3
"""Of the seeds whose faults restart nodes, since only a start reads a store again."""
FILL_S: Final = 30
"""For about so long the load fills the stores."""
LONGEST_PERIOD_S: Final = 60
"""No rarer checkpoint is awaited unless the plan asks for it."""
WITHIN: Final = Duration.seconds(3 * FILL_S + LONGEST_PERIOD_S)
MESSAGES_PER_FILE: Final = 4  # at least, since a system may refuse a message that does not fit into a file
HEADER_BYTES: Final = 512
"""At most, for each stored message. RocketMQ adds 91 bytes, the name of the topic, and the properties."""


def batch_bytes(plan: Plan, message_bytes: int) -> int:
    """Return the room that one of the plan's batches needs in a log, with messages of this size."""
    return plan.load.send_batch * (message_bytes + HEADER_BYTES)


def fits_into_file(plan: Plan, sign: AgingSign, message_bytes: int) -> bool:
    """Return whether a small file holds several messages of this size, and a whole batch of them."""
    return max(MESSAGES_PER_FILE * message_bytes, batch_bytes(plan, message_bytes)) <= sign.file_bytes


def drawn_milestone(base: Plan, signs: AgingSigns, seed: int, *, restarts: bool) -> str:
    """Return the value of ``aging.until`` for this seed; empty if its run awaits none. With a plan that ages its
    stores, every seed does."""
    if base.aging.until:
        return base.aging.until
    rng = random_stream(seed, "aging")
    reachable = [word for word, sign in sorted(signs.items()) if _is_reachable(base, word, sign)]
    is_aged = base.aging.is_wanted or (restarts and rng.random() < AGED_SHARE)
    return rng.choice(reachable) if reachable and is_aged else ""


def milestone_for_copy(base: Plan, signs: AgingSigns) -> str:
    """Return the value of ``aging.until`` for a run in which a node copies a whole store: that needs several files."""
    can_roll = ROLLED_FILE in signs and _is_reachable(base, ROLLED_FILE, signs[ROLLED_FILE])
    return base.aging.until or (ROLLED_FILE if can_roll else "")


def _is_reachable(base: Plan, milestone: str, sign: AgingSign) -> bool:
    """Return whether a short run gets there without overruling a key of the plan."""
    can_be_sooner = base.broker.keys().isdisjoint(sign.sooner)
    if milestone == CHECKPOINT:
        return (bool(sign.sooner) and can_be_sooner) or 0 < sign.period_s <= LONGEST_PERIOD_S
    load = base.load
    if not base.sets("load.message_bytes"):  # `fitting_sizes` chooses one
        return can_be_sooner and sign.file_bytes > 0
    return can_be_sooner and _fills_files(base, sign, load.message_bytes, load.rate)


def fitting_sizes(
    base: Plan, milestone: str, sign: AgingSign, sizes: Sequence[int], rate_for: Callable[[int], int]
) -> Sequence[int]:
    """Return the sizes of messages for a run with this milestone: those that roll a file in time, or else the smallest,
    with which a store has the most entries for its size."""
    if milestone == ROLLED_FILE:
        fitting = [size for size in sizes if fits_into_file(base, sign, size)] or sizes
        return [size for size in sizes if _fills_files(base, sign, size, rate_for(size))] or [max(fitting)]
    return [min(sizes)]


def _fills_files(base: Plan, sign: AgingSign, message_bytes: int, rate: int) -> bool:
    bytes_of_group = FILL_S * rate * message_bytes / len(topology_of(base).groups)
    return fits_into_file(base, sign, message_bytes) and sign.file_bytes <= bytes_of_group


def aged(plan: Plan, milestone: str, sign: AgingSign) -> Plan:
    """Return the plan that awaits this milestone, with the settings that bring it sooner. The plan's own keys stay.

    It stays as it is if those settings would make the files too small for one batch.
    """
    if sign.sooner and 0 < sign.file_bytes < batch_bytes(plan, plan.load.message_bytes):
        return plan
    messages = plan.aging.messages or (FILL_S * plan.load.rate if milestone == CHECKPOINT else 0)
    within = plan.aging.within if plan.aging.is_wanted or plan.sets("aging.within") else WITHIN
    aging = Aging(messages=messages, until=milestone, within=within)
    return replace(plan, aging=aging, broker={**smaller_files(sign, plan), **sign.sooner, **plan.broker})


def smaller_files(sign: AgingSign, plan: Plan) -> Mapping[str, str]:
    """Return the settings that make a store's other files roll early, unless the plan's faults could damage those."""
    cuts_power = any(effects_of(fault).has(Effect.LOSES_UNSYNCED) for fault in plan.nemesis.faults)
    return sign.smaller_files if sign.smaller_files_survive_power_cuts or not cuts_power else {}
