"""The known losses of Kafka, as docs/kafka.md lists them."""

from typing import Final

from lab.systems.known_losses import KnownLoss

KNOWN_LOSSES: Final = (
    KnownLoss(
        ("4.1.0",),
        "what a cut-off leader acknowledged with `acks=1`",
        "kafka-acks",
        "`--set acks=all`",
        "Kafka's manual, `acks`",
    ),
    KnownLoss(
        ("4.1.0",),
        "what a stale replica lacks, after an unclean election",
        "kafka-unclean",
        "`--set unclean.leader.election.enable=false`",
        "KIP-106",
        is_default=True,
    ),
    KnownLoss(
        ("3.9.1",),
        "messages sent with `acks=all`, when the last in-sync replica loses power",
        "kafka-power",
        "`--set log.flush.interval.messages=1`",
        "KIP-966",
    ),
    KnownLoss(
        ("4.1.0",),
        "what a killed consumer held, since librdkafka had stored its offsets",
        "kafka-consumer-crash",
        "`--set enable.auto.offset.store=false` or `--client java`",
        "librdkafka #1122, #2609",
    ),
    KnownLoss(
        ("4.1.0",),
        "what was sent before a group's first commit, with `auto.offset.reset=latest`",
        "kafka-offset-reset",
        "`--set auto.offset.reset=earliest`",
        "confluent-kafka-python #1329, librdkafka #1059",
    ),
    KnownLoss(
        ("4.1.0",),
        "half of a committed transaction, when an earlier abort of librdkafka arrives late",
        "kafka-late-commit",
        "`--client java`",
        "KAFKA-17754, KIP-890, librdkafka #5423",
    ),
    KnownLoss(
        ("4.1.0",),
        "the guarantee of a pipeline: after a late commit it processes inputs twice",
        "kafka-pipeline",
        "`--client java`",
        "KAFKA-17754",
    ),
)
