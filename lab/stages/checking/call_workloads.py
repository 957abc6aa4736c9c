"""Validates a test plan whose workload sends no messages, such as a register or a lock.

It refuses the parts of the plan that are about messages.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

from checkers.declarations.bounds import PLAN_BOUNDS
from lab.plan.mistakes import SYSTEM, Mistake, Place
from lab.plan.plan import SYSTEM_FILE_DEFAULTS, Load, Plan
from lab.plan.plan_from_tables import place_text
from lab.plan.synonyms import nearest
from lab.plan.workload_catalogue import WORKLOADS
from lab.plan.workload_needs import WORKLOAD
from lab.systems.registry import driver_of
from nemesis.injectors.custom_injectors import Removal

GENERAL_LOAD_KEYS: Final = ("workload", "rate", "clients", "hosts", "operation_timeout", "topic", "queues")
"""The keys of [load] that have an effect."""
BOUNDS_WITHOUT_MESSAGES: Final = [name for name, bound in PLAN_BOUNDS.items() if not bound.needs_messages]
"""The bounds that such a run measures."""


def call_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield the mistakes of a plan whose workload makes calls, such as get and put, and sends no messages."""
    if plan.load.sends_messages:
        return
    supports_calls = driver_of(plan).takes_own_workloads
    if not supports_calls:
        yield Mistake(_why_unsupported(plan.load), at=WORKLOAD, also=(SYSTEM,))
        return
    name = Path(plan.load.workload).name
    for key_path in _places_about_messages(plan):
        text = f"{place_text(key_path)} is about messages, and workload {name} sends none; leave it out"
        yield Mistake(text, at=key_path, also=(WORKLOAD,))


def _why_unsupported(load: Load) -> str:
    """Return why RocketMQ cannot run a workload that is not built in: it is a user's file, or an unknown name."""
    if load.has_workload_file:
        name = Path(load.workload).name
        return (
            f"workload {name} needs a system with a system file, and RocketMQ has none; run your own producers and "
            "consumers on RocketMQ with `lab try` (`lab docs your-tests`), or choose another --system"
        )
    hint = nearest(load.workload, list(WORKLOADS))
    return f"load.workload: unknown word {load.workload!r}{hint}"


def _places_about_messages(plan: Plan) -> Iterator[Place]:
    """Yield the path, such as ``("load", "consumers")``, of each key that the plan sets and that only applies to
    messages."""
    yield from _message_only_load_keys(plan.load)
    yield from _message_only_judge_keys(plan)
    for index, step in enumerate(plan.fault):
        if step.may_remove not in (None, Removal.NOTHING):
            yield ("fault", index, "may_remove")
    if plan.client_flaws:
        yield ("client_flaws",)


def _message_only_load_keys(load: Load) -> Iterator[Place]:
    """Yield the path of each [load] option that the user has set and that makes sense only for messages.

    These are all options except `GENERAL_LOAD_KEYS`, which apply to any workload.
    """
    default_loads = (Load(**SYSTEM_FILE_DEFAULTS["load"]), Load())  # of other systems, and of RocketMQ
    for key in Load.__struct_fields__:
        differs_from_defaults = all(getattr(load, key) != getattr(default, key) for default in default_loads)
        if differs_from_defaults and key not in GENERAL_LOAD_KEYS:
            yield ("load", key)


def _message_only_judge_keys(plan: Plan) -> Iterator[Place]:
    """Yield the path of each limit in the plan's [judge] table that can be measured only with messages."""
    yield from (("judge", "bounds", bound) for bound in plan.judge.bounds if bound not in BOUNDS_WITHOUT_MESSAGES)
    if plan.judge.gates.get("deliveries"):  # a required minimum of deliveries
        yield ("judge", "gates", "deliveries")
