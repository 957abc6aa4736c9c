"""The consumer group members of a test: they receive, handle and acknowledge through the broker's Python adapter."""

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final

import msgspec

from checkers.declarations.workload_routes import Subscription
from checkers.facts.faults.crashes import GROUP_CREATED, GroupCreation
from lab.errors import SetupError
from lab.load.workloads.client_process import ClientProcess, Entries
from lab.load.workloads.handling import handle
from lab.load.workloads.load_clock import LoadClock
from lab.load.workloads.outcomes import Completion
from lab.load.workloads.pacing import rest_after_round
from lab.load.workloads.reading import value_text
from lab.load.workloads.values import is_poison
from lab.plan.plan import Load
from lab.plan.schedules.randomness import random_stream
from lab.plan.topology import Queue
from lab.recording.event import LAB, fault_text
from lab.systems.system_files.api import Consumer, Delivery, Node
from lab.systems.system_files.claims import consumers_can_reject
from lab.systems.system_files.load_clients.call_thread import CallsInLoop, CallThread, NoReturnError
from lab.systems.system_files.load_clients.connection import CLOSE_S, CONNECT_S, READ_S, as_list, is_position
from lab.systems.system_files.load_clients.hung_calls import record_if_hung
from lab.systems.system_files.method_signatures import CONSUMER_METHODS, REJECTING_METHODS
from lab.systems.system_files.present_brokers import present_brokers
from lab.systems.system_files.system_file import CallFailedError, SystemFile
from lab.systems.system_files.whole_numbers import is_whole, with_plain_numbers

RECEIVE_S: Final = 0.5  # how long the server may keep a receive waiting
FAILURE_PAUSE_S: Final = 0.2


class Member:
    """One consumer of a system file in a thread of its own. All methods but `close` raise CallFailedError.

    ``on_creation`` is called if the consumer says that it had to create its group. Without a ``subscription`` it
    reads all of the load's first topic for the first group.
    """

    def __init__(
        self,
        file: SystemFile,
        nodes: Sequence[Node],
        first: int,
        load: Load,
        name: str,
        enter: Callable[[], None] | None = None,
        on_creation: Callable[[], None] = lambda: None,
        subscription: Subscription | None = None,
    ) -> None:
        self._subscription = subscription or Subscription(group=load.group, topic=load.topic)
        self.name = name
        self._on_creation = on_creation
        self._file = file
        self._nodes = present_brokers(nodes, first)
        self._load = load
        self._thread = (
            CallsInLoop() if file.clients_never_block and enter is None else CallThread(enter or (lambda: None))
        )
        self._consumer: Consumer | None = None
        self._made: Any = None  # what consumer() has returned, even if too late: it must leave the group again
        self._has_hung = False

    @property
    def survives_failure(self) -> bool:
        """Whether the consumer may be used again after its last call has failed."""
        return self._file.consumer_reconnects and self._consumer is not None and not self._has_hung

    async def rebind(self) -> None:
        """Make the member's filter the bindings of its queue."""
        system: Any = self._file.system
        rebind = partial(system.rebind, self._nodes, self._subscription.topic, self._subscription.labels)
        await self._call(system.rebind, rebind, CONNECT_S)

    async def receive(self) -> list[Delivery]:
        """Return the next messages; the first call joins the group."""
        consumer = await self._joined()
        deliveries = await self._call(consumer.receive, lambda: as_list(consumer.receive(RECEIVE_S)), READ_S)
        self._file.check_numbers(consumer.receive, deliveries, Delivery)
        if not isinstance(deliveries, list) or not all(map(self._is_delivery, deliveries)):
            expected = f"a list of Delivery, with bytes as bodies and partitions below {self._load.queues},"
            raise self._file.wrong_result(consumer.receive, deliveries, expected)
        return deliveries

    async def acknowledge(self, delivery: Delivery) -> None:
        """Tell the consumer that a message is handled."""
        consumer = await self._joined()
        await self._call(consumer.acknowledge, partial(consumer.acknowledge, delivery), READ_S)

    async def reject(self, delivery: Delivery) -> None:
        """Tell the consumer that the handling of a message has failed."""
        consumer: Any = await self._joined()
        if mistakes := self._file.method_mistakes(consumer, REJECTING_METHODS, {}):
            raise SetupError("; ".join(mistakes))
        await self._call(consumer.reject, partial(consumer.reject, delivery), READ_S)

    async def close(self) -> None:
        """Leave the group, whatever that raises, and end the thread."""
        try:
            with contextlib.suppress(Exception):
                await self._thread.call(lambda: self._made.close(), CLOSE_S)
        finally:
            self._thread.close()

    async def _joined(self) -> Consumer:
        if self._consumer is None:
            subscription = self._subscription
            join = getattr(self._file.system, "filtered_consumer" if subscription.labels else "consumer")
            filters = (subscription.labels,) if subscription.labels else ()

            def call() -> Any:
                self._made = join(self._nodes, subscription.topic, subscription.group, self.name, *filters)
                return self._made

            consumer = self._made = await self._call(join, call, CONNECT_S)
            if mistakes := self._file.method_mistakes(consumer, CONSUMER_METHODS, {}):
                raise CallFailedError("; ".join(mistakes), is_mistake=True)
            self._consumer = consumer
            if getattr(consumer, "has_created_group", False) is True:
                self._on_creation()
        assert self._consumer is not None
        return self._consumer

    async def _call(self, method: Callable[..., Any], call: Callable[[], Any], timeout_s: float) -> Any:
        try:
            return await self._thread.call(call, timeout_s)
        except Exception as error:
            self._has_hung = isinstance(error, NoReturnError)
            raise self._file.failure(error, method) from None

    def _is_delivery(self, delivery: object) -> bool:
        return (
            isinstance(delivery, Delivery)
            and isinstance(delivery.body, bytes | bytearray)
            and is_whole(delivery.partition)
            and 0 <= delivery.partition < self._load.queues
            and (delivery.position is None or is_position(delivery.position))
        )


class FileConsumer:
    """Implements `GroupConsumer`: one thread of the history, which is a member of the group until it is stopped.

    ``process`` records the operations, and ``queues`` has the queue of each partition. A member cannot tell how far the
    group has come, so it has no goal of its own; `lab.systems.system_files.load_clients.group_progress` waits for all
    members together.
    """

    def __init__(
        self, process: ClientProcess, file: SystemFile, nodes: Sequence[Node], queues: Sequence[Queue]
    ) -> None:
        self.process = process
        self._file = file
        self._nodes = nodes
        self._queues = [str(queue) for queue in queues]
        self._load = process.context.plan.load
        self._rejects = self._load.rejects and consumers_can_reject(file, process.context.plan)
        self._rng = random_stream(process.context.seed, "later", process.thread)
        self._rejected: set[str] = set()
        self._member: Member | None = None
        self._joins = 0
        self._has_acknowledged = False
        self._shall_suspend = False
        self._has_left = asyncio.Event()
        self.reached = asyncio.Event()
        self.is_ready = asyncio.Event()  # a receive has succeeded, so the server knows the member and its position

    async def suspend(self) -> None:
        """Return when the member has left the group. It does so only after a receive without messages, because its
        library may hold some that the server has already removed."""
        self._shall_suspend = True
        if not self.process.membership.is_absence:
            await self._has_left.wait()

    def resume(self) -> None:
        """Join the group again."""
        self._shall_suspend = False
        self._has_left.clear()

    def aim(self, goal: dict[Queue, int]) -> None:
        """See `GroupConsumer`."""
        self.reached.set()

    def behind(self) -> dict[str, int]:
        """See `GroupConsumer`."""
        return {}

    async def run(self, clock: LoadClock) -> None:
        """Consume while the membership lasts. Raises SetupError after a mistake in the system file."""
        while self.process.membership.lasts(clock):
            member = self._member = self._member or self._new_member()
            is_last = self._shall_suspend  # an earlier receive may have been asked before the load had ended
            began_ns = clock.now()
            deliveries = await self._receive(member)
            if is_last and not deliveries:
                await self._stay_away(clock)
            for delivery in deliveries or ():
                if not await self._handle(member, delivery, clock):
                    break
            if deliveries is None:
                await clock.sleep_unless_stopped(FAILURE_PAUSE_S)
            else:
                await rest_after_round(self._load, clock, len(deliveries), began_ns)
        if self.process.membership.leaving.is_set():
            await self._close_member()
        self._leave()

    async def _handle(self, member: Member, delivery: Delivery, clock: LoadClock) -> bool:
        """Work on a message, and acknowledge or reject it. Return False if the clock was stopped meanwhile."""
        fails = self._draw_failure(delivery)
        queue = self._queues[delivery.partition]
        is_instant = self._shall_suspend and self.process.context.plan.drain.skip_handling
        if not await handle(self.process, clock, queue, [self._entry(delivery)], fails=fails, is_instant=is_instant):
            return False
        if self._member is member:  # a consumer that was closed has no use for its receipts
            answer = self._reject if fails else self._acknowledge
            await answer(member, delivery)
        return True

    def _draw_failure(self, delivery: Delivery) -> bool:
        """Return whether this handling fails. A member rejects a poison message until the load ends, and no other
        twice, so all are handled in the end."""
        if self._load.poison_share and is_poison(self._value(delivery), self._load.poison_share):
            return not self.process.context.is_load_stopped
        if not self._rejects or self._rng.random() >= self._load.reconsume_share:
            return False
        value = self._value(delivery)
        is_first = value not in self._rejected
        self._rejected.add(value)
        return is_first

    async def _close_member(self) -> None:
        if self._member is not None:
            await self._member.close()
            self._member = None

    async def _stay_away(self, clock: LoadClock) -> None:
        await self._close_member()
        self._has_left.set()
        while self._shall_suspend and await clock.sleep_unless_stopped(FAILURE_PAUSE_S):
            pass

    def _new_member(self) -> Member:
        self._joins += 1
        name = f"consumer-{self.process.number}-{self._joins}"
        journal = self.process.context.journal
        creation = msgspec.to_builtins(GroupCreation(group=self.process.group, t_asked=journal.now()))

        def record_creation() -> None:
            journal.write(LAB, "info", GROUP_CREATED, creation)

        first = self.process.thread + self._joins
        subscription = next(iter(self.process.subscriptions), None)
        return Member(
            self._file, self._nodes, first, self._load, name, on_creation=record_creation, subscription=subscription
        )

    async def _receive(self, member: Member) -> list[Delivery] | None:
        """Return the next messages; None if the server could not be asked."""
        extras = {"mode": "subscribe", "group": self.process.group, "member": member.name}
        self.process.invoke("poll", None, **extras)
        try:
            if self.process.membership.must_rebind:
                await member.rebind()
                self.process.membership.must_rebind = False
            deliveries = await member.receive()
        except CallFailedError as failure:
            self.process.complete("poll", None, self._failed("fail", member, failure), **extras)
            return None
        self.is_ready.set()
        self.process.membership.has_joined = True
        self.process.context.tally.polled += len(deliveries)
        self.process.complete("poll", self._entries(deliveries), Completion("ok"), **extras)
        return deliveries

    async def _acknowledge(self, member: Member, delivery: Delivery) -> None:
        value = self._value(delivery)
        extras = {"group": self.process.group, "queue": self._queues[delivery.partition]}
        self.process.invoke("ack", value, **extras)
        try:
            await member.acknowledge(delivery)
        except CallFailedError as failure:
            self.process.complete("ack", value, self._failed("info", member, failure), **extras)
        else:
            self._has_acknowledged = True
            self.process.complete("ack", value, Completion("ok"), **extras)

    async def _reject(self, member: Member, delivery: Delivery) -> None:
        """The history has only the failed handling, since the message must come again whatever this call achieves."""
        try:
            await member.reject(delivery)
        except CallFailedError as failure:
            self._failed("info", member, failure)

    def _failed(self, kind: str, member: Member, failure: CallFailedError) -> Completion:
        """Leave the group unless the consumer reconnects by itself; return the completion of the failed call."""
        if failure.is_mistake and not self._has_acknowledged:  # later it may follow from a fault
            raise SetupError(str(failure))
        record_if_hung(self.process.context, member.name, failure)
        if not member.survives_failure:
            self._leave()
        return Completion(kind, {"error": fault_text("CONSUMER", "client", str(failure))})

    def _leave(self) -> None:
        old = self._member
        self._member = None
        if old is not None:
            self.process.context.close_in_background(old.close())

    def _entries(self, deliveries: Sequence[Delivery]) -> dict[str, Entries]:
        entries: dict[str, Entries] = {}
        for delivery in deliveries:
            entries.setdefault(self._queues[delivery.partition], []).append(self._entry(delivery))
        return entries

    def _entry(self, delivery: Delivery) -> list[object]:
        return [with_plain_numbers(delivery.position) if self._file.has_positions else None, self._value(delivery)]

    def _value(self, delivery: Delivery) -> str:
        return value_text(bytes(delivery.body), self._load.message_bytes)
