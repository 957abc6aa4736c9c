"""The lab's side of the step deploy: it keeps each consumer's orders, and sends them to the workers."""

import asyncio
from collections.abc import Sequence

from lab.generator.threads import Kind, Threads
from lab.plans.load_routes import routes_of
from lab.plans.plan import Load
from lab.workers.messages import MemberOrder, OrderMembers
from lab.workers.pool import WorkerPool
from lab.workload_catalogue.declaration import DISJOINT
from nemesis.consumer_lever import Duty, Member, Presence


class WorkerConsumers:
    """Implements `nemesis.consumer_lever.Consumers`."""

    def __init__(self, pool: WorkerPool, threads: Threads, load: Load) -> None:
        """Begin with a group member for each consumer thread, with its filter on the load's first topic."""
        routes = routes_of(load)
        self.filters_are_disjoint = load.sharing == DISJOINT
        self.lock = asyncio.Lock()
        self._pool = pool
        self._threads = threads
        self._has_bindings = bool(routes.bound)
        self._refiltered: set[int] = set()  # the threads whose filter has ever changed
        self._orders: dict[int, MemberOrder] = {}
        self._members = {
            thread.number: Member(
                thread=thread.number,
                consumer=thread.consumer,
                host=thread.host,
                group=thread.subscriptions[0].group,
                duty=Duty.SPARE if thread.is_spare else Duty.CONSUMING,
                labels=next((one.labels for one in thread.subscriptions if one.topic in routes.first_topics), None),
            )
            for thread in threads.of(Kind.PULL, Kind.PUSH)
        }

    def members(self) -> Sequence[Member]:
        """Return all members with their last orders."""
        return list(self._members.values())

    def order(self, members: Sequence[Member]) -> None:
        """Store the wanted state of these consumers (whether they consume, and their filters) as newly numbered orders,
        and send all current orders to the workers."""
        for member in members:
            has_new_filter = member.labels != self._members[member.thread].labels
            if has_new_filter:
                self._refiltered.add(member.thread)
        self._members.update({member.thread: member for member in members})
        last_number = max((order.number for order in self._orders.values()), default=0)
        for member in members:
            self._orders[member.thread] = self._order_for(member, last_number + 1)
        self._pool.send(OrderMembers(dict(self._orders)))

    def _order_for(self, member: Member, number: int) -> MemberOrder:
        """Return the command that tells a worker whether this consumer shall run, and which labels it shall filter for.
        Once its filter has changed, it must also renew its queue's bindings, if the system has any."""
        return MemberOrder(
            number=number,
            consumes=member.duty is Duty.CONSUMING,
            labels=() if member.duty is Duty.SPARE else member.labels or (),
            rebinds=self._has_bindings and member.thread in self._refiltered,
            unserved=self._unserved_queues(member),
        )

    def presence(self, member: Member) -> Presence | None:
        """Return whether a consumer is starting, has joined or has left; None until its worker reports on its last
        order."""
        progress = self._pool.progress.get(member.host)
        report = None if progress is None else progress.members.get(member.thread)
        if report is None or report.order != self._orders[member.thread].number:
            return None
        return report.presence

    def _unserved_queues(self, member: Member) -> tuple[str, ...]:
        """Return those of a member's queues that no consuming member of its group can read."""
        queues = set(self._threads.all[member.thread].queues)
        for other in self._members.values():
            if other.group == member.group and other.duty is Duty.CONSUMING:
                queues.difference_update(self._threads.all[other.thread].queues)
        return tuple(sorted(map(str, queues)))
