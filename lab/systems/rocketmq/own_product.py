"""brokerlab's own nodes as a product."""

from typing import Final

from lab.systems.rocketmq.product import RocketMQProduct

PRODUCT: Final = RocketMQProduct()
