"""The known losses of Kafka. `make reference` writes them into docs/kafka.md and docs/reference/defects.md."""

from collections.abc import Sequence
from typing import Final

from checkers.declarations.check_names import CheckCode
from checkers.declarations.remedy import Remedy
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import LossTrace
from lab.systems.interface.known_losses import BY_DESIGN, UNBOUNDED, KnownLoss
from lab.systems.interface.reproductions import Frequency, Harm, Symptom
from lab.systems.kafka.reported_defects import REPORTED_DEFECTS


def _torn_by_late_request(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Only delays have torn a transaction, with a protocol that cannot tell to which one a late request belongs."""
    return () if trace.cause == "torn-transaction" and trace.claims.to_be_atomic else None


KNOWN_LOSSES: Final = (
    KnownLoss(
        "what a cut-off leader acknowledged with `acks=1`",
        "kafka-acks",
        seen_in=("4.1.0",),
        affects=BY_DESIGN,
        remedies=(Remedy({"acks": "all"}),),
        source="Kafka's manual, `acks`",
    ),
    KnownLoss(
        "what a stale replica lacks, after an unclean election",
        "kafka-unclean",
        seen_in=("4.1.0",),
        affects=BY_DESIGN,
        remedies=(Remedy({"unclean.leader.election.enable": "false"}),),
        source="KIP-106",
    ),
    KnownLoss(
        "messages sent with `acks=all`, when the last in-sync replica loses power",
        "kafka-power",
        seen_in=("3.9.1",),
        affects=BY_DESIGN,
        remedies=(Remedy({"log.flush.interval.messages": "1"}),),
        source="KIP-966",
    ),
    KnownLoss(
        "what a killed consumer held, since librdkafka had stored its offsets",
        "kafka-consumer-crash",
        seen_in=("4.1.0",),
        affects=BY_DESIGN,
        remedies=(Remedy({"enable.auto.offset.store": "false"}), Remedy(client="java")),
        source="librdkafka #1122, librdkafka #2609",
    ),
    KnownLoss(
        "what was sent before a group's first commit, with `auto.offset.reset=latest`",
        "kafka-offset-reset",
        seen_in=("4.1.0",),
        affects=BY_DESIGN,
        remedies=(Remedy({"auto.offset.reset": "earliest"}),),
        source="confluent-kafka-python #1329, librdkafka #1059",
    ),
    KnownLoss(
        "half of a committed transaction, when an earlier abort of librdkafka arrives late",
        "kafka-late-commit",
        seen_in=("4.1.0",),
        affects=UNBOUNDED,
        remedies=(Remedy(client="java"),),
        remedies_from="4.0",
        source="KAFKA-17754, KIP-890, librdkafka #5423",
        evidence=_torn_by_late_request,
        reports=("KAFKA-17754",),
        tries=4,
        frequency=Frequency(1, 1),
    ),
    KnownLoss(
        "the guarantee of a pipeline: after a late commit it processes inputs twice",
        "kafka-pipeline",
        seen_in=("4.1.0",),
        affects=UNBOUNDED,
        remedies=(Remedy(client="java"),),
        remedies_from="4.0",
        reports=("KAFKA-17754",),
        same_as="kafka-late-commit",
        harm=Harm.REPETITION,
        symptom=Symptom(CheckCode.TRANSACTIONS_HOLD, figure="processed-twice"),
        tries=4,
        frequency=Frequency(1, 1),
    ),
    *REPORTED_DEFECTS,
)
