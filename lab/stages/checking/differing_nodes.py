"""Checks the settings of single nodes (the table [nodes]), and aims the faults at the group that promises least."""

from collections.abc import Callable, Iterator
from dataclasses import replace

import msgspec

from checkers.declarations.claims import Claims
from checkers.declarations.weakest_claims import weakest_claims
from lab.plan.mistakes import Mistake
from lab.plan.plan import Plan
from lab.plan.settings.assignments import NODES, assignments_in
from lab.plan.settings.declared import Scope
from lab.plan.synonyms import nearest
from lab.plan.topology import has_effect, topology_of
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
    return replace(mistake, at=next(slots, None) or mistake.at)


def with_aim(plan: Plan) -> Plan:
    """Return the plan with the `weakest_group` as its cluster.aim, if it has none and their promises differ."""
    if plan.cluster.aim or not plan.nodes:
        return plan
    strengths = _strengths(plan)
    if len({*strengths.values()}) < 2:
        return plan
    return msgspec.structs.replace(plan, cluster=msgspec.structs.replace(plan.cluster, aim=weakest_group(plan)))


def weakest_group(plan: Plan) -> str:
    """Return the group that promises least against the plan's faults; of several the largest, and then the first. A
    plan that promotes a follower needs a group that has one."""
    strengths = _strengths(plan)
    groups = topology_of(plan).groups
    fitting = [group for group in groups if group.slaves or not has_effect(plan, Effect.PROMOTES)]
    return min(fitting or groups, key=lambda group: (strengths.get(group.name, ()), -len(group.nodes))).name


def _strengths(plan: Plan) -> dict[str, tuple[int, ...]]:
    """Return a sort key for the promise of each group; nothing if the plan has a mistake, which its checks report."""
    driver = driver_of(plan)
    if not driver.has_broker_groups:
        return {}
    try:
        claims = {
            name: weakest_claims([*map(driver.claims, plans)]) for name, plans in driver.plans_of_groups(plan).items()
        }
    except ValueError:
        return {}
    return {name: _strength(plan, one) for name, one in claims.items()}


def _strength(plan: Plan, claims: Claims) -> tuple[int, ...]:
    """Copies count first, unless power is cut and the same leader goes on afterwards."""
    stays = not (claims.fails_over or has_effect(plan, Effect.PROMOTES))
    of_disk = (claims.leader_synced, claims.written) if stays and has_effect(plan, Effect.LOSES_UNSYNCED) else ()
    return (*of_disk, *claims.strength)
