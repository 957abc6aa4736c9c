"""Lists RocketMQ's known bugs and pitfalls, such as message losses, for `lab defects` and to explain failed runs.

`make reference` writes them into docs/reference/defects.md.

Two rarer defects have no entry, since no plan reproduces them. In 5.5.0, an elected master never serves if a slave
connects during its change of role. In 5.3.3, a DLedger follower stays behind after late requests.
"""

from typing import Final

from checkers.declarations.check_names import CheckCode
from checkers.declarations.remedy import Remedy
from checkers.facts.faults.fault_effects import Effect
from lab.systems.interface.known_losses import (
    BY_DESIGN,
    UNBOUNDED,
    UNREPORTED,
    Avoidance,
    Category,
    KnownLoss,
    Promise,
    Versions,
)
from lab.systems.interface.reproductions import Control, ControlKind, Frequency, Harm, Precondition, Symptom
from lab.systems.rocketmq.apache import controller_defects, fixes, slave_defects, store_defects
from lab.systems.rocketmq.apache.defects_without_loss import DEFECTS_WITHOUT_LOSS
from lab.systems.rocketmq.apache.dledger_defects import DLEDGER_DEFECTS
from lab.systems.rocketmq.apache.progress_defect import PROGRESS_DEFECTS
from lab.systems.rocketmq.apache.reported_defects import REPORTED_DEFECTS
from lab.systems.rocketmq.apache.role_change_defects import ROLE_CHANGE_DEFECTS
from lab.systems.rocketmq.apache.skipped_record import SKIPPED_RECORD
from lab.systems.rocketmq.apache.stale_entries import STALE_QUEUE_ENTRIES
from lab.systems.rocketmq.apache.unsynced_files import UNSYNCED_FILE_DEFECTS
from lab.systems.rocketmq.apache.unsynced_folder import UNSYNCED_LOG_FOLDER

_AGAINST_FULL_DISK: Final = (
    "Give the store a volume of its own, and alert well below 90%; after a full disk, reconcile with the producers."
)
_NO_REBUILD: Final = (
    "Do not rebuild the consume queues: an idle queue then begins again at 0, and its groups skip new messages "
    '(`lab docs rocketmq`, "Repairs of a store").'
)
_RETURN_OF_MASTER: Final = "a former master may return with its store, or empty"
_COPY_STORE: Final = (
    'give a returning master a copy of the promoted slave\'s store (docs/rocketmq.md, "Failover and failback by hand")'
)
_RETURNS_COPIED: Final = Avoidance("cluster", "returns", "copied", fault="promote")
_WITH_COPIED_STORE: Final = Control(ControlKind.PROCEDURE, run="rocketmq/failover-by-hand")


# --- The known defects of Apache's Java client. The audit warns of them through the options in `libraries`.

JAVA_CLIENT: Final = "Java client"

COMMITS_DELAY_ROUTES: Final = KnownLoss(
    "After a master's address has gone silent, a push consumer with many queues gets nothing from the new master for "
    "minutes.",
    "rocketmq/commits-delay-routes",
    library=JAVA_CLIENT,
    seen_in=("4.9.7",),
    affects=Versions(last="5.2.0"),
    procedure="use the Java client 5.3.3 or newer",
    mechanism="One thread commits offsets and asks for routes. Each queue's commit waits for a connection, and all "
    "overdue rounds of commits come before the next request for routes.",
    loses_messages=False,
    reports=("#2763",),
    harm=Harm.CONSUMER_OUTAGE,
    symptom=Symptom(
        CheckCode.RECOVERY_TIME, figure="consumer RTO silent s", fault="silent", above=45, fails_check=False
    ),
    control=Control(ControlKind.RELEASE, "--client-version 5.5.1"),
    frequency=Frequency(1, 1),
    needs=Precondition((Effect.CUTS_NETWORK,), hits="broker", consume="push"),
)
SILENT_NAMESRV_KEPT: Final = KnownLoss(
    "A client stays with a name server that has gone silent, and so learns of no new master.",
    "rocketmq/silent-namesrv-kept",
    library=JAVA_CLIENT,
    seen_in=("4.9.0",),
    affects=Versions(last="4.9.0"),
    procedure="use the Java client 4.9.7 or newer",
    mechanism="`clientCloseSocketIfTimeout` is false, and the client chooses another name server only when its "
    "connection is closed.",
    loses_messages=False,
    reports=("#9290",),
    harm=Harm.SEND_OUTAGE,
    symptom=Symptom(CheckCode.RECOVERY_TIME, figure="RTO lost s", fault="lost", above=45, fails_check=False),
    control=Control(ControlKind.RELEASE, "--client-version 4.9.7"),
    frequency=Frequency(1, 1),
    needs=Precondition((Effect.CUTS_NETWORK,), hits="name server"),
)
CLIENT_DEFECTS: Final = (COMMITS_DELAY_ROUTES, SILENT_NAMESRV_KEPT)


KNOWN_LOSSES: Final = (
    KnownLoss(
        "SYNC_MASTER waits for no slave.",
        "rocketmq/sync-master-stock",
        seen_in=("5.x",),
        affects=Versions(first="5.0", is_by_design=True),
        remedies=(Remedy({"inSyncReplicas": "2"}),),
        mode="master-slave",
    ),
    KnownLoss(
        "With controllers, an isolated master goes on acknowledging.",
        "rocketmq/controller-as-shipped",
        seen_in=("5.x",),
        affects=Versions(first="5.0", is_by_design=True),
        remedies=(Remedy({"allAckInSyncStateSet": "true"}),),
        mode="controller",
        source="#7017",
    ),
    KnownLoss(
        "`transientStorePoolEnable` acknowledges from the process's memory.",
        "rocketmq/transient-store-pool",
        seen_in=("5.3.3",),
        affects=BY_DESIGN,
        remedies=(Remedy({"transientStorePoolEnable": "false"}),),
    ),
    KnownLoss(
        "With master and slave, a power cut of all brokers takes what the slave had confirmed.",
        "power-loss --system rocketmq --version 4.9.7 --set brokerRole=SYNC_MASTER --set flushDiskType=ASYNC_FLUSH "
        "--time-limit 40s --set load.routing=pinned",
        seen_in=("4.x", "5.x"),
        affects=BY_DESIGN,
        remedies=(Remedy({"flushDiskType": "SYNC_FLUSH"}),),
        mode="master-slave",
        id="unsynced-pair",
    ),
    KnownLoss(
        "A broker goes on acknowledging after a failed fsync.",
        "failed-sync --system rocketmq --version 4.9.7 --rate 100 --time-limit 40s --set load.routing=pinned",
        seen_in=("4.x", "5.x"),
        affects=Versions(last="5.3.3"),
        remedies=(Remedy(version="5.5.1"),),
        fixed_in=("5.3.4",),
        source="#2706, #5235, #9713; fixed by #9714",
        breaks=Promise.SYNCED,
        reports=("#2706", "#5235", "#9713"),
        evidence=store_defects.ignored_failed_sync,
        symptom=Symptom(CheckCode.ACKNOWLEDGED_SURVIVE, logged=store_defects.FAILED_SYNC.pattern),
        control=Control(
            ControlKind.RELEASE,
            "--version 5.5.1 --set timerWheelEnable=false",
            reason="In the source code of 5.3.4 and later, the flushed position advances only after a successful "
            "sync. The control is valid with and without `enableRunningFlagsInFlush=true`.",
        ),
        frequency=Frequency(1, 1),
    ),
    KnownLoss(
        "A former master returns with its old file and serves beside the new one.",
        "returning-master --system rocketmq --version 4.9.7 --set brokerRole=ASYNC_MASTER --time-limit 60s",
        seen_in=("4.9.7",),
        affects=BY_DESIGN,
        procedure="make it a slave first, with a copy of the promoted slave's store",
        mode="master-slave",
    ),
    KnownLoss(
        "After a former master has returned as a slave with its store, the new master acknowledges alone, even with "
        "`SYNC_MASTER`.",
        "rocketmq/returning-slave-ahead",
        draft_report="examples/rocketmq-reports/slave-ahead.md",
        seen_in=("4.9.7", "5.5.1"),
        affects=UNBOUNDED,
        operation=_RETURN_OF_MASTER,
        procedure=_COPY_STORE,
        mode="master-slave",
        least_replicas=2,
        source="#3015, which 4.9.3 fixed only in part",
        mechanism="The slave reports a position beyond the end of the master's log, and the master takes that for a "
        "confirmation of all sends below it.",
        breaks=Promise.COPIED,
        evidence=slave_defects.slave_ahead,
        avoided_by=_RETURNS_COPIED,
        reports=("#3015",),
        control=_WITH_COPIED_STORE,
        found_by_search=True,
        frequency=Frequency(1, 1),
    ),
    KnownLoss(
        "After a power cut, a master may have a shorter log than its slave, even with `SYNC_FLUSH`. The slave then "
        "never gets the next messages, and a later failover loses them, even with `SYNC_MASTER`.",
        "rocketmq/master-behind-slave",
        seen_in=("5.5.1",),
        affects=UNBOUNDED,
        mode="master-slave",
        least_replicas=2,
        source=f"{UNREPORTED} with a power cut; #3349 has the same after a failed fsync, and #3015 is related",
        mechanism="A master sends its log before it has synced it, and a slave never truncates its own.",
        mitigation="Stop both brokers, and give the slave a copy of the master's store. Keep the slave's old store: "
        "with `ASYNC_FLUSH`, it may have the only copies of acknowledged messages.",
        breaks=Promise.COPIED,
        evidence=slave_defects.master_behind_slave,
        damages=True,
        is_only_named=True,
        same_as="returning-slave-ahead",
        frequency=Frequency(1, 1),
        found_by_search=True,
    ),
    KnownLoss(
        "A slave that starts with an empty store never gets the older messages, and the next failover loses them, even "
        "with `SYNC_MASTER`.",
        "rocketmq/emptied-slave-lacks-files",
        seen_in=("4.9.7", "5.5.1"),
        affects=UNBOUNDED,
        operation=_RETURN_OF_MASTER,
        procedure=_COPY_STORE,
        mode="master-slave",
        least_replicas=2,
        mechanism="A master sends an empty slave only the newest file of its commit log.",
        breaks=Promise.COPIED,
        evidence=slave_defects.older_files_not_copied,
        avoided_by=_RETURNS_COPIED,
        reports=("#3661", "#9580"),
        control=_WITH_COPIED_STORE,
        found_by_search=True,
        frequency=Frequency(1, 1),
        category=Category.PITFALL,
    ),
    KnownLoss(
        "With controllers, a master that loses its slaves' connections acknowledges and delivers messages alone, and a "
        "slave without them may be appointed, even with `allAckInSyncStateSet=true`.",
        "rocketmq/controller-unapproved-shrink",
        draft_report="examples/rocketmq-reports/lone-master.md",
        seen_in=("5.5.1",),
        affects=Versions(first="5.4.0"),
        procedure="run two synchronous master-slave pairs, since no automatic mode has passed the lab's tests",
        mode="controller",
        source=f"caused by #9897, which undoes #5663; {UNREPORTED}",
        events=("isolate-leader",),
        mechanism="The master shrinks its in-sync set before the controllers agree, even in a planned transfer.",
        mitigation="A long `haHousekeepingInterval` helps against silent partitions, not against closed connections. "
        "Under a light load, it also lets a silent slave block all acknowledgements until the socket is full.",
        breaks=Promise.ALL_IN_SYNC,
        evidence=controller_defects.unapproved_shrink,
        fix=fixes.UNAPPROVED_SHRINK,
        damages=True,
        control=Control(
            ControlKind.RELEASE,
            "--version 5.3.3",
            reason="The source code of 5.3.4 lacks the cause, too; the lab has not run that release.",
        ),
        frequency=Frequency(3, 3),
    ),
    KnownLoss(
        "With controllers, a master whose slaves have dropped out confirms the waiting sends alone in spite of "
        "`minInSyncReplicas=2`, and may then lose its disk.",
        "rocketmq/controller-lone-master",
        seen_in=("5.5.1",),
        affects=Versions(first="5.0"),
        remedies=(Remedy({"inSyncReplicas": "2", "allAckInSyncStateSet": "false"}),),
        remedies_replicas=2,
        mode="controller",
        source=UNREPORTED,
        events=("lag-then-lose-leader",),
        mechanism="`minInSyncReplicas` is checked only when a send arrives.",
        evidence=controller_defects.waiting_sends_confirmed,
        control=Control(
            ControlKind.NONE,
            reason="The remedy keeps the messages in the slave's log, but leaves the group without a master, so that "
            "its run is unknown.",
        ),
        frequency=Frequency(3, 3),
    ),
    KnownLoss(
        "After a power cut, controllers may appoint a slave that had not synced, even with `SYNC_FLUSH`.",
        "rocketmq/controller-power-cut",
        seen_in=("5.5.1",),
        affects=Versions(first="5.0"),
        mode="controller",
        source=UNREPORTED,
        mechanism="A slave confirms messages before it has synced them.",
        needs=Precondition((Effect.LOSES_UNSYNCED,)),
        harm=Harm.LOSS,
        symptom=Symptom(CheckCode.ACKNOWLEDGED_SURVIVE),
        tries=6,
        frequency=Frequency(3, 4),
        category=Category.PITFALL,
    ),
    KnownLoss(
        "A master whose disk is suddenly full leaves messages out of its consume queues.",
        "rocketmq/full-disk",
        draft_report="examples/rocketmq-reports/full-disk.md",
        seen_in=("5.5.1",),
        affects=Versions.union(Versions(last="4.9.2"), Versions(first="5.3.1")),
        source=f"possible since #8403; {UNREPORTED}; up to 4.9.2, a failed write is ignored, as #1714 reports",
        events=("disk-full",),
        cause="past-the-index",
        mechanism="A queue counts an entry before it writes it, and so skips the retry of a failed write.",
        mitigation=f"{_AGAINST_FULL_DISK} {_NO_REBUILD} `putConsumeQueueDataByFileChannel=false` loses more on ext4.",
        breaks=Promise.STORED,
        evidence=store_defects.skipped_queue_write,
        fix=fixes.FULL_DISK,
        control=Control(ControlKind.RELEASE, "--version 5.1.4"),
        frequency=Frequency(3, 3),
    ),
    KnownLoss(
        "A master whose ext4 volume is suddenly full acknowledges messages that never reach its commit log, and may "
        "refuse all sends from then on.",
        "rocketmq/full-ext4",
        seen_in=("5.5.1",),
        affects=UNBOUNDED,
        source=UNREPORTED,
        events=("disk-full",),
        mechanism="The write to the mapped file fails, and Java 17 reports that too late, at times in place of "
        "releasing the log's lock. Three runs on Java 25 lost nothing.",
        mitigation=f"{_AGAINST_FULL_DISK} Do not rebuild the consume queues: a start that reads the damaged record "
        "deletes all of the log after it. With `writeWithoutMmap=true`, a run still lost one message.",
        breaks=Promise.STORED,
        evidence=store_defects.faulted_mapped_write,
        frequency=Frequency(3, 3),
    ),
    KnownLoss(
        "A killed DLedger member drops the newest messages from its consume queues, 9% of its log file with bodies of "
        "300 bytes. Consumers miss them once it leads.",
        "rocketmq/dledger-miscounted-log",
        seen_in=("5.3.3", "5.5.0", "5.5.1"),
        affects=Versions(first="5.2.0"),
        remedies=(Remedy({"recheckReputOffsetFromCq": "true"}),),
        mode="dledger",
        source="caused by #7599; #9084, whose fix #9085 is open",
        events=("kill-leader", "bounce-leader", "power-leader"),
        mechanism="Recovery omits the 48-byte header of each entry, and cuts the queues back to that false end.",
        breaks=Promise.WRITTEN,
        evidence=store_defects.miscounted_log,
        avoided_by=Avoidance("broker", "recheckReputOffsetFromCq", True, fault="kill"),
        shifts_positions=True,
        reports=("#9084",),
        frequency=Frequency(1, 1),
    ),
    KnownLoss(
        "A killed DLedger member keeps uncommitted entries in its consume queues. Once it leads, consumers miss the "
        "messages that have replaced them.",
        "rocketmq/dledger-uncommitted-entries",
        draft_report="examples/rocketmq-reports/uncommitted-entries.md",
        seen_in=("5.5.1",),
        affects=Versions(first="5.2.0"),
        procedure="set `recheckReputOffsetFromCq=true`, and delete the store's file `abort` before a killed member "
        "starts; that start may meet `dledger-early-sends`",
        mode="dledger",
        source=f"caused by #7599; {UNREPORTED}",
        events=("kill-leader", "bounce-leader", "power-leader"),
        mechanism="Recovery indexes the whole log, and the queues are not cut back with it.",
        breaks=Promise.WRITTEN,
        evidence=store_defects.indexed_uncommitted,
        fix=fixes.UNCOMMITTED_ENTRIES,
        shifts_positions=True,
        control=Control(ControlKind.RELEASE, "--version 5.1.4"),
        found_by_search=True,
        frequency=Frequency(3, 3),
    ),
    KnownLoss(
        "A DLedger member that starts with uncommitted entries and wins its first election assigns their queue offsets "
        "again. No consumer gets the acknowledged messages that have these offsets.",
        "rocketmq/dledger-early-sends",
        seen_in=("4.9.7", "5.1.4"),
        affects=UNBOUNDED,
        procedure="give every member `brokerRole=SLAVE` and `brokerId=1`, which hold only until its first election",
        procedure_lines=(("brokerRole", "SLAVE"), ("brokerId", "1")),
        mode="dledger",
        least_replicas=2,
        source=f"{UNREPORTED}; #6344 is a similar defect with controllers",
        mechanism="A member starts with `brokerRole=ASYNC_MASTER`, so it accepts sends before "
        "`DLedgerRoleChangeHandler` has indexed those entries. From 5.2.0 on, the recovery after a kill indexes them "
        "first; by the source code, an orderly stop or a deleted file `abort` still leads to the loss.",
        breaks=Promise.WRITTEN,
        evidence=store_defects.sent_before_takeover,
        fix=fixes.EARLY_SENDS,
        control=Control(
            ControlKind.PROCEDURE,
            "--set broker.brokerRole=SLAVE",
            reason="Its only run lost nothing, but was *unknown*: on an overloaded machine, the kill put no message at "
            "risk.",
        ),
        found_by_search=True,
        frequency=Frequency(3, 3),
    ),
    KnownLoss(
        "A DLedger member that is killed between creating a log file and sizing it does not start again. In a group "
        "of three, the other two go on serving.",
        "rocketmq/dledger-empty-file",
        draft_report="examples/rocketmq-reports/empty-file.md",
        seen_in=("5.5.1",),
        affects=UNBOUNDED,
        mode="dledger",
        source=f"{UNREPORTED}; #6904 fixed the same in the other modes",
        mechanism="`MmapFileList.doLoad` refuses the empty file.",
        mitigation="No message is destroyed: delete the empty file, and start the member.",
        evidence=store_defects.empty_log_file,
        loses_messages=False,
        found_by_search=True,
        frequency=Frequency(3, 3),
    ),
    KnownLoss(
        "DLedger reuses queue offsets after a power cut.",
        "rocketmq/dledger-power-cut",
        seen_in=("4.9.7", "5.5.1"),
        affects=UNBOUNDED,
        mode="dledger",
        mitigation=f"After a power cut, reconcile with the producers. {_NO_REBUILD}",
        reports=("#1397", "#7355"),
        evidence=store_defects.unevenly_synced_queues,
        shifts_positions=True,
        symptom=Symptom(CheckCode.REPLICAS_AGREE, figure="stranded"),
        frequency=Frequency(1, 1),
    ),
    *PROGRESS_DEFECTS,
    *UNSYNCED_FILE_DEFECTS,
    UNSYNCED_LOG_FOLDER,
    *DEFECTS_WITHOUT_LOSS,
    *ROLE_CHANGE_DEFECTS,
    STALE_QUEUE_ENTRIES,
    SKIPPED_RECORD,
    *DLEDGER_DEFECTS,
    *REPORTED_DEFECTS,
    *CLIENT_DEFECTS,
)
