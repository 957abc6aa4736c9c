"""Starts and stops one member of a consumer group in a client process, to imitate a deployment of consumers."""

import msgspec

from checkers.history.lab_events import MEMBER_CHANGE, MemberChange
from lab.load.workers.messages import (
    MemberOrder,
    MemberReport,
)
from lab.load.workloads.client_process import Membership
from lab.load.workloads.clients import ConsumerWork
from lab.load.workloads.load_clock import LoadClock
from lab.plan.load_routes import routes_of
from lab.plan.schedules.threads import Thread
from lab.recording.event import LAB
from nemesis.injectors.consumer_deployments import Presence


class RunningMember:
    """Runs a consumer as its orders say. Each order ends the present `Membership`, and begins the next."""

    def __init__(self, work: ConsumerWork, thread: Thread) -> None:
        """Wrap a consumer so that commands (`MemberOrder`) can start and stop it. A spare consumer begins stopped."""
        self.consumer = work.consumer
        self.thread = thread
        self._work = work
        self._process = work.process
        self._received_command = MemberOrder(consumes=not thread.is_spare)
        self._applied_command = self._received_command

    @property
    def consumes(self) -> bool:
        """Whether the latest command (order) tells this consumer to run."""
        return self._received_command.consumes

    def take(self, order: MemberOrder) -> None:
        """Accept a command (``order``) to start, stop or refilter the consumer, unless its sequence number is old."""
        if order.number > self._received_command.number:
            self._received_command = order
            self._process.membership.leaving.set()  # the consumer leaves its group, and `run` applies the command

    def report(self) -> MemberReport:
        """Return the number of the last order carried out, and whether the consumer is starting, has joined or has
        left."""
        if not self._applied_command.consumes:
            return MemberReport(self._applied_command.number, Presence.LEFT)
        has_joined = self._process.membership.has_joined
        return MemberReport(self._applied_command.number, Presence.JOINED if has_joined else Presence.STARTING)

    async def run(self, clock: LoadClock) -> None:
        """Consume or stay idle, as the lab's newest command says, until the load ends."""
        while not clock.stopped.is_set():
            command = self._received_command
            self._apply_command(command)
            if command.consumes:
                await self._work.run()  # consumes until a new command arrives or the load ends
            await self._process.membership.await_end(clock)  # a stopped consumer waits here for the same events

    def _apply_command(self, command: MemberOrder) -> None:
        """Begin a period in which the consumer is in its group or absent from it, as the command says.

        Unless this is the initial state, also set the consumer's filter and record the change in the history.
        """
        self._applied_command = command
        self._process.membership = Membership(is_absence=not command.consumes, must_rebind=command.rebinds)
        if command.number:  # 0 is the initial state
            self._process.retire()  # the next operation belongs to a new process of the history
            self._set_filter(command.labels)
            self._record_change(command)

    def _set_filter(self, labels: tuple[str, ...]) -> None:
        """Make the consumer receive only messages with these labels from the main topic. Other subscriptions stay."""
        topics = routes_of(self._process.context.plan.load).first_topics  # the main topic, or its bound queues
        self._process.subscriptions = tuple(
            msgspec.structs.replace(subscription, labels=labels) if subscription.topic in topics else subscription
            for subscription in self._process.subscriptions
        )

    def _record_change(self, order: MemberOrder) -> None:
        """Write to the history that the consumer starts or stops.

        A start lists the consumer's queues. A stop lists the queues that are left without a consumer (`unserved`).
        """
        process = self._process
        queues = tuple(map(str, self.thread.queues)) if order.consumes else order.unserved
        change = MemberChange(
            thread=process.thread, group=process.group, consumes=order.consumes, labels=order.labels, queues=queues
        )
        process.context.journal.write(LAB, "info", MEMBER_CHANGE, msgspec.to_builtins(change))
