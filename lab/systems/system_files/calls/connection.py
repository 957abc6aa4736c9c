"""One client connection of a key-value workload, such as a register or a lock, with a time limit for each call."""

import contextlib
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from lab.load.workloads.api import NotApplied, Operation, Rejected
from lab.load.workloads.outcomes import Completion
from lab.load.workloads.recorded_calls import REJECTED
from lab.recording.event import fault_text
from lab.systems.system_files.api import Node
from lab.systems.system_files.calls.values import json_copy
from lab.systems.system_files.calls.workload import FileWorkload
from lab.systems.system_files.error_kinds import is_answer
from lab.systems.system_files.failure_texts import CallFailedError
from lab.systems.system_files.load_clients.call_thread import CallThread
from lab.systems.system_files.load_clients.connection import CLOSE_S, SEND_GRACE_S

NOT_SENT: Final = "NOT_SENT"
NOT_APPLIED: Final = "NOT_APPLIED"
CONNECT_TIMEOUT_S: Final = 5.0
CLIENT_METHODS: Final = {"invoke": ("operation", "timeout_s"), "close": ()}


@dataclass(frozen=True, slots=True)
class Reply:
    """How one operation ended."""

    completion: Completion
    result: Any = None
    is_served: bool = False  # the server has carried it out or rejected it
    failure: CallFailedError | None = None
    breaks_contract: bool = False  # no fault of the cluster can explain the failure

    @property
    def is_ok(self) -> bool:
        """Whether the operation has succeeded."""
        return self.completion.kind == "ok"

    @property
    def is_definite(self) -> bool:
        """Whether the client has returned, or has raised `Rejected` or `NotApplied`."""
        return self.is_served or self.completion.extras["error"]["code"] == NOT_APPLIED

    @property
    def is_unsent(self) -> bool:
        """Whether the client could not connect."""
        return not self.is_served and self.completion.extras["error"]["code"] == NOT_SENT


class NodeConnection:
    """A client of one node, in a thread of its own. Close it after a reply that is not served."""

    def __init__(self, workload: FileWorkload, node: Node, enter: Callable[[], None] = lambda: None) -> None:
        """Prepare a client that connects at its first call. ``enter`` moves its thread into a host's network."""
        self.node = node
        self._workload = workload
        self._file = workload.file
        self._thread = CallThread(enter)
        self._client: Any = None

    async def invoke(self, operation: Operation, timeout_s: float) -> Reply:
        """Carry out one operation with the user's client, connecting first if necessary, and return how it ended.

        After an unexpected error a read has failed, while the outcome of a write is unknown ("info").
        """
        try:
            await self._open()
        except CallFailedError as failure:
            return _failed("fail", code=NOT_SENT, failure=failure)
        method = self._client.invoke
        kind_after_error = "fail" if operation.name in self._workload.reads else "info"
        try:
            result = await self._thread.call(partial(method, operation, timeout_s), timeout_s + SEND_GRACE_S)
        except Exception as error:
            return self._reply_to_error(error, method, kind_after_error)
        try:
            return Reply(Completion("ok"), json_copy(result), is_served=True)
        except ValueError as expected:  # the result is no valid JSON value; the text says what is expected
            wrong = self._file.wrong_result(method, result, str(expected))
            return _failed(kind_after_error, wrong.code, wrong, breaks_contract=True)

    def _reply_to_error(self, error: Exception, method: Callable[..., Any], kind_if_unexpected: str) -> Reply:
        """Turn an exception of the user's ``method`` into a reply. `Rejected` (the server said no) and `NotApplied` are
        definite failures. Any other exception gets the given kind: "fail", or "info" for an unknown outcome."""
        if isinstance(error, Rejected):
            return _rejection_reply(reason=self._file.masked(str(error)))
        failure: CallFailedError = self._file.failure(error, method)
        if isinstance(error, NotApplied):
            return _not_applied_reply(error, failure)
        return _failed(kind_if_unexpected, failure.code, failure)

    async def close(self) -> None:
        """Close the client, whatever it raises, and end its thread."""
        try:
            if self._client is not None:
                with contextlib.suppress(Exception):
                    await self._thread.call(self._client.close, CLOSE_S)
        finally:
            self._thread.close()

    async def _open(self) -> None:
        """Create the user's client unless it exists, and check its methods. Raises CallFailedError."""
        if self._client is not None:
            return
        method = self._workload.instance.client
        try:
            client = await self._thread.call(partial(method, self.node), CONNECT_TIMEOUT_S)
        except Exception as error:
            raise self._file.failure(error, method) from None
        if client is None:
            raise self._file.wrong_result(method, client, "an object with invoke() and close()")
        if mistakes := self._file.signature_mistakes(client, CLIENT_METHODS):
            raise CallFailedError("; ".join(mistakes), is_mistake=True)
        self._client = client


def _failed(kind: str, code: str, failure: CallFailedError, *, breaks_contract: bool = False) -> Reply:
    """Return the reply for a call that did not succeed. `kind` is "fail", or "info" for an unknown outcome.

    `breaks_contract` means that the user's client has returned a value that is not allowed.
    """
    error_field = fault_text(code, phase="request", text=str(failure))
    completion = Completion(kind, extras={"error": error_field}, is_refusal=failure.is_refusal)
    return Reply(completion, failure=failure, breaks_contract=breaks_contract)


def _rejection_reply(reason: str) -> Reply:
    """Return the reply for an operation to which a working server said no, such as taking a lock that is held."""
    error_field = fault_text(REJECTED, phase="request", text=reason)
    return Reply(Completion("fail", extras={"error": error_field}), is_served=True)


def _not_applied_reply(error: NotApplied, failure: CallFailedError) -> Reply:
    """Return the reply for an operation that certainly had no effect.

    ``error`` is the client's exception, and ``failure`` is the lab's description of it. The latter is marked as a
    refusal if the error is a server's answer.
    """
    original_error = error.__cause__ or error
    failure.is_refusal = is_answer(original_error)
    return _failed("fail", code=NOT_APPLIED, failure=failure)
