"""Checks the settings of single nodes (the table [nodes]), and aims the faults at the group that promises least."""

import operator
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

import msgspec

from checkers.declarations.claims import Claims
from checkers.declarations.weakest_claims import weakest_claims
from lab.errors import PlanError
from lab.plan.mistakes import Mistake
from lab.plan.plan import Plan
from lab.plan.settings.assignments import NODES, assignments_in
from lab.plan.settings.declared import Scope
from lab.plan.synonyms import nearest
from lab.plan.topology import Group, has_effect, topology_of
from lab.stages.checking.faults import NAMED_BY
from lab.systems.driver import Review
from lab.systems.interface.node_plans import distinct
from lab.systems.registry import driver_of
from nemesis.effects import Effect


def wrong_node_settings(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for each key of [nodes] that names no node, or no setting of a server."""
    driver = driver_of(plan)
    nodes = [node for of_role in topology_of(plan).roles.values() for node in of_role] if plan.nodes else []
    for key, own in zip(plan.nodes, assignments_in({NODES: plan.nodes}), strict=True):
        place = (NODES, key)
        if driver.survey is not None:
            yield Mistake(f"{key} in [{NODES}]: the services of a compose file have the settings of that file", place)
        elif not own.key:
            yield Mistake(f"{key} in [{NODES}]: write the node above its settings, as in [{NODES}.{nodes[-1]}]", place)
        elif own.node not in nodes and driver.knows_nodes(plan):
            yield Mistake(f"[{NODES}]: no node is called {own.node}{nearest(own.node, nodes)}", place, NAMED_BY)
        elif driver.declared_settings().scope_of(own.key) is not Scope.SERVER:
            yield Mistake(f"{key} in [{NODES}]: {own.key} is no setting of a server", place)


def wrong_aim(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake if cluster.aim names no group of brokers."""
    if not (aim := plan.cluster.aim):
        return
    groups = [group.name for group in topology_of(plan).groups]
    if not driver_of(plan).has_broker_groups:
        yield Mistake("cluster.aim: this system has no groups of brokers; leave it out", ("cluster", "aim"))
    elif aim not in groups:
        yield Mistake(f"cluster.aim: no group is called {aim}{nearest(aim, groups)}", ("cluster", "aim"), NAMED_BY)


def review_of_all_nodes(plan: Plan, review: Callable[[Plan], Review]) -> Review:
    """Return what a driver's review finds in the plan of any node."""
    if not plan.nodes:
        return review(plan)
    common = review(msgspec.structs.replace(plan, nodes={}))
    alike = distinct(one for plans in driver_of(plan).plans_of_groups(plan).values() for one in plans)
    reviews = [common, *map(review, alike)]
    mistakes = {mistake.words: mistake for mistake in common.mistakes}
    for mistake in (mistake for one in reviews for mistake in one.mistakes):
        mistakes.setdefault(mistake.words, _in_nodes_table(plan, mistake))
    return Review([*mistakes.values()], [*dict.fromkeys(key for one in reviews for key in one.without_effect)])


def _in_nodes_table(plan: Plan, mistake: Mistake) -> Mistake:
    """Return a mistake of a single node's plan with its place in the plan that the user has written."""
    key = str(mistake.at[-1]) if mistake.at else ""
    slots = (own.slot for own in assignments_in({NODES: plan.nodes}) if f".{key}".endswith(f".{own.key}"))
    slot = next(slots, None)
    return replace(mistake, at=slot or mistake.at)


def with_aim(plan: Plan) -> Plan:
    """Return the plan with the `usual_aim` as its cluster.aim, if it has none and the promises of its groups differ."""
    if plan.cluster.aim or not plan.nodes:
        return plan
    if len({*_strengths(plan).values()}) < 2:
        return plan
    return msgspec.structs.replace(plan, cluster=msgspec.structs.replace(plan.cluster, aim=usual_aim(plan)))


def usual_aim(plan: Plan) -> str:
    """Return the only group that a plan's listed faults name, since its other faults belong to the same experiment; or
    else the `weakest_group`."""
    words = {*re.findall(r"[\w-]+", " ".join(f"{step.kind} {step.target}" for step in plan.fault))}
    named = [group.name for group in topology_of(plan).groups if words & {group.name, *group.nodes}]
    return named[0] if len(named) == 1 and not plan.nemesis.faults else weakest_group(plan)


def weakest_group(plan: Plan) -> str:
    """Return the group that promises least against the plan's faults; of several the largest, and then the first."""
    strengths = _strengths(plan)
    return min(_fitting_groups(plan), key=lambda group: (strengths.get(group.name, ()), -len(group.nodes))).name


def refuse_incomparable_groups(plan: Plan) -> None:
    """Raise PlanError if the plan's faults can harm another group in a way in which they cannot harm the
    `weakest_group`, so that a run could pass only by its aim. Adaptive faults stay within the promises of all."""
    if plan.nemesis.adaptive or not (plan.fault or plan.nemesis.faults) or not (strengths := _strengths(plan)):
        return
    aim = weakest_group(plan)
    for name in (group.name for group in _fitting_groups(plan)):
        if any(map(operator.lt, strengths[name].against_faults, strengths[aim].against_faults, strict=True)):
            raise PlanError(
                f"{aim} and {name} are weak in different ways, and this plan's faults can harm either; "
                f"run it with `--set cluster.aim={aim}`, and again with `--set cluster.aim={name}`"
            )


def _fitting_groups(plan: Plan) -> Sequence[Group]:
    """A plan that promotes a follower needs a group that has one."""
    groups = topology_of(plan).groups
    return [group for group in groups if group.slaves or not has_effect(plan, Effect.PROMOTES)] or groups


class _Strength(NamedTuple):
    """A sort key for what a group promises."""

    against_faults: tuple[int, ...]  # a number for each way in which the plan's faults can lose a message
    in_general: tuple[int, ...]


def _strengths(plan: Plan) -> dict[str, _Strength]:
    """Return the strength of each group; nothing if the plan has a mistake, which its checks report."""
    driver = driver_of(plan)
    if not driver.has_broker_groups:
        return {}
    try:
        claims = {
            name: weakest_claims([*map(driver.claims, plans)]) for name, plans in driver.plans_of_groups(plan).items()
        }
    except ValueError:
        return {}
    is_replaced = any(one.fails_over for one in claims.values()) or has_effect(
        plan, Effect.PROMOTES, Effect.LOSES_STORE
    )
    return {name: _strength(plan, name, one, is_replaced=is_replaced) for name, one in claims.items()}


def _strength(plan: Plan, group: str, claims: Claims, *, is_replaced: bool) -> _Strength:
    """Copies count if a leader or its store `is_replaced`, fsyncs if power is cut, and writes if a node is killed."""
    of_copies = (claims.needed_replicas, claims.copies, claims.successor_has_all) if is_replaced else ()
    of_power = (claims.leader_synced,) if has_effect(plan, Effect.LOSES_UNSYNCED) else ()
    of_kills = (claims.written,) if has_effect(plan, Effect.LOSES_UNSYNCED, Effect.ENDS_PROCESS) else ()
    return _Strength((*of_copies, *of_power, *of_kills), (*claims.strength, _advice_followed(plan, group, claims)))


def _advice_followed(plan: Plan, group: str, claims: Claims) -> int:
    """Return how many own values of a group's nodes are the advised ones, less those that are not. This tells groups
    with the same promise apart: a slave that syncs promises nothing more, but loses less."""
    remedies = filter(None, (claims.to_copy, claims.to_sync, claims.to_write))
    advised = {key: text.casefold() for remedy in remedies for key, text in remedy.settings.items()}
    nodes = topology_of(plan).group(group).nodes
    values = (own for own in assignments_in({NODES: plan.nodes}) if own.node in nodes and own.key in advised)
    return sum(1 if own.text.casefold() == advised[own.key] else -1 for own in values)
