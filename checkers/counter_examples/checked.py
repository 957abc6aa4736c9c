"""`CheckedHistory`: a history with the model, options and result of its linearizability check, as input to a report."""

from collections.abc import Hashable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from checkers.api import BUDGET, Budget, Decision, History, Operation, check, judged_as
from checkers.counter_examples.labels import shortened, shown
from checkers.linearizability import initial_state
from checkers.linearizability.decision import DEFAULT, Delivery
from checkers.linearizability.encoding import comparable
from checkers.linearizability.subhistory import hashable
from checkers.results.verdict import Validity

NAME_SIZE = 60

Key = tuple[Any, Any]
"""What names an independent object: the `key` of its operations, and their key within the model. Each may be None."""


def identity(op: Operation) -> Hashable:
    """Return what tells an operation from the others of its history, also in a copy that was cut off."""
    return op.invoked, op.process, op.f, op.invoked_line, comparable(op.key), comparable(op.argument)


def key_name(key: Key) -> str:
    """Return the name of an object for people; empty for the only object of a history without keys."""
    parts = (part for part in key if part is not None)
    return " / ".join(shortened(part, NAME_SIZE) if part.__class__ is str else shown(part, NAME_SIZE) for part in parts)


@dataclass(frozen=True, eq=False)
class CheckedHistory:
    """A checked history. `model` is a name or an object, and `options` are the keyword arguments that `check` got."""

    history: History
    model: Any
    decision: Decision
    options: Mapping[str, Any] = field(default_factory=dict)

    @cached_property
    def model_name(self) -> str | None:
        """Return the name of the built-in model that decided, None for a user's own."""
        model = judged_as(self.history, self.model)
        return model if isinstance(model, str) else None

    @property
    def real_time_counts(self) -> bool:
        """Tell whether an order has to agree with real time, which the weaker isolation levels do not demand."""
        return self.options.get("level") in (None, "strict-serializable")

    @cached_property
    def interpreted(self) -> tuple[History, Delivery | None]:
        """Return the history and the delivery contract of the interpretation that the page shows.

        An invalid history is shown in its most permissive interpretation, any other in its usual one.
        """
        delivery = self.options.get("delivery")
        if self.decision.validity is Validity.INVALID:
            return self.history.most_permissive(delivery)
        return self.history, delivery

    def key_of(self, op: Operation) -> Key:
        """Return the key of the independent object that an operation belongs to."""
        if self.model_name in ("kv", "kv-append"):
            return op.key, (op.argument or op.result or (None,))[0]
        if self.model_name is not None:
            return op.key, None
        partition = getattr(self.model, "partition", None)
        return None, None if partition is None or op.outcome == "fail" else partition(op)

    @cached_property
    def _initial_states(self) -> tuple[Any, Mapping[Hashable, Any]]:
        """Return the initial state as `check` understands it: that of all objects, and those of single ones."""
        init = self.options.get("init", DEFAULT)
        model = self.model_name
        operations = self.history.operations
        if init.__class__ is not dict or model is None:
            return init, {}
        if model in initial_state.BY_KEY:
            init = initial_state.with_history_keys(init, operations, model)
        keys = {hashable(op.key) for op in operations}
        return init, initial_state.initial_states_by_object(init, keys) if len(keys) > 1 else {}

    def init_of(self, op: Operation) -> Any:
        """Return the option `init` for a check of only the object that an operation belongs to."""
        common, by_key = self._initial_states
        return by_key.get(hashable(op.key), common) if by_key else common

    def own_init(self, op: Operation) -> Any:
        """Return the initial state of the object that an operation belongs to, None for that of its model."""
        init = self.init_of(op)
        if init.__class__ is dict and self.model_name in ("kv", "kv-append"):
            key = comparable(self.key_of(op)[1])
            return next((value for name, value in init.items() if comparable(name) == key), None)
        return None if init is DEFAULT else init

    def with_assumed_init(self) -> CheckedHistory:
        """Return the history with the initial state that its decision has assumed; itself if it has assumed none."""
        assumed = self.decision.assumed_init
        return self if assumed is DEFAULT else replace(self, options={**self.options, "init": assumed})

    def budget_of(self, seconds: float) -> Budget:
        """Return the budget of the check, with at most so much time."""
        budget: Budget = self.options.get("budget", BUDGET)
        wall_ms = max(1, int(1000 * seconds))
        return replace(budget, wall_ms=min(wall_ms, budget.wall_ms or wall_ms))

    def options_of_part(self, **changes: Any) -> dict[str, Any]:
        """Return the options for checking a part of the interpreted history, with some of them changed."""
        return {**self.options, "delivery": self.interpreted[1], **changes}

    def check_part(self, operations: Iterable[Operation], *, from_file: bool = True, **changes: Any) -> Decision:
        """Decide some operations of the interpreted history alone, with some options changed; see `History.part`."""
        part = self.interpreted[0].part(operations, from_file=from_file)
        return check(part, self.model, **self.options_of_part(**changes))
