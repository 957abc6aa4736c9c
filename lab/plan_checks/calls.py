"""Refuses the parts of a plan that are about messages, if its workload sends none."""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

from lab.plans.mistakes import SYSTEM, Mistake, Place
from lab.plans.plan import SYSTEM_FILE_DEFAULTS, Load, Plan
from lab.plans.plan_from_tables import place_text
from lab.plans.synonyms import nearest
from lab.plans.workload_needs import WORKLOAD
from lab.systems.registry import tested_product
from lab.workload_catalogue.lookup import WORKLOADS
from nemesis.command_lever import Removal

LOAD_KEYS: Final = ("workload", "rate", "clients", "hosts", "operation_timeout", "topic", "queues")
"""The keys of [load] that have an effect."""
BOUNDS: Final = ("rto_s", "detect_s", "repairs")
"""The bounds that such a run measures."""


def call_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield the mistakes of a plan whose workload sends no messages: each key that only applies to messages, or that
    the system cannot run the workload."""
    load = plan.load
    if load.sends_messages:
        return
    name = Path(load.workload).name
    if tested_product(plan).takes_own_workloads:
        for place in _places_about_messages(plan):
            key = place_text(place)
            yield Mistake(f"{key} is about messages, and workload {name} sends none; leave it out", place, (WORKLOAD,))
    elif load.has_workload_file:
        text = f"workload {name} needs a system with a system file, and RocketMQ has none; choose one with --system"
        yield Mistake(text, WORKLOAD, (SYSTEM,))
    else:
        hint = nearest(load.workload, list(WORKLOADS))
        yield Mistake(f"load.workload: unknown word {load.workload!r}{hint}", WORKLOAD, (SYSTEM,))


def _places_about_messages(plan: Plan) -> Iterator[Place]:
    """Yield the path, such as ``("load", "consumers")``, of each key that the plan sets and that only applies to
    messages."""
    defaults = Load(**SYSTEM_FILE_DEFAULTS["load"])
    for key in Load.__struct_fields__:
        value = getattr(plan.load, key)
        is_about_messages = key not in LOAD_KEYS
        default_values = (getattr(defaults, key), getattr(Load(), key))
        if is_about_messages and value not in default_values:
            yield ("load", key)
    yield from (("judge", "bounds", bound) for bound in plan.judge.bounds if bound not in BOUNDS)
    if plan.judge.gates.get("deliveries"):
        yield ("judge", "gates", "deliveries")
    for number, step in enumerate(plan.fault):
        if step.may_remove not in (None, Removal.NOTHING):
            yield ("fault", number, "may_remove")
    if plan.client_flaws:
        yield ("client_flaws",)
