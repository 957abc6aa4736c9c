"""Builds the test plans with which `lab search` kills nodes, or cuts their power, at file operations. Pure."""

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from lab.plan.aging_table import ROLLED_FILE, AgingSign, AgingSigns
from lab.plan.plan import Plan
from lab.plan.schedules.admin_operations import ROUND
from lab.plan.schedules.aged_plans import fits_into_file, smaller_files
from lab.plan.schedules.crash_episodes import topic_changes
from lab.plan.schedules.search_plans import MESSAGE_BYTES, NO_SIGNS, largest_at_rate, rate_in, search_plan
from lab.plan.schedules.tolerated_faults import Envelope, Reach
from lab.plan.topology import topology_of
from nemesis.timing.file_moments import FILE, NEW, FileCall, FileMoment

TURNS: Final = (3, 7, 9)
"""The seeds of each `ROUND` of operations that crash at file operations. No promotion has one of them."""
POWER_EVERY: Final = 3
KILL: Final = "kill"
POWER: Final = "power"
ROLL_S: Final = 6.0
"""A log should go on in a new file about so often, so that a wait meets that."""
ANY_NEW_KIND: Final = f"when={FILE}:{FileMoment(frozenset(FileCall), '*').text},nth={NEW}"


def has_crash_turn(seed: int) -> bool:
    """Return whether this seed is one of those that a mixed search uses for crashes at file operations."""
    return seed % ROUND in TURNS


def crashing_kind(envelope: Envelope, earlier_runs: int) -> str:
    """Return how the next run crashes its nodes, "kill" or "power"; empty if the system tolerates neither.

    `earlier_runs` counts the runs with such crashes so far. Where both are tolerated, every third run cuts the power.
    """
    kinds = [KILL] if KILL in envelope.reach else []
    if envelope.reach.get(POWER) is Reach.ANY:
        kinds.insert(0 if earlier_runs % POWER_EVERY == POWER_EVERY - 1 else 1, POWER)
    return next(iter(kinds), "")


def crash_plan(
    base: Plan, envelope: Envelope, seed: int, signs: AgingSigns, kind: str, crashed_at: Iterable[str]
) -> Plan:
    """Return the plan of a search run that crashes nodes (``kind`` is "kill" or "power") at file operations of kinds
    that are not yet in ``crashed_at``.

    The plan makes the log roll to new files often and changes the topic, since those file operations would otherwise
    never occur. ``envelope`` has the faults that the system claims to tolerate, and ``signs`` the settings that make
    its files roll.
    """
    state = ",state=journaled" if kind == POWER and seed % 2 else ""
    changes = topic_changes([word for operation in envelope.operations for word in operation.words])
    named = replace(base, nemesis=replace(base.nemesis, faults=(f"{kind}{state},{ANY_NEW_KIND}", *changes)))
    if ROLLED_FILE in signs:
        named = _make_files_roll(named, signs[ROLLED_FILE])
    plan = search_plan(named, envelope, seed, signs if base.aging.is_wanted else NO_SIGNS)
    plan = plan.with_absent("nemesis", restarted_leads="transfer" in envelope.reach)
    return replace(plan, nemesis=replace(plan.nemesis, crashed_at=tuple(sorted(crashed_at))))


def _make_files_roll(base: Plan, sign: AgingSign) -> Plan:
    """Return the plan changed so that its log often rolls to a new file: small files, and the smallest messages that
    fill one in time.

    What the plan sets itself stays.
    """
    load = base.load
    groups = len(topology_of(base).groups)
    fitting = [size for size in MESSAGE_BYTES if size <= largest_at_rate(base) and fits_into_file(base, sign, size)]
    if fitting and not base.sets("load.message_bytes"):
        filling = (size for size in fitting if ROLL_S * rate_in(base, size) * size >= groups * sign.file_bytes)
        load = replace(load, message_bytes=next(filling, max(fitting)))
    sooner = sign.sooner if fits_into_file(base, sign, load.message_bytes) else {}
    return replace(base, load=load, broker={**smaller_files(sign, base), **sooner, **base.broker})
