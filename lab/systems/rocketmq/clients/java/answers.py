"""Converts the results and exceptions of RocketMQ's Java client into success, certain failure or an unknown outcome.

Pure.

An answer of `Worker.java` contains what the client returned or threw, and every request of the operation that the
client passed to its transport. (RocketMQ calls the interface RPCHook before it writes a request, in every version,
because requests are signed there.) This decides cases that an exception leaves open:

* no request of the operation was passed to the transport: nothing was sent, whatever the exception says;
* a request was answered: `nodes.client.outcomes` decides what its code proves;
* a request was passed on and not answered: the outcome is unknown. This includes RemotingSendRequestException, which
  the client also throws when the connection is lost after the request was sent (RocketMQ class NettyRemotingAbstract,
  failFast), and timeouts.

An exception of a class that the client's interface does not document proves nothing either.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from lab.load.workloads.values import PADDING
from nodes.client.messages import Message
from nodes.client.outcomes import SEND_STATUS, LocalCode, code_name, write_outcome
from nodes.client.queues import MessageQueue
from nodes.client.results import (
    Attempt,
    CommandFailed,
    Outcome,
    PullFailed,
    PullResult,
    PullStatus,
    SendFailed,
    SendResult,
    SendStatus,
)
from nodes.remoting.codes import RequestCode, ResponseCode

Answer = Mapping[str, Any]
"""A line of the program: id, ok or error, and calls. Events of push consumers have a member and an event instead of the
id."""

SENDS: Final = (RequestCode.SEND_MESSAGE, RequestCode.SEND_MESSAGE_V2, RequestCode.SEND_BATCH_MESSAGE)
PULLS: Final = (RequestCode.PULL_MESSAGE, RequestCode.LITE_PULL_MESSAGE)
COMMITTED: Final = (RequestCode.QUERY_CONSUMER_OFFSET,)
COMMITS: Final = (RequestCode.UPDATE_CONSUMER_OFFSET,)
BOUNDS: Final = (RequestCode.GET_MIN_OFFSET, RequestCode.GET_MAX_OFFSET)
GARBAGE: Final = b"\0"
"""Replaces the bytes of a body that the program did not transfer, if they are not all padding."""
MASTER_ID: Final = 0
SLAVE_ID: Final = 1
"""The broker id of any slave: the client only reports that the broker was not the master it knew."""

BEFORE_SENDING: Final[Mapping[str, LocalCode]] = {
    "MQClientException": LocalCode.NOT_SENT,  # its own code is more exact, where it has one
    "RemotingConnectException": LocalCode.CONNECT_FAILED,
    "RemotingTooMuchRequestException": LocalCode.NOT_SENT,  # "call timeout": the time was used up before
    "RemotingTimeoutException": LocalCode.CONNECT_FAILED,  # the time was used up by connecting
    "IllegalStateException": LocalCode.NO_NAME_SERVER,  # MQClientInstance, around the exception of a route query
}
"""Exceptions that the client throws before it passes a request to its transport. For others this is unknown."""


def sent(answer: Answer, queue: MessageQueue | None, now_s: float) -> SendResult:
    """Return the result of a send. Raises SendFailed with all known attempts."""
    calls = _calls(answer, SENDS)
    name = queue.broker_name if queue is not None else ""
    number = queue.queue_id if queue is not None else -1
    attempts = [_attempt(answer, call, name, number, now_s) for call in calls]
    result = answer.get("ok")
    if result is None:
        raise SendFailed(attempts or [_unsent(answer, name, number, now_s)])
    status = result.get("status")
    # If the retries after a weak status fail, the client returns that status.
    answered = next((call for call in reversed(calls) if "error" not in call), None)
    if answered is None or SEND_STATUS.get(answered["code"]) != status:
        reason = f"the client says {status}, and its last request was answered with {answered and answered['code']}"
        attempt = Attempt("", name, number, Outcome.INFO, LocalCode.GARBLED_REPLY, reason, now_s, now_s)
        raise SendFailed([*attempts, attempt], told=str(status))
    return SendResult(
        SendStatus(status),
        str(result["id"]),
        str(result["offsetId"]),
        str(result["broker"]),
        int(result["queue"]),
        int(result["offset"]),
        _epoch(answered),
        str(answered["address"]),
        tuple(attempts),
    )


def pulled(answer: Answer, queue: MessageQueue, *, master_only: bool) -> PullResult:
    """The result of a pull. Raises PullFailed."""
    operation = f"pull of {queue}"
    result, call = _answered(answer, PULLS, operation, PullFailed)
    try:
        status = PullStatus(result["status"])
    except ValueError:
        reason = f"the client says {result['status']}"
        raise PullFailed(operation, call["address"], LocalCode.GARBLED_REPLY, reason, Outcome.INFO) from None
    address = str(call["address"])
    if master_only and address != result["master"]:
        reason = f"answered by another broker than the master it was meant for, {result['master']}"
        raise PullFailed(operation, address, LocalCode.MASTER_MOVED, reason, Outcome.INFO)
    return PullResult(
        status=status,
        queue=queue,
        messages=messages_of(queue, result["messages"]),
        next_offset=int(result["next"]),
        min_offset=int(result["min"]),
        max_offset=int(result["max"]),
        epoch=_epoch(call),
        address=address,
        broker_id=MASTER_ID if address == result["master"] else SLAVE_ID,
    )


def messages_of(
    queue: MessageQueue, rows: Sequence[tuple[int, str, int, bool]], *, reconsumed: int = 0
) -> tuple[Message, ...]:
    """Return the messages of a queue. `told` has for each message the offset, the first bytes of the body, how many
    bytes follow, and whether all of these are padding."""
    return tuple(
        Message(
            topic=queue.topic,
            body=head.encode("latin-1") + (PADDING if padded else GARBAGE) * more,
            queue_id=queue.queue_id,
            queue_offset=offset,
            broker_name=queue.broker_name,
            reconsume_times=reconsumed,
        )
        for offset, head, more, padded in rows
    )


def committed(answer: Answer, queue: MessageQueue) -> int | None:
    """Return a committed offset, or None if the group never committed one. Raises CommandFailed.

    The client returns -1 or -2 for every failure (RocketMQ class RemoteBrokerOffsetStore); the broker's response code
    shows whether the group never committed.
    """
    operation = f"committed offset of {queue}"
    if "ok" in answer and not _calls(answer, COMMITTED):
        raise CommandFailed(operation, "", LocalCode.BROKER_UNKNOWN, "the client sent no request", Outcome.FAIL)
    result, call = _answered(answer, COMMITTED, operation, CommandFailed)
    if call["code"] == ResponseCode.QUERY_NOT_FOUND:
        return None
    if call["code"] != ResponseCode.SUCCESS or result["offset"] < 0:
        raise _failed(answer, call, operation, CommandFailed)
    return int(result["offset"])


def commit(answer: Answer, queue: MessageQueue) -> str:
    """Return the address of the broker that stored a commit. Raises CommandFailed."""
    operation = f"commit of {queue}"
    _, call = _answered(answer, COMMITS, operation, CommandFailed)
    if call["code"] != ResponseCode.SUCCESS:
        raise _failed(answer, call, operation, CommandFailed)
    return str(call["address"])


def bounds(answer: Answer, queue: MessageQueue) -> tuple[int, int]:
    """Return a queue's lowest offset, and one more than its highest. Raises CommandFailed."""
    result, _ = _answered(answer, BOUNDS, f"bounds of {queue}", CommandFailed)
    return int(result["low"]), int(result["high"])


def _answered(
    answer: Answer, requests: Sequence[int], operation: str, kind: type[CommandFailed]
) -> tuple[Answer, Mapping[str, Any]]:
    """Return what the client returned, and the last request of this kind, which must have been answered."""
    calls = _calls(answer, requests)
    last = calls[-1] if calls else None
    result = answer.get("ok")
    if result is None or last is None or last["code"] is None:
        raise _failed(answer, last, operation, kind)
    return result, last


def _failed(answer: Answer, call: Mapping[str, Any] | None, operation: str, kind: type[CommandFailed]) -> CommandFailed:
    """Return the error for a read or commit without a usable answer; its outcome is `fail` only if no request was
    sent."""
    if call is None:
        local, is_certain = _before_sending(answer)
        return kind(operation, "", local, _error_text(answer), Outcome.FAIL if is_certain else Outcome.INFO)
    code = _connection_error(answer) if call["code"] is None else int(call["code"])
    return kind(operation, str(call["address"]), code, _error_text(answer) or code_name(code), Outcome.INFO)


def _attempt(answer: Answer, call: Mapping[str, Any], broker: str, queue_id: int, now_s: float) -> Attempt:
    """Return one attempt of a send. Its own exception takes precedence over that of the whole send."""
    ending = call if "error" in call else answer
    code: int
    if call.get("unsent"):
        code, is_certain = _before_sending(ending)
        outcome = Outcome.FAIL if is_certain else Outcome.INFO
    elif call["code"] is None or (call["code"] in SEND_STATUS and "error" in ending):  # no answer, or a late one
        code, outcome = _connection_error(ending), Outcome.INFO
    else:
        code = int(call["code"])
        outcome = write_outcome(code, call.get("remark", ""))
    reason = _error_text(ending)
    if not broker and call.get("broker") and call.get("queue") is not None:  # the library has chosen the queue
        broker, queue_id = str(call["broker"]), int(call["queue"])
    return Attempt(
        str(call["address"]), broker, queue_id, outcome, code, reason or code_name(code),
        now_s - call["ms"] / 1000, now_s,
    )  # fmt: skip


def _unsent(answer: Answer, broker: str, queue_id: int, now_s: float) -> Attempt:
    code, certain = _before_sending(answer)
    outcome = Outcome.FAIL if certain else Outcome.INFO
    return Attempt("", broker, queue_id, outcome, code, _error_text(answer), now_s, now_s)


def _before_sending(answer: Answer) -> tuple[LocalCode, bool]:
    """Return why no request was passed to the transport, and whether that is certain."""
    error = answer.get("error") or {}
    code = BEFORE_SENDING.get(error.get("class", ""))
    if code is None:
        return LocalCode.GARBLED_REPLY, False
    if error["class"] == "MQClientException":
        if error["code"] in LocalCode.__members__.values():
            return LocalCode(error["code"]), True
        if error["code"] == ResponseCode.MESSAGE_ILLEGAL:
            return LocalCode.TOO_LARGE, True
        if "not exist" in error["text"]:
            return LocalCode.BROKER_UNKNOWN, True
    return code, True


def _connection_error(answer: Answer) -> LocalCode:
    timeout = (answer.get("error") or {}).get("class") == "RemotingTimeoutException"
    return LocalCode.TIMEOUT if timeout else LocalCode.CONNECTION_LOST


def _error_text(answer: Answer) -> str:
    error = answer.get("error")
    return f"{error['class']}: {error['text']}" if error else ""


def _calls(answer: Answer, requests: Sequence[int]) -> list[Mapping[str, Any]]:
    return [call for call in answer["calls"] if call["request"] in requests]


def _epoch(call: Mapping[str, Any]) -> int | None:
    text = call["epoch"]
    return int(text) if isinstance(text, str) and text.lstrip("-").isdecimal() else None
