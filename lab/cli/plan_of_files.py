"""Builds a test plan from a user's broker configuration files, for `lab new --from` and `lab run PLAN FOLDER`.

The cluster is the one that `lab assess` would build, and `lab new` adds an example fault. Nothing here needs the server
or starts a container.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

import msgspec

from checkers.declarations.claims import Claims
from lab.advice.advisors import advisor_of
from lab.advice.assessment.added_settings import added_settings, origins_with_added
from lab.advice.assessment.cluster_variant import BY_HAND, COMMON_LOAD, CONSUMERS, OWN_LOAD
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.discovery.applied_options import mistake_source
from lab.advice.events.catalogue import EVENTS
from lab.apps.fault_steps.faults import Step
from lab.apps.fault_steps.program_steps import KILL_LEADER
from lab.apps.fault_steps.target import Target
from lab.errors import PlanError, SetupError
from lab.plan.node_values import NO_FAILOVER
from lab.plan.plan import Plan
from lab.plan.planfile import without_consumers
from lab.plan.settings.resolved import Resolved
from lab.plan.topology import topology_of
from lab.stages.checking.checked_plan import plan_to_show
from lab.stages.checking.cpu_savings import cpu_savings
from lab.stages.checking.remedied import with_changes
from lab.stages.checking.slow_consumers import BACKLOG_S, backlog_load
from lab.systems.registry import driver_of

RUN: Final = {"text": "The leader is killed under load and comes back.", "time_limit": "20s"}
FIRST_FAULT_AT: Final = "5s"
PLAIN_KILL: Final[Step] = {"kind": "kill:leader", "at": FIRST_FAULT_AT, "for": "8s"}
"""For the containers of a compose file, whose timers only a start tells."""
SAVES_CPU: Final = (
    "With `save_cpu`, the servers run without the features that the load does not need, and their timers may fire "
    "late. On one machine their work would lengthen every stall. What this plan or --set gives stays."
)
ASSUMED_ELECTION_S: Final = 120.0
"""How long the example fault waits for another leader if the system's own timers cannot be read."""


def runnable_configuration(configuration: Configuration) -> Configuration:
    """Complete a user's configuration to a plan that can run: add a load, consumers, the settings that the lab needs,
    and an example fault.

    The result has all tables of a plan apart from its name, and sentences about what was added. Raises PlanError.
    """
    tables = {**RUN, **configuration.tables}
    tables["load"] = add_defaults(tables.get("load", {}), COMMON_LOAD | OWN_LOAD)
    plan = _parse_plan(tables, configuration)
    driver = driver_of(plan)
    if driver.survey is not None:
        return replace(configuration, tables=tables | {"fault": [PLAIN_KILL]})

    tables["load"] = add_defaults(tables["load"], advisor_of(plan).usual_load(plan))
    tables = _add_consumers(tables, configuration)
    plan = _parse_plan(tables, configuration)
    settings = driver.resolved_settings(plan, configuration.value_origins)
    claims = _claims(plan, settings)
    if claims.successor == "by-hand":
        tables["cluster"] = add_defaults(tables["cluster"], BY_HAND)
    assumed = [*configuration.assumed]
    if claims.consuming_removes and plan.load.consumers and plan.load.rate:
        tables = _slow_down_consumers(tables, plan, claims)
        assumed.append("The consumers stay behind the producers, since an empty queue has nothing to lose.")

    added = added_settings(plan, settings, claims)
    savings = cpu_savings(plan, settings)
    tables = with_changes(tables, added.changes)
    tables["load"] = {**savings.load_keys, **tables["load"]}
    if savings.cluster_keys or savings.settings:
        tables["save_cpu"] = True
    return replace(
        configuration,
        tables=tables | {"fault": _leader_kill_steps(plan, settings)},
        assumed=[*assumed, *added.assumed, *([SAVES_CPU] if "save_cpu" in tables else [])],
        conditions=[*configuration.conditions, *added.conditions],
        value_origins=origins_with_added(configuration, tables),
    )


def elects_leaders(runnable: Configuration) -> bool:
    """Return whether a `runnable_configuration` replaces a leader without an operator. For a compose file, only a start
    tells that. Raises PlanError."""
    plan = _parse_plan(runnable.tables, runnable)
    driver = driver_of(plan)
    return driver.survey is None and _claims(plan, driver.resolved_settings(plan, runnable.value_origins)).fails_over


def add_defaults(table: Mapping[str, Any], defaults: Mapping[str, Any]) -> dict[str, Any]:
    """Return a table that has the missing keys of `defaults` after its own."""
    return {**table, **{key: value for key, value in defaults.items() if key not in table}}


def _parse_plan(tables: Mapping[str, Any], configuration: Configuration) -> Plan:
    """Return the plan that these tables describe. Raises PlanError, which names the user's files as the source."""
    return plan_to_show(tables, mistake_source(configuration))


def _claims(plan: Plan, settings: Resolved) -> Claims:
    """Return the guarantees that a plan's cluster gives with these settings, including how much it may lose.

    Without its server or client library, a system's timers are unknown, so a time for the election is assumed. Raises
    PlanError.
    """
    driver = driver_of(plan)
    try:
        stated = advisor_of(plan).stated_claims(plan, settings)
    except (ValueError, ArithmeticError) as error:
        raise PlanError(str(error)) from None
    try:
        return msgspec.structs.replace(driver.claims(plan), outlook=stated.outlook)
    except SetupError:
        return msgspec.structs.replace(stated, election_s=ASSUMED_ELECTION_S if stated.fails_over else 0.0)


def _add_consumers(tables: dict[str, Any], configuration: Configuration) -> dict[str, Any]:
    """Return the plan's TOML tables with a consumer group added to the load; unchanged if the plan is refused with
    one."""
    consumed = tables | {"load": add_defaults(tables["load"], CONSUMERS)}
    try:
        _parse_plan(consumed, configuration)
    except PlanError:
        return tables
    return consumed


def _slow_down_consumers(tables: dict[str, Any], plan: Plan, claims: Claims) -> dict[str, Any]:
    """Return the plan's TOML tables with consumers that stay behind the producers, and with more time to catch up after
    the load.

    Where consuming removes messages, an empty queue would have nothing to lose.
    """
    load = plan.load
    pace = backlog_load(claims, load.consumers, load.rate, load.message_bytes)
    drain = {"consume_within": f"{plan.drain.consume_within.s + BACKLOG_S:.0f}s", **tables.get("drain", {})}
    return tables | {"load": tables["load"] | pace, "drain": drain}


def _leader_kill_steps(plan: Plan, settings: Resolved) -> list[Step]:
    """Return the faults of the event kill-leader: they last until the cluster has reacted, and an operator promotes a
    follower where no node takes over by itself."""
    target = Target(
        claims=_claims(without_consumers(plan), settings),
        topology=topology_of(plan),
        route_poll_s=plan.load.route_poll.s,
        cannot_fail_over=NO_FAILOVER in plan.cluster.node_values,
    )
    kill, *later = next(event for event in EVENTS if event.name == KILL_LEADER).steps(target)
    return [kill | {"at": FIRST_FAULT_AT}, *later]
