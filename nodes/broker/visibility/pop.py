"""Handles POP consumption: taking messages, acknowledging them, and changing their invisible time. Only a master does.

An acknowledgement is answered with success when its record is as safe as a message with SEND_OK. Taking and changing
are answered at once: if their records are lost with the master, the messages only come again earlier.

Sources: RocketMQ classes PopMessageProcessor, AckMessageProcessor, ChangeInvisibleTimeProcessor.
"""

import asyncio
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from math import inf

from msgspec.structs import replace

from nodes.broker.filters.apache_filters import effective_expression
from nodes.broker.filters.message_filter import MessageFilter, parse_filter
from nodes.broker.filters.subscription import TAG
from nodes.broker.header_fields import RequestError, bool_field, int_field, text_field
from nodes.broker.limits import BATCH_ACK_MAX, INVISIBLE_MAX_MS, POP_MESSAGES_MAX
from nodes.broker.runtime.core import BrokerCore
from nodes.broker.runtime.limit_warnings import LimitWarnings
from nodes.broker.visibility.pop_progress import Changed, Finished
from nodes.broker.visibility.pop_table import PopTable
from nodes.broker.visibility.pop_taking import Taking
from nodes.differences import Difference
from nodes.limits import PARKED_PULLS_MAX
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.command import Command
from nodes.remoting.connection import Connection, Handler
from nodes.remoting.pop import (
    ANY_QUEUE,
    LIMIT_REMARK,
    ORDERED_REVIVE_QUEUE,
    UNDELIVERED,
    BatchAck,
    PopRequest,
    Receipt,
    decode_batch_ack,
    popped_fields,
)
from nodes.time_slices import Steps, TimeSlicer
from nodes.topic_names import group_name_problem

__all__ = ["PopProcessor"]

_POLL_MAX_MS = 120_000
_ATTEMPT_ID_MAX = 256
_BATCH_BYTES_MAX = 2 * 1024 * 1024
_AT_LIMIT_S = 1.0
"""How often a POP looks whether other groups have made room below the limit of unacknowledged messages."""


class PopProcessor:
    """Serves POP_MESSAGE, ACK_MESSAGE, BATCH_ACK_MESSAGE and CHANGE_MESSAGE_INVISIBLETIME."""

    def __init__(self, core: BrokerCore) -> None:
        self.table = PopTable(core)
        self.waiting = WaitingPops(core.slicer, self._attempt_later, self._give_up)
        self._core = core
        self._limit_warnings = LimitWarnings(core)

    def handlers(self) -> dict[RequestCode, Handler]:
        """Return the handler of each request code."""
        guard = self.table.journal.guard
        return {
            RequestCode.POP_MESSAGE: guard(self._pop),
            RequestCode.ACK_MESSAGE: guard(self._ack),
            RequestCode.BATCH_ACK_MESSAGE: guard(self._ack_batch),
            RequestCode.CHANGE_MESSAGE_INVISIBLETIME: guard(self._change_invisible_time),
        }

    def start(self, safe_end: Callable[[], int]) -> None:
        """Begin to serve, because this node has become master. `safe_end` returns how far the log is safe."""
        self.table.start(safe_end)

    def stop(self) -> None:
        """Answer the waiting requests and drop the progress, because this node is no longer master."""
        self.table.stop()
        self.waiting.end_all()

    def reset(self, group: str, topic: str, offsets: dict[int, int]) -> None:
        """Let a group go on at the offsets, by queue id, that an operator has set."""
        self.table.reset(group, topic, offsets)
        self.waiting.progress_changed(group, topic)

    def forget(self, *, group: str | None = None, topic: str | None = None) -> None:
        """Delete the progress of a deleted group, or that of all groups in a deleted topic."""
        self.table.forget(group, topic)

    # Taking

    def _pop(self, connection: Connection, command: Command) -> Command | None:
        """Request 200050: take messages, or wait for some."""
        if connection.closed:  # the request was deferred, and nobody would get its messages
            return None
        request = _parse_pop(command.ext)
        expression = effective_expression(self._core.differences, request.expression_type, request.expression)
        wanted = parse_filter(request.expression_type, expression)
        pop = Pop(connection, command, request, wanted, self._core.loop.time() + request.poll_ms / 1000)
        response = self._attempt(pop)
        if response is not None:
            return response
        if len(self.waiting) >= PARKED_PULLS_MAX:
            pop.limit = f"{LIMIT_REMARK} {PARKED_PULLS_MAX} waiting POP requests is reached"
            self._limit_warnings.reached(pop.limit, group=request.group, topic=request.topic)
            return self._without_messages(pop, ResponseCode.POLLING_FULL)
        pop.command = replace(command, ext={}, body=b"", remark=None)  # the answer needs none of them
        self.waiting.add(pop)
        return None

    def _attempt(self, pop: Pop) -> Command | None:
        """Return the response to a POP, or None if it should wait. Raises RequestError, OSError."""
        core = self._core
        request = pop.request
        settings, topic = core.check_readable(request.group, request.topic)
        queue_count = topic.read_queue_nums
        if request.queue_id >= queue_count:
            raise RequestError(
                ResponseCode.INVALID_PARAMETER,
                f"queue {request.queue_id} of {request.topic} is not one of {queue_count}",
            )
        queue_ids = [request.queue_id]
        if request.queue_id == ANY_QUEUE:
            first = core.rng.randrange(queue_count)
            queue_ids = [*range(first, queue_count), *range(first)]
        taking = Taking(core, self.table, request, pop.wanted, settings.retry_max_times)
        taking.run(queue_ids)
        pop.limit = taking.limit
        if pop.limit:
            self._limit_warnings.reached(pop.limit, group=request.group, topic=request.topic)
        if taking.records:
            core.messages_popped += len(taking.records)
            self.waiting.progress_changed(request.group, request.topic)
            fields = popped_fields(
                taking.now.wall_ms, request.invisible_ms, taking.rest, taking.taken, ordered=request.ordered
            )
            return pop.command.reply(ResponseCode.SUCCESS.value, "FOUND", fields, b"".join(taking.records))
        if taking.now.loop_s >= pop.deadline and not taking.is_cut_short:
            return self._without_messages(pop, ResponseCode.POLLING_TIMEOUT)
        pop.retry_at = taking.now.loop_s if taking.is_cut_short else taking.next_visible_at
        if pop.limit:
            pop.retry_at = min(taking.now.loop_s + _AT_LIMIT_S, inf if pop.retry_at is None else pop.retry_at)
        return None

    def _attempt_later(self, pop: Pop) -> Command | None:
        try:
            self.table.journal.check_writable()
            return self._attempt(pop)
        except RequestError as error:
            return pop.command.reply(error.code, error.remark, error.ext)
        except OSError as error:
            self._core.log.error("read-failed", topic=pop.request.topic, reason=error)
            return pop.command.reply(ResponseCode.SYSTEM_ERROR.value, f"the queue cannot be read: {error}")

    def _give_up(self, pop: Pop) -> Command:
        try:
            self.table.journal.check_writable()
        except RequestError as error:
            return pop.command.reply(error.code, error.remark, error.ext)
        return self._without_messages(pop, ResponseCode.POLLING_TIMEOUT)

    def _without_messages(self, pop: Pop, code: ResponseCode) -> Command:
        fields = popped_fields(self._core.clock.now_ms(), pop.request.invisible_ms, 0, {}, ordered=pop.request.ordered)
        return pop.command.reply(code.value, pop.limit or "NO_MESSAGE_IN_QUEUE", fields)

    # Acknowledging

    def _ack(self, connection: Connection, command: Command) -> None:
        """Request 200051: acknowledge one message. Its invisible time may be over."""
        group, topic, queue_id, offset, receipt = _parse_receipt(command.ext)
        if not self._finish(group, topic, queue_id, [offset], receipt):
            raise _unknown_receipt()
        self.table.journal.reply_when_safe(connection, command)

    def _ack_batch(self, connection: Connection, command: Command) -> None:
        """Request 200151: acknowledge many messages. If one receipt is unknown, the others count all the same."""
        too_many = RequestError(
            ResponseCode.INVALID_PARAMETER, f"a batch acknowledges {BATCH_ACK_MAX} messages at most"
        )
        if len(command.body) > _BATCH_BYTES_MAX:
            raise too_many
        try:
            acks = decode_batch_ack(command.body)
        except ValueError as error:
            raise RequestError(ResponseCode.SYSTEM_ERROR, str(error)) from None
        if len(acks) > BATCH_ACK_MAX or sum(ack.count for ack in acks) > BATCH_ACK_MAX:
            raise too_many
        known = [self._finish(ack.group, ack.topic, ack.queue_id, ack.offsets(), ack) for ack in acks]
        if not known or not all(known):
            raise _unknown_receipt()
        self.table.journal.reply_when_safe(connection, command)

    def _finish(
        self, group: str, topic: str, queue_id: int, offsets: Iterable[int], receipt: Receipt | BatchAck
    ) -> bool:
        """Finish the messages that have had this receipt. Returns True if all of `offsets` are finished now."""
        if self._core.tables.topics.get(topic) is None:
            raise RequestError(ResponseCode.TOPIC_NOT_EXIST, f"the topic {topic} does not exist")
        progress = self.table.queues(group, topic).get(queue_id)
        if progress is None:
            return False
        finished = []
        are_all_known = True
        for offset in offsets:
            delivery = progress.deliveries.get(offset)
            if delivery is not None and receipt.pop_time in delivery.pop_times:
                if receipt.pop_time != delivery.pop_times[-1] and receipt.revive_queue != ORDERED_REVIVE_QUEUE:
                    self._core.differences.note(Difference.REPLACED_HANDLE, f"the group {group}")
                    if self._core.differences.strict:
                        continue
                finished.append(offset)
            elif delivery is not None or not 0 <= offset < progress.cursor:
                are_all_known = False
        if finished:
            self.table.record(group, topic, [Finished(queue_id, finished)], self.table.now())
            self.table.commit(group, topic, queue_id)
            self.waiting.progress_changed(group, topic)
        return are_all_known

    def _change_invisible_time(self, connection: Connection, command: Command) -> Command:
        """Request 200053: keep a message invisible for another time, which counts from now."""
        group, topic, queue_id, offset, receipt = _parse_receipt(command.ext)
        invisible_ms = _invisible_ms(command.ext)
        progress = self.table.queues(group, topic).get(queue_id)
        delivery = None if progress is None else progress.deliveries.get(offset)
        if delivery is None or receipt.pop_time not in delivery.pop_times[-delivery.current :]:
            raise RequestError(ResponseCode.NO_MESSAGE, "the message was acknowledged, or delivered again since")
        now = self.table.now()
        is_undelivered = bool_field(command.ext, UNDELIVERED) and delivery.current == 1  # once for each delivery
        self.table.record(group, topic, [Changed(queue_id, [offset], now.wall_ms, invisible_ms, is_undelivered)], now)
        self.waiting.progress_changed(group, topic)
        fields = {"popTime": now.wall_ms, "invisibleTime": invisible_ms, "reviveQid": receipt.revive_queue}
        return command.reply(ext={name: str(value) for name, value in fields.items()})


def _parse_pop(ext: dict[str, str]) -> PopRequest:
    request = PopRequest(
        text_field(ext, "consumerGroup"),
        text_field(ext, "topic"),
        max(ANY_QUEUE, int_field(ext, "queueId")),
        int_field(ext, "maxMsgNums"),
        _invisible_ms(ext),
        min(max(0, int_field(ext, "pollTime", 0)), _POLL_MAX_MS),
        int_field(ext, "initMode", 0) == 0,
        ext.get("expType") or TAG,
        ext.get("exp") or "",
        bool_field(ext, "order"),
        ext.get("attemptId", "") if bool_field(ext, "order") else "",
    )
    problem = group_name_problem(request.group)
    if not 0 < request.messages_max <= POP_MESSAGES_MAX:
        problem = f"a POP takes 1 to {POP_MESSAGES_MAX} messages, not {request.messages_max}"
    if len(request.attempt_id) > _ATTEMPT_ID_MAX:
        problem = f"an attempt id has at most {_ATTEMPT_ID_MAX} characters"
    if problem is not None:
        raise RequestError(ResponseCode.INVALID_PARAMETER, problem)
    return request


def _invisible_ms(ext: dict[str, str]) -> int:
    invisible_ms = int_field(ext, "invisibleTime")
    if not 0 <= invisible_ms <= INVISIBLE_MAX_MS:
        raise RequestError(
            ResponseCode.INVALID_PARAMETER, f"the invisible time is 0 to {INVISIBLE_MAX_MS} ms, not {invisible_ms}"
        )
    return invisible_ms


def _parse_receipt(ext: dict[str, str]) -> tuple[str, str, int, int, Receipt]:
    """Return group, topic, queue id, queue offset and receipt of the message that a request is about."""
    try:
        receipt = Receipt.decode(text_field(ext, "extraInfo"))
    except ValueError as error:
        raise RequestError(ResponseCode.INVALID_PARAMETER, f"extraInfo: {error}") from None
    group = text_field(ext, "consumerGroup")
    topic = text_field(ext, "topic")
    return group, topic, int_field(ext, "queueId"), int_field(ext, "offset"), receipt


def _unknown_receipt() -> RequestError:
    return RequestError(ResponseCode.NO_MESSAGE, "this master does not know the receipt; the message will come again")


# --- POP requests that wait for a message. Those of one group for the same queues are served in the order of arrival.
#
# Source: RocketMQ class PopLongPollingService.

_SEARCH_S = 1.0
"""How long a POP may go on looking through messages that its filter does not want, even if it asked not to wait."""


@dataclass(eq=False, slots=True)
class Pop:
    """One POP request whose header fields have been checked."""

    connection: Connection
    command: Command
    request: PopRequest
    wanted: MessageFilter
    deadline: float
    """The loop's time from which it is answered without a message."""
    retry_at: float | None = None
    """The loop's time at which another attempt may find a message, even if none has arrived."""
    limit: str = ""
    """Names the limit that has kept messages back at its last attempt; empty if none has."""


@dataclass(eq=False, slots=True)
class _Line:
    """The requests of one group for one queue, or for any queue, each with the timer of its deadline."""

    pops: dict[Pop, asyncio.TimerHandle] = field(default_factory=dict)
    timer: asyncio.TimerHandle | None = None


class WaitingPops:
    """Keeps requests until `attempt` returns a response, or until their time is over and `give_up` makes one."""

    def __init__(
        self, slicer: TimeSlicer, attempt: Callable[[Pop], Command | None], give_up: Callable[[Pop], Command]
    ) -> None:
        self.topics: dict[str, dict[str, dict[int, _Line]]] = {}
        """The waiting requests by topic, group and queue id."""
        self._slicer = slicer
        self._attempt = attempt
        self._give_up = give_up
        self._loop = asyncio.get_running_loop()
        self._by_connection: dict[Connection, dict[Pop, None]] = {}
        self._count = 0
        self._woken: dict[_Line, None] = {}
        self._is_serving = False

    def __len__(self) -> int:
        return self._count

    def add(self, pop: Pop) -> None:
        """Let a request wait whose first attempt has found nothing."""
        request = pop.request
        now = self._loop.time()
        lines = self.topics.setdefault(request.topic, {}).setdefault(request.group, {})
        line = lines.setdefault(request.queue_id, _Line())
        deadline = pop.deadline if pop.deadline > now else now + _SEARCH_S
        line.pops[pop] = self._loop.call_at(deadline, self._expire, pop)
        self._count += 1
        self._retry_at(line, pop.retry_at)
        is_new = pop.connection not in self._by_connection
        self._by_connection.setdefault(pop.connection, {})[pop] = None
        if is_new:
            pop.connection.on_close(self._connection_closed)

    def arrived(self, topic: str, queue_id: int) -> None:
        """Serve the requests of all groups soon that wait for this queue."""
        for lines in self.topics.get(topic, {}).values():
            for line in (lines.get(queue_id), lines.get(ANY_QUEUE)):
                if line is not None:
                    self._wake(line)

    def progress_changed(self, group: str, topic: str) -> None:
        """Serve the requests of a group soon: a queue may be free, or an invisible time may end earlier."""
        for line in self.topics.get(topic, {}).get(group, {}).values():
            self._wake(line)

    def end_all(self) -> None:
        """Answer every request without a message."""
        for pop in [pop for pops in self._by_connection.values() for pop in pops]:
            self._expire(pop)

    def _wake(self, line: _Line) -> None:
        self._woken[line] = None
        if not self._is_serving:
            self._is_serving = True
            self._loop.call_soon(self._take_turn)

    def _take_turn(self) -> None:
        self._slicer.run(self._attempts()).add_done_callback(self._end_turn)

    def _end_turn(self, turn: asyncio.Future[None]) -> None:
        self._is_serving = bool(self._woken)
        if self._is_serving:
            self._take_turn()
        turn.result()  # a defect reaches the log

    def _attempts(self) -> Steps[None]:
        """Make one attempt for the first request of each woken line. One whose request was answered is woken again."""
        for line in list(self._woken):
            del self._woken[line]
            pop = next(iter(line.pops), None)
            if pop is None:
                continue
            response = self._attempt(pop)
            if response is None:
                self._retry_at(line, pop.retry_at)
            else:
                self._remove(pop)
                pop.connection.reply(pop.command, response)
                self._woken[line] = None
            yield

    def _retry_at(self, line: _Line, at: float | None) -> None:
        if line.timer is not None:
            line.timer.cancel()
        line.timer = None
        if at is not None and at <= self._loop.time():
            self._wake(line)
        elif at is not None:
            line.timer = self._loop.call_at(at + 0.001, self._wake, line)  # uvloop rounds to whole milliseconds

    def _expire(self, pop: Pop) -> None:
        self._remove(pop)
        pop.connection.reply(pop.command, self._give_up(pop))

    def _connection_closed(self, connection: Connection) -> None:
        for pop in list(self._by_connection[connection]):
            self._remove(pop)
        del self._by_connection[connection]

    def _remove(self, pop: Pop) -> None:
        request = pop.request
        groups = self.topics[request.topic]
        lines = groups[request.group]
        line = lines[request.queue_id]
        line.pops.pop(pop).cancel()
        del self._by_connection[pop.connection][pop]
        self._count -= 1
        if not line.pops:
            self._retry_at(line, None)
            del lines[request.queue_id]
        if not lines:
            del groups[request.group]
        if not groups:
            del self.topics[request.topic]
