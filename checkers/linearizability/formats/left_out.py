"""Decides by its name whether an operation that the model does not know can be skipped without changing the verdict.

An operation of unknown meaning may write. Without it a correct history can look invalid, and a wrong one valid.
"""

import re
from collections.abc import Sequence
from typing import Final

from checkers.linearizability.formats import transactions
from checkers.linearizability.formats.ambiguities import MissingOperation, Resolution
from checkers.linearizability.formats.calls import Call
from checkers.linearizability.formats.recording import FAIL

_HARMLESS: Final = re.compile(
    r"(debug|crash|sleep|wait|ping|health|status|describe|show|dump|stats?|metrics|connect|reconnect|disconnect|subscribe|"
    r"unsubscribe|assign|noop|no-op|barrier|topology)\b"
)
"""Operations of clients that change nothing. They are left out without `--skip`."""

_READING: Final = frozenset(
    {
        "r", "read", "get", "query", "select", "list", "scan", "range", "peek", "count", "size", "exists", "contains",
        "watch", "compact", "defragment", "snapshot", "checkpoint", "heartbeat", "echo",
    }
)  # fmt: skip
"""Words in the names of operations that leave the content of an object as it is."""

_WRITING: Final = frozenset(
    {
        "w", "write", "put", "set", "cas", "swap", "append", "add", "insert", "update", "upsert", "store", "broadcast",
        "increment", "incr", "inc", "decrement", "decr", "dec", "delete", "del", "remove", "clear", "reset", "transfer",
        "enqueue", "dequeue", "drain", "send", "produce", "publish", "push", "pop", "take", "acquire", "release",
        "lock", "unlock",
    }
)  # fmt: skip
"""Words in the names of operations that change an object."""

_WRITING_SQL: Final = re.compile(r"(?i)\b(insert|update|upsert|delete|replace|merge|truncate|drop)\b")
_WORD: Final = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])")

_ASSIGNED_TO: Final = ("cas-register", "kv", "kv-append", "multi-register", "register", "rw-register")
"""Models for which `assign` may store a value. Elsewhere it gives partitions to a consumer."""

SKIPPED_HARMLESS: Final = Resolution("harmless", "--assume skipped=harmless", "the skipped operations change nothing")


def _words(name: str) -> list[str]:
    return [word.lower() for word in _WORD.findall(name)]


def is_harmless(name: str, model: str | None) -> bool:
    """Tell whether an operation of this name certainly changes nothing: `status` does not, `status-update` may."""
    if not _HARMLESS.match(name) or (name.startswith("assign") and model in _ASSIGNED_TO):
        return False
    return _WRITING.isdisjoint(_words(name))


def writes(call: Call) -> bool:
    """Tell whether the name or the steps of a call say that it changes an object."""
    words = _words(call.f)
    is_read = words[:1] == ["read"] and words[1:] == ["set"]
    return transactions.writes(call.argument) or not (is_read or _WRITING.isdisjoint(words))


def _only_reads(call: Call, model: str | None) -> bool:
    if is_harmless(call.f, model) or (call.argument and transactions.is_steps(call.argument)):
        return True
    words = _words(call.f)
    return not _READING.isdisjoint(words) and "and" not in words and not _WRITING_SQL.search(str(call.argument))


def missing_operations(skipped: Sequence[Call], model: str | None, *, stated_harmless: bool) -> list[MissingOperation]:
    """Return why the history has no verdict without the skipped calls; nothing if these change nothing.

    With `stated_harmless` the user says so of the operations whose meaning is unknown, which for a model of the user's
    own (None) are all.
    """
    possible = [call for call in skipped if call.kind != FAIL]
    if model is not None and (call := next(filter(writes, possible), None)):
        return [MissingOperation(f"--skip {call.f} leaves out operations that write, as in line {call.line}")]
    unknown = next((call for call in possible if writes(call) or not _only_reads(call, model)), None)
    if unknown is None or stated_harmless:
        return []
    text = (
        f"--skip {unknown.f} leaves out operations that may write, as in line {unknown.line}; if they are operations "
        "of the model, [operations] in a file for --fields gives them its names"
    )
    return [MissingOperation(text, SKIPPED_HARMLESS)]
