"""Implements the lab's broker interface (`contract.System`) for RocketMQ: node roles, guarantees and optional features.

It serves Apache's releases and the built-in broker, in every replication mode.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property, partial
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.declarations.claims import Claims
from checkers.declarations.client_departures import departures_json
from checkers.declarations.vendor_differences import VendorClaims
from checkers.declarations.weakest_claims import weakest_claims
from lab.infrastructure import Hosts, NodeSpec
from lab.load.workloads.clients import ClientsFactory
from lab.load.workloads.outcomes import Guarantee
from lab.plan.load_routes import routes_of
from lab.plan.plan import BROKER, CONTROLLER, DLEDGER, GRPC, MASTER_SLAVE, ROCKETMQ, Plan
from lab.plan.system_names import untested_text
from lab.plan.topology import BROKER_PORT, NAMESRV, PROXY, PROXY_PORT, Group, Topology, majority
from lab.recording.rundir import RunDir
from lab.systems.interface.contract import Abilities, Declaration, NodeRole, Startup, View, Views
from lab.systems.interface.node_plans import distinct
from lab.systems.interface.programs import Habit, ProgramGuide
from lab.systems.interface.topic_changes import step_refusal
from lab.systems.interface.words import Words
from lab.systems.rocketmq.built_in.apache_differences import apache_claims
from lab.systems.rocketmq.built_in.own_nodes import PythonSystem
from lab.systems.rocketmq.calls import ReadsStores
from lab.systems.rocketmq.changes import NodeChanges, weakest_plan
from lab.systems.rocketmq.claims import claims_of
from lab.systems.rocketmq.clients.departures import client_departures, stale_route_s
from lab.systems.rocketmq.consumer_group_state import ConsumerGroupState
from lab.systems.rocketmq.description import description, group_value, weakest_group_value
from lab.systems.rocketmq.dump import ReplicaLogs
from lab.systems.rocketmq.elections import ElectionFeed
from lab.systems.rocketmq.group_removal import RocketMQGroups
from lab.systems.rocketmq.node_calls import RocketMQNodes
from lab.systems.rocketmq.node_plans import plans_of_groups
from lab.systems.rocketmq.plan_checks.faults import refused_changes
from lab.systems.rocketmq.plan_checks.message_kinds import release_within_s
from lab.systems.rocketmq.promotion import SlavePromotion
from lab.systems.rocketmq.send_ok import flush_of, send_ok_guarantee
from lab.systems.rocketmq.setting_values import resolved, values_of
from lab.systems.rocketmq.startup import set_up
from lab.systems.rocketmq.topic_changes import RocketMQTopicChanges
from lab.systems.rocketmq.topics import Topics
from lab.systems.rocketmq.views import view_of
lazy from lab.systems.rocketmq.apache.controller_mode import RocketMQWithControllers
lazy from lab.systems.rocketmq.apache.dledger_groups import RocketMQWithDLedger
lazy from lab.systems.rocketmq.apache.system import RocketMQSystem
lazy from lab.systems.rocketmq.clients.grpc.host_clients import GrpcClients
lazy from lab.systems.rocketmq.clients.host_clients import OwnClients
lazy from lab.systems.rocketmq.clients.java.host_clients import java_clients
lazy from lab.systems.rocketmq.clients.pop.own_library import PopClients
lazy from lab.systems.rocketmq.clients.push_clients import PushClients
lazy from lab.systems.rocketmq.observed_behaviour import ENTRANCES, SEND_PATTERN, habits
lazy from lab.systems.rocketmq.proxies import prepare_proxy

POLL_S: Final = 0.02
WORDS: Final = Words("master", "slave", "epoch", position="offset", acknowledgement="SEND_OK")
DLEDGER_WORDS: Final = replace(WORDS, leader="leader", follower="follower", term="term")


def nodes_of(plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> RocketMQNodes:
    """Return the calls to the plan's nodes: brokerlab's own, or those of a release in the plan's mode."""
    if plan.cluster.system != ROCKETMQ:
        return PythonSystem(plan, topology, folder, hosts)
    kind = {CONTROLLER: RocketMQWithControllers, DLEDGER: RocketMQWithDLedger}.get(plan.cluster.mode, RocketMQSystem)
    return kind(plan, topology, folder, hosts)


def _behaviours(sent: bytes, received: bytes) -> Sequence[Habit]:
    """See `Abilities.habits`. Only a test of users' programs needs the parsers of their requests and filters."""
    return habits(sent, received)


APACHE_STARTS: Final = 3
"""How often Apache's proxy is started before the lab gives up. It exits if one of its first calls to a name server or
broker times out, which happens on a busy machine."""


class RocketMQ:
    """Implements `lab.systems.interface.contract.System`, and `ElectionLogs`."""

    has_leaders = True

    def __init__(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> None:
        self._plan = plan
        self._plans = plans_of_groups(plan)
        self._promising = {name: [*map(weakest_plan, plans)] for name, plans in self._plans.items()}
        self._topology = topology
        self._folder = folder
        self._hosts = hosts
        self.nodes = nodes = nodes_of(plan, topology, folder, hosts)
        self.store_of: Callable[[str], Path] = lambda node: folder.node(node) / "store"
        if isinstance(nodes, ReadsStores):
            nodes.store_of = lambda node: self.store_of(node)
        proxy = NodeRole(PROXY)
        if plan.cluster.system == ROCKETMQ:  # Apache's proxy ends if it cannot create its topic
            proxy = NodeRole(PROXY, after_topics=True, starts=APACHE_STARTS)
        self.declaration = Declaration(
            name=nodes.name,
            words=DLEDGER_WORDS if plan.cluster.mode == DLEDGER else WORDS,
            roles=(NodeRole(NAMESRV), NodeRole(BROKER, is_observed=True), proxy),
            start_s=nodes.ready_s,
            recover_s=nodes.patience.start_s,
            patience=nodes.patience,
            poll_s=plan.poll_pause_s(POLL_S),
            log_patterns=nodes.log_patterns,
            fault_refusal=lambda fault: step_refusal(fault, refused_changes(plan)),
            log_files=nodes.log_files,
        )
        self._promotion = SlavePromotion(plan, topology, nodes, lambda node: self.store_of(node))
        logs = ReplicaLogs(nodes)
        is_appointed = plan.cluster.mode == MASTER_SLAVE
        holds_back = plan.load.pops or plan.load.traits.is_delayed or plan.load.traits.in_transactions
        topics = Topics(topology, hosts, nodes)
        self.abilities = Abilities(
            replicas=logs,
            promotion=self._promotion if is_appointed else None,
            membership=None if is_appointed else nodes,
            changes=NodeChanges(topology, nodes),
            topic_changes=RocketMQTopicChanges(topology, nodes),
            answering_at_once=nodes.answering_at_once,
            routes=nodes,
            group_calls=RocketMQGroups(plan, nodes),
            consumer_groups=[
                ConsumerGroupState(plan, topology, nodes, logs.dumps, group) for group in routes_of(plan.load).groups
            ],
            election_logs=None if is_appointed else self,
            read_topic=topics.read,
            extents=topics.extents,
            list_topics=topics.names,
            pending=topics.pending,
            guide=self._guide,
            habits=_behaviours,
            emptying=topics,
            odd_settings=nodes.unlike,
            changed_settings=getattr(nodes, "changed_settings", None),
            held_back=(lambda master: nodes.held_back(master.detail)) if holds_back else None,
            release_within_s=release_within_s(plan),
            not_yet_visible=self._not_yet_visible,
            leading_controller=getattr(nodes, "leading_controller", None),
            holdings=None if plan.simulated else nodes.holdings,  # each request changes what a seed draws
            visit=None if plan.simulated else nodes.visit,
        )

    def prepare(self, node: str) -> NodeSpec:
        """See `System`."""
        if node not in self._topology.proxies:
            return self.nodes.prepare(node)
        address = self._hosts.address(node)
        return prepare_proxy(self.nodes.plan_of(node), node, self._folder.node(node), address, self.nodes.name_servers)

    async def set_up(self, startup: Startup) -> None:
        """See `System`."""
        await set_up(self._plan, self._topology, self.nodes, startup)

    def obstacles(self) -> list[str]:
        """Return nothing: a node that does not answer gives no reason."""
        return []

    async def create_topic(self, node: str, topic: str, queues: int) -> str:
        """See `System`."""
        return await self.nodes.create_topic(node, topic, queues)

    async def observe(self, node: str, topic: str) -> Views | None:
        """See `System`. A broker belongs to one group."""
        status = await self.nodes.status(node)
        group = self._topology.group_of(node)
        if status is None or group is None:
            return None
        first_topic, *further_topics = routes_of(self._plan.load).topic_names
        return {group.name: view_of(status, topic, group.name, further_topics if topic == first_topic else ())}

    def guarantees(self, copies_at_most: Mapping[str, int]) -> dict[str, Guarantee]:
        """Return what each broker guarantees before it answers SEND_OK."""
        return {
            f"{self._hosts.address(node)}:{BROKER_PORT}": self._guarantee(group, node, copies_at_most)
            for group in self._topology.groups
            for node in (*group.nodes, *group.spares)
        }

    def claims(self, replicas: Mapping[str, Sequence[str]]) -> Claims:
        """See `System`."""
        claims = self._claims
        if self._plan.cluster.system != ROCKETMQ:
            return msgspec.structs.replace(claims, vendor=self._apache_claims)
        untested = untested_text(ROCKETMQ, self._plan.versions.get(ROCKETMQ, ""))
        return msgspec.structs.replace(claims, caveats=[*claims.caveats, untested]) if untested else claims

    @cached_property
    def _claims(self) -> Claims:
        return weakest_claims([claims_of(plan) for plans in self._promising.values() for plan in plans])

    @cached_property
    def _weakest_plan(self) -> Plan:
        plans = distinct(plan for plans in self._promising.values() for plan in plans)
        return min(plans, key=lambda plan: claims_of(plan).strength)

    @cached_property
    def _apache_claims(self) -> VendorClaims:
        return apache_claims(self._weakest_plan, claims_of(self._weakest_plan))

    def description(self, replicas: Mapping[str, Sequence[str]]) -> dict[str, Any]:
        """See `System`. Every node of a group is a replica."""
        departures = departures_json(client_departures(self._plan))
        of_clients = {"client_departures": departures, "route_poll_s": stale_route_s(self._plan)}
        groups = {group.name: self._group_value(group) for group in self._topology.groups}
        return description(self._weakest_plan, self._topology, self.nodes) | of_clients | {"groups": groups}

    def _group_value(self, group: Group) -> dict[str, Any]:
        """Return a group's entry in the history, with its own claims if they are not those of the cluster."""
        plans = self._promising[group.name]
        value = weakest_group_value([group_value(plan, group) for plan in plans])
        claims = weakest_claims([*map(claims_of, plans)])
        return value if claims == self._claims else value | {"claims": claims.to_json()}

    def clients(self, say: Callable[[str], None]) -> ClientsFactory:
        """See `System`. Only the modules of the plan's library are imported; the workers are forked afterwards."""
        load = self._plan.load
        if load.client == GRPC:
            return ClientsFactory(partial(GrpcClients, endpoints=self._endpoints()))
        if load.client == "java":
            return java_clients(self._plan, say)
        if load.pops:
            return ClientsFactory(PopClients)
        if load.consume == "push":
            return ClientsFactory(PushClients)
        return ClientsFactory(OwnClients)

    def environment(self) -> dict[str, str]:
        """Return the addresses of the name servers, and those of the proxies as gRPC clients take them."""
        return {"NAMESRV_ADDR": ";".join(self.nodes.name_servers), "ROCKETMQ_ENDPOINTS": self._endpoints()}

    async def close(self) -> None:
        """See `System`."""
        await self.nodes.close()

    def feed(self) -> ElectionFeed | None:
        """See `ElectionLogs`."""
        if self._plan.cluster.system == ROCKETMQ:
            return None
        return ElectionFeed(self._topology.groups, lambda node: self._folder.node(node) / "log.jsonl")

    def events(self, node: str, start_ns: int, starts: Sequence[int]) -> Iterator[dict[str, Any]]:
        """See `ElectionLogs`."""
        return self.nodes.elections(node, start_ns, starts)

    def _guide(self) -> ProgramGuide:
        deviations = resolved(self._plan).deviations() if self._plan.cluster.system == ROCKETMQ else {}
        return ProgramGuide(
            {"ROCKETMQ_NAME_SERVER": ";".join(self.nodes.name_servers)},
            send_pattern=SEND_PATTERN,
            entrances=ENTRANCES,
            late_acknowledgement="report success to the library only after the handling",
            changed_settings={name: value.text for name, value in deviations.items()},
            tools={"mqadmin": self.nodes.admin_command()},
        )

    def _endpoints(self) -> str:
        return ";".join(f"{self._hosts.address(node)}:{PROXY_PORT}" for node in self._topology.proxies)

    def _guarantee(self, group: Group, node: str, copies_at_most: Mapping[str, int]) -> Guarantee:
        pairs = zip(self._promising[group.name], self._plans[group.name], strict=True)
        guarantees = [
            self._guarantee_with(plan, group, node, copies_at_most, is_rolled=plan is not first)
            for plan, first in pairs
        ]
        return Guarantee(min(one.copies for one in guarantees), all(one.flushed for one in guarantees))

    def _guarantee_with(
        self, plan: Plan, group: Group, node: str, copies_at_most: Mapping[str, int], *, is_rolled: bool
    ) -> Guarantee:
        settings = values_of(plan)
        if plan.cluster.mode == DLEDGER:
            copies = min(majority(len(group.nodes)), copies_at_most.get(group.name, len(group.nodes)))
            return Guarantee(copies, flush_of(settings, plan.cluster) == "SYNC_FLUSH")
        assigned = self._promotion.old_files.get(node) or self.nodes.assigned(node)
        copies, flush = send_ok_guarantee(plan, settings | {"brokerRole": assigned.role})
        if is_rolled:  # a roll may give the master a weaker role
            copies = min(copies, send_ok_guarantee(plan, settings)[0])
        may_answer = assigned.master or plan.cluster.mode == CONTROLLER  # a controller may appoint any of them
        return Guarantee(copies if may_answer else 1, flush == "SYNC_FLUSH")

    async def _not_yet_visible(self, master: View) -> list[str]:
        if await self.nodes.indexed(master.detail) is None:
            return [f"{master.node} has not indexed all that it stores"]
        return await self.nodes.held_back(master.detail)
