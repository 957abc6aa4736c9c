"""A push consumer of the Java client, as a member of the consumer group.

`Worker.java` reports the events of its consumer without being asked (class Member). Handler calls come from the
listener, and the assignment of queues from the allocation strategy. The start of a queue comes from the offset store,
which is asked for its first offset. Pulls and commits come from the transport.
"""

import asyncio
from typing import Any, Final

from lab.load.workloads.flaws import OVERLOOKED_OFFSET, ClientFlaw
from lab.load.workloads.load_clock import LoadClock
from lab.plan.schedules.randomness import random_stream
from lab.systems.rocketmq.clients.consumer_group_member import CLOSE_S, ConsumerGroupMember
from lab.systems.rocketmq.clients.java import answers
from lab.systems.rocketmq.clients.java.answers import Answer
from lab.systems.rocketmq.clients.java.client import JavaRefused
from lab.systems.rocketmq.clients.java.commit_confirmation import CommitConfirmation
from lab.systems.rocketmq.clients.java.connection import JavaConnection, JavaEnded
from lab.systems.rocketmq.clients.process import tag_expression
from nemesis.injectors.consumer_deployments import CHANGE_S
from nodes.client.consumer_config import ConsumeResult
from nodes.client.queues import MessageQueue
from nodes.client.results import Outcome, PullStatus

NOTHING: Final = -1
"""Replaces the offset that the listener overlooks if the plan does not plant this flaw."""


class JavaPushConsumer:
    """Runs a Java push consumer for one member of the consumer group."""

    def __init__(self, connection: JavaConnection, member: ConsumerGroupMember) -> None:
        self._connection = connection
        self._member = member
        self._name = f"m{member.pulls.number + 1}"
        self._commits = CommitConfirmation(member)
        self._has_left = False
        self._failure: asyncio.Future[None] | None = None

    async def run(self, load_clock: LoadClock) -> None:
        """Be a member of the group while the membership lasts. Raises JavaRefused, and errors of writing the
        journal."""
        context = self._member.pulls.context
        load = self._member.plan.load
        self._failure = asyncio.get_running_loop().create_future()
        stopped = asyncio.ensure_future(self._member.pulls.membership.await_end(load_clock))
        waiting: tuple[asyncio.Future[Any], ...] = (stopped, self._failure)
        self._member.forget_queues()
        self._connection.listen(self._name, self._handle_event)
        overlooks = ClientFlaw.OVERLOOK in self._member.plan.client_flaws
        try:
            answer = await self._connection.call(
                "join",
                self._name,
                f"{context.run}-{self._name}",
                self._member.pulls.group,
                load.topic,
                load.commit_every.ns // 1_000_000,
                load.reconsume_share,
                random_stream(context.seed, "later", self._member.handles.thread).getrandbits(31),
                OVERLOOKED_OFFSET if overlooks else NOTHING,
                *(f"{one.topic}={tag_expression(one.labels)}" for one in self._member.pulls.subscriptions),
            )
            if "ok" not in answer:
                raise JavaRefused(f"the Java client's push consumer did not start: {answer['error']}")
            await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
            if not self._failure.done():
                # While it leaves it still commits, which takes long if brokers do not answer.
                async with asyncio.timeout(CLOSE_S if load_clock.stopped.is_set() else CHANGE_S):
                    await self._connection.call("leave", self._name)
                async with asyncio.timeout(CLOSE_S):
                    await self._commits.wait()
        except JavaEnded, TimeoutError:
            pass  # the lab already knows that the program ended; or brokers do not answer, and this process ends soon
        finally:
            stopped.cancel()
            self._has_left = True
            await self._commits.close()
        if self._failure.done():
            self._failure.result()

    def _handle_event(self, event: Answer) -> None:
        if self._failure is None or self._failure.done():
            return
        try:
            self._record(event)
        except Exception as error:  # a history with missing events must not be judged
            self._failure.set_exception(error)

    def _record(self, event: Answer) -> None:
        kind = event["event"]
        if self._has_left and kind not in ("handled", "committed"):
            return  # the library discards the answers to its last pulls
        if kind == "assigned":
            self._member.assigned(tuple(_queue(fields) for fields in event["queues"]))
            return
        if kind == "broken":
            raise JavaRefused(f"an answer to a pull could not be read: {event['error']}")
        queue = _queue(event["queue"])
        if kind == "pulled":
            result = answers.pulled(event, queue, master_only=False)
            if result.status is PullStatus.OFFSET_ILLEGAL:
                self._member.reset(queue, result.next_offset, result)
            else:
                self._member.pulled(queue, result)
        elif kind == "begins":
            self._member.begins(queue)
        elif kind == "handled":
            messages = answers.messages_of(queue, event["messages"], reconsumed=int(event["reconsume"]))
            self._member.handled(queue, messages, ConsumeResult.SUCCESS if event["taken"] else ConsumeResult.LATER)
        elif kind == "committed":
            self._committed(queue, int(event["offset"]), event)
        else:
            raise JavaRefused(f"the Java program reported an unknown event: {kind}")

    def _committed(self, queue: MessageQueue, offset: int, event: Answer) -> None:
        if event["unsent"]:
            self._member.committed(queue, offset, Outcome.FAIL)
        elif self._has_left:
            self._member.committed(queue, offset, Outcome.INFO)
        else:
            self._commits.add(event["address"], queue, offset)


def _queue(fields: tuple[str, str, int]) -> MessageQueue:
    topic, broker, number = fields
    return MessageQueue(str(topic), str(broker), int(number))
