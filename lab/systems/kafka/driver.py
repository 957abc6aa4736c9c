"""Kafka's `Driver`: completes a test plan with what Kafka needs, and knows its naming rules and start-up errors."""

import re
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace

from lab.plan.mistakes import Mistake
from lab.plan.plan import Load
from lab.plan.settings.resolved import whole_number
from lab.systems.driver import FULL_POLL, RefusalLines
from lab.systems.kafka.modes import NOT_IN_KRAFT, USUAL_ENSEMBLE
from lab.systems.kafka.settings import COMBINED, CONTROLLER, KRAFT, POLL_RECORDS, USUAL_RECORDS, ZOOKEEPER
from lab.systems.system_files.driver import ShippedDriver
lazy from lab.plan.plan import Plan
lazy from lab.systems.interface.program_settings import programs_in_settings
lazy from lab.systems.kafka.java_command import class_archive


class Kafka(ShippedDriver):
    """Its load can also use the Java client of the servers' release."""

    topic_punctuation = "_-."
    has_costly_start = True
    refusal_lines = RefusalLines(
        at_start=(
            r"Unable to register .*DUPLICATE_BROKER_REGISTRATION",
            r"Broker \d+ sent a heartbeat request but received error STALE_BROKER_EPOCH",  # both registered at once
            "Error while creating ephemeral at /brokers/ids",
            r"Connection to node \d+ \(\S*/127\.0\.0\.1:\d+\) could not be established",
        )
    )

    def foreign_programs(self, plan: Plan) -> list[str]:
        return programs_in_settings(
            plan, r"\.class\.path$|plugin\.library\.paths|kinit\.cmd|ssl\.(engine\.location|providers)"
        )

    def prepare_next_start(self, plan: Plan, node_folders: Sequence[Path], say: Callable[[str], None]) -> None:
        class_archive(plan.cluster.version).make(node_folders, say)

    def with_needs(self, plan: Plan) -> Plan:
        """If only some brokers are controllers, faults must be able to name the active one."""
        plan = super().with_needs(plan)
        return replace(plan, cluster=replace(plan.cluster, hosted_role=CONTROLLER)) if COMBINED in plan.broker else plan

    def move_to_mode(self, tables: dict[str, Any], name: str) -> None:
        """As in a migration, separate controllers take the place of ZooKeeper's servers."""
        cluster = tables.get("cluster")
        if name == KRAFT and isinstance(cluster, dict) and cluster.get("mode") == ZOOKEEPER:
            if isinstance(roles := cluster.get("roles", {}), dict):
                cluster["roles"] = roles | {CONTROLLER: roles.get(ZOOKEEPER, USUAL_ENSEMBLE)}
            if isinstance(settings := tables.get("broker"), dict):
                tables["broker"] = {key: text for key, text in settings.items() if not re.fullmatch(NOT_IN_KRAFT, key)}
        super().move_to_mode(tables, name)

    def has_costly_polls(self, plan: Plan) -> bool:
        """Java's consumer may commit after every poll, which is a replicated write like a send. Under the lab's light
        load, a consumer that polls again at once gets one message each time.

        A consumer that may get only a few messages a poll must not pause, since it would never catch up.
        """
        if plan.load.client != "java":
            return False
        return whole_number(self.resolved_settings(plan), POLL_RECORDS, USUAL_RECORDS) >= FULL_POLL

    def for_programs(self, plan: Plan) -> Plan:
        """Programs get Kafka's defaults. Only a run of the lab must neither create a lost topic again, nor see a leader
        move without a fault."""
        defaults = {"auto.create.topics.enable": "true", "auto.leader.rebalance.enable": "true"}
        return replace(plan, broker=defaults | dict(plan.broker))

    def settings_for_consumers(self, plan: Plan, members: int) -> dict[str, str]:
        """A member without a partition gets no message, so its mistakes would pass."""
        is_chosen = "load.queues" in plan.written.paths
        return {"load.queues": str(members)} if members > plan.load.queues and not is_chosen else {}

    def mistakes(self, plan: Plan) -> Iterator[Mistake]:
        if plan.load.client == "java":
            if plan.load.client_version:
                words = "load.client_version is for RocketMQ; Kafka's Java client has the version of the servers"
                yield Mistake(words, ("load", "client_version"))
            plan = replace(plan, load=replace(plan.load, client=Load().client))
        yield from super().mistakes(plan)


DRIVER: Final = Kafka("kafka")
