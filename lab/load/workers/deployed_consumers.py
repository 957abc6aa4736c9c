"""Tells the client processes which consumers to stop, add or restart for the action ``deploy``."""

import asyncio
from collections.abc import Container, Sequence
from typing import Final

from lab.load.workers.messages import MemberOrder, OrderMembers
from lab.load.workers.pool import WorkerPool
from lab.plan.load_routes import routes_of
from lab.plan.plan import Load
from lab.plan.schedules.threads import Kind, Thread, Threads
from lab.plan.workload_catalogue import DISJOINT
from nemesis.injectors.consumer_deployments import CHANGE_S, Duty, Member, Presence
from nemesis.world import InjectorError, NodeState

_POLL_S: Final = 0.05


class WorkerConsumers:
    """Implements `nemesis.injectors.consumer_deployments.Consumers`."""

    def __init__(self, pool: WorkerPool, threads: Threads, load: Load) -> None:
        """Track the wanted state of each consumer thread, so that a plan can start, stop or refilter consumers."""
        routes = routes_of(load)  # the workload's topics and subscriptions
        self.filters_are_disjoint = load.sharing == DISJOINT  # no message may match two groups
        self.lock = asyncio.Lock()
        self._pool = pool
        self._threads = threads
        self._has_bindings = bool(routes.bound)  # of queues to an exchange, as in RabbitMQ
        self._threads_with_changed_filter: set[int] = set()  # the threads whose filter has ever changed
        self._last_command_by_thread: dict[int, MemberOrder] = {}
        consumer_threads = threads.of(Kind.PULL, Kind.PUSH)
        self._members = {thread.number: _initial_member(thread, routes.first_topics) for thread in consumer_threads}

    def members(self) -> Sequence[Member]:
        """Return all consumers, each in the state that was last requested for it."""
        return list(self._members.values())

    def order(self, members: Sequence[Member]) -> None:
        """Tell the client workers the wanted state of these consumers: whether they run, and their filters (`labels`).

        The new commands share the next sequence number. Every consumer's latest command is sent, and workers ignore
        those that they have seen.
        """
        for member in members:
            has_new_filter = member.labels != self._members[member.thread].labels
            if has_new_filter:
                self._threads_with_changed_filter.add(member.thread)
        self._members.update({member.thread: member for member in members})
        last_number = max((order.number for order in self._last_command_by_thread.values()), default=0)
        for member in members:
            self._last_command_by_thread[member.thread] = self._command_for(member, last_number + 1)
        self._pool.send(OrderMembers(dict(self._last_command_by_thread)))

    async def restart(self) -> None:
        """Have each running consumer leave its group and begin anew, and wait until it has left.

        A host that is killed or paused obeys when it runs again. Raises InjectorError.
        """
        async with self.lock:
            running = [member for member in self.members() if member.duty is Duty.CONSUMING]
            self.order(running)  # each order ends the present membership
            try:
                async with asyncio.timeout(CHANGE_S):
                    while any(map(self._is_leaving, running)):  # noqa: ASYNC110 - a worker's report has no event
                        await asyncio.sleep(_POLL_S)
            except TimeoutError:
                raise InjectorError(f"the consumers did not leave their groups within {CHANGE_S:g} s") from None

    def _is_leaving(self, member: Member) -> bool:
        return self.presence(member) is None and self._pool.state(member.host) is NodeState.RUNNING

    def _command_for(self, member: Member, sequence_number: int) -> MemberOrder:
        """Return the command that tells a worker whether this consumer shall run, and which labels it shall filter for.
        Once its filter has changed, it must also renew its queue's bindings, if the system has any."""
        is_in_group = member.duty is not Duty.SPARE
        filter_labels = member.labels if is_in_group else None
        return MemberOrder(
            number=sequence_number,
            consumes=member.duty is Duty.CONSUMING,
            labels=filter_labels or (),
            rebinds=self._has_bindings and member.thread in self._threads_with_changed_filter,
            unserved=self._queues_without_consumer(member),
        )

    def presence(self, member: Member) -> Presence | None:
        """Return whether a consumer is starting, has joined its group or has left it.

        Return None until its worker reports that it has carried out the latest command (`order`).
        """
        progress = self._pool.progress.get(member.host)
        report = None if progress is None else progress.members.get(member.thread)
        if report is None or report.order != self._last_command_by_thread[member.thread].number:
            return None
        return report.presence

    def _queues_without_consumer(self, member: Member) -> tuple[str, ...]:
        """Return those of a member's queues that no consuming member of its group can read."""
        queues = set(self._threads.all[member.thread].queues)
        for other in self._members.values():
            if other.group == member.group and other.duty is Duty.CONSUMING:
                queues.difference_update(self._threads.all[other.thread].queues)
        return tuple(sorted(map(str, queues)))


def _initial_member(thread: Thread, filtered_topics: Container[str]) -> Member:
    """Describe a consumer thread as a group member. Its `labels` are its filter; None if it reads no filtered topic."""
    filters = (subscription.labels for subscription in thread.subscriptions if subscription.topic in filtered_topics)
    return Member(
        thread=thread.number,
        consumer=thread.consumer,
        host=thread.host,
        group=thread.subscriptions[0].group,  # a thread is in only one group
        duty=Duty.SPARE if thread.is_spare else Duty.CONSUMING,
        labels=next(filters, None),
    )
