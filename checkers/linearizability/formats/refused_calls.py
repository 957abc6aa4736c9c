"""Finds the calls of a file that were refused: changes whose answer is `false`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cache
from typing import Final

from checkers.linearizability.formats import transactions
from checkers.linearizability.formats.calls import Call, RawHistory, as_refused
from checkers.linearizability.formats.fields import normalized
from checkers.linearizability.formats.recording import OK
from checkers.linearizability.refusals import NO_CHANGES, holds_false, is_refusal

_REGISTERS: Final = ("cas-register", "kv", "register")
"""The models in which a transaction of one read may be answered with the value alone."""


def with_refusals(
    raw_history: RawHistory, calls: Sequence[Call], model: str, synonyms: Mapping[str, str]
) -> list[Call]:
    """Return the calls with the refused changes as failed. `synonyms` are other names of the model's operations."""

    @cache
    def our_name(f: str) -> str:
        return synonyms.get(normalized(f), normalized(f))

    may_dequeue_false = holds_false(call.argument for call in calls if our_name(call.f) == "enqueue")

    def is_change(call: Call) -> bool:
        if call.argument and transactions.is_steps(call.argument):
            return model not in _REGISTERS or transactions.writes(call.argument)
        return not may_dequeue_false if our_name(call.f) == "dequeue" else our_name(call.f) not in NO_CHANGES

    def was_refused(call: Call) -> bool:
        if model == "mutex" and raw_history.timed and call.result is None:
            return call.argument is False  # a whole operation has one value, and a lock needs no argument
        return is_refusal(model, call.argument, call.result) and is_change(call)

    return [as_refused(call) if call.kind == OK and was_refused(call) else call for call in calls]
