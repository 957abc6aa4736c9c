"""Does what an operator does when the network works again and a cluster with mirrored queues stays partitioned.

RabbitMQ's manual says to choose one side, and to restart all nodes of the others, which lose their state. The lab keeps
the largest side. This module runs as a program beside each node.
"""

import contextlib
import sys
import time
from typing import Final

from lab.interpreter import python_command
from lab.systems.rabbitmq import erlang

ASK_S: Final = 10.0
RESTART_S: Final = 120.0
PAUSE_S: Final = 2.0
_OWN_SIDE: Final = "Own = lists:sort(mnesia:system_info(running_db_nodes))"
MUST_RESTART: Final = f"""
true = rabbit:is_running(), {_OWN_SIDE},
{{Reports, _}} = rpc:multicall(rabbit_node_monitor, partitions, [], 2000),
{{Sides, _}} = rpc:multicall(nodes(), mnesia, system_info, [running_db_nodes], 2000),
Larger = [Side || Side <- Sides, is_list(Side), not lists:member(node(), Side),
                  {{length(Side), lists:sort(Side)}} > {{length(Own), Own}}],
node() == hd(Own) andalso Larger =/= [] andalso [] =/= [Nodes || [_ | _] = Nodes <- Reports]"""
"""True on the first node of a side that reaches a larger one."""
RESTART: Final = f"""{_OWN_SIDE},
[rpc:call(Node, rabbit, Step, []) || Step <- [stop, start], Node <- Own], true"""


def command(address: str, cookie: str) -> list[str]:
    """Return the command that watches the node with this address."""
    return [*python_command(__name__, address, cookie)]


def restart_if_smaller(address: str, cookie: str) -> None:
    """Restart the brokers of the node's side, if it is the first node of a side that has to give way."""
    with contextlib.suppress(OSError, RuntimeError):  # the broker does not run
        if erlang.evaluate(address, erlang.DISTRIBUTION_PORT, cookie, MUST_RESTART, ASK_S):
            sys.stderr.write(f"brokerlab restarts the side of the partition with {address}, as an operator would\n")
            erlang.evaluate(address, erlang.DISTRIBUTION_PORT, cookie, RESTART, RESTART_S)


def watch(address: str, cookie: str) -> None:
    """Look after a node until this process is ended."""
    while True:
        time.sleep(PAUSE_S)
        restart_if_smaller(address, cookie)


if __name__ == "__main__":
    watch(*sys.argv[1:])
