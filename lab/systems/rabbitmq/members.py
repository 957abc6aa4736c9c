"""Grows and shrinks a cluster, as rabbitmq-queues grow and shrink and rabbitmqctl forget_cluster_node do."""

from pathlib import Path
from typing import Final

from lab.systems.rabbitmq import erlang
from lab.systems.rabbitmq.empty_node import FORGET, GROW
from lab.systems.system_files.api import Node

CALL_S: Final = 18.0
FORGOTTEN: Final = "forgotten"
"""This file in a node's folder says that the cluster has forgotten the node."""
RESET: Final = 'if [ -e "$0" ]; then rm -rf "$@" "$0"; fi'
# Erlang, in which Node is the name of the node that comes or goes.
HAS_JOINED: Final = "lists:member(Node, rabbit_nodes:all_running()) orelse error(it_has_not_joined_the_cluster)"
STOP: Final = """
[] = [Reason || {_, {error, _, Reason}} <- rabbit_quorum_queue:shrink_all(Node)],
rpc:call(Node, rabbit, stop, [], 15000)"""
HAND_OVER: Final = """
{Name, _} = amqqueue:get_pid(Queue),
true = lists:member(ra:transfer_leadership({Name, node()}, {Name, Node}), [ok, already_leader])"""


def add(leader: Node, node: Node, cookie: str) -> None:
    """Give a node that has joined the cluster at its start a replica of every quorum queue."""
    _refuse_classic_queue(node)
    _evaluate(leader.address, cookie, node, f"{HAS_JOINED}, GroupSize = infinity, {GROW}")


def remove(other_address: str, node: Node, cookie: str) -> None:
    """Have another node take the replicas from this one, stop its broker, and forget it."""
    _refuse_classic_queue(node)
    _evaluate(other_address, cookie, node, f"{STOP}, {FORGET}")
    (node.folder / FORGOTTEN).touch()


def reset_command(node: Node) -> list[str | Path]:
    """Return the command that empties a forgotten node before its start, since the others would refuse it."""
    return ["sh", "-c", RESET, node.folder / FORGOTTEN, node.folder / "has-run", node.store / f"rabbit@{node.address}"]


def _refuse_classic_queue(node: Node) -> None:
    if node.settings["topic.x-queue-type"] != "quorum":
        raise RuntimeError("the lab changes the members of quorum queues only")


def _evaluate(address: str, cookie: str, node: Node, expression: str) -> None:
    erlang.evaluate(address, erlang.DISTRIBUTION_PORT, cookie, f"Node = 'rabbit@{node.address}', {expression}", CALL_S)
