"""Does what an operator does when a node of RabbitMQ returns without its data.

Before the node starts, the others must forget it, or they refuse it. After its start it gets its replicas of quorum
queues back, and each of the load's queues that was gone with the disk is declared and bound again, as at the start.
The node's shell runs this module as a program for both steps, and only after it has found the store empty.
"""

import asyncio
import contextlib
import json
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from lab.interpreter import python_command
from lab.systems.rabbitmq import erlang, split_cluster
from lab.systems.rabbitmq.erlang import DISTRIBUTION_PORT
from lab.systems.rabbitmq.queue_state import QUORUM_MEMBERS
from lab.systems.system_files.api import Node

CALL_S: Final = 30.0
FORGET_S: Final = 30.0
RESTORE_S: Final = 180.0
PAUSE_S: Final = 0.5
# In these scripts $0 marks a node that has run, $1 one that is not restored yet, and $2 is the folder of its data.
BEFORE_START: Final = 'if [ -e "$0" ] && [ ! -d "$2" ]; then touch "$1"; shift 2; "$@"; fi; touch "$0"'
AFTER_START: Final = 'if [ -e "$1" ]; then unrestored=$1; shift 2; "$@" && rm "$unrestored"; fi'
# Erlang, in which Node is the name of the empty node.
FORGET: Final = """
[] = [Why || {_, {error, _, Why}} <- rabbit_quorum_queue:shrink_all(Node), Why =/= last_node],
code:ensure_loaded(rabbit_db_cluster),
case {lists:member(Node, rabbit_nodes:all()), erlang:function_exported(rabbit_db_cluster, forget_member, 2)} of
  {false, _} -> ok;
  {true, true} -> ok = rabbit_db_cluster:forget_member(Node, false);
  {true, false} -> ok = rabbit_mnesia:forget_cluster_node(Node, false) end, true"""
GROW: Final = f"""
[ok = rabbit_quorum_queue:add_member(Host, Name, Node, 20000)
 || Queue <- rabbit_amqqueue:list(), amqqueue:get_type(Queue) == rabbit_quorum_queue,
    Members <- [{QUORUM_MEMBERS}], not lists:member(Node, Members),
    length(Members) < GroupSize, {{resource, Host, _, Name}} <- [amqqueue:get_name(Queue)]], true"""


def commands(
    node: Node, cookie: str, arguments: Mapping[str, Any], set_policies: str = "true", *, joins_sides: bool = False
) -> tuple[list[str | Path], list[str | Path]]:
    """Return the commands to run before a node's server and beside it. `arguments` are those of the load's queue, and
    `set_policies` is the Erlang expression that sets its policies. `joins_sides` is for `forget`."""
    others = [address for address in node.peers.values() if address != node.address]
    files = (node.folder / "has-run", node.folder / "not-restored", node.store / f"rabbit@{node.address}")

    def command(script: str, step: str, *details: object) -> list[str | Path]:
        program = python_command(__name__, step, json.dumps([node.address, cookie, *details]))
        return ["sh", "-c", script, *files, *program]

    queues = {node.settings.topic: (), **node.settings.labels}
    after_start = command(AFTER_START, "restore", queues, arguments, set_policies)
    return command(BEFORE_START, "forget", others, joins_sides), after_start


def forget(address: str, cookie: str, others: Sequence[str], joins_sides: bool = False) -> None:
    """Have one of the other nodes remove this one from the cluster. While none of them runs, none can refuse it.

    With `joins_sides` a partition among them is ended first. Autoheal waits for all members, and so never begins once
    one side has forgotten this node.
    """
    for other in others if joins_sides else ():
        split_cluster.restart_if_smaller(other, cookie)

    def ask_one() -> None:
        for other in others:
            with contextlib.suppress(OSError):
                if _evaluate(other, cookie, "rabbit:is_running()"):
                    _evaluate(other, cookie, f"Node = 'rabbit@{address}', {FORGET}")
                    return

    _repeat(ask_one, FORGET_S)


def restore(
    address: str, cookie: str, queues: Mapping[str, Sequence[str]], arguments: dict[str, Any], set_policies: str
) -> None:
    """Wait until the node runs; then declare the missing ones of these queues with their labels as bindings, and add
    the node to each quorum queue that lacks a member."""
    import aio_pika  # only here: it takes longer to load than all that comes before the node's start

    from lab.systems.rabbitmq.clients import LABEL_EXCHANGE

    missing: set[str] = set()  # the others keep their bindings, which a roll may have changed

    async def declare() -> None:
        async with await aio_pika.connect(f"amqp://guest:guest@{address}/", timeout=3) as connection:
            for name, labels in queues.items():
                try:
                    await (await connection.channel()).declare_queue(name, passive=True, timeout=15)
                except aio_pika.exceptions.ChannelNotFoundEntity:
                    missing.add(name)
                channel = await connection.channel()
                queue = await channel.declare_queue(name, durable=True, arguments=arguments, timeout=15)
                for label in labels if name in missing else ():
                    await queue.bind(LABEL_EXCHANGE, label, timeout=15)

    def declare_and_grow() -> None:
        _evaluate(address, cookie, "true = rabbit:is_running()")
        _evaluate(address, cookie, set_policies)  # a single node has lost them with its disk
        asyncio.run(declare())
        size = int(arguments.get("x-quorum-initial-group-size", 0))
        _evaluate(address, cookie, f"Node = node(), GroupSize = {size}, {GROW}")

    _repeat(declare_and_grow, RESTORE_S)


def _evaluate(address: str, cookie: str, expression: str) -> Any:
    return erlang.evaluate(address, DISTRIBUTION_PORT, cookie, expression, CALL_S)


def _repeat(step: Callable[[], None], longest_s: float) -> None:
    """Call a step until it succeeds. When the time is over, its last exception is raised, and so gets into the log."""
    deadline = time.monotonic() + longest_s
    while time.monotonic() < deadline:
        with contextlib.suppress(Exception):
            return step()
        time.sleep(PAUSE_S)
    return step()


if __name__ == "__main__":
    (forget if sys.argv[1] == "forget" else restore)(*json.loads(sys.argv[2]))
