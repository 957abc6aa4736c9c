"""Chooses log file and message sizes for a run of `lab search`, so that the brokers' logs roll every few seconds. Pure.

A production log has many files. Recovery, truncation and replication each have code for the step to the next file,
which never runs while a short test fills the first one.
"""

import math
from typing import Final

from msgspec.structs import replace

from lab.plan.aging_table import ROLLED_FILE, Aging, AgingSign
from lab.plan.duration import Duration
from lab.plan.plan import Plan
from lab.plan.schedules.aged_plans import batch_bytes, fits_into_file, smaller_files
from lab.plan.schedules.search_plans import MESSAGE_BYTES, RATE, largest_bytes, rate_for
from lab.plan.topology import topology_of

WANTED_ROLL_S: Final = 2
SLOWEST_ROLL_S: Final = 12
"""Messages are enlarged until they fill a file in this time."""
FILL_S: Final = 8
"""The load before the first fault. That gives more than the last three files, which some recoveries treat apart."""
AGING_MARGIN_S: Final = 45


def with_rolling_files(plan: Plan, user_plan: Plan, sign: AgingSign, *, may_resize_messages: bool) -> Plan:
    """Return a drawn plan with small files, and with faults that wait until every replica has several.

    It stays as it is if `user_plan` sets the size of the files, or if its messages would not fit into small ones.
    """
    given = {*user_plan.broker, *user_plan.master, *user_plan.slave}
    if not given.isdisjoint(sign.sooner) or not fits_into_file(plan, sign, plan.load.message_bytes):
        return plan
    if may_resize_messages:
        plan = replace(plan, load=replace(plan.load, message_bytes=_filling_message_bytes(plan, sign)))
    sizes = dict.fromkeys(sign.sooner, str(_file_bytes(plan, sign))) if sign.least_file_bytes else sign.sooner
    plan = replace(plan, broker={**smaller_files(sign, plan), **plan.broker, **sizes})
    if user_plan.aging.is_wanted or not rolls_in_time(plan, sign, plan.load.message_bytes):
        return plan
    return with_filled_files(plan, FILL_S)


def with_batches_within_files(plan: Plan, user_plan: Plan, sign: AgingSign) -> Plan:
    """Return the plan whose drawn batches, or else drawn messages, are small enough for files of the user's size."""
    tables = (user_plan.broker, user_plan.master, user_plan.slave)
    given = [str(table[key]) for table in tables for key in sign.sooner if key in table and sign.least_file_bytes]
    file_bytes = min((int(text) for text in given if text.isdecimal()), default=math.inf)
    if batch_bytes(plan, plan.load.message_bytes) > file_bytes:
        plan = replace(plan, load=replace(plan.load, send_batch=user_plan.load.send_batch))
    if batch_bytes(plan, plan.load.message_bytes) <= file_bytes or user_plan.sets("load.message_bytes"):
        return plan
    fitting = (size for size in MESSAGE_BYTES if batch_bytes(plan, size) <= file_bytes)
    return replace(plan, load=replace(plan.load, message_bytes=max(fitting, default=min(MESSAGE_BYTES))))


def with_filled_files(plan: Plan, load_s: float) -> Plan:
    """Return the plan whose faults wait at least for so many seconds' messages, and for a rolled log unless they wait
    for a checkpoint."""
    messages = max(plan.aging.messages, math.ceil(load_s * plan.load.rate))
    within_s = max(2 * load_s + AGING_MARGIN_S, plan.aging.within.s if plan.aging.is_wanted else 0)
    within = plan.aging.within if "aging.within" in plan.written.paths else Duration.seconds(within_s)
    aging = Aging(messages=messages, until=plan.aging.until or ROLLED_FILE, within=within)
    return replace(plan, aging=aging)


def rolls_in_time(plan: Plan, sign: AgingSign, message_bytes: int) -> bool:
    """Return whether messages of this size fill the smallest possible file of each group in `SLOWEST_ROLL_S`."""
    return SLOWEST_ROLL_S * _group_rate(plan) * message_bytes >= (sign.least_file_bytes or sign.file_bytes)


def _filling_message_bytes(plan: Plan, sign: AgingSign) -> int:
    """Return the least size that fills files in time, from the plan's own on and without a lower rate; else the
    largest such size."""
    drawn = plan.load.message_bytes
    larger = (size for size in MESSAGE_BYTES if drawn < size <= largest_bytes(plan) and rate_for(size) == RATE)
    sizes = [drawn, *(size for size in larger if fits_into_file(plan, sign, size))]
    return next((size for size in sizes if rolls_in_time(plan, sign, size)), sizes[-1])


def _file_bytes(plan: Plan, sign: AgingSign) -> int:
    """Return the size of a file that the load fills in about `WANTED_ROLL_S`, as a power of two.

    At a low rate it still has room for `RATE` messages, and for a whole batch with its headers.
    """
    size = plan.load.message_bytes
    wanted = max(WANTED_ROLL_S * _group_rate(plan) * size, RATE * size, batch_bytes(plan, size))
    return min(sign.file_bytes, max(sign.least_file_bytes, 1 << math.ceil(math.log2(wanted))))


def _group_rate(plan: Plan) -> float:
    """Return the messages a second of one set of replicas. Partitions on the same nodes count together."""
    return plan.load.rate / len({frozenset(group.nodes) for group in topology_of(plan).groups})
