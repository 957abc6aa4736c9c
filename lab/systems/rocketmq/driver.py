"""The base `Driver` of Apache RocketMQ and the built-in broker: checks and completes a test plan before its run."""

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from lab.plan.aging_table import AgingSigns
from lab.plan.duration import Duration
from lab.plan.plan import (
    CONTROLLER,
    DLEDGER,
    GRPC,
    INVISIBLE_S,
    JAVA_CLIENT,
    MASTER_SLAVE,
    ROCKETMQ,
    Plan,
    names_folder,
)
from lab.plan.topology import has_effect, topology_of
from lab.plan.workload_catalogue import ClientNeed
from lab.systems.driver import DEFAULT_FAULTS, Choices, Driver
from lab.systems.interface.modes import Mode, mode_chosen_by
from lab.systems.rocketmq.aging_signs import aging_signs
from lab.systems.rocketmq.producer_settings import JAVA_HEARTBEAT_S
from lab.systems.rocketmq.setting_values import resolved, settings_of
from nemesis.effects import Need
lazy from checkers.declarations.claims import Claims
lazy from checkers.declarations.weakest_claims import weakest_claims
lazy from lab.infrastructure import Hosts
lazy from lab.plan.mistakes import Mistake
lazy from lab.plan.plan_keys import property_table
lazy from lab.plan.settings.assignments import Origins
lazy from lab.plan.settings.resolved import Resolved
lazy from lab.plan.topology import Topology
lazy from lab.recording.rundir import RunDir
lazy from lab.systems.downloads.downloading import Needed
lazy from lab.systems.interface.changes import later_plans
lazy from lab.systems.interface.contract import System
lazy from lab.systems.interface.node_plans import distinct
lazy from lab.systems.interface.program_settings import programs_in_settings
lazy from lab.systems.rocketmq.changes import weakest_plan
lazy from lab.systems.rocketmq.claims import claims_of
lazy from lab.systems.rocketmq.clients.java.program import client_release
lazy from lab.systems.rocketmq.cluster import RocketMQ
lazy from lab.systems.rocketmq.description import LINK_EXPIRY, LONGEST_LINK_EXPIRY_S, link_expiry_s
lazy from lab.systems.rocketmq.migration import move_tables
lazy from lab.systems.rocketmq.node_plans import plans_of_groups
lazy from lab.systems.rocketmq.plan_checks.checks import CHECKS, refuse_unfit_client
lazy from lab.systems.rocketmq.plan_checks.faults import refuse_fault
lazy from lab.systems.rocketmq.plan_checks.grpc_load import grpc_client_version, with_grpc_needs
lazy from lab.systems.rocketmq.plan_checks.message_kinds import with_message_kind_needs
lazy from lab.systems.rocketmq.plan_checks.proxies import refuse_missing_proxy
lazy from lab.systems.rocketmq.plan_checks.releases import FIRST_SUPPORTED_CONTROLLER
lazy from lab.systems.rocketmq.plan_checks.workload_needs import unmet_needs
lazy from nemesis.catalogue import FaultSpec
lazy from nodes import compiled

SPARES: Final = 2


class RocketMQDriver(Driver):
    """Name servers and brokers that speak RocketMQ's protocol and take its properties."""

    has_broker_groups = True
    usable_disk_share = 0.9  # the default and the highest value of diskSpaceWarningLevelRatio

    def modes(self) -> Sequence[Mode]:
        return (BY_ELECTION, BY_OPERATOR, BY_CONTROLLERS)

    def missing_mode(self, plan: Plan) -> str:
        if plan.cluster.mode != CONTROLLER:
            return ""
        if plan.cluster.system != ROCKETMQ:
            return f"mode {CONTROLLER} needs Apache's servers (--system {ROCKETMQ})"
        return Mode(CONTROLLER, since=FIRST_SUPPORTED_CONTROLLER).version_refusal(plan.cluster.version)

    def move_to_mode(self, tables: dict[str, Any], name: str) -> None:
        move_tables(tables, name)

    def default_tables(self, choices: Choices) -> dict[str, Any]:
        """A property of masters and slaves, or a promotion, selects their mode. In every mode, the leader is cut off
        and killed."""
        is_promoted = any(spec.startswith("promote") for spec in choices.faults)
        mode = choices.mode or (MASTER_SLAVE if is_promoted else self.background_mode(choices.settings))
        tables: dict[str, Any] = {"cluster": {"mode": mode}}
        if mode in (DLEDGER, CONTROLLER):
            tables["cluster"]["namesrvs"] = 3
        elif {"nemesis.adaptive", "nemesis.faults"}.intersection(choices.settings):  # --set chooses the faults
            return tables
        if not choices.faults:
            tables["nemesis"] = {"faults": list(DEFAULT_FAULTS), "count": len(DEFAULT_FAULTS)}
        return tables

    def resolved_settings(self, plan: Plan, origins: Origins | None = None) -> Resolved:

        return resolved(plan, origins)

    def plans_of_groups(self, plan: Plan) -> Mapping[str, Sequence[Plan]]:
        return plans_of_groups(plan)

    def table_of_setting(self, key: str) -> str:
        return property_table(key) or "broker"

    def with_needs(self, plan: Plan) -> Plan:
        return with_catch_up_time(with_grpc_needs(with_message_kind_needs(plan)))

    def polls_per_round(self, plan: Plan) -> int:
        """A pull consumer asks each of its queues."""
        load = plan.load
        if not load.consumes or load.pops or load.pushes:
            return super().polls_per_round(plan)
        return math.ceil(len(topology_of(plan).queues) / load.consumers)

    def mistakes(self, plan: Plan) -> Iterator[Mistake]:
        for check in CHECKS.values():
            yield from check(plan)

    def remarks(self, plan: Plan) -> Iterator[str]:
        if plan.cluster.mode != CONTROLLER:
            return
        if (expiry_s := link_expiry_s(settings_of(plan, master=True))) > LONGEST_LINK_EXPIRY_S:
            yield (
                f"With this {LINK_EXPIRY} and a light load, a silent slave may stay in the in-sync set and block "
                f"acknowledgements for {expiry_s:.0f} s. The lab's own faults and limits do not wait that long."
            )

    def unmet_needs(self, plan: Plan) -> dict[ClientNeed, str]:
        return unmet_needs(plan)

    def refuse_fault(self, spec: FaultSpec, plan: Plan, fault_words: Sequence[str]) -> None:
        refuse_fault(spec, plan, fault_words)

    def with_versions(self, plan: Plan) -> Plan:
        refuse_missing_proxy(plan)
        load = plan.load
        is_compiled = compiled.are_in_use() if plan.simulated else compiled.describe_modules() == compiled.COMPILED
        versions = {"nodes": "compiled" if is_compiled else "sources"}
        versions |= self._release_versions(plan) | self.build_checksums(plan)
        if load.client == GRPC:
            versions["grpc-client"] = grpc_client_version()
        if load.client == "java":
            client = client_release(plan)
            refuse_unfit_client(plan, client)
            versions["java-client"] = client.version
            load = replace(load, client_version=load.client_version or JAVA_CLIENT)
        return replace(plan, versions=versions, load=load)

    def needed_downloads(self, plan: Plan, version: str) -> list[Needed]:
        needed = []
        if version and self.download() is not None:
            needed.append(Needed(ROCKETMQ, version, ("server", "proxy") if plan.cluster.proxies else ("server",)))
        if plan.load.client == "java":
            needed.append(Needed(ROCKETMQ, plan.load.client_version or JAVA_CLIENT, ("client",)))
        return needed

    def _release_versions(self, plan: Plan) -> dict[str, str]:
        """Return the version of the servers, unless they are part of the lab."""
        return {}

    def background_mode(self, setting_keys: Collection[str]) -> str:
        return mode_chosen_by(self.modes(), setting_keys) or self.modes()[0].name

    def proxy_advice(self) -> str:
        return "set proxies=1"

    def for_programs(self, plan: Plan) -> Plan:
        """Topics are created at their first use, as brokers do by default; only a run of the lab, which reads all
        topics at its end, has to switch that off. DLedger groups get hosts for nodes that users can add by hand, and
        masters with slaves get those on which a run of a plan replaces destroyed nodes."""
        plan = replace(plan, broker={"autoCreateTopicEnable": "true"} | dict(plan.broker))
        cluster = plan.cluster
        has_slaves = cluster.mode == MASTER_SLAVE and max(cluster.nodes, default=0) > 1
        if has_slaves and not (plan.sets("cluster.spares") or has_effect(plan, Need.SPARE_NODE)):
            prepare_for = (*cluster.prepare_for, *["destroy:master"] * SPARES)
            return replace(plan, cluster=replace(cluster, prepare_for=prepare_for))
        return plan.with_absent("cluster", spares=SPARES) if cluster.mode == DLEDGER else plan

    def foreign_programs(self, plan: Plan) -> list[str]:
        versions = dict.fromkeys(stage.cluster.version for stage in (plan, *later_plans(plan, self.changed)))
        return [
            f"the brokers and name servers in the folder {name}" for name in versions if name and names_folder(name)
        ] + programs_in_settings(plan, "filterServerNums")

    def claims(self, plan: Plan) -> Claims:
        plans = distinct(one for of_group in plans_of_groups(plan).values() for one in of_group)
        return weakest_claims([claims_of(weakest_plan(one)) for one in plans])

    def aging_signs(self, plan: Plan) -> AgingSigns:
        """Return the files that show that a broker's commit log has rolled, or that it has written a checkpoint."""
        return aging_signs(plan)

    def system(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> System:
        return RocketMQ(plan, topology, folder, hosts)


# --- The ways in which a group of RocketMQ's brokers replicates.


MASTER_SLAVE_KEYS: Final = ("brokerRole", "inSyncReplicas")

BY_OPERATOR: Final = Mode(MASTER_SLAVE, "an operator promotes a slave", chosen_by=MASTER_SLAVE_KEYS)
BY_ELECTION: Final = Mode(DLEDGER, "each group elects its leader")
BY_CONTROLLERS: Final = Mode(CONTROLLER, "the controllers of a 5.x release appoint the master")


# --- Chooses `drain.consume_within` for RocketMQ's consumers whose own timers need more than its default.


POP_S: Final = 6 * INVISIBLE_S
"""Long enough for a message to come again, and then for the silence that proves a missing one."""
LOCK_EXPIRY_S: Final = 90
"""A broker keeps the lock of a dead orderly consumer for 60 s, and its successor asks for it every 20 s."""
JAVA_PULL_TIMEOUT_S: Final = 30
JAVA_REBALANCE_S: Final = 30  # every 20 s, and a margin


def with_catch_up_time(plan: Plan) -> Plan:
    """Return the plan with the time that its consumers need after the healing, unless it sets that itself."""
    load = plan.load
    needed_s = [plan.drain.consume_within.s]
    if load.pops:
        needed_s.append(POP_S)
    if load.pushes and load.traits.is_ordered:
        needed_s.append(LOCK_EXPIRY_S)
    if load.pushes and load.client == "java":  # it finds the new master, registers there, and gets its queues
        needed_s.append(max(load.route_poll.s, JAVA_PULL_TIMEOUT_S) + JAVA_HEARTBEAT_S + JAVA_REBALANCE_S)
    return plan.with_absent("drain", consume_within=Duration.seconds(max(needed_s)))
