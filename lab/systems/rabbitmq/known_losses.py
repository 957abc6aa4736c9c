"""The known losses of RabbitMQ. `make reference` writes their table in docs/rabbitmq.md."""

from typing import Final

from checkers.remedy import Remedy
from lab.systems.known_losses import BY_DESIGN, KnownLoss

KNOWN_LOSSES: Final = (
    KnownLoss(
        "confirmed messages that are not persistent, when the node loses power",
        "rabbitmq-transient",
        seen_in=("3.10.8",),
        affects=BY_DESIGN,
        remedies=(Remedy({"client.delivery_mode": "2"}),),
        source="RabbitMQ's manual, publisher confirms",
    ),
    KnownLoss(
        "what a killed consumer had got with automatic acknowledgement",
        "rabbitmq-auto-ack",
        seen_in=("3.10.8",),
        affects=BY_DESIGN,
        remedies=(Remedy({"client.auto_ack": "false"}),),
        source="RabbitMQ's manual, acknowledgements",
    ),
)
