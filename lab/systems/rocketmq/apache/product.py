"""The releases of Apache RocketMQ as a product."""

from typing import Final

from lab.systems.rocketmq.product import RocketMQProduct

PRODUCT: Final = RocketMQProduct()
