"""The entry point `decide`: finds the checker of a model and has it decide whether a history is linearizable.

Two models are decided here: `set` and `append-log`.
"""

from collections.abc import Sequence
from typing import Any, Final, Protocol, get_args

from checkers.linearizability import linearizations, logs
from checkers.linearizability.compiled import core_for
from checkers.linearizability.decision import (
    DEFAULT,
    DEFAULT_BUDGET,
    Budget,
    Decision,
    Delivery,
    Engine,
    Explanation,
    Level,
    NullRead,
    Options,
    linear_time_decision,
    nonzero_counts,
)
from checkers.linearizability.encoding import encode_model
from checkers.linearizability.models import NAMES, TRANSACTIONS, model_mistakes
from checkers.linearizability.operations import HistoryError, Operation, Operations
from checkers.text.formatting import spelling_hint
lazy from checkers.linearizability import grow_set, specifications
lazy from checkers.linearizability.bank import BankChecker
lazy from checkers.linearizability.counters import CounterChecker
lazy from checkers.linearizability.multi_register import MultiRegisterChecker
lazy from checkers.linearizability.queue_checker import QueueChecker
lazy from checkers.linearizability.register_checker import RegisterChecker
lazy from checkers.linearizability.search import search_columns
lazy from checkers.linearizability.searched_models import KvAppendChecker, UserModelChecker
lazy from checkers.linearizability.set_full import SetFullChecker
lazy from checkers.linearizability.transactions import checkers

QUEUES: Final = ("fifo-queue", "total-queue")
"""The models whose operations are deliveries, so that a delivery contract may be given."""


class HistoryChecker(Protocol):
    """Decides histories of one model."""

    def decide(self, operations: Operations | Sequence[Operation], options: Options) -> Decision:
        """Decide whether the operations are linearizable; see `decide` below for the options."""


def decide(
    model: str | Any,
    operations: Operations | Sequence[Operation],
    *,
    init: Any = DEFAULT,
    null_read: NullRead = "observed",
    budget: Budget = DEFAULT_BUDGET,
    delivery: Delivery = "exactly-once",
    engine: Engine = "auto",
    level: Level | None = None,
    reads_alone: bool = False,
) -> Decision:
    """Decide whether operations are linearizable under a model.

    `model` is a name of `checkers.linearizability.models.NAMES` or an instance of a user's `Model`. The method is
    chosen by preconditions that are checked, never assumed. `init` is the initial state. `null_read` says whether a
    register's read of null is an observation. `delivery` is the delivery contract of a queue, `level` the isolation
    level of transactions. With `reads_alone` no order is demanded of a bank or a counter. Raises HistoryError when an
    operation does not have the shape that the model needs, and when the model has no delivery contracts or no isolation
    levels. See docs/reference/histories.md.
    """
    if delivery != "exactly-once":
        _require_deliveries(model, delivery)
    if level is not None:
        _require_transactions(model, level)
    options = Options(init, null_read, budget, delivery, engine, level or "strict-serializable", reads_alone)
    return _checker_of(model).decide(operations, options)


def _checker_of(model: str | Any) -> HistoryChecker:
    """Return the checker for a built-in model's name or for a user's model. Raises HistoryError for an unknown name."""
    if isinstance(model, str):
        if model in NAMES:
            return _built_in_checker(model)
        hint = spelling_hint(model, NAMES)
        raise HistoryError(f"unknown model {model!r}{hint} There are {', '.join(NAMES)}, and classes of your own")
    if mistakes := [*model_mistakes(model)]:
        raise HistoryError(f"{type(model).__name__} is not a model: {'; '.join(mistakes)}")
    return UserModelChecker(model)


def _built_in_checker(model: str) -> HistoryChecker:
    """Return the checker of a built-in model.

    Only that checker's module is imported: importing all of them takes longer than deciding most histories.
    """
    if model in QUEUES:
        return QueueChecker(ordered=model == "fifo-queue")
    if model == "append-log":
        return LogChecker()
    if model == "set":
        return SetChecker()
    if model == "kv-append":
        return KvAppendChecker()
    if model == "multi-register":
        return MultiRegisterChecker()
    if model == "bank":
        return BankChecker()
    if model == "counter":
        return CounterChecker()
    if model in TRANSACTIONS:
        return checkers.ListAppendChecker() if model == "list-append" else checkers.RwRegisterChecker()
    if model == "set-full":
        return SetFullChecker()
    return RegisterChecker(model)


def _require_deliveries(model: str | Any, delivery: str) -> None:
    """Raise HistoryError for an unknown delivery contract, and for a model that has no deliveries."""
    known = get_args(Delivery)
    if delivery not in known:
        raise HistoryError(f"there is no delivery contract {delivery!r}; there are {', '.join(known)}")
    if not isinstance(model, str) or model not in QUEUES:
        name = model if isinstance(model, str) else type(model).__name__
        raise HistoryError(f"a delivery contract is for {' and '.join(QUEUES)}, not for {name}")


def _require_transactions(model: str | Any, level: str) -> None:
    """Raise HistoryError for an unknown isolation level, and for a model that has no transactions."""
    known = get_args(Level)
    if level not in known:
        raise HistoryError(f"there is no isolation level {level!r}; there are {', '.join(known)}")
    if not isinstance(model, str) or model not in TRANSACTIONS:
        name = model if isinstance(model, str) else type(model).__name__
        raise HistoryError(f"isolation levels are for {' and '.join(TRANSACTIONS)}, not for {name}")


# --- Decides `set`, which only grows, by the chain that its reads must form.


class SetChecker:
    """Decides `set`."""

    name = "set"

    def decide(self, operations: Operations | Sequence[Operation], options: Options) -> Decision:
        """Decide by the chain that the reads must form."""
        ops = encode_model(self.name, operations, options.init)
        history = grow_set.sweep(ops)
        return linear_time_decision(
            self.name,
            ops,
            history.counts,
            method="chain of reads (set, linear time)",
            why="members are only added, so their sizes order the reads",
            engine="fallback" if core_for(options.engine) is None else "core",
            explain=lambda: Explanation(grow_set.witnesses(history)),
            order=lambda: linearizations.set_order(history),
        )


# --- Decides `append-log`: by offsets in linear time, by search where the place of an append is ambiguous.


class LogChecker:
    """Decides `append-log`."""

    name = "append-log"

    def decide(self, operations: Operations | Sequence[Operation], options: Options) -> Decision:
        """Decide by offsets; search where pending appends have the same value."""
        ops = encode_model(self.name, operations, options.init)
        core = core_for(options.engine)
        if core is None:
            history = logs.sweep(ops)
            counts = history.counts
            ambiguous = history.ambiguous
            filled = history.filled
        else:
            numbers = core.log(ops.call, ops.ret, ops.f, ops.a, ops.b)
            ambiguous = numbers is None
            counts = {} if ambiguous else nonzero_counts(logs.CLASSES, numbers[: len(logs.CLASSES)])
            filled = 0 if ambiguous else numbers[-1]
        if ambiguous:
            why = "the place of some append is ambiguous: its offset is unknown and its value not unique"
            return search_columns(self.name, ops, specifications.log, (), options.budget, options.engine, why)
        return linear_time_decision(
            self.name,
            ops,
            counts,
            method="offsets against real time (append log, linear time)",
            why="every append has an offset, or a value that no other append of unknown outcome has",
            engine="fallback" if core is None else "core",
            explain=lambda: Explanation(logs.witnesses(logs.sweep(ops))),
            order=lambda: linearizations.log_order(logs.sweep(ops)),
            metrics={"filled holes": filled},
        )
