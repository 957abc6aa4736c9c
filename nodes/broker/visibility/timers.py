"""Holds timer messages until the millisecond at which they are due, and lets producers recall them.

Sources: RocketMQ classes HookUtils, TimerMessageStore, RecallMessageProcessor.
"""

from hashlib import blake2b

from nodes.broker.header_fields import RequestError, text_field
from nodes.broker.runtime.core import BrokerCore
from nodes.broker.visibility.copies import copy_of
from nodes.broker.visibility.held_messages import HeldMessages
from nodes.remoting import message as layout
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.command import Command
from nodes.remoting.connection import Connection, Handler
from nodes.remoting.timers import TIMER_DELAY_MS, TIMER_DELAY_SEC, TIMER_DELIVER_MS, RecallHandle
from nodes.store.results import MessageIn
from nodes.topic_names import TIMER_JOURNAL_TOPIC, TIMER_TOPIC

__all__ = ["Timers", "is_timer_message"]

_DUE_MS = "TIMER_OUT_MS"
"""The property in which the broker keeps the wall-clock time at which a held message is due."""
_HALF_HOUR_MS = 1_800_000


def is_timer_message(properties: dict[str, str]) -> bool:
    """Tell whether a producer has asked for a time of delivery."""
    return TIMER_DELIVER_MS in properties or TIMER_DELAY_MS in properties or TIMER_DELAY_SEC in properties


class Timers(HeldMessages):
    """Takes and delivers timer messages, and serves RECALL_MESSAGE."""

    def __init__(self, core: BrokerCore) -> None:
        super().__init__(core, TIMER_TOPIC, TIMER_JOURNAL_TOPIC)
        self._newest: dict[bytes, int] = {}
        """The queue offset of the newest message with each recall key."""
        self._earlier: dict[int, int] = {}
        """The offset of the message before it with the same key: a producer may have repeated its send."""

    def handlers(self) -> dict[RequestCode, Handler]:
        """Return the handler of each request code."""
        return {RequestCode.RECALL_MESSAGE: self.journal.guard(self._recall)}

    def stop(self) -> None:
        super().stop()
        self._newest = {}
        self._earlier = {}

    def hold(self, message: MessageIn, properties: dict[str, str]) -> dict[str, str] | None:
        """Make a producer's message a timer message. Returns more header fields for the answer. Raises RequestError.

        If it is due already, it stays as it is and the result is None.
        """
        config = self._core.config
        topic = message.topic
        now_ms = self._now_ms()
        if not config.timer_wheel_enable:
            raise RequestError(ResponseCode.SYSTEM_ERROR, "timerWheelEnable=false forbids timer messages here")
        due_ms = _asked_due_ms(properties, now_ms)
        if due_ms <= now_ms:
            return None
        if due_ms - now_ms > config.timer_max_delay_sec * 1000:
            raise RequestError(
                ResponseCode.MESSAGE_ILLEGAL,
                f"a message waits {config.timer_max_delay_sec} s at most (timerMaxDelaySec)",
            )
        self._redirect(message, {_DUE_MS: str(due_ms)})
        if layout.UNIQ_KEY not in properties:
            return {}
        return {"recallHandle": RecallHandle(topic, config.broker_name, due_ms, properties[layout.UNIQ_KEY]).encode()}

    def _now_ms(self) -> int:
        return self._core.clock.now_ms()

    def _admit(self, offset: int, properties: dict[str, str], stored_ms: int) -> int:
        """A message that waits long is stored anew after half of fileReservedTime, before its file can expire."""
        if layout.UNIQ_KEY in properties:
            key = _key_of(properties)
            if self._newest.get(key, offset) != offset:
                self._earlier[offset] = self._newest[key]
            self._newest[key] = offset
        return min(_due_ms(properties), stored_ms + max(1, self._core.config.file_reserved_time) * _HALF_HOUR_MS)

    def _look_at(self, message: layout.StoredMessage) -> None:
        if _due_ms(message.properties) > self._now_ms():
            copy = copy_of(message, TIMER_TOPIC, 0, message.properties_text)
            self.stored(copy, self._finish([message.queue_offset], [copy]).places[0].offset_queue)
            return
        self._finish([message.queue_offset], self._delivered_copy(message, _DUE_MS))
        self._forget(_key_of(message.properties))

    def _offsets_of(self, key: bytes) -> list[int]:
        offsets = []
        offset = self._newest.get(key)
        while offset is not None:
            offsets.append(offset)
            offset = self._earlier.get(offset)
        return offsets

    def _forget(self, key: bytes) -> None:
        for offset in self._offsets_of(key):
            self._earlier.pop(offset, None)
        self._newest.pop(key, None)

    def _recall(self, connection: Connection, command: Command) -> None:
        """Request 370: withdraw a message that is not due yet. Success is as safe as a message with SEND_OK."""
        core = self._core
        topic = text_field(command.ext, "topic")
        if not core.config.recall_message_enable:
            raise RequestError(ResponseCode.NO_PERMISSION, "recalling needs recallMessageEnable=true")
        if core.tables.topics.get(topic) is None:
            raise RequestError(ResponseCode.TOPIC_NOT_EXIST, f"the topic {topic} does not exist")
        try:
            handle = RecallHandle.decode(text_field(command.ext, "recallHandle"))
        except ValueError as error:
            raise RequestError(ResponseCode.ILLEGAL_OPERATION, str(error)) from None
        if (handle.topic, handle.broker_name) != (topic, core.config.broker_name):
            raise RequestError(ResponseCode.ILLEGAL_OPERATION, "the recall handle is of another topic or broker")
        if handle.due_ms <= self._now_ms():
            raise RequestError(ResponseCode.ILLEGAL_OPERATION, "the message is due; it is too late to recall it")
        key = _key(topic, handle.due_ms, handle.message_id)
        offsets = [offset for offset in self._offsets_of(key) if offset in self._unfinished]
        if offsets:
            self._finish(offsets)
        elif core.store.query_by_key(topic, handle.message_id, 1, 0, 2**63 - 1):  # by a clock that was ahead
            raise RequestError(ResponseCode.ILLEGAL_OPERATION, "the message was delivered; it is too late to recall it")
        self._forget(key)
        fields = {"msgId": handle.message_id, layout.MSG_REGION: core.config.region_id}  # clients trace it by region
        self.journal.reply_when_safe(connection, command, fields)


def _asked_due_ms(properties: dict[str, str], now_ms: int) -> int:
    try:
        if TIMER_DELAY_SEC in properties:
            return now_ms + int(properties[TIMER_DELAY_SEC]) * 1000
        if TIMER_DELAY_MS in properties:
            return now_ms + int(properties[TIMER_DELAY_MS])
        return int(properties[TIMER_DELIVER_MS])
    except ValueError:
        raise RequestError(ResponseCode.MESSAGE_ILLEGAL, "the time of a timer message is not a number") from None


def _due_ms(properties: dict[str, str]) -> int:
    text = properties.get(_DUE_MS, "")
    return int(text) if text.isdecimal() else 0


def _key_of(properties: dict[str, str]) -> bytes:
    return _key(properties.get(layout.REAL_TOPIC, ""), _due_ms(properties), properties.get(layout.UNIQ_KEY, ""))


def _key(topic: str, due_ms: int, message_id: str) -> bytes:
    """Return the key by which a recall finds a message. It is a digest, since a producer's id may have 32 KB."""
    return blake2b(f"{topic} {due_ms} {message_id}".encode(errors="surrogatepass"), digest_size=16).digest()
