"""RabbitMQ as a product."""

from typing import Final

from lab.systems.files.product import ShippedProduct


class RabbitMQ(ShippedProduct):
    """Its nodes run on Erlang's virtual machine."""

    has_costly_start = True


PRODUCT: Final = RabbitMQ("rabbitmq")
