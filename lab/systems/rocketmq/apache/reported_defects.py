"""Defects of RocketMQ that others have reported, and that the lab reproduces from their reports."""

from typing import Final

from checkers.declarations.check_names import CheckCode
from checkers.declarations.remedy import Remedy
from checkers.facts.faults.restarts import FAILED_START
from checkers.results.figure_names import DIFFERING_FILTERS, REDELIVERED
from lab.systems.interface.known_losses import UNBOUNDED, Category, KnownLoss, Versions
from lab.systems.interface.reproductions import Control, ControlKind, Frequency, Symptom
from lab.systems.rocketmq.apache import reported_evidence

_REDELIVERIES: Final = Symptom(CheckCode.DELIVERY, figure=REDELIVERED)
_LOSS: Final = Symptom(CheckCode.ACKNOWLEDGED_SURVIVE)
_NO_PROGRESS: Final = Symptom(CheckCode.PROGRESS_WITH_QUORUM)

REPORTED_DEFECTS: Final = (
    KnownLoss(
        "A running slave that `mqadmin updateBrokerConfig` makes the master acknowledges messages that no consumer "
        "gets.",
        "rocketmq/reconfigured-slave",
        seen_in=("4.9.7",),
        affects=UNBOUNDED,
        procedure="promote a slave by editing its file and restarting it",
        mode="master-slave",
        least_replicas=2,
        reports=("#8539",),
        mechanism="It counts the offsets of each queue from where they were at its start, and a queue drops an entry "
        "whose offset it has already.",
        evidence=reported_evidence.reconfigured_slave,
        symptom=_LOSS,
        control=Control(ControlKind.PROCEDURE, run="rocketmq/restarted-slave"),
        frequency=Frequency(2, 2),
        is_only_named=True,
        category=Category.PITFALL,
    ),
    KnownLoss(
        "After a master's return, consumers that restart get everything again that they have handled at its slave.",
        "rocketmq/master-with-old-offsets",
        seen_in=("4.9.7",),
        affects=UNBOUNDED,
        procedure="promote the slave, and give the returning master a copy of its store",
        mode="master-slave",
        least_replicas=2,
        reports=("#1094",),
        mechanism="Without `enableSlaveActingMaster`, offsets are copied only from the master to its slaves.",
        evidence=reported_evidence.master_with_old_offsets,
        symptom=_REDELIVERIES,
        control=Control(ControlKind.PROCEDURE, run="rocketmq/promoted-slave-keeps-offsets"),
        frequency=Frequency(2, 2),
        loses_messages=False,
        category=Category.PITFALL,
    ),
    KnownLoss(
        "A slave that was away until its master deleted the next file that it needs never catches up, and a "
        "`SYNC_MASTER` never answers `SEND_OK` again.",
        "rocketmq/slave-behind-retention",
        seen_in=("4.9.7",),
        affects=UNBOUNDED,
        procedure="keep `fileReservedTime` longer than any absence of a slave",
        mode="master-slave",
        least_replicas=2,
        reports=("#3388",),
        mechanism="The master finds no file at the slave's position, and sends it only heartbeats.",
        mitigation="Stop both brokers, and give the slave a copy of the master's store.",
        evidence=reported_evidence.slave_behind_retention,
        control=Control(ControlKind.REMEDY, "--set fileReservedTime=72"),
        frequency=Frequency(2, 2),
        loses_messages=False,
    ),
    KnownLoss(
        "After the promotion of a slave that lags, consumers get whole queues again.",
        "rocketmq/offset-beyond-end",
        seen_in=("4.9.3",),
        affects=Versions(last="4.9.3"),
        remedies=(Remedy(version="4.9.7"),),
        fixed_in=("4.9.4",),
        mode="master-slave",
        least_replicas=2,
        reports=("#4215",),
        mechanism="A broker sends a consumer from beyond the end of a queue to 0, if the queue still begins there.",
        evidence=reported_evidence.offset_beyond_end,
        symptom=_REDELIVERIES,
        control=Control(ControlKind.RELEASE, "--version 4.9.7"),
        frequency=Frequency(2, 2),
        loses_messages=False,
    ),
    KnownLoss(
        "A DLedger member that starts without reaching the others makes all topics of its group read-only, also after "
        "it has joined them.",
        "rocketmq/dledger-read-only-route",
        seen_in=("5.1.4",),
        affects=Versions(first="5.0", last="5.1.4"),
        remedies=(Remedy(version="5.2.0"),),
        mode="dledger",
        least_replicas=3,
        reports=("#7626",),
        mechanism="It registers with the id -1, so the name server takes it for a slave that acts for a missing "
        "master.",
        evidence=reported_evidence.read_only_route,
        symptom=_NO_PROGRESS,
        control=Control(ControlKind.RELEASE, "--version 5.3.3"),
        frequency=Frequency(2, 2),
        loses_messages=False,
    ),
    KnownLoss(
        "A broker that is killed between creating a file of its commit log and sizing it does not start again.",
        "rocketmq/empty-log-file",
        seen_in=("4.9.7",),
        affects=Versions(last="5.1.2"),
        remedies=(Remedy(version="5.1.4"),),
        fixed_in=("5.1.3",),
        reports=("#6904",),
        mechanism="`MappedFileQueue.doLoad` refuses the empty file.",
        mitigation="No message is destroyed: delete the empty file, and start the broker.",
        evidence=reported_evidence.empty_log_file,
        symptom=Symptom(CheckCode.PROCESSES_HEALTHY, after_crash=FAILED_START),
        control=Control(ControlKind.RELEASE, "--version 5.3.3 --set timerWheelEnable=false"),
        frequency=Frequency(2, 2),
        loses_messages=False,
        found_by_search=True,
    ),
    KnownLoss(
        "A consumer group whose members subscribe to different tags skips messages of each of them.",
        "rocketmq/different-tags",
        seen_in=("4.9.7",),
        affects=UNBOUNDED,
        procedure="give each set of tags a consumer group of its own",
        reports=("#2954",),
        mechanism="A broker keeps one subscription for a group, and each queue has one offset for all its members.",
        evidence=lambda trace: () if trace.cause == DIFFERING_FILTERS else None,
        symptom=Symptom(CheckCode.DELIVERY, cause=DIFFERING_FILTERS),
        control=Control(ControlKind.PROCEDURE, run="rocketmq/rolled-tags"),
        frequency=Frequency(1, 1),
        loses_messages=False,
        category=Category.PITFALL,
    ),
)
