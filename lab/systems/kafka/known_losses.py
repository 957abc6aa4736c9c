"""Lists Kafka's known bugs and pitfalls, such as message losses, and recognizes them in the logs of a failed run.

They include defects from the tracker of Kafka's servers. `make reference` writes them into docs/reference/defects.md.
"""

import re
from collections.abc import Sequence
from typing import Final

from checkers.declarations.check_names import CheckCode
from checkers.declarations.remedy import Remedy
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.restarts import FAILED_START
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import LossTrace
from lab.systems.interface.known_losses import BY_DESIGN, UNBOUNDED, KnownLoss, Promise, Versions
from lab.systems.interface.reproductions import Control, ControlKind, Frequency, Harm, Precondition, Symptom
from lab.systems.kafka.settings import KRAFT

_NO_TOPIC_ID: Final = re.compile(r"does not have a topic ID, which is not allowed when running in KRaft mode")


def _log_without_topic_id(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return the log line that shows KAFKA-16814; None if the run does not show it.

    The sign is a broker that failed to start after a crash, and logged that one of its logs lacks the id of its topic.
    """
    if trace.crash is None or trace.cause != FAILED_START:
        return None
    return [entry for entry in trace.logs[trace.crash.node] if _NO_TOPIC_ID.search(entry.text)][:1] or None


REPORTED_DEFECTS: Final = (
    KnownLoss(
        "A broker does not start if it was killed while it created a partition.",
        "kafka-missing-topic-id",
        seen_in=("3.7.0",),
        affects=Versions(first="3.7.0", last="3.7.0"),
        remedies=(Remedy(version="3.9.1"),),
        fixed_in=("3.7.1",),
        mode=KRAFT,
        reports=("KAFKA-16814",),
        mechanism="It writes `partition.metadata` some time after the partition's folder, and its start refuses a "
        "folder without that file.",
        evidence=_log_without_topic_id,
        control=Control(ControlKind.RELEASE, "--version 4.1.0"),
        frequency=Frequency(2, 2),
        loses_messages=False,
    ),
    KnownLoss(
        "A leader that returns with an empty disk while its followers are away leads again, even with eligible leader "
        "replicas, and the followers delete all their messages.",
        "kafka-cleared-eligibility",
        seen_in=("4.1.0",),
        affects=Versions(last="4.2"),  # releases without the feature have the same loss by design
        remedies=(Remedy(version="4.4.0"),),
        fixed_in=("4.3.0",),
        mode=KRAFT,
        least_replicas=2,
        reports=("#20716",),
        mechanism="The controller clears the eligible replicas when it records the leader's new directory.",
        breaks=Promise.ALL_IN_SYNC,
        needs=Precondition((Effect.LOSES_STORE,)),
        harm=Harm.LOSS,
        symptom=Symptom(CheckCode.ACKNOWLEDGED_SURVIVE),
        control=Control(
            ControlKind.RELEASE,
            "--version 4.4.0",
            reason="The jar of 4.3.0 has the fix, too; the lab has not run that release.",
        ),
        frequency=Frequency(1, 1),
    ),
)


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
        "all messages, when the followers crash and the leader then loses its disk, even with eligible leader replicas",
        "kafka-last-known-leader",
        seen_in=("4.4.0",),
        affects=BY_DESIGN,
        procedure="stop followers cleanly, since one that has crashed is no longer eligible",
        least_replicas=2,
        source="KIP-966",
        control=Control(ControlKind.PROCEDURE, run="kafka-followers-stopped"),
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
        needs=Precondition(
            (
                Effect.ENDS_PROCESS,
                Effect.FREEZES_PROCESS,
                Effect.CUTS_NETWORK,
                Effect.DEGRADES_NETWORK,
                Effect.LIMITS_RESOURCES,
            )
        ),
    ),
    *REPORTED_DEFECTS,
)
