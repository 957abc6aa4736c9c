"""RabbitMQ as a product."""

from typing import Final

from lab.plans.plan import Plan
from lab.systems.files.product import ShippedProduct


class RabbitMQ(ShippedProduct):
    """Its nodes run on Erlang's virtual machine."""

    has_costly_start = True

    def light_load_suffices(self, plan: Plan) -> bool:
        """Only the backlog of a queue is at risk, and that grows with the rate."""
        return False


PRODUCT: Final = RabbitMQ("rabbitmq")
