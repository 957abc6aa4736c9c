"""The model broker with delayed and ordered messages.

The contract of system files has neither, so `ADDITIONS` gives the lab's adapter what RocketMQ's has: a delayed send,
the count of waiting messages, and an internal topic in the dumps. No fault damages that topic.
"""

import asyncio
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import partial

from lab.load.workloads.outcomes import Completion
from lab.systems.interface.contract import Abilities
from lab.systems.interface.dump_files import encode_line
from lab.systems.system_files.load_clients.clients import acknowledgement
from tests.model.scenario import ELECTION_S
from tests.model.system import BROKER, RETRY_S, Consumer, ModelSystem

HOLDER = ContextVar("holder")
RELEASE_WITHIN_S = 10


@dataclass
class Holder:
    """The messages that wait in the broker, and its flaw, which hits one message of one sender: the `victim`."""

    delay_error_s: float = 0.0
    releases: int = 1
    overtaken_for_s: float = 0.0  # consumers get later messages first
    victim: str = ""
    waiting: dict = field(default_factory=dict)  # the bodies by their values
    timers: list = field(default_factory=list)

    def hits(self, message):
        if self.victim or not message.value.endswith("/1/2"):
            return False
        self.victim = message.value
        return True

    async def release(self, message, body, delay_s):
        broker = BROKER.get()
        log = broker.partitions[message.partition]
        is_victim = self.hits(message)
        await asyncio.sleep(delay_s + (self.delay_error_s if is_victim else 0))
        while not (log.replicas[log.leader].leads and log.can_commit(log.leader)):  # noqa: ASYNC110
            await asyncio.sleep(RETRY_S)
        for _ in range(self.releases if is_victim else 1):
            broker.store(log.leader, message, body)
        del self.waiting[message.value]


class OrderedConsumer(Consumer):
    def _next(self):
        holder = HOLDER.get()
        for entry in self.broker.partitions[0].entries:
            if holder.overtaken_for_s and holder.hits(entry.message):
                entry.lent_until_s = self.broker.now + holder.overtaken_for_s
        return super()._next()


class SystemWithKinds(ModelSystem):
    election_s = ELECTION_S

    def replica(self, node, topic, partition):
        waiting = enumerate(HOLDER.get().waiting.values(), BROKER.get().partitions[partition].end(node.name))
        return [*super().replica(node, topic, partition), *waiting]

    def consumer(self, nodes, topic, group, name):
        BROKER.get().group.join()
        return OrderedConsumer(BROKER.get())


async def _send_delayed(process, queue, body, delay_s):
    holder = HOLDER.get()
    message = BROKER.get().message(body, 0)
    message.acknowledged_s = message.sent_s
    holder.waiting[message.value] = body
    holder.timers.append(asyncio.create_task(holder.release(message, body, delay_s)))
    return Completion("ok", {**acknowledgement(process.context), "attempts": 1})


async def _held_back(leader):
    return [f"{value} waits" for value in HOLDER.get().waiting]


def _dump_line(record):
    if record["v"] in HOLDER.get().waiting:
        record = {**record, "q": f"rmq_sys_{record['q']}"}
    return encode_line(record)


ADDITIONS = {
    "lab.systems.system_files.driver.unmet_needs": lambda *_: {},
    "lab.systems.system_files.plan_checks.unmet_needs": lambda *_: {},
    "lab.systems.system_files.load_clients.clients.FileProcess.send_delayed": _send_delayed,
    "lab.systems.system_files.adapter.Abilities": partial(
        Abilities, held_back=_held_back, release_within_s=RELEASE_WITHIN_S
    ),
    "lab.systems.interface.dump_files.encode_line": _dump_line,
}
