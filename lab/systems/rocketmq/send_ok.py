"""Computes from a RocketMQ master's settings how many copies, and which flush, precede its acknowledgement SEND_OK.

`setting_values` gives the values in force. Pure.

A setting that is missing among these values is one that the server does not have.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from lab.plan.plan import CONTROLLER, DLEDGER, ROCKETMQ, ClusterTable, Plan
from lab.plan.topology import property_text

MASTER_AND_ONE_SLAVE: Final = 2


def may_shrink(settings: Mapping[str, str]) -> bool:
    """Return whether a SYNC_MASTER waits for fewer copies while slaves are away."""
    return all(settings.get(key) == "true" for key in ("enableAutoInSyncReplicas", "enableSlaveActingMaster"))


def replica_count(settings: Mapping[str, str], key: str) -> int:
    """Return inSyncReplicas or minInSyncReplicas; the master always counts. Raises ValueError if it is no number."""
    return max(1, int(settings.get(key, 0)))


def copies_of(settings: Mapping[str, str]) -> int:
    """Return how many copies (master included) the settings of a master guarantee before SEND_OK.

    SYNC_MASTER of RocketMQ 4.9 waits for one slave. If inSyncReplicas is set, it is the number of copies, master
    included. With enableAutoInSyncReplicas and enableSlaveActingMaster the number may shrink to minInSyncReplicas
    (class CommitLog of 5.x, asyncPutMessage and calcNeedAckNums).
    """
    if settings["brokerRole"] != "SYNC_MASTER":
        return 1
    copies = replica_count(settings, "inSyncReplicas") if "inSyncReplicas" in settings else MASTER_AND_ONE_SLAVE
    return min(copies, replica_count(settings, "minInSyncReplicas")) if may_shrink(settings) else copies


def in_sync_copies(settings: Mapping[str, str]) -> int:
    """Return how many copies (master included) the settings ask for in a group with controllers. The checks hold each
    SEND_OK to this number.

    Without allAckInSyncStateSet that is inSyncReplicas. With it, all replicas in sync must have the message, and new
    sends are refused while there are fewer of them than minInSyncReplicas (class CommitLog.asyncPutMessage of 5.x).
    That guarantees no second copy: see `InSyncGuarantee.may_acknowledge_alone`.
    """
    all_in_sync = settings.get("allAckInSyncStateSet") == "true"
    return replica_count(settings, "minInSyncReplicas" if all_in_sync else "inSyncReplicas")


def send_ok_guarantee(plan: Plan, settings: Mapping[str, str]) -> tuple[int, str]:
    """Return the number of copies and the flush type that SEND_OK of a master with these settings guarantees for the
    plan's messages."""
    if not plan.load.wait_store_msg_ok:
        return 1, "ASYNC_FLUSH"
    copies = in_sync_copies(settings) if plan.cluster.mode == CONTROLLER else copies_of(settings)
    return copies, flush_of(settings, plan.cluster)


def flush_of(settings: Mapping[str, str], cluster: ClusterTable) -> str:
    """Return SYNC_FLUSH or ASYNC_FLUSH for these settings.

    A release's DLedger answers before it syncs, whatever flushDiskType says: its flush thread runs independently every
    10 ms (DLedger class DLedgerMmapFileStore).
    """
    return "ASYNC_FLUSH" if (cluster.mode, cluster.system) == (DLEDGER, ROCKETMQ) else settings["flushDiskType"]


# --- What SEND_OK guarantees if a controller appoints masters from the in-sync replicas (RocketMQ 5.x). Pure.
#
# The settings that decide it are allAckInSyncStateSet, inSyncReplicas, minInSyncReplicas and flushDiskType of the
# brokers, and enableElectUncleanMaster of the controllers (RocketMQ docs/en/controller/deploy.md; classes CommitLog,
# GroupTransferService, DefaultElectPolicy).

ROLE: Final = "CONTROLLER"
TRUE: Final = "true"


@dataclass(frozen=True, slots=True)
class InSyncGuarantee:
    """The settings that decide what a master of one group guarantees."""

    replicas: int
    every: bool  # allAckInSyncStateSet: all replicas in sync must have a message
    needed: int  # inSyncReplicas: how many copies are enough without it
    least: int  # minInSyncReplicas: how small the set may get before new sends are refused
    unclean: bool  # enableElectUncleanMaster: a replica out of sync may become master
    synced: bool  # the master has synced the message to its disk

    @property
    def partial(self) -> bool:
        """Whether an in-sync replica, which may be appointed as master, can lack acknowledged messages."""
        return not self.every and self.needed < self.replicas

    @property
    def may_acknowledge_alone(self) -> bool:
        """Whether a master whose slaves drop out of the in-sync set confirms the sends that wait for them. It checks
        minInSyncReplicas only before the write, so that setting is no number of copies."""
        return self.every and self.replicas > 1

    def to_copy_despite_lag(self) -> dict[str, str]:
        """Return the settings with which such a master waits for its slaves; none for another master. It has to wait
        for all of them, since any may be appointed."""
        settings = {"inSyncReplicas": str(self.replicas), "allAckInSyncStateSet": "false"}
        return settings if self.may_acknowledge_alone else {}

    def group_value(self) -> dict[str, Any]:
        """Return the fields that describe this mode in the history's entry of the group."""
        return {"role": ROLE, "elects": "in-sync", "unclean": self.unclean, "partial": self.partial}

    def render(self) -> str:
        """Return the guarantee as text, with the settings that it follows from."""
        if self.every:
            replicas = f"every replica in sync, at least {self.least} of {self.replicas}"
            if self.least > 1:
                replicas += " when a send arrives, but perhaps only the master when it is answered"
            settings = f"allAckInSyncStateSet=true, minInSyncReplicas={self.least}, inSyncReplicas has no effect"
        else:
            replicas = f"{self.needed} of {self.replicas} replicas"
            settings = f"allAckInSyncStateSet=false, inSyncReplicas={self.needed}, minInSyncReplicas={self.least}"
        unclean = f"enableElectUncleanMaster={property_text(self.unclean)}"
        durability = (
            "The master has the message on disk (fsync), and the others in memory"
            if self.synced
            else "The copies are in memory, so a power cut can lose them (ASYNC_FLUSH)"
        )
        return f"SEND_OK: written by {replicas} ({settings}, {unclean}). {durability}"

    def weakened(self) -> list[str]:
        """Return the settings that allow the loss of an acknowledged message although no disk is lost, each with an
        explanation."""
        weaknesses = []
        if self.partial:
            copies_text = "copy is" if self.needed == 1 else "copies are"
            weaknesses.append(
                f"allAckInSyncStateSet=false: {self.needed} {copies_text} enough, and an in-sync replica that may "
                "lack the message can be appointed"
            )
        if self.unclean:
            weaknesses.append(
                "enableElectUncleanMaster=true: a replica out of sync may be appointed, and messages it lacks are lost"
            )
        return weaknesses


def in_sync_guarantee(plan: Plan, settings: Mapping[str, str]) -> InSyncGuarantee:
    """Return what the plan's settings of a master (as `values_of` returns them) guarantee."""
    _, flush = send_ok_guarantee(plan, settings)
    return InSyncGuarantee(
        replicas=plan.cluster.replicas,
        every=settings.get("allAckInSyncStateSet") == TRUE and plan.load.wait_store_msg_ok,
        needed=replica_count(settings, "inSyncReplicas") if plan.load.wait_store_msg_ok else 1,
        least=replica_count(settings, "minInSyncReplicas"),
        unclean=settings.get("enableElectUncleanMaster") == TRUE,
        synced=flush == "SYNC_FLUSH",
    )
