"""Marks the writes in a history file as failed whose response is `false`, since the server has refused them."""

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


def mark_refused_calls(
    raw_history: RawHistory, calls: Sequence[Call], model: str, synonyms: Mapping[str, str]
) -> list[Call]:
    """Return the calls of a file, with each change that was answered `false` marked as failed.

    `synonyms` are other names of the model's operations.
    """

    @cache
    def model_name(name: str) -> str:
        """Return the model's own name for the name that an operation has in the file."""
        return synonyms.get(normalized(name), normalized(name))

    may_dequeue_false = holds_false(call.argument for call in calls if model_name(call.f) == "enqueue")

    def is_change(call: Call) -> bool:
        """Tell whether a call would change the object, so that its answer `false` is a refusal and not a value that it
        read."""
        if call.argument and transactions.is_steps(call.argument):
            return model not in _REGISTERS or transactions.writes(call.argument)
        if model_name(call.f) == "dequeue":
            return not may_dequeue_false
        return model_name(call.f) not in NO_CHANGES

    def was_refused(call: Call) -> bool:
        """Tell whether a call is a change whose answer says that it took no effect."""
        if model == "mutex" and raw_history.timed and call.result is None:
            return call.argument is False  # a whole operation has one value, and a lock needs no argument
        return is_refusal(model, call.argument, call.result) and is_change(call)

    return [as_refused(call) if call.kind == OK and was_refused(call) else call for call in calls]
