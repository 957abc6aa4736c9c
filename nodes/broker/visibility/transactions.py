"""Holds half messages until their producers commit or roll back, and asks producers that do neither.

Sources: RocketMQ classes EndTransactionProcessor, TransactionalMessageServiceImpl. In two points this broker differs:
a transaction ends once only, and a check that has reached no producer is neither repeated nor counted.
"""

import asyncio
from collections import deque
from collections.abc import Sequence
from functools import partial

from nodes.broker.header_fields import RequestError, bool_field, int_field, text_field
from nodes.broker.limits import CHECK_BYTES_MAX, CHECKS_MAX
from nodes.broker.metadata.topics import TopicConfig
from nodes.broker.runtime.core import BrokerCore
from nodes.broker.visibility.copies import copy_of, encode_copy, without_properties
from nodes.broker.visibility.held_messages import HeldMessages, destination_of
from nodes.broker.visibility.journal import read_message
from nodes.broker.visibility.pending_checks import PendingChecks
from nodes.differences import Difference
from nodes.remoting import message as layout
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.command import Command, request
from nodes.remoting.connection import Connection, Handler
from nodes.remoting.transactions import CHECK_IMMUNITY, CHECK_TIMES, NOT_ASKED, HalfMessage, Resolution
from nodes.store.results import Appended, MessageIn
from nodes.time_slices import Steps
from nodes.topic_names import HALF_JOURNAL_TOPIC, HALF_TOPIC, UNDECIDED_TOPIC

__all__ = ["Transactions"]

_PROPERTIES_MAX = layout.PROPERTIES_MAX - 64
"""Leaves room for the number of checks."""
_NOTICEABLE_INTERVAL_MS = 5000
"""With a shorter transactionCheckInterval, Apache's broker asks nearly as soon as this one."""
_ASK_AGAIN_S = 1.0
"""How soon transactions that could not be asked about are looked at again, unless an answer makes room earlier."""


class Transactions(HeldMessages):
    """Takes half messages, serves END_TRANSACTION and sends CHECK_TRANSACTION_STATE."""

    def __init__(self, core: BrokerCore) -> None:
        super().__init__(core, HALF_TOPIC, HALF_JOURNAL_TOPIC)
        self._given_up_end = 0
        """Where the newest message that this master has given up ends in the log."""
        self._groups: dict[str, GroupChecks] = {}
        """The producer groups for which check-backs wait or are on their way."""
        self._asked: dict[int, GroupChecks] = {}
        """The transactions whose check-backs are on their way."""
        self._ask_timer: asyncio.TimerHandle | None = None

    def stop(self) -> None:
        super().stop()
        if self._ask_timer is not None:
            self._ask_timer.cancel()
        self._given_up_end = 0
        self._groups = {}
        self._asked = {}
        self._ask_timer = None

    def handlers(self) -> dict[RequestCode, Handler]:
        """Return the handler of each request code."""
        return {RequestCode.END_TRANSACTION: self.journal.guard(self._end_transaction)}

    def hold(self, message: MessageIn, properties: dict[str, str]) -> dict[str, str]:
        """Make a producer's message a half message. Returns more header fields for the answer. Raises RequestError."""
        if self._core.config.reject_transaction_message:
            raise RequestError(ResponseCode.NO_PERMISSION, "rejectTransactionMessage forbids transactions here")
        if layout.PGROUP not in properties:
            raise RequestError(ResponseCode.MESSAGE_ILLEGAL, f"a half message needs the property {layout.PGROUP}")
        self._redirect(message, {})
        if len(message.properties.encode()) > _PROPERTIES_MAX:
            raise RequestError(ResponseCode.MESSAGE_ILLEGAL, f"properties of more than {_PROPERTIES_MAX} bytes")
        message.sys_flag &= ~layout.SYS_TRANSACTION_MASK
        return {"transactionId": properties[layout.UNIQ_KEY]} if layout.UNIQ_KEY in properties else {}

    def _now_ms(self) -> int:
        return int(self._core.loop.time() * 1000)

    def _admit(self, offset: int, properties: dict[str, str], stored_ms: int) -> int:
        config = self._core.config
        wait_ms = _immunity_ms(properties, config.transaction_time_out)
        if self._core.differences.strict:  # the latest moment at which Apache's broker asks
            wait_ms = max(wait_ms, config.transaction_time_out) + config.transaction_check_interval
        age_ms = max(0, self._core.clock.now_ms() - stored_ms)
        if self._unfinished[offset]:  # the answer to an earlier master's check may be on its way
            return self._now_ms() + min(wait_ms, self._core.config.transaction_check_interval)
        return self._now_ms() + max(0, wait_ms - age_ms)

    # The producer decides

    def _end_transaction(self, connection: Connection, command: Command) -> Command | None:
        """Request 37: commit or roll back. The first decision stands. Clients send it one-way."""
        try:
            resolution = Resolution(int_field(command.ext, "commitOrRollback"))
        except ValueError:
            raise RequestError(ResponseCode.INVALID_PARAMETER, "commitOrRollback is none of 0, 8 and 12") from None
        if resolution is Resolution.UNKNOWN:
            offset = int_field(command.ext, "tranStateTableOffset", -1)
            if not bool_field(command.ext, NOT_ASKED):
                self._heard_about(offset, command.ext)
            elif offset in self._asked and self._asked[offset].asked_producer(offset) is connection:
                self._take_check_back(offset)
            return command.reply()
        half = self._named_half(command.ext)
        self._heard_about(half.queue_offset, command.ext)
        if not bool_field(command.ext, "fromTransactionCheck") and self._is_past_own_immunity(half):
            self._core.differences.note(Difference.LATE_DECISION, _subject_of(half))
            if self._core.differences.strict:
                return command.reply()
        if half.queue_offset in self._unfinished:
            copies = self._delivered_copy(half, layout.TRAN_MSG) if resolution is Resolution.COMMIT else []
            for copy in copies:
                copy.sys_flag |= layout.SYS_TRANSACTION_COMMIT
            self._finish([half.queue_offset], copies)
        elif resolution is Resolution.COMMIT:
            self._check_not_given_up(half)
        self.journal.reply_when_safe(connection, command)
        return None

    def _is_past_own_immunity(self, half: layout.StoredMessage) -> bool:
        """Tell whether a message has an immunity time of its own, and both that and transactionTimeOut are over."""
        timeout_ms = self._core.config.transaction_time_out
        age_ms = self._core.clock.now_ms() - half.born_timestamp
        return CHECK_IMMUNITY in half.properties and age_ms > max(timeout_ms, _immunity_ms(half.properties, 0))

    def _check_not_given_up(self, half: layout.StoredMessage) -> None:
        """Raise RequestError if no producer has decided about a finished message, so that it is never delivered."""
        store = self._core.store
        if store.query_by_key(UNDECIDED_TOPIC, _id_of(half), 1, 0, 2**63 - 1):
            raise RequestError(ResponseCode.ILLEGAL_OPERATION, f"it is too late; the message is in {UNDECIDED_TOPIC}")
        if store.visible_end < self._given_up_end:
            raise RequestError(ResponseCode.SYSTEM_ERROR, "the transaction has ended, but it is not known yet how")

    def _named_half(self, ext: dict[str, str]) -> layout.StoredMessage:
        """Return the half message that a request names. Raises RequestError, OSError.

        After a promotion another half message may lie at the same offsets, so its id must be the named one, too.
        """
        offset = int_field(ext, "tranStateTableOffset")
        offset_log = int_field(ext, "commitLogOffset")
        group = text_field(ext, "producerGroup")
        half = read_message(self._core, HALF_TOPIC, 0, offset)
        if half is None or half.offset_log != offset_log:
            problem = f"no half message has the offsets {offset} and {offset_log}"
        elif half.properties.get(layout.PGROUP) != group:
            problem = "the half message belongs to another producer group"
        elif _id_of(half) not in (ext.get("msgId"), ext.get("transactionId")) and layout.UNIQ_KEY in half.properties:
            problem = f"the half message at offset {offset} has another id"
        else:
            return half
        self._core.log.warning("transaction-not-ended", group=group, id=ext.get("msgId", ""), reason=problem)
        raise RequestError(ResponseCode.ILLEGAL_OPERATION, problem)

    # The broker asks

    def _look_at(self, message: layout.StoredMessage) -> None:
        core = self._core
        offset = message.queue_offset
        name = message.properties.get(layout.PGROUP, "")
        if offset in self._asked and self._await_answer(offset):
            return
        if destination_of(message) is None or self._unfinished[offset] >= core.config.transaction_check_max:
            self._give_up(message)
        elif core.clients.producers(name):
            if name not in self._groups:
                self._groups[name] = GroupChecks(name)
            self._groups[name].waiting.append(offset)
            self._ask_waiting(self._groups[name])
        else:
            self._look_again(offset, self._now_ms() + self._interval_ms)

    @property
    def _interval_ms(self) -> int:
        return max(1, self._core.config.transaction_check_interval)

    def _await_answer(self, offset: int) -> bool:
        """Wait longer for the answer to a check-back that is still on its way. Returns False if it no longer is."""
        group = self._asked[offset]
        now_ms = self._now_ms()
        producer = group.asked_producer(offset)
        assert producer is not None
        if producer.closed:
            self._take_check_back(offset)
            return False
        deadline_ms = int(group.pending[producer].deadline_s(offset, self._interval_ms / 1000) * 1000)
        if producer.unread:  # the socket is full, so the check-back may not even have left this broker
            deadline_ms = max(deadline_ms, now_ms + self._interval_ms)
        if deadline_ms > now_ms + 1:  # both times are rounded
            self._look_again(offset, deadline_ms)
            return True
        group.pending[producer].expire(offset)
        self._end_check(offset)
        return False

    def _heard_about(self, offset: int, ext: dict[str, str]) -> None:
        """Note that a producer has sent END_TRANSACTION with these header fields."""
        group = self._asked.pop(offset, None) or self._groups.get(ext.get("producerGroup", ""))
        if group is not None:
            group.ended(offset, self._core.loop.time(), is_answer=bool_field(ext, "fromTransactionCheck"))
            self._core.loop.call_soon(self._ask_waiting, group)

    def _take_check_back(self, offset: int) -> None:
        """Stop counting a check-back that has reached no producer. The journal learns of it with the next one."""
        self._unfinished[offset] -= 1
        self._end_check(offset)

    def _end_check(self, offset: int) -> None:
        """Stop waiting for an answer about a transaction, which makes room for the next check-back."""
        group = self._asked.pop(offset, None)
        if group is not None:
            for pending in group.pending.values():
                pending.discard(offset)
            self._core.loop.call_soon(self._ask_waiting, group)

    def _finish(self, offsets: list[int], copies: Sequence[MessageIn] = ()) -> Appended:
        appended = super()._finish(offsets, copies)
        for offset in offsets:
            self._end_check(offset)
        return appended

    def _ask_waiting(self, group: GroupChecks) -> None:
        if not group.is_asking:
            group.is_asking = True
            self._core.slicer.run(self._asking(group))

    def _asking(self, group: GroupChecks) -> Steps[None]:
        """Send the check-backs that wait, as long as a producer has room for them."""
        try:
            while self._groups.get(group.name) is group and group.waiting and self.journal.is_writable:
                producers = [client.connection for client in self._core.clients.producers(group.name)]
                with_room = group.with_room(producers, self._core.loop.time())
                if producers and not with_room:
                    break
                offset = group.waiting.popleft()
                if offset in self._unfinished and not self._handle(offset, partial(self._ask, group, with_room)):
                    break
                yield
        finally:
            group.is_asking = False
        if self._groups.get(group.name) is not group:
            return
        if group.is_idle():
            del self._groups[group.name]
        elif group.waiting and self._ask_timer is None:
            self._ask_timer = self._core.loop.call_later(_ASK_AGAIN_S, self._ask_all_waiting)

    def _ask_all_waiting(self) -> None:
        self._ask_timer = None
        for group in [group for group in self._groups.values() if group.waiting]:
            self._ask_waiting(group)

    def _ask(self, group: GroupChecks, producers: list[Connection], half: layout.StoredMessage) -> None:
        """Send a check-back to one of the producers, if there is any. Raises RequestError, FrameError."""
        offset = half.queue_offset
        destination = destination_of(half)
        if producers and destination is not None:
            core = self._core
            checks = self._count_check(offset)
            if not core.differences.strict and core.config.transaction_check_interval >= _NOTICEABLE_INTERVAL_MS:
                core.differences.note(Difference.EARLY_CHECK_BACK, _subject_of(half))
            producer = producers[(offset + checks) % len(producers)]
            producer.send(self._check_request(half, *destination, checks))
            group.sent(offset, producer, half.size, self._core.loop.time())
            self._asked[offset] = group
        self._look_again(offset, self._now_ms() + self._interval_ms)

    def _check_request(self, half: layout.StoredMessage, topic: str, queue_id: int, checks: int) -> Command:
        fields = HalfMessage(topic, half.queue_offset, half.offset_log, _id_of(half)).check_fields(
            self._core.config.broker_name, half.offset_message_id
        )
        body = encode_copy(half, copy_of(half, topic, queue_id, _with_checks(half, checks)))
        return request(RequestCode.CHECK_TRANSACTION_STATE, fields, body, oneway=True)

    def _give_up(self, half: layout.StoredMessage) -> None:
        """Move a half message that no producer has decided to the topic where an operator finds it."""
        checks = self._unfinished[half.queue_offset]
        self._core.ensure_topic(TopicConfig(UNDECIDED_TOPIC, 1, 1))
        copy = copy_of(half, UNDECIDED_TOPIC, 0, _with_checks(half, checks))
        self._given_up_end = self._finish([half.queue_offset], [copy]).end
        self._core.log.warning(
            "transaction-given-up",
            id=_id_of(half),
            group=half.properties.get(layout.PGROUP, ""),
            checks=checks,
            text=f"no producer has decided; the message is in {UNDECIDED_TOPIC}",
        )


def _immunity_ms(properties: dict[str, str], default_ms: int) -> int:
    """Return how long a half message asks not to be checked."""
    immunity = properties.get(CHECK_IMMUNITY, "")
    return int(immunity) * 1000 if immunity.isdecimal() and len(immunity) < 10 else default_ms


def _subject_of(half: layout.StoredMessage) -> str:
    return f"a transaction of {half.properties.get(layout.REAL_TOPIC, '')}"


def _id_of(half: layout.StoredMessage) -> str:
    return half.properties.get(layout.UNIQ_KEY) or half.offset_message_id


def _with_checks(half: layout.StoredMessage, checks: int) -> str:
    return layout.append_property(without_properties(half.properties_text, CHECK_TIMES), CHECK_TIMES, str(checks))


# --- Back pressure for check-backs: which producer of a group is asked about which transaction next. Pure.
#
# A producer gets a limited number of check-backs at a time. Further transactions wait here, where waiting counts as no
# check. The number is small while the producer answers, so that its answers do not time out in its own queues. It grows
# while the producer is silent, because some clients do not answer if they do not know the outcome.

_WINDOW = 64
"""Check-backs that a producer gets at a time, and further ones for each second of its silence, up to CHECKS_MAX."""


class GroupChecks:
    """The check-backs of one producer group. Transactions are named by the queue offsets of their half messages."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.waiting: deque[int] = deque()
        """Transactions whose check is due, in the order in which they became so. Some may have ended since."""
        self.pending: dict[Connection, PendingChecks[int]] = {}
        self.is_asking = False
        """True while the broker works through `waiting`."""

    def with_room(self, producers: Sequence[Connection], now_s: float) -> list[Connection]:
        """Return those of the producers that may get another check-back."""
        return [producer for producer in producers if self._has_room(producer, now_s)]

    def _has_room(self, producer: Connection, now_s: float) -> bool:
        if producer.closed or producer.unread >= CHECK_BYTES_MAX:
            return False
        pending = self.pending.get(producer)
        if pending is None:
            return True
        window = min(_WINDOW * (1 + round(pending.silence_s(now_s))), CHECKS_MAX)
        return pending.queued < window and pending.queued_bytes < CHECK_BYTES_MAX

    def sent(self, offset: int, producer: Connection, size: int, now_s: float) -> None:
        """Note that a producer was sent a check-back of `size` bytes."""
        if producer not in self.pending:
            self.pending[producer] = PendingChecks()
        self.pending[producer].add(offset, size, now_s)

    def asked_producer(self, offset: int) -> Connection | None:
        """Return the producer whose answer about a transaction is awaited, or None."""
        return next((producer for producer, pending in self.pending.items() if offset in pending), None)

    def ended(self, offset: int, now_s: float, *, is_answer: bool) -> None:
        """Note that a producer has committed, rolled back or answered that it does not know.

        A proxy passes answers on over any connection. So one that nobody awaits any more may be that of any producer.
        """
        producer = self.asked_producer(offset)
        for pending in self.pending.values() if producer is None else [self.pending[producer]]:
            pending.ended(offset, now_s, is_answer=is_answer)

    def is_idle(self) -> bool:
        """Forget the producers from which no answer is awaited, and tell whether nothing is left to do."""
        self.pending = {producer: pending for producer, pending in self.pending.items() if pending}
        return not (self.pending or self.waiting)
