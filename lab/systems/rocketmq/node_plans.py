"""The plans of RocketMQ's single nodes and groups, where the table [nodes] gives them different settings. Pure."""

from msgspec.structs import replace

from lab.plan.plan import MASTER_SLAVE, Plan
from lab.plan.topology import Group, Topology, topology_of
from lab.systems.interface.node_plans import distinct, first_node_like, with_settings_of
from lab.systems.rocketmq.setting_values import MASTER, SLAVE, declared_for


def plan_of_node(plan: Plan, topology: Topology, node: str) -> Plan:
    """Return the plan with the settings of one node, in whichever role it runs."""
    return with_settings_of(plan, _roles(plan, topology, node), declared_for(plan)) if plan.nodes else plan


def plans_of_groups(plan: Plan) -> dict[str, list[Plan]]:
    """Return for each group the plans in which all groups are like it: one for each kind of its brokers, together with
    each kind of the name servers, whose controllers appoint its master."""
    topology = topology_of(plan)
    return {group.name: _plans_of_group(plan, topology, group) if plan.nodes else [plan] for group in topology.groups}


def _plans_of_group(plan: Plan, topology: Topology, group: Group) -> list[Plan]:
    sized = replace(
        plan, cluster=replace(plan.cluster, sizes=(), groups=len(topology.groups), replicas=len(group.nodes))
    )
    others = [_roles(plan, topology, node) for node in (*topology.namesrvs, *topology.proxies)]
    return distinct(
        with_settings_of(sized, _roles(plan, topology, node) | other, declared_for(plan))
        for node in group.nodes
        for other in others
    )


def _roles(plan: Plan, topology: Topology, node: str) -> dict[str, str]:
    """Return whose settings a node gets in each of its roles. An operator starts a promoted slave with the settings of
    its group's first master, and a former master with those of the last slave."""
    group = topology.group_of(node)
    if group is None:
        return {node: topology.role_of(node)}
    if plan.cluster.mode != MASTER_SLAVE:
        return {first_node_like(topology, node): ""}
    return {node if node in group.slaves else group.nodes[-1]: SLAVE} | {group.master: MASTER}
