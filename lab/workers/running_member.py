"""The worker's side of the step deploy: it starts and stops one member of a consumer group."""

import msgspec

from checkers.member_changes import MEMBER_CHANGE, MemberChange
from lab.generator.threads import Thread
from lab.plans.load_routes import routes_of
from lab.recording.event import LAB
from lab.workers.messages import MemberOrder, MemberReport
from lab.workloads.clients import ConsumerWork
from lab.workloads.load_clock import LoadClock
from lab.workloads.membership import Membership
from nemesis.consumer_lever import Presence


class RunningMember:
    """Runs a consumer as its orders say. Each order ends the present `Membership`, and begins the next."""

    def __init__(self, work: ConsumerWork, thread: Thread) -> None:
        self.consumer = work.consumer
        self.thread = thread
        self._work = work
        self._process = work.process
        self._newest_order = MemberOrder(consumes=not thread.is_spare)
        self._applied_order = self._newest_order

    @property
    def consumes(self) -> bool:
        """Whether it is meant to be in its group."""
        return self._newest_order.consumes

    def take(self, order: MemberOrder) -> None:
        """Store an order to start, stop or change the consumer, and make it leave its group first. Old orders are
        ignored."""
        if order.number > self._newest_order.number:
            self._newest_order = order
            self._process.membership.leaving.set()

    def report(self) -> MemberReport:
        """Return the number of the last order carried out, and whether the consumer is starting, has joined or has
        left."""
        if not self._applied_order.consumes:
            return MemberReport(self._applied_order.number, Presence.LEFT)
        has_joined = self._process.membership.has_joined
        return MemberReport(self._applied_order.number, Presence.JOINED if has_joined else Presence.STARTING)

    async def run(self, clock: LoadClock) -> None:
        """Run the consumer or keep it stopped, as the newest order says, and start over at each order until the load
        ends."""
        while not clock.stopped.is_set():
            order = self._applied_order = self._newest_order
            self._process.membership = Membership(is_absence=not order.consumes, must_rebind=order.rebinds)
            if order.number:  # 0 is the initial state, which changes nothing
                self._apply_order(order)
            if order.consumes:
                await self._work.run()
            await self._process.membership.await_end(clock)

    def _apply_order(self, order: MemberOrder) -> None:
        """Carry out a command to start, stop or change the consumer: replace its client, set its filter (labels) on the
        load's first topic, and record the change in the history."""
        process = self._process
        filtered_topics = routes_of(process.context.plan.load).first_topics
        process.retire()
        subscriptions = []
        for subscription in process.subscriptions:
            if subscription.topic in filtered_topics:
                subscription = msgspec.structs.replace(subscription, labels=order.labels)
            subscriptions.append(subscription)
        process.subscriptions = tuple(subscriptions)
        change = MemberChange(
            thread=process.thread,
            group=process.group,
            consumes=order.consumes,
            labels=order.labels,
            queues=tuple(map(str, self.thread.queues)) if order.consumes else order.unserved,
        )
        process.context.journal.write(LAB, "info", MEMBER_CHANGE, msgspec.to_builtins(change))
