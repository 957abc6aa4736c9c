"""NATS JetStream as a product."""

from typing import Final

from lab.systems.files.product import ShippedProduct


class Nats(ShippedProduct):
    """A dot would make several tokens of a stream's name."""

    topic_punctuation = "%|_-:"


PRODUCT: Final = Nats("nats")
