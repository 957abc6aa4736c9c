"""Records a RocketMQ push consumer's pulls, handler calls and commits in the history of a test run.

The consumer is a member of the consumer group. Its pulls and its handler calls are separate processes of the history.

A push consumer pulls and handles by itself, and reports events through hooks. A pull or a handler call is recorded,
both invocation and completion, when it has ended. Its result is certain, and so is that it ended after what it returned
had happened. But the recorded interval begins too late, so a message that was acknowledged just before it may really
have been acknowledged during the pull. Therefore no checker may demand that these operations (``mode`` "subscribe",
handler calls and their commits) observe everything that ended before they began.
"""

import asyncio
from collections.abc import Sequence

from lab.load.workloads.flaws import OVERLOOKED_OFFSET, ClientFlaw
from lab.load.workloads.outcomes import Completion
from lab.plan.plan import Plan
from lab.plan.topology import Queue
from lab.recording.event import fault_text
from lab.systems.rocketmq.clients.process import RocketMQProcess, entries_of
from nodes.client.consumer_config import ConsumeResult
from nodes.client.messages import Message
from nodes.client.queues import MessageQueue
from nodes.client.results import Outcome, PullResult

CLOSE_S = 3.0
"""How long a member may take to leave its group; brokers that do not answer within this time are ignored."""


class ConsumerGroupMember:
    """Records what a push consumer of any library reports, and tracks how far its assigned queues are consumed."""

    def __init__(self, pulls: RocketMQProcess, handles: RocketMQProcess, queues: tuple[Queue, ...]) -> None:
        self.pulls = pulls
        self.handles = handles
        self._queues = {(queue.topic, queue.group, queue.queue_id): queue for queue in queues}
        self._goal: dict[Queue, int] = {}
        self._committed: dict[Queue, int] = {}
        self._seek: set[str] = set()
        self._assigned: tuple[MessageQueue, ...] = ()
        self.reached = asyncio.Event()

    @property
    def plan(self) -> Plan:
        """The run's plan."""
        return self.pulls.context.plan

    def forget_queues(self) -> None:
        """Note that a new consumer takes this member's place."""
        self._assigned = ()

    def aim(self, goal: dict[Queue, int]) -> None:
        """Set ``reached`` as soon as this member's assigned queues are handled and committed up to these offsets."""
        self._goal = dict(goal)
        self._check_goal()

    def behind(self) -> dict[str, int]:
        """Return how many messages are missing up to the goal, for assigned queues that have not reached it."""
        assigned = {
            self._queues.get(queue) for queue in self._assigned
        }  # only queues of the load's topic, without retry queues
        return {
            str(queue): offset - self._committed.get(queue, 0)
            for queue, offset in self._goal.items()
            if queue in assigned and self._committed.get(queue, 0) < offset
        }

    def pulled(self, queue: MessageQueue, result: PullResult) -> None:
        """Record the answer to a pull; one without messages is not recorded."""
        if not result.messages:
            return
        name = str(queue)
        entries = entries_of(result.messages, self.plan.load.message_bytes)
        seek = {name: int(str(entries[0][0]))} if name in self._seek else None
        self._seek.discard(name)
        self.pulls.context.tally.polled += len(entries)
        extras = {"queue": name, "mode": "subscribe", "group": self.pulls.group}
        self.pulls.invoke("poll", None, **extras, seek=seek)
        role = "master" if result.broker_id == 0 else "slave"
        details = {"node": result.address, "role": role, "epoch": result.epoch}
        if self.pulls.filter_of(queue.topic):
            details["filtered"] = True
        self.pulls.complete("poll", {name: entries}, Completion("ok", details), **extras)

    def reset(self, queue: MessageQueue, offset: int, result: PullResult) -> None:
        """Record that a broker sent the consumer to another offset."""
        name = str(queue)
        self._seek.add(name)
        extras = {"queue": name, "mode": "subscribe", "group": self.pulls.group}
        self.pulls.invoke("poll", None, **extras)
        details = {"node": result.address, "epoch": result.epoch, "moved": True, "positions": {name: offset}}
        self.pulls.complete("poll", {}, Completion("ok", details), **extras)

    def begins(self, queue: MessageQueue) -> None:
        """Note that the next messages of this queue need not follow its last ones."""
        self._seek.add(str(queue))

    def assigned(self, queues: tuple[MessageQueue, ...]) -> None:
        """Record the member's assigned queues, including those of its retry topic."""
        self._seek.update(str(queue) for queue in queues if queue not in self._assigned)
        self._assigned = queues
        self.pulls.membership.has_joined = True
        self._check_goal()

    def handled(self, queue: MessageQueue, messages: Sequence[Message], result: ConsumeResult) -> None:
        """Record that the handler accepted these messages, or sent them back."""
        value = {str(queue): entries_of(tuple(messages), self.plan.load.message_bytes)}
        extras = {"group": self.pulls.group, "reconsume": messages[0].reconsume_times}
        self.handles.invoke("handle", value, **extras)
        self.handles.complete(
            "handle", value, Completion("ok" if result is ConsumeResult.SUCCESS else "fail"), **extras
        )

    def committed(self, queue: MessageQueue, offset: int, outcome: Outcome, node: str | None = None) -> None:
        """Record a commit; ``node`` is the address of the broker that stored it, if known."""
        extras = {"queue": str(queue), "group": self.pulls.group}
        self.handles.invoke("commit", offset, **extras)
        if outcome is Outcome.OK:
            self.handles.complete("commit", offset, Completion("ok", {"node": node} if node else {}), **extras)
            own_queue = self._queues.get(queue)
            if own_queue is not None:
                self._committed[own_queue] = offset
                self._check_goal()
        else:
            error = {"error": fault_text("COMMIT", "client", "the commit was not confirmed")}
            kind = "fail" if outcome is Outcome.FAIL else "info"
            self.handles.complete("commit", offset, Completion(kind, error), **extras)

    def overlooks(self, queue: MessageQueue, offset: int) -> bool:
        """Return whether the planted flaw makes the consumer report this message as handled without handling it."""
        return ClientFlaw.OVERLOOK in self.plan.client_flaws and (
            queue.topic == self.plan.load.topic and offset == OVERLOOKED_OFFSET
        )

    def _check_goal(self) -> None:
        if self._goal and not self.behind():
            self.reached.set()
