"""The known losses of NATS, as docs/nats.md lists them."""

from typing import Final

from lab.systems.known_losses import KnownLoss

KNOWN_LOSSES: Final = (
    KnownLoss(
        ("2.12.1",),
        "what is not synced, when all nodes lose power",
        "nats-power",
        "`--set sync_interval=always`",
        "nats-server #7564",
    ),
    KnownLoss(
        ("2.12.1",),
        "one node loses power between pauses; replicas diverge for good",
        "nats-power-one",
        "`--set sync_interval=always`",
        "#7567",
    ),
    KnownLoss(
        ("2.12.1", "2.15.3"),
        "the messages in the rest of a data file, after one flipped bit on one node",
        "nats-bit-flip",
        "",
        "#7549",
    ),
    KnownLoss(
        ("2.15.0", "2.15.3", "2.15.4"),
        "the messages in the rest of a data file, when one node loses power while catching up",
        "nats-catch-up",
        "`--version 2.14.10`",
        "no public report known; probably caused by #8447",
    ),
    KnownLoss(("2.10.22",), "the whole stream, after repeated kills", "nats-kills", "`--version 2.10.23`", "#6888"),
    KnownLoss(
        ("2.9.25",),
        "the whole stream, after repeated kills",
        "nats-kills --version 2.9.25 --set sync_interval=2m",
        "`--version 2.10.23`",
        "#4410, #6188",
    ),
    KnownLoss(
        ("2.12.1",),
        "what a killed consumer held, with the ack policy `none`",
        "nats-no-ack",
        "`--set client.ack_policy=explicit`",
        "NATS' manual, consumers",
    ),
)
