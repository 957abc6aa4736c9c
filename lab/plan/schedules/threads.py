"""Works out which client threads a test plan needs, on which host each one runs, and which queues it uses. Pure.

Thread ``j`` of ``n`` starts as process ``j`` of the history. After an unknown outcome it continues as ``process + n``
(checkers 1.3), so ``n`` includes all threads of the run, also those of the final read.
"""

from dataclasses import dataclass
from enum import StrEnum

from msgspec.structs import replace

from checkers.declarations.workload_routes import GroupMember, Routes, Subscription
from lab.plan.client_behaviour import (
    consumers_have_fixed_queues,
    subscriptions_of_members,
)
from lab.plan.load_routes import routes_of
from lab.plan.plan import Plan
from lab.plan.topology import Queue, Topology, spare_consumers
from nemesis.targets import CONSUMER, PRODUCER
from nemesis.world import Role, RoleReport


class Kind(StrEnum):
    """What a client thread does."""

    SEND = "send"
    LOG = "log"  # appends, reads by offset, asks for ends
    PULL = "pull"  # consumes assigned queues for the consumer group
    PUSH = "push"  # the pulls of a push consumer; its handler calls are the next thread
    HANDLE = "handle"
    READ = "read"  # follows the end of one queue, without a consumer group
    LATE = "late"  # a fresh client without a cached route
    DRAIN = "drain"  # sentinels and drains of one queue
    CALL = "call"  # the operations of a workload without messages
    FINAL_READ = "final-read"  # reads the keys of such a workload in the drain


@dataclass(frozen=True, slots=True)
class Thread:
    """One logical client thread."""

    number: int
    kind: Kind
    host: str
    queues: tuple[Queue, ...]
    subscriptions: tuple[Subscription, ...] = ()  # of a consumer; all are of one group
    consumer: int = 0  # its number among the consumers with these subscriptions, from 1
    is_spare: bool = False  # it consumes only after a step has added it


@dataclass(frozen=True, slots=True)
class Threads:
    """All client threads of a run; ``len`` is the n in ``thread = process mod n``."""

    all: tuple[Thread, ...]

    def __len__(self) -> int:
        return len(self.all)

    def on(self, host: str) -> tuple[Thread, ...]:
        """Return the threads that run on one client host."""
        return tuple(thread for thread in self.all if thread.host == host)

    def of(self, *kinds: Kind) -> tuple[Thread, ...]:
        """Return the threads of these kinds, in order."""
        return tuple(thread for thread in self.all if thread.kind in kinds)


def threads_of(plan: Plan, topology: Topology) -> Threads:
    """Return the threads of a run: clients, consumers, late clients, readers, and one drain thread for each queue,
    distributed over the client hosts in turn."""
    load = plan.load
    threads: list[Thread] = []

    def add(kind: Kind, index: int, queues: tuple[Queue, ...], subscriptions: tuple[Subscription, ...] = ()) -> None:
        host = topology.clients[index % len(topology.clients)]
        consumer = index + 1 if subscriptions else 0
        threads.append(Thread(len(threads), kind, host, queues, subscriptions, consumer, consumer > load.consumers))

    if not load.sends_messages:
        for index in range(load.clients):
            add(Kind.CALL, index, topology.queues)
        add(Kind.FINAL_READ, 0, topology.queues)
        return Threads(tuple(threads))
    kind = Kind.SEND if load.declared.next_operation is None else Kind.LOG
    for index in range(load.clients):
        add(kind, index, topology.queues)
    for subscriptions in subscriptions_of_members(plan):
        subscribed = _subscribed(topology.queues, subscriptions)
        for index in range(load.consumers + spare_consumers(plan)):
            if load.consume == "push":
                add(Kind.PUSH, index, subscribed, subscriptions)
                add(Kind.HANDLE, index, subscribed, subscriptions)
            elif not consumers_have_fixed_queues(plan):
                add(Kind.PULL, index, subscribed, subscriptions)
            elif index < load.consumers:
                share = _share(topology, index, load.consumers)
                add(Kind.PULL, index, _subscribed(share, subscriptions), subscriptions)
    for index in range(load.late_clients):
        add(Kind.LATE, index, topology.queues)
    for index, queue in enumerate(topology.queues * load.readers):
        add(Kind.READ, index, (queue,))
    for index, queue in enumerate(topology.queues):
        add(Kind.DRAIN, index, (queue,))
    return Threads(tuple(threads))


def routes_with_members(plan: Plan, topology: Topology) -> Routes:
    """Return the topics and subscriptions of a plan's load, with the thread of each member of a consumer group."""
    members = tuple(
        GroupMember(thread=thread.number, subscriptions=thread.subscriptions, is_spare=thread.is_spare)
        for thread in threads_of(plan, topology).of(Kind.PULL, Kind.PUSH)
    )
    return replace(routes_of(plan.load), members=members)


def _subscribed(queues: tuple[Queue, ...], subscriptions: tuple[Subscription, ...]) -> tuple[Queue, ...]:
    topics = {subscription.topic for subscription in subscriptions}
    return tuple(queue for queue in queues if queue.topic in topics)


def client_reports(plan: Plan, topology: Topology) -> list[RoleReport]:
    """Return each client host as faults see it: with whether it runs producers and consumers."""
    threads = threads_of(plan, topology)
    hosts = {
        PRODUCER: {thread.host for thread in threads.of(Kind.SEND, Kind.LOG, Kind.CALL)},
        CONSUMER: {thread.host for thread in threads.of(Kind.PULL, Kind.HANDLE) if not thread.is_spare},
    }
    return [
        RoleReport(
            host, host, "", Role.CLIENT,
            site=topology.site_of(host), clients=tuple(word for word in hosts if host in hosts[word]),
        )
        for host in topology.clients
    ]  # fmt: skip


def _share(topology: Topology, index: int, consumers: int) -> tuple[Queue, ...]:
    """Return the queues of one consumer, so that every queue has exactly one consumer and each consumer has queues of
    as few groups as possible.

    A group that is down then blocks only the consumers of its own queues.
    """
    groups = len(topology.groups)
    if consumers < groups:
        group_names = [group.name for number, group in enumerate(topology.groups) if number % consumers == index]
        return tuple(queue for queue in topology.queues if queue.group in group_names)
    group = topology.groups[index % groups].name
    rank = index // groups
    consumers_of_group = (consumers - index % groups + groups - 1) // groups
    queues = [queue for queue in topology.queues if queue.group == group]
    return tuple(queue for number, queue in enumerate(queues) if number % consumers_of_group == rank)
