"""Recognizes in the logs of RocketMQ's servers why sends went on failing after an election."""

import re
from collections.abc import Iterator
from itertools import pairwise
from typing import Final, NamedTuple

from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import LossTrace, Recognized
from checkers.node_logs.unusual import RESOLUTION_NS
from lab.systems.rocketmq.apache.defects_without_loss import LATE_REGISTRATION
from lab.systems.rocketmq.apache.retaken_routes import MASTER_LISTED
from lab.systems.rocketmq.apache.role_change_defects import BECAME_MASTER, BECAME_SLAVE, STALE_MASTER_ADDRESS
from lab.systems.rocketmq.availability import REGISTRATION

_FOLLOWED_EPOCH: Final = re.compile(rf"{BECAME_SLAVE.pattern} newMasterEpoch:(?P<epoch>\d+)")
_ADDRESS_CHANGED: Final = re.compile(r"update master ha address, OLD: \S+ NEW: (?P<host>\S+):\d+")
_SYNC_FAILED: Final = re.compile(r"Sync[A-Za-z]+ Exception, (?P<host>\S+):\d+")
_LEAST_WAIT_NS: Final = 2 * RESOLUTION_NS
_JOINS_WITHIN_NS: Final = 10 * RESOLUTION_NS  # five seconds for its next attempt to connect, and five for a heartbeat
_TOLD_WITHIN_NS: Final = 7 * RESOLUTION_NS  # a broker asks the controllers for its role every five seconds


class _Wait(NamedTuple):
    """A slave lacked its master's address for replication from `begin` to `end`. `former_master` has the lines in which
    it turned to another broker meanwhile."""

    node: str
    begin: int
    end: int
    former_master: tuple[LogEntry, ...]


def late_slaves(trace: LossTrace) -> Iterator[Recognized]:
    """Yield the defect or the timer by which the last slave that sends needed learnt late where to replicate from.
    A wait that leaves most of a long outage unexplained is not named."""
    (master,) = trace.nodes
    epochs = [match["epoch"] for time, match, _ in trace.logged(master, BECAME_MASTER) if time <= trace.last_ack]
    found = (_wait_of(trace, node, epochs[-1]) for node in trace.logs if node != master) if epochs else ()
    waits = sorted(filter(None, found), key=lambda wait: wait.end)
    needed = trace.claims.needed_replicas - 1
    if master not in trace.addressees or not 0 < needed <= len(waits):
        return
    wait = waits[needed - 1]
    waited_ns = wait.end - wait.begin
    if waited_ns < _LEAST_WAIT_NS or trace.last_ack - wait.end > max(waited_ns, _JOINS_WITHIN_NS):
        return
    seconds = waited_ns / 1e9
    if wait.former_master:
        text = (
            f"{wait.node} turned to the former master for {seconds:.0f} s, "
            f"by the known defect {STALE_MASTER_ADDRESS} (lab docs defects)"
        )
        yield Recognized(STALE_MASTER_ADDRESS, (text,), wait.former_master, loses_messages=False)
    elif seconds <= trace.register_s + _LEAST_WAIT_NS / 1e9:
        text = (
            f"{wait.node} waited {seconds:.0f} s for its next registration, from which it learns where to replicate "
            f"({REGISTRATION})"
        )
        yield Recognized(REGISTRATION, (text,), loses_messages=False, is_timer=True)


def retaken_route(trace: LossTrace) -> Iterator[Recognized]:
    """Yield the defect by which a name server went back to the former master after the election, if sends then had no
    route."""
    for node in trace.logs if "" in trace.addressees else ():
        changes = [line for line in trace.logged(node, MASTER_LISTED) if line[1]["old"] != line[1]["new"]]
        for (listed_at, earlier, _), (time, later, entry) in pairwise(changes):
            is_undone = (later["old"], later["new"]) == (earlier["new"], earlier["old"])
            if is_undone and trace.first_sent - _LEAST_WAIT_NS <= listed_at and time <= trace.last_ack - _LEAST_WAIT_NS:
                text = (
                    f"the former leader took the route again at {node}, "
                    f"by the known defect {LATE_REGISTRATION} (lab docs defects)"
                )
                yield Recognized(LATE_REGISTRATION, (text,), (entry,), loses_messages=False)
                return


def _wait_of(trace: LossTrace, node: str, epoch: str) -> _Wait | None:
    """Return how long a node that became a slave in this epoch lacked the right address; None if it did not become
    one at the election, like a former master that returns later. The wait ends with the outage at the latest."""
    changes = (line for line in trace.logged(node, _FOLLOWED_EPOCH) if line[1]["epoch"] == epoch)
    if (change := next(changes, None)) is None or change[0] > trace.first_sent + _TOLD_WITHIN_NS:
        return None
    begin, role, _ = change
    addresses = [line for line in trace.logged(node, _ADDRESS_CHANGED) if begin <= line[0] <= trace.last_ack]
    end = next((time for time, match, _ in addresses if match["host"] == role["host"]), trace.last_ack)
    lines = (*addresses, *trace.logged(node, _SYNC_FAILED))
    others = (entry for time, match, entry in lines if begin <= time <= end and match["host"] != role["host"])
    return _Wait(node, begin, end, tuple(others))
