"""Converts a RocketMQ broker's status into the broker-neutral `View`: its role, its term and its log positions.

Pure.

In master/slave mode, epochs take the place of terms, and the end that a slave acknowledged takes the place of the
commit position.
"""

from collections.abc import Sequence
from typing import Any, Final

from lab.systems.interface.contract import View
from lab.systems.rocketmq.calls import NodeStatus

STATUS_FIELDS: Final = (
    "role",
    "brokerId",
    "epoch",
    "epochs",
    "min",
    "max",
    "flushed",
    "slaveAck",
    "slaves",
    "confirm",
    "copies",
    "state",
    "flaws",
)


def view_of(status: NodeStatus, topic: str, group: str, further_topics: Sequence[str] = ()) -> View:
    """Return what a broker's status says about its group; the status itself is the view's ``detail``."""
    shared: dict[str, Any] = {
        "term": status.epoch[0],
        "end": status.end,
        "trimmed": tuple(
            f"{name} of {status.node} begins at {bounds.get('min')}"
            for name, bounds in status.queues.items()
            if name.partition("@")[0] in (topic, *further_topics) and int(bounds.get("min", 0)) > 0
        ),
        "gave_up": status.raw.get("state") == "failed",
        "waiting_requests": status.raw.get("requests"),
        "detail": status,
    }
    if (raft := status.raft) is None:
        return View(
            status.node, status.master, status.serving, term_id=status.epoch[1], indexed_end=status.indexed_end,
            followers_caught_up=count_caught_up(status) if status.master else None, event=appointed_status(status),
            stray_followers=tuple(slave["stray"] for slave in status.slaves if "stray" in slave), **shared,
        )  # fmt: skip
    return View(
        status.node, status.master, status.serving or not status.master, raft.leader or "", commit=raft.commit,
        voters=raft.voters, learners=raft.learners, is_settled=raft.settled,
        event=raft_status(status, topic, group, further_topics),
        **shared,
    )  # fmt: skip


def count_caught_up(master: NodeStatus) -> int:
    """Return how many slaves follow a master and have acknowledged its whole log.

    For an empty log there is nothing to acknowledge. A slave whose log the master has not compared yet does not count
    then.
    """
    return sum(
        bool(slave.get("connected")) and bool(slave.get("compared", True)) and (slave.get("ack") or 0) >= master.end
        for slave in master.slaves
    )


def appointed_status(status: NodeStatus) -> dict[str, Any]:
    """Return the status fields that a master or slave reported."""
    return {key: status.raw.get(key) for key in STATUS_FIELDS} | _disk_usage(status)


def _disk_usage(status: NodeStatus) -> dict[str, float]:
    return {} if status.disk_used is None else {"disk_used": round(status.disk_used, 3)}


def raft_status(status: NodeStatus, topic: str, group: str, further_topics: Sequence[str] = ()) -> dict[str, Any]:
    """Return the status of a member of a group that elects its leader, in the format of the history; unknown values are
    left out."""
    view = status.raft
    if view is None:
        return {}
    queues = {
        f"{name}/{group}/{number}": [int(bounds["min"]), int(bounds["max"])]
        for key, bounds in status.queues.items()
        for name, _, number in [key.rpartition("@")]
        if name in (topic, *further_topics)
    }
    value: dict[str, Any] = {
        "role": view.role,
        "serving": status.serving,
        "term": view.term,
        "leader": view.leader,
        "begin": status.begin,
        "end": status.end,
        "commit": view.commit,
        "queues": queues,
    }
    value |= _disk_usage(status)
    if view.tells_vote:
        value["vote"] = view.vote  # null: the node has not voted in this term
    positions = {"durable": view.durable, "applied": view.applied}
    return value | {name: position for name, position in positions.items() if position is not None}
