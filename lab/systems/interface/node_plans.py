"""Turns a plan whose nodes have settings of their own (the table [nodes]) into plans in which all nodes are alike.

A server gets the plan of its node, and a guarantee is the weakest of these plans. So no other code knows that table.
"""

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from lab.plan.plan import Plan
from lab.plan.settings.assignments import NODES, assignments_in
from lab.plan.settings.declared import Declarations
from lab.plan.topology import Topology, topology_of
from lab.systems.interface.plan_settings import setting_tables


def with_settings_of(plan: Plan, roles: Mapping[str, str], declared: Declarations) -> Plan:
    """Return the plan without [nodes], in which each of the `roles` has the settings of the node that is its key. An
    empty role stands for all brokers."""
    tables = setting_tables(plan)
    for own in assignments_in({NODES: tables.pop(NODES)}):
        if (role := roles.get(own.node)) is None:
            continue
        for other in assignments_in(tables):
            if other.slot and other.role == role and declared.name_of(other.key) == declared.name_of(own.key):
                del tables[other.slot[0]][other.slot[1]]
        table, key = ("role", f"{role}.{own.key}") if plan.cluster.has_system_file else (role or "broker", own.key)
        tables[table][key] = own.text
    return replace(plan, nodes={}, **tables)


def first_node_like(topology: Topology, node: str) -> str:
    """Return the node whose settings a node gets: itself, or for a spare one the last node of its group."""
    group = topology.group_of(node)
    return group.nodes[-1] if group is not None and node in group.spares else node


def plan_of_node(plan: Plan, node: str, declared: Declarations) -> Plan:
    """Return the plan in which all nodes of a node's role have its settings, for a system with a system file."""
    if not plan.nodes:
        return plan
    topology = topology_of(plan)
    return with_settings_of(plan, {first_node_like(topology, node): topology.role_of(node)}, declared)


def plans_of_nodes(plan: Plan, declared: Declarations) -> list[Plan]:
    """Return the different results of `plan_of_node` for the brokers, and for other nodes with their own settings."""
    if not plan.nodes:
        return [plan]
    nodes = dict.fromkeys((*topology_of(plan).brokers, *nodes_with_settings(plan)))
    return distinct(plan_of_node(plan, node, declared) for node in nodes)


def nodes_with_settings(plan: Plan) -> list[str]:
    """Return the nodes that the table [nodes] names."""
    return [*dict.fromkeys(own.node for own in assignments_in({NODES: plan.nodes}))]


def distinct(plans: Iterable[Plan]) -> list[Plan]:
    """Return the first of all plans that are equal."""
    kept: list[Plan] = []
    for plan in plans:
        if plan not in kept:
            kept.append(plan)
    return kept
