"""Serves a gRPC consumer's calls about a received message: acknowledge, change its invisible time, or dead-letter it.

A push consumer names no invisible time. The proxy renews it until the consumer has decided or is gone, and translates
the handle that the consumer has into the newest one. This is all that is lost with a proxy: the messages then come
again when their time is over.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Container
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from nodes.log import EventLog
from nodes.proxy.brokers import ASK_S, Brokers, check_group
from nodes.proxy.config import ProxyConfig
from nodes.proxy.handles import on_own_clock, receipt_of
from nodes.proxy.messages import milliseconds_of
from nodes.proxy.schema import Proto, pb
from nodes.proxy.status import OK, Code, Refusal, summary_of
from nodes.remoting.codes import RequestCode
from nodes.remoting.pop import UNDELIVERED, Receipt

__all__ = ["Deliveries", "Delivery"]

_SCAN_S: Final = 0.25
_RENEWED_MAX: Final = 100_000
"""How many deliveries are renewed at a time. Further ones come again when their first invisible time is over."""
_LOG_PAUSE_S: Final = 60.0
_RENEWALS_AT_ONCE: Final = 256
_ENTRIES_MAX: Final = 1024
"""How many messages one call may acknowledge."""
_RETURNED_MS: Final = 1000
"""How soon a message whose consumer is gone becomes visible (RocketMQ's invisibleTimeMillisWhenClear)."""


class Delivery(NamedTuple):
    """A message that a consumer of a group has received."""

    group: str
    topic: str
    receipt: Receipt


@dataclass(slots=True)
class _Renewed:
    """A delivery to a push consumer, with its newest receipt. Times are those of the event loop."""

    newest: Delivery
    client_id: str
    due_s: float
    until_s: float
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)  # a renewal under way makes the old receipt worthless


class Deliveries:
    """Serves AckMessage, ChangeInvisibleDuration and ForwardMessageToDeadLetterQueue, and renews invisible times."""

    def __init__(self, config: ProxyConfig, brokers: Brokers, connected: Container[str], log: EventLog) -> None:
        self._log = log
        self._limit_logged_s = float("-inf")
        self._config = config
        self._brokers = brokers
        self._connected = connected  # the ids of the clients that have a telemetry stream
        self._renewed: dict[Delivery, _Renewed] = {}  # by the delivery as its consumer knows it
        self._renew_after_s = config.renewed_invisible_ms / 2000

    async def acknowledge(self, call: Proto, client_id: str, deadline_s: float) -> Proto:
        """Acknowledge the messages of the call; each gets a status of its own."""
        if len(call.entries) > _ENTRIES_MAX:
            raise Refusal(Code.BAD_REQUEST, f"a call acknowledges {_ENTRIES_MAX} messages at most")
        results = []
        for entry in call.entries:
            status = OK
            try:
                async with self._ending(call, entry.receipt_handle) as delivery:
                    await self.finish(delivery, deadline_s)
            except Refusal as refusal:
                status = refusal.status
            handle = entry.receipt_handle
            results.append(pb.AckMessageResultEntry(message_id=entry.message_id, receipt_handle=handle, status=status))
        return pb.AckMessageResponse(status=summary_of(results), entries=results)

    async def change_invisible_duration(self, call: Proto, client_id: str, deadline_s: float) -> Proto:
        """Make a message invisible for the given time from now, and return its new handle. After a failure the response
        has the old handle, since clients take it over without looking at the status."""
        try:
            invisible_ms = self.checked_invisible_ms(call.invisible_duration, 0)
            async with self._ending(call, call.receipt_handle) as delivery:
                changed = await self._change(delivery, invisible_ms, deadline_s)
        except Refusal as refusal:
            return pb.ChangeInvisibleDurationResponse(status=refusal.status, receipt_handle=call.receipt_handle)
        return pb.ChangeInvisibleDurationResponse(status=OK, receipt_handle=changed.receipt.encode())

    async def forward_to_dead_letters(self, call: Proto, client_id: str, deadline_s: float) -> Proto:
        """Move a message that an ordered consumer has given up to its group's dead letters."""
        async with self._ending(call, call.receipt_handle) as delivery:
            await self.make_dead_letter(delivery, call.message_id, deadline_s)
        return pb.ForwardMessageToDeadLetterQueueResponse(status=OK)

    def checked_invisible_ms(self, duration: Proto, least_ms: int) -> int:
        """Return an invisible time that a client asks for. Raises Refusal if it is out of bounds."""
        invisible_ms = milliseconds_of(duration)
        most_ms = self._config.invisible_max_ms
        if not least_ms <= invisible_ms <= most_ms:
            raise Refusal(Code.ILLEGAL_INVISIBLE_TIME, f"the invisible time must be from {least_ms} to {most_ms} ms")
        return invisible_ms

    async def make_dead_letter(self, delivery: Delivery, message_id: str, deadline_s: float) -> None:
        """Have the broker copy a message to the group's dead letters, and then acknowledge it. Raises Refusal."""
        group, topic, receipt = delivery
        ext = {
            "group": group,
            "offset": str(receipt.offset_log),
            "delayLevel": "-1",
            "maxReconsumeTimes": "0",
            "originMsgId": message_id,
            "originTopic": receipt.ack_fields(group, topic)["topic"],
        }
        await self._brokers.call_ok(receipt.broker_name, topic, RequestCode.CONSUMER_SEND_MSG_BACK, ext, deadline_s)
        await self.finish(delivery, deadline_s)

    def keep_invisible(self, delivery: Delivery, client_id: str) -> None:
        """Renew the invisible time of a delivery until its consumer ends it or is gone."""
        now_s = self._brokers.now_s()
        if len(self._renewed) < _RENEWED_MAX:
            until_s = now_s + self._config.renew_max_ms / 1000
            self._renewed[delivery] = _Renewed(delivery, client_id, now_s + self._renew_after_s, until_s)
        elif now_s >= self._limit_logged_s + _LOG_PAUSE_S:
            self._limit_logged_s = now_s
            text = f"the limit of {_RENEWED_MAX} renewed deliveries is reached; further ones may come again too early"
            self._log.warning("limit-reached", text=text, group=delivery.group, topic=delivery.topic)

    async def give_back(self, delivery: Delivery, *, is_undelivered: bool = False) -> None:
        """Make a message visible soon that no consumer works on. If that fails, it comes when its time is over.

        `is_undelivered` says that no consumer has got it, so that this delivery does not count as an attempt.
        """
        with contextlib.suppress(Refusal):
            await self._change(delivery, _RETURNED_MS, self._brokers.now_s() + ASK_S, is_undelivered=is_undelivered)

    async def client_left(self, client_id: str) -> None:
        """Give back the messages whose invisible time is renewed for a client."""
        for known, renewed in list(self._renewed.items()):
            if renewed.client_id == client_id:
                async with renewed.lock:
                    if self._renewed.pop(known, None):
                        await self.give_back(renewed.newest)

    async def run(self) -> None:
        """Renew invisible times that are half over, until the task is cancelled."""
        while True:
            await asyncio.sleep(_SCAN_S)
            now_s = self._brokers.now_s()
            due = [(known, renewed) for known, renewed in self._renewed.items() if renewed.due_s <= now_s]
            for start in range(0, len(due), _RENEWALS_AT_ONCE):
                await asyncio.gather(*(self._renew(*entry) for entry in due[start : start + _RENEWALS_AT_ONCE]))

    async def _renew(self, known: Delivery, renewed: _Renewed) -> None:
        async with renewed.lock:
            now_s = self._brokers.now_s()
            if known not in self._renewed or now_s >= renewed.until_s or self._has_expired(renewed.newest):
                self._renewed.pop(known, None)
                return
            if renewed.client_id not in self._connected:  # its last long poll has ended after its stream
                return
            with contextlib.suppress(Refusal):  # the next scan tries again, until the receipt has expired
                renewed.newest = await self._change(renewed.newest, self._config.renewed_invisible_ms, now_s + ASK_S)
                renewed.due_s = now_s + self._renew_after_s

    @contextlib.asynccontextmanager
    async def _ending(self, call: Proto, handle: str) -> AsyncIterator[Delivery]:
        """Yield the delivery that a client's handle stands for, with its newest receipt. If the block succeeds, the
        delivery is no longer renewed. Raises Refusal for a handle whose invisible time is over."""
        known = Delivery(check_group(call.group.name), call.topic.name, receipt_of(handle))
        renewed = self._renewed.get(known)
        async with contextlib.nullcontext() if renewed is None else renewed.lock:
            delivery = known if renewed is None else renewed.newest
            if self._has_expired(delivery):
                raise Refusal(Code.INVALID_RECEIPT_HANDLE, "the receipt handle has expired: the message comes again")
            yield delivery
            self._renewed.pop(known, None)

    def _has_expired(self, delivery: Delivery) -> bool:
        return delivery.receipt.visible_at_ms <= self._brokers.client.clock.now_ms()

    async def finish(self, delivery: Delivery, deadline_s: float) -> None:
        """Acknowledge a message at its broker, so that the group does not get it again. Raises Refusal."""
        group, topic, receipt = delivery
        ext = receipt.ack_fields(group, topic)
        await self._brokers.call_ok(receipt.broker_name, topic, RequestCode.ACK_MESSAGE, ext, deadline_s)

    async def _change(
        self, delivery: Delivery, invisible_ms: int, deadline_s: float, *, is_undelivered: bool = False
    ) -> Delivery:
        group, topic, receipt = delivery
        ext = receipt.change_fields(group, topic, invisible_ms) | ({UNDELIVERED: "true"} if is_undelivered else {})
        code = RequestCode.CHANGE_MESSAGE_INVISIBLETIME
        answer = await self._brokers.call_ok(receipt.broker_name, topic, code, ext, deadline_s)
        return Delivery(group, topic, on_own_clock(receipt.changed(answer.ext), self._brokers.client.clock.now_ms()))
