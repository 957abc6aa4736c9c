"""Apache Kafka as a product."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from lab.plans.mistakes import Mistake
from lab.plans.plan import Load
from lab.systems.files.product import ShippedProduct
from lab.systems.product import ARCHIVED_START

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path

    from lab.plans.plan import Plan


class Kafka(ShippedProduct):
    """Its load can also use the Java client of the servers' release."""

    topic_punctuation = "_-."
    has_costly_start = True
    start_note = ARCHIVED_START

    def prepare_next_start(self, plan: Plan, node_folders: Sequence[Path], say: Callable[[str], None]) -> None:
        from lab.systems.kafka.setting_names import class_archive

        class_archive(plan.cluster.version).make(node_folders, say)

    def for_programs(self, plan: Plan) -> Plan:
        """Programs get Kafka's defaults. Only a run of the lab must neither create a lost topic again, nor see a leader
        move without a fault."""
        defaults = {"auto.create.topics.enable": "true", "auto.leader.rebalance.enable": "true"}
        return replace(plan, broker=defaults | dict(plan.broker))

    def mistakes(self, plan: Plan) -> Iterator[Mistake]:
        if plan.load.client == "java":
            if plan.load.client_version:
                words = "load.client_version is for RocketMQ; Kafka's Java client has the version of the servers"
                yield Mistake(words, ("load", "client_version"))
            plan = replace(plan, load=replace(plan.load, client=Load().client))
        yield from super().mistakes(plan)


PRODUCT: Final = Kafka("kafka")
