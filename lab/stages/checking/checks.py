"""Lists all validations of a test plan, in their order. Each takes the plan and yields its mistakes."""

from collections.abc import Callable, Iterator, Mapping
from typing import Final

from lab.plan.mistakes import Mistake
from lab.plan.plan import (
    BROKER,
    Plan,
)
from lab.plan.synonyms import nearest
from lab.plan.topology import topology_of
from lab.stages.checking.call_workloads import call_mistakes
from lab.stages.checking.demands import unmeasured_demands
from lab.stages.checking.differing_nodes import wrong_aim, wrong_node_settings
from lab.stages.checking.episodes import adaptive_mistakes
from lab.stages.checking.fault_triggers import uncaused_moments
from lab.stages.checking.faults import impossible_faults
from lab.stages.checking.operator_commands import wrong_commands
from lab.stages.checking.simulation import not_simulated
from lab.stages.checking.values import (
    contradictory_clients,
    refused_names,
    unknown_words,
    unusable_plan_name,
    wrong_limits,
    wrong_times,
    wrong_webhook,
)
from lab.stages.checking.zones import wrong_sites
from lab.systems.registry import driver_of


def _unread_files(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for a plan that still names a folder. The commands that read it put its cluster in that place."""
    if plan.cluster.files:
        words = "cluster.files: only `lab run`, `up`, `try`, `search` and `ci` read that folder; name it instead of the"
        yield Mistake(f"{words} plan, or write its cluster down with `lab new --from`", ("cluster", "files"))


def _wrong_ephemeral_roles(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for each role in cluster.ephemeral that has no nodes with a store."""
    if not plan.cluster.ephemeral or not driver_of(plan).knows_nodes(plan):
        return
    topology = topology_of(plan)
    roles = [*dict.fromkeys((BROKER, topology.broker_role, *topology.others))]
    for role in (role for role in plan.cluster.ephemeral if role not in roles):
        words = f"cluster.ephemeral: no nodes with a store have the role {role!r}{nearest(role, roles)}"
        yield Mistake(words, ("cluster", "ephemeral", role))


CHECKS: Final[Mapping[str, Callable[[Plan], Iterator[Mistake]]]] = {
    "plan name": unusable_plan_name,
    "words": unknown_words,
    "workload without messages": call_mistakes,
    "product": lambda plan: driver_of(plan).mistakes(plan),
    "gates and bounds": wrong_limits,
    "measured demands": unmeasured_demands,
    "webhook": wrong_webhook,
    "times": wrong_times,
    "files": _unread_files,
    "settings of nodes": wrong_node_settings,
    "aim": wrong_aim,
    "sites": wrong_sites,
    "ephemeral": _wrong_ephemeral_roles,
    "clients": contradictory_clients,
    "topic and group names": refused_names,
    "adaptive faults": adaptive_mistakes,
    "faults": impossible_faults,
    "moments": uncaused_moments,
    "commands": wrong_commands,
    "simulation": not_simulated,
}
"""All checks that need nothing but the plan, the most basic first.

Each yields its mistakes with their places, and names the other keys that it has read (`Mistake.also`). If one of those
keys has a mistake of its own, this check's mistake is dropped, since it may only follow from that one.
"""


def mistakes_of(plan: Plan) -> Iterator[Mistake]:
    """Yield everything in the plan that no run could carry out. The settings of servers are not checked here."""
    for check in CHECKS.values():
        yield from check(plan)
