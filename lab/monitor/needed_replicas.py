"""Asks a master how many replicas it waits for before it answers SEND_OK, and how many it has."""

import time
from collections.abc import Mapping
from dataclasses import replace

from lab.monitor.polling import (
    Replication,
    ha_status,
)
from lab.monitor.read_only_client import NO_ANSWER_CODES, ReadOnlyClient
from nodes.client.results import CommandFailed


def needed_replicas(settings: Mapping[str, str], *, is_version_4: bool) -> int:
    """Return how many replicas, itself included, a master with these settings needs to acknowledge a send.

    Release 4.9 waits for one slave. It reports the keys of 5.x if its file has them, but ignores them. The rules of 5.x
    are those of its method CommitLog.asyncPutMessage. For DLedger the result is 1, since `no_quorum` covers that.
    Raises ValueError if a count is no number.
    """

    def is_on(key: str) -> bool:
        return settings.get(key) == "true"

    if is_on("enableDLegerCommitLog"):
        return 1
    is_synchronous = settings.get("brokerRole") == "SYNC_MASTER"
    if is_version_4:
        return 2 if is_synchronous else 1
    wanted = int(settings.get("inSyncReplicas") or 2)  # only the built-in broker may leave it out
    least = int(settings.get("minInSyncReplicas") or 1)
    if is_on("enableControllerMode"):
        return least if is_on("allAckInSyncStateSet") else max(least, wanted)
    if not is_synchronous:
        return 1
    return least if is_on("enableAutoInSyncReplicas") and is_on("enableSlaveActingMaster") else wanted


async def poll_replication(
    client: ReadOnlyClient, address: str, previous: Replication | None, settings_last_s: float
) -> Replication:
    """Return the state of one master. Its settings are read again when those of its `previous` state are
    `settings_last_s` old; in between, only a master that waits for slaves is asked, and only about them."""
    now_s = time.monotonic()
    try:
        if previous is None or now_s - previous.read_s >= settings_last_s:
            settings = await client.admin.broker_config(address)
            slave_ends = await _slave_ends(client, address)
            needed = needed_replicas(settings, is_version_4=slave_ends is None)
            return Replication(now_s, settings.get("brokerRole", ""), needed, slave_ends)
        if previous.needed > 1 and previous.slave_ends is not None:
            return replace(previous, slave_ends=await _slave_ends(client, address))
    except CommandFailed as error:
        read_s = float("-inf") if error.code in NO_ANSWER_CODES else now_s  # only a refusal is likely to last
        return Replication(read_s, failure=error.reason)
    except ValueError as error:
        return Replication(now_s, failure=f"it reports a count that is no number: {error}")
    return previous


async def _slave_ends(client: ReadOnlyClient, address: str) -> tuple[int, ...] | None:
    """Return how far each slave that a master counts as in sync has confirmed its log, or None if the master cannot
    tell. Raises CommandFailed."""
    status = await ha_status(client, address)
    if status is None:
        return None
    ends = [int(slave.get("slaveAckOffset") or 0) for slave in status.get("haConnectionInfo") or ()]
    return tuple(sorted(ends, reverse=True)[: int(status.get("inSyncSlaveNums", 0))])
