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
        self._newest = MemberOrder(consumes=not thread.is_spare)
        self._obeyed = self._newest

    @property
    def consumes(self) -> bool:
        """Whether it is meant to be in its group."""
        return self._newest.consumes

    def take(self, order: MemberOrder) -> None:
        """Store an order to start, stop or change the consumer, and make it leave its group first. Old orders are
        ignored."""
        if order.number > self._newest.number:
            self._newest = order
            self._process.membership.leaving.set()

    def report(self) -> MemberReport:
        """Return the number of the last order carried out, and whether the consumer is starting, has joined or has
        left."""
        if not self._obeyed.consumes:
            return MemberReport(self._obeyed.number, Presence.LEFT)
        has_joined = self._process.membership.has_joined
        return MemberReport(self._obeyed.number, Presence.JOINED if has_joined else Presence.STARTING)

    async def run(self, clock: LoadClock) -> None:
        """Run the consumer or keep it stopped, as the newest order says, and start over at each order until the load
        ends."""
        while not clock.stopped.is_set():
            order = self._obeyed = self._newest
            self._process.membership = Membership(is_absence=not order.consumes, must_rebind=order.rebinds)
            if order.number:  # 0 is the initial state, which changes nothing
                self._begin(order)
            if order.consumes:
                await self._work.run()
            await self._process.membership.await_end(clock)

    def _begin(self, order: MemberOrder) -> None:
        """Go on as a new process with a new client and the order's filter, and record that."""
        process = self._process
        topics = routes_of(process.context.plan.load).first_topics
        process.retire()
        process.subscriptions = tuple(
            msgspec.structs.replace(one, labels=order.labels) if one.topic in topics else one
            for one in process.subscriptions
        )
        change = MemberChange(
            thread=process.thread,
            group=process.group,
            consumes=order.consumes,
            labels=order.labels,
            queues=tuple(map(str, self.thread.queues)) if order.consumes else order.unserved,
        )
        process.context.journal.write(LAB, "info", MEMBER_CHANGE, msgspec.to_builtins(change))
