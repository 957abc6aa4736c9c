"""The defects of RocketMQ's controller mode that a change of roles leaves behind, and how to recognize them."""

import re
from collections.abc import Sequence
from typing import Final

from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import TERMS_DIFFER, LossTrace
from checkers.node_logs.unusual import RESOLUTION_NS
from lab.systems.interface.known_losses import UNREPORTED, KnownLoss, Versions
from lab.systems.interface.reproductions import Frequency

_BECAME_MASTER: Final = re.compile(
    r"Change ha to master success, newMasterEpoch:(?P<epoch>\d+), startOffset:(?P<start>\d+)"
)
_BECAME_SLAVE: Final = re.compile(r"Change ha to slave success, newMasterAddress:(?P<host>\S+):\d+,")
_CONNECTED: Final = re.compile(r"AutoSwitchHAClient connect to master (?P<host>\S+):\d+$")
_CONNECTION_CHANGED: Final = re.compile(
    r"Change ha to (?:master|slave) success|AutoSwitchHAClient (?:connect to|close connection with) master"
)
_ROLE_CHANGED: Final = re.compile(r"Change ha to (?P<role>master|slave) success")
_APPROVED: Final = re.compile(r"SyncStateSet changed from .* to \[(?P<ids>[\d, ]+)\]")

_Line = tuple[re.Match[str], LogEntry]


def stale_master_address(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return the log lines that show that a group did not recover because slaves were connected to another broker than
    their master; otherwise None.

    The group must have had one master, and all its other members must have been in that master's in-sync set.
    """
    if trace.not_ready_at is None:
        return None
    until = trace.not_ready_at
    masters = [node for node in trace.logs if _was_master(trace, node, until)]
    approval = _last_line(trace, masters[0], _APPROVED, until) if len(masters) == 1 else None
    if approval is None:
        return None
    approval_match, _ = approval
    in_sync = approval_match["ids"].split(",")
    wrong_connections = [lines for node in trace.logs if (lines := _wrong_connection(trace, node, until))]
    if wrong_connections and len(in_sync) + len(wrong_connections) == len(trace.logs):
        return wrong_connections[0]
    return None


def moved_epoch(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return the log lines in which a master began one epoch at several offsets, if that explains every difference
    between the replicas' tables of epochs; otherwise None."""
    if trace.outcome != TERMS_DIFFER:
        return None
    tables = trace.term_starts.values()
    lines: list[LogEntry] = []
    for epoch in sorted(set[int]().union(*tables)):
        starts = {table[epoch] for table in tables if epoch in table}
        if len(starts) == 1:
            continue
        by_node = (_beginnings(trace, node, epoch) for node in trace.logs)
        of_master = next((beginnings for beginnings in by_node if starts <= beginnings.keys()), None)
        if of_master is None:
            return None
        lines += of_master.values()
    have_same_epochs = len({frozenset(table) for table in tables}) == 1
    return lines if lines and have_same_epochs else None


def _beginnings(trace: LossTrace, node: str, epoch: int) -> dict[int, LogEntry]:
    """Return the lines in which a node became the master of an epoch, by the offset at which it began the epoch."""
    lines = trace.logged(node, _BECAME_MASTER)
    return {int(match["start"]): entry for _, match, entry in lines if int(match["epoch"]) == epoch}


def _was_master(trace: LossTrace, node: str, until: int) -> bool:
    """Return whether the last change of role that a node logged before the time `until` made it the master."""
    change = _last_line(trace, node, _ROLE_CHANGED, until)
    return change is not None and change[0]["role"] == "master"


def _wrong_connection(trace: LossTrace, node: str, until: int) -> Sequence[LogEntry]:
    """Return the lines in which a slave learned its master and then connected to another host, if that connection was
    still open at the given time; otherwise an empty sequence."""
    role = _last_line(trace, node, _BECAME_SLAVE, until)
    connection = _last_line(trace, node, _CONNECTION_CHANGED, until)
    if role is None or connection is None:
        return ()
    master, role_entry = role
    _, connection_entry = connection
    peer = _CONNECTED.search(connection_entry.text)
    return (role_entry, connection_entry) if peer and peer["host"] != master["host"] else ()


def _last_line(trace: LossTrace, node: str, pattern: re.Pattern[str], until: int) -> _Line | None:
    """Return a node's last line with the pattern that is certain to precede the given time."""
    lines = [(match, entry) for time, match, entry in trace.logged(node, pattern) if time + RESOLUTION_NS <= until]
    return lines[-1] if lines else None


ROLE_CHANGE_DEFECTS: Final = (
    KnownLoss(
        "With controllers, a slave may go on replicating from the former master after a change of masters, even a "
        "planned one. It then stays out of the in-sync set.",
        "rocketmq/controller-stale-master-address",
        seen_in=("5.5.1",),
        affects=Versions(first="5.0"),
        mode="controller",
        least_replicas=3,
        source=UNREPORTED,
        mechanism="The slave takes the address for replication from a name server, which may still list the former "
        "master, and keeps that connection when the address changes.",
        mitigation="After each change of masters, run `mqadmin getSyncStateSet` and restart a slave that is missing.",
        loses_messages=False,
        evidence=stale_master_address,
        found_by_search=True,
        frequency=Frequency(3, 3),
    ),
    KnownLoss(
        "With controllers, a master that restarts without a new election moves the beginning of its epoch. Its slaves "
        "discard the messages of that epoch and copy them again.",
        "rocketmq/controller-moved-epoch",
        seen_in=("5.5.1",),
        affects=Versions(first="5.0"),
        mode="controller",
        least_replicas=2,
        source=UNREPORTED,
        mechanism="`AutoSwitchHAService.changeToMaster` replaces the entry of the current epoch with one that begins "
        "at the end of the log.",
        loses_messages=False,
        evidence=moved_epoch,
        damages=True,
        found_by_search=True,
        frequency=Frequency(3, 3),
    ),
)
