"""Serves ReceiveMessage with POP_MESSAGE: the broker hands each message to one consumer of a group at a time."""

import asyncio
import contextlib
from typing import Final, NamedTuple

from nodes.broker.filters.apache_filters import effective_expression
from nodes.broker.filters.subscription import SQL92, TAG
from nodes.proxy.brokers import ASK_S, Brokers, GroupSettings
from nodes.proxy.compatibility import Compatibility
from nodes.proxy.config import ProxyConfig
from nodes.proxy.deliveries import Deliveries, Delivery
from nodes.proxy.handles import on_own_clock
from nodes.proxy.messages import milliseconds_of, to_client
from nodes.proxy.schema import Proto, pb
from nodes.proxy.status import OK, Code, Refusal, refusal_for
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.command import request
from nodes.remoting.message import TAGS
from nodes.remoting.pop import ANY_QUEUE, LIMIT_REMARK, PopRequest, decode_popped
from nodes.topic_names import is_dead_letter_topic

__all__ = ["BATCH_MAX", "Receiving"]

BATCH_MAX: Final = 32
"""How many messages one call gets at most."""
_HOLD_MAX_S: Final = 2.0
"""How long a broker holds one request. A long poll is several of them, so that little stays at the broker when the
client leaves."""
_ANSWER_S: Final = 0.5
"""The end of a call's time that is kept for the broker's answer."""
_EMPTY_PAUSE_S: Final = 0.02
_NO_MESSAGE: Final = (ResponseCode.POLLING_TIMEOUT, ResponseCode.PULL_NOT_FOUND)
_SQL: Final = 2  # a type of filter

_Received = list[tuple[Delivery, Proto]]


class _Popped(NamedTuple):
    """The messages of one POP, and the words of the broker if one of its limits has kept messages back."""

    received: _Received
    limit: str = ""


class Receiving:
    """Waits for messages on behalf of simple consumers and push consumers."""

    def __init__(
        self, config: ProxyConfig, brokers: Brokers, deliveries: Deliveries, compatibility: Compatibility
    ) -> None:
        self._compatibility = compatibility
        self._config = config
        self._brokers = brokers
        self._deliveries = deliveries

    async def receive(self, call: Proto, client_id: str, deadline_s: float) -> list[Proto]:
        """Return the responses of one call: a status, and the messages that came within its long poll."""
        brokers = self._brokers
        config = self._config
        topic = call.message_queue.topic.name
        if call.batch_size < 1:
            raise Refusal(Code.BAD_REQUEST, "the batch size must be 1 at least")
        invisible_ms = config.renewed_invisible_ms
        if not call.auto_renew:
            invisible_ms = self._deliveries.checked_invisible_ms(call.invisible_duration, config.invisible_min_ms)
        self._compatibility.check_topic(topic)
        self._compatibility.check_group(call.group.name)
        poll_ms = config.poll_max_ms
        if call.HasField("long_polling_timeout"):
            poll_ms = milliseconds_of(call.long_polling_timeout)
        poll_s = self._compatibility.checked_poll_s(call.group.name, poll_ms / 1000, deadline_s)
        until_s = min(brokers.now_s() + poll_s, deadline_s - _ANSWER_S)
        while True:
            group = await brokers.group(call.group.name, topic, min(deadline_s, brokers.now_s() + ASK_S))
            hold_s = min(_HOLD_MAX_S, max(0.0, until_s - brokers.now_s()))
            popping = asyncio.ensure_future(self._pop(call, group, invisible_ms, hold_s, deadline_s))
            try:
                received, limit = await asyncio.shield(popping)
            except asyncio.CancelledError:
                brokers.client.spawn(self._give_back(popping))
                raise
            if received:
                return self._responses(call, client_id, received)
            if brokers.now_s() + _EMPTY_PAUSE_S >= until_s:
                raise Refusal(Code.MESSAGE_NOT_FOUND, limit or "no new message")
            await asyncio.sleep(_EMPTY_PAUSE_S)

    def _responses(self, call: Proto, client_id: str, received: _Received) -> list[Proto]:
        if call.auto_renew:
            for delivery, _ in received:
                self._deliveries.keep_invisible(delivery, client_id)
        sent_at = pb.ReceiveMessageResponse()
        sent_at.delivery_timestamp.FromMilliseconds(self._brokers.client.clock.now_ms())
        messages = [pb.ReceiveMessageResponse(message=message) for _, message in received]
        return [pb.ReceiveMessageResponse(status=OK), *messages, sent_at]

    async def _give_back(self, popping: asyncio.Future[_Popped]) -> None:
        """Make the messages visible again that a broker hands out after their client has left."""
        with contextlib.suppress(Refusal):
            for delivery, _ in (await popping).received:
                await self._deliveries.give_back(delivery, is_undelivered=True)

    async def _pop(
        self, call: Proto, group: GroupSettings, invisible_ms: int, hold_s: float, deadline_s: float
    ) -> _Popped:
        """Send one POP_MESSAGE, and return the messages that are meant for the consumer."""
        brokers = self._brokers
        queue = call.message_queue
        topic = queue.topic.name
        broker_name = queue.broker.name
        await brokers.check_broker(broker_name, topic)
        is_sql = call.filter_expression.type == _SQL
        expression = call.filter_expression.expression
        if not is_sql:  # the broker would not see the blanks
            expression = effective_expression(self._compatibility.differences, TAG, expression)
        expression = expression.strip() or "*"
        pop = PopRequest(
            call.group.name,
            topic,
            queue_id=queue.id if group.consume_message_orderly and call.auto_renew else ANY_QUEUE,
            messages_max=min(call.batch_size, BATCH_MAX),
            invisible_ms=invisible_ms,
            poll_ms=int(hold_s * 1000),
            expression_type=SQL92 if is_sql else TAG,
            expression=expression,
            ordered=group.consume_message_orderly,
            attempt_id=call.attempt_id,
        )
        now_ms = brokers.client.clock.now_ms
        answer = await brokers.call(
            lambda: (broker_name, request(RequestCode.POP_MESSAGE, pop.fields(now_ms()))),
            topic,
            min(deadline_s, brokers.now_s() + hold_s + ASK_S),
            hold_s,
        )
        if answer.code in _NO_MESSAGE:
            remark = answer.remark or ""
            return _Popped([], remark if remark.startswith(LIMIT_REMARK) else "")
        if answer.code != ResponseCode.SUCCESS:
            raise refusal_for(answer.code, broker_name, answer.remark)
        tags = None if is_sql or expression == "*" else {tag.strip() for tag in expression.split("||")}
        received: _Received = []
        answered_ms = now_ms()
        for stored, given in decode_popped(answer.ext, answer.body, broker_name):
            receipt = on_own_clock(given, answered_ms)
            delivery = Delivery(call.group.name, topic, receipt)
            message = to_client(stored, queue.topic)
            system = message.system_properties
            with contextlib.suppress(Refusal):  # the message comes again, and is treated in the same way
                if tags is not None and stored.properties.get(TAGS) not in tags:  # brokers compare hashes of tags
                    await self._deliveries.finish(delivery, deadline_s)
                elif stored.reconsume_times > group.retry_max_times and not is_dead_letter_topic(topic):
                    await self._deliveries.make_dead_letter(delivery, system.message_id, deadline_s)
                else:
                    system.receipt_handle = receipt.encode()
                    system.delivery_attempt = stored.reconsume_times + 1
                    system.invisible_duration.FromMilliseconds(invisible_ms)
                    received.append((delivery, message))
        return _Popped(received)
