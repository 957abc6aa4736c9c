"""RabbitMQ's `Driver`: completes a test plan with what RabbitMQ needs, and knows the capacity of a queue."""

from typing import Any, Final

from msgspec.structs import replace

from checkers.declarations.loss_bounds import Capacity
from lab.plan.plan import Plan
from lab.plan.settings.resolved import Resolved
from lab.systems.rabbitmq.modes import MIRRORED, QUEUE_TYPES, QUORUM
from lab.systems.system_files.driver import ShippedDriver
lazy from lab.systems.rabbitmq.mirrors import is_mirrored
lazy from lab.systems.rabbitmq.policies import QUEUE_TYPE, is_quorum
lazy from lab.systems.rabbitmq.promise import capacity_of
lazy from lab.systems.rabbitmq.settings import DELIVERY_LIMIT


class RabbitMQ(ShippedDriver):
    """Its nodes run on Erlang's virtual machine."""

    has_costly_start = True

    def with_needs(self, plan: Plan) -> Plan:
        """The mode follows the settings, which may mirror a classic queue, or replace it by a quorum queue."""
        plan = super().with_needs(plan)
        values = self.resolved_settings(plan)
        if plan.cluster.mode == MIRRORED and is_quorum(values):
            return replace(plan, cluster=replace(plan.cluster, mode=QUORUM))
        if plan.cluster.mode in ("", QUORUM) and is_mirrored(values):
            return super().with_needs(replace(plan, cluster=replace(plan.cluster, mode=MIRRORED)))
        return plan

    def move_to_mode(self, tables: dict[str, Any], name: str) -> None:
        """A type that the tables give the queue becomes that of the mode."""
        super().move_to_mode(tables, name)
        for table, key in self.declared_settings().replaced_slots(tables, QUEUE_TYPE):
            tables[table][key] = QUEUE_TYPES.get(name, tables[table][key])

    def settings_for_consumers(self, plan: Plan, members: int) -> dict[str, str]:
        """A consumer that keeps requeueing a message loses it at the default limit of deliveries. The lab turns that
        off for its own reads, and it does not read a queue that has consumers."""
        values = self.resolved_settings(plan)
        default = values.default(DELIVERY_LIMIT)
        return {DELIVERY_LIMIT: default.text} if default and DELIVERY_LIMIT in values.deviations() else {}

    def capacity(self, values: Resolved) -> Capacity:
        return capacity_of(values)


DRIVER: Final = RabbitMQ("rabbitmq")
