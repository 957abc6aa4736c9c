"""Requests and a clock for tests of delayed, timer and transactional messages."""

from nodes.clock import SystemClock
from nodes.remoting.codes import RequestCode
from nodes.remoting.message import decode_record, encode_properties
from nodes.remoting.timers import RecallHandle
from nodes.remoting.transactions import CHECK_TIMES, HalfMessage, Resolution, half_properties

HOUR_MS = 3_600_000
COMMIT = Resolution.COMMIT
UNKNOWN = Resolution.UNKNOWN


class SetClock(SystemClock):
    """The machine's clock, shifted by `wrong_ms`."""

    def __init__(self) -> None:
        self.wrong_ms = 0

    def now_ms(self) -> int:
        return super().now_ms() + self.wrong_ms


async def send_timed(cluster, name, **properties):
    texts = {key: str(value) for key, value in properties.items()}
    answer = await cluster.send(name.encode(), properties=encode_properties({"UNIQ_KEY": name, **texts}))
    return RecallHandle.decode(answer.ext["recallHandle"]) if "recallHandle" in answer.ext else None


async def recall(cluster, handle):
    return (await cluster.master.ask(RequestCode.RECALL_MESSAGE, handle.recall_fields("P"))).code


async def send_half(cluster, name, queue=0, **more):
    properties = encode_properties({**half_properties("P"), "UNIQ_KEY": name, **more})
    answer = await cluster.send(name.encode(), properties=properties, sys_flag=4, queue=queue)
    assert (answer.ext["transactionId"], answer.ext["queueId"]) == (name, str(queue))
    return HalfMessage.from_send_answer("T", name, answer.ext)


async def end(cluster, half, resolution, group="P"):
    return (await cluster.master.ask(RequestCode.END_TRANSACTION, half.end_fields(group, resolution))).code


def checks(cluster):
    """Remove and return the checks that the producer at the master has got."""
    pushed = [command for command in cluster.master.pushed if command.code == RequestCode.CHECK_TRANSACTION_STATE]
    cluster.master.pushed.clear()
    return pushed


def asked(cluster):
    return [(check.ext["msgId"], decode_record(check.body).properties[CHECK_TIMES]) for check in checks(cluster)]
