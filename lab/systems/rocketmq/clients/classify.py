"""Classifies RocketMQ's responses as the outcomes of a history: ok, fail (certainly did not happen), info (unknown).

`nodes.client.outcomes` alone decides what a response code proves. This module translates the result of a whole
operation into an event of the history. Only SEND_OK is a guarantee. Its strength follows from what the configuration of
the answering broker *guarantees*, never from what usually happens.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any

from lab.load.workloads.flaws import ClientFlaw
from lab.load.workloads.outcomes import Completion, Guarantee, broken
from lab.plan.topology import Queue
from lab.recording.event import fault_text
from nodes.client.outcomes import LocalCode, code_name
from nodes.client.results import Attempt, CommandFailed, Outcome, SendFailed, SendResult, SendStatus

__all__ = ["UNKNOWN_BROKER", "Completion", "Guarantee", "attempt_words", "broken", "not_sent", "refused", "sent"]

UNKNOWN_BROKER = Guarantee()
_LOCAL_CODES = frozenset(LocalCode)


def sent(result: SendResult, guarantees: Mapping[str, Guarantee], topic: str) -> Completion:
    """Return the completion for a stored message. SEND_OK is as strong as the answering broker's configuration; all
    other statuses are weak."""
    guarantee = guarantees.get(result.address, UNKNOWN_BROKER)
    promised = result.status is SendStatus.SEND_OK
    extras: dict[str, Any] = {
        "status": result.status.value,
        "ack": guarantee.level if promised else "weak",
        "flushed": promised and guarantee.flushed,
        "queue": f"{topic}/{result.broker_name}/{result.queue_id}",
        "offset": result.queue_offset,
        "node": result.address,
        "epoch": result.epoch,
        "attempts": max(1, sum(attempt.outcome is not Outcome.FAIL for attempt in result.attempts)),
        "id": result.offset_message_id,
    }
    if len(result.attempts) > 1:
        extras["tries"] = [attempt_words(attempt, topic) for attempt in result.attempts]
    return Completion("ok", extras)


def not_sent(failure: SendFailed, flaws: Collection[str] = (), topic: str = "") -> Completion:
    """Return the completion for a send without a successful answer: fail only if every attempt certainly did not
    happen.

    If the client library reported a status all the same, it is recorded, too, because an application would have relied
    on it.
    """
    last = failure.attempts[-1] if failure.attempts else None
    extras: dict[str, Any] = {
        "error": fault_text(code_name(failure.code), _phase(last), str(failure)),
        "attempts": len(failure.attempts),
    }
    if last is not None and last.address:
        extras["node"] = last.address
    if failure.told is not None:
        extras["status"] = failure.told
    if len(failure.attempts) > 1 or not failure.certain:  # only an attempt names the queue that the library chose
        extras["tries"] = [attempt_words(attempt, topic) for attempt in failure.attempts]
    is_certain = failure.certain
    if ClientFlaw.TIMEOUT_AS_FAILURE in flaws and failure.code == LocalCode.TIMEOUT:
        is_certain = True  # planted: TIMEOUT_AS_FAILURE
    return Completion("fail" if is_certain else "info", extras, is_refusal=is_response_code(failure.code))


def without_position(completion: Completion, queue: Queue) -> Completion:
    """Return the completion for a message that gets into its queue later. The broker's answer names its place in an
    internal topic."""
    extras = {name: value for name, value in completion.extras.items() if name != "offset"}
    return replace(completion, extras={**extras, "queue": str(queue)})


def rolled_back(half: Completion) -> Completion:
    """Return the completion of a transaction whose half message got no SEND_OK. It must never be delivered."""
    if half.kind != "ok":
        return replace(half, kind="fail")
    error = fault_text(half.extras["status"], "request", "the half message is not stored safely")
    return Completion("fail", {"error": error, "node": half.extras["node"]}, is_refusal=True)


def is_response_code(code: int) -> bool:
    """Return whether a server has answered with this code; all others are the client's own."""
    return code not in _LOCAL_CODES


def refused(failure: CommandFailed, *, reads_only: bool) -> Completion:
    """Return the completion for a call other than a send that got no usable answer.

    A read that failed certainly changed nothing, but its result stays unknown, and a client whose connection is in
    doubt must be replaced. So only a call that was never sent is a fail.
    """
    is_certain = failure.outcome is Outcome.FAIL
    extras: dict[str, Any] = {"error": fault_text(code_name(failure.code), failure.what, failure.reason)}
    if failure.address:
        extras["node"] = failure.address
    if reads_only:
        extras["reads"] = True
    return Completion("fail" if is_certain else "info", extras)


def attempt_words(attempt: Attempt, topic: str = "") -> dict[str, Any]:
    """Return one attempt of a send as it is written to the history. Its queue is None unless the library tells it."""
    has_queue = topic and attempt.broker_name and attempt.queue_id >= 0
    return {
        "queue": f"{topic}/{attempt.broker_name}/{attempt.queue_id}" if has_queue else None,
        "node": attempt.address,
        "outcome": attempt.outcome.value,
        "code": code_name(attempt.code),
        "text": attempt.reason[:120],
        "took_ms": round((attempt.ended_s - attempt.started_s) * 1000, 1),
    }


def _phase(attempt: Attempt | None) -> str:
    if attempt is None:
        return "local"
    return "request" if attempt.outcome is not Outcome.FAIL else "before-append"
