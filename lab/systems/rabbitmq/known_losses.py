"""The known losses of RabbitMQ, as docs/rabbitmq.md lists them."""

from typing import Final

from lab.systems.known_losses import KnownLoss

KNOWN_LOSSES: Final = (
    KnownLoss(
        ("3.10.8",),
        "confirmed messages that are not persistent, when the node loses power",
        "rabbitmq-transient",
        "`--set client.delivery_mode=2`",
        "RabbitMQ's manual, publisher confirms",
    ),
    KnownLoss(
        ("3.10.8",),
        "what a killed consumer had got with automatic acknowledgement",
        "rabbitmq-auto-ack",
        "`--set client.auto_ack=false`",
        "RabbitMQ's manual, acknowledgements",
    ),
)
