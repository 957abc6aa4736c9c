"""Erlang expressions that list and delete the queues of users' applications, and tell whether one dropped messages.

The constants in Erlang are like those of `queue_state`; Host is the name of the virtual host.
"""

import math
import time
from collections.abc import Mapping, Sequence
from typing import Any

from lab.systems.rabbitmq import programs

TOPICS = f"""
Taken = [element(2, element(1, Row)) || Row <- ets:tab2list(channel_queue_metrics),
  element(3, Row) + element(5, Row) + element(7, Row) > 0], % gets and deliveries without ack, and acks
Subscribed = [Name || Row <- ets:tab2list(consumer_created), {{Name, _, Tag}} <- [element(1, Row)],
  string:prefix(Tag, "{programs.READER_TAG}") == nomatch],
[[element(4, Name), amqqueue:get_type(Queue) == rabbit_stream_queue, amqqueue:get_exclusive_owner(Queue) =/= none,
  lists:member(Name, Taken ++ Subscribed)]
 || Queue <- rabbit_amqqueue:list(Host), Name <- [amqqueue:get_name(Queue)]]"""
WHY_INCOMPLETE = (  # for each of the three answers about a queue
    "the lab does not read RabbitMQ's streams",
    "the queue is exclusive to one connection",
    programs.CONSUMED,
)
DROPPED = """
Counters = [Row || Rows <- element(1, rpc:multicall(rabbit_global_counters, overview, [], 2000)), is_map(Rows),
  Row <- maps:values(Rows)],
Dropped = fun(Name) -> lists:sum([maps:get(Name, Row, 0) || Row <- Counters]) end,
#{maxlen => Dropped(messages_dead_lettered_maxlen_total), expired => Dropped(messages_dead_lettered_expired_total),
  rejected => Dropped(messages_dead_lettered_rejected_total), uptime => element(1, statistics(wall_clock))}"""
LOADED = time.monotonic()  # no queue of a cluster that this process has started is older
DELETE_ALL = """
User = <<"brokerlab">>,
[{ok, _} = rabbit_amqqueue:delete(Queue, false, false, User) || Queue <- rabbit_amqqueue:list()],
[ok = rabbit_exchange:delete(Name, false, User) || {resource, _, _, Text} = Name <- rabbit_exchange:list_names(),
  Text =/= <<>>, string:prefix(Text, "amq.") == nomatch],
{_, []} = rpc:multicall(ets, delete_all_objects, [channel_queue_metrics], 2000), true"""


def reached_limit(limits: Mapping[str, Any], bodies: Sequence[bytes]) -> str:
    """Return the limit that may have dropped messages from a queue which has these and was never consumed from; empty
    if there is none. ``limits`` has `read_back.running_limits` and the value of DROPPED. The nodes' counts of dropped
    messages end at a restart, and are not by queue."""
    drops_head = limits.get("overflow", "drop-head") == "drop-head"
    if drops_head and len(bodies) >= limits.get("max-length", math.inf):
        return f"max-length={limits['max-length']}"
    sizes = list(map(len, bodies))
    room = limits.get("max-length-bytes")
    if drops_head and room is not None and (limits["maxlen"] or sum(sizes) + max(sizes, default=0) > room):
        return f"max-length-bytes={room}"
    if max(time.monotonic() - LOADED, limits["uptime"] / 1000) >= limits.get("message-ttl", math.inf) / 1000:
        return f"message-ttl={limits['message-ttl']}"
    if limits.get("rejected"):
        return "a consumer's rejection"
    return "the expiration of messages" if limits["expired"] else ""
