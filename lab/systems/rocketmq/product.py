"""What brokerlab's own nodes and Apache's releases have in common as products."""

from __future__ import annotations

from typing import TYPE_CHECKING

from lab.systems.product import Product

if TYPE_CHECKING:
    from lab.generator.envelope import Promised
    from lab.infrastructure import Hosts
    from lab.plans.plan import Plan
    from lab.plans.topology import Topology
    from lab.recording.rundir import RunDir
    from lab.systems.contract import System


class RocketMQProduct(Product):
    """Name servers and brokers that speak RocketMQ's protocol and take its properties."""

    def claims(self, plan: Plan) -> Promised:
        from lab.systems.rocketmq.description import promised

        return promised(plan)

    def system(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> System:
        from lab.systems.rocketmq.cluster import RocketMQ

        return RocketMQ(plan, topology, folder, hosts)
