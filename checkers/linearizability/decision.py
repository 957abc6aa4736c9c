"""The types of a linearizability check: its options and budget, and its result (`Decision`) with the evidence."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from math import ceil
from typing import Any, Final, Literal

from checkers.linearizability.operations import Operation, Operations
from checkers.results.verdict import Validity

NullRead = Literal["observed", "unknown"]
Delivery = Literal["exactly-once", "at-most-once", "at-least-once", "per-key"]
"""The delivery contract of a queue; see `checkers.linearizability.delivery_contracts`."""


Engine = Literal["auto", "core", "fallback"]
Level = Literal["read-committed", "snapshot-isolation", "serializable", "strict-serializable"]
"""The isolation level that transactions are checked for; see `checkers.linearizability.transactions`."""


class _Default:
    """Stands for the initial state that the model defines."""

    def __repr__(self) -> str:
        return "the model's own"


DEFAULT: Final = _Default()


@dataclass(frozen=True, slots=True)
class Budget:
    """The limits of a search, past which it answers `unknown`: time, memory and configurations. None: no limit."""

    wall_ms: int | None = 60_000
    memory_mb: int | None = 1_000
    nodes: int | None = None


DEFAULT_BUDGET: Final = Budget()


@dataclass(frozen=True, slots=True)
class Dependency:
    """Why one transaction must precede the next: `kind` is `ww`, `wr`, `rw` or `rt`, about a `key` and its `value`.

    The value is the one that the later transaction wrote, or for `wr` read; None where it is not one value.
    """

    kind: str
    key: Any = None
    value: Any = None


@dataclass(frozen=True, slots=True)
class Witness:
    """The proof of one anomaly: its class, the rows that prove it alone, and a sentence with times and lines.

    If the rows are a cycle of transactions, `cycle` has for each the dependency that leads from it to the next.
    """

    anomaly: str
    rows: tuple[int, ...]
    text: str
    cycle: tuple[Dependency, ...] = ()
    head: str = ""
    """The beginning of `text` that names the object, in a history of several."""


@dataclass(frozen=True, slots=True)
class Configuration:
    """One of the last configurations of a search, and why the next operation is illegal in it."""

    state: str
    linearized: tuple[int, ...]
    why: str


@dataclass(frozen=True, slots=True)
class Prefix:
    """The shortest prefix of the history that is already illegal.

    `event` is the time of its last event, `failing` the row that could not be linearized, and `rows` every operation
    that was called up to that event; those that had not returned by then are pending. `last_good` is the row that was
    linearized before the failing one.
    """

    event: int
    failing: int
    rows: tuple[int, ...]
    last_good: int | None
    configurations: tuple[Configuration, ...]


@dataclass(frozen=True, slots=True)
class Loss:
    """The acknowledged values of a queue that never came out, although it was emptied or later ones came out. Dequeues
    of unknown outcome may have taken some of them, so only `certain` many are proven to be lost."""

    values: tuple[Any, ...]
    certain: int
    acknowledged: int


@dataclass(frozen=True, slots=True)
class Explanation:
    """The evidence for an invalid verdict. Finding it takes extra time, so it is made when it is first asked for."""

    witnesses: tuple[Witness, ...] = ()
    prefix: Prefix | None = None
    loss: Loss | None = None


@dataclass(frozen=True, slots=True)
class InterpretationVerdict:
    """The verdict under one interpretation of an ambiguous file, with the options of `lab check` that select it."""

    options: tuple[str, ...]
    means: str
    verdict: str


@dataclass(slots=True, eq=False)
class Decision:
    """A verdict with its reasons. Witnesses, failing prefix, coverage and linearization are computed when first asked
    for.

    `method` names the algorithm that decided, and `why` says why it applies; `engine` is `core` (compiled) or
    `fallback`. `counts` holds the number of anomalies of each class (for models that are searched: of illegal
    partitions). `reasons` says why a verdict is unknown. `readings` holds the verdict under each interpretation of an
    ambiguous file where the verdicts differ. `notes` say what else a reader of the verdict has to know. `decided` is
    the value of `coverage`, or a function that computes it.
    """

    model: str
    validity: Validity
    method: str
    why: str
    engine: str
    operations: Operations
    counts: Mapping[str, int] = field(default_factory=dict)
    reasons: tuple[str, ...] = ()
    decided: float | Callable[[], float] = 1.0
    nodes: int = 0
    metrics: Mapping[str, int] = field(default_factory=dict)
    explain: Callable[[], Explanation] | None = None
    order: Callable[[], tuple[int, ...]] | None = None
    readings: tuple[InterpretationVerdict, ...] = ()
    notes: tuple[str, ...] = ()
    promise: str = "linearizable"
    """What a valid verdict says about the history: `linearizable`, or the isolation level."""
    _explanation: Explanation | None = None
    is_vacuous: bool = False
    """Whether the verdict is unknown because no operation observed the object, so that any system would pass."""
    assumed_init: Any = DEFAULT
    """The initial state under which the witnesses were found, if none was stated and the first reads show one."""

    def __bool__(self) -> bool:
        """Tell whether it is valid: `assert check(…)` must not pass for an object that is merely there."""
        return bool(self.validity)

    @property
    def valid(self) -> Validity:
        """Return the validity, which is true in a condition only if the history is valid.

        The text `verdict` is always true.
        """
        return self.validity

    @property
    def verdict(self) -> str:
        """Return `valid`, `invalid` or `unknown`."""
        return self.validity.word

    @property
    def coverage(self) -> float:
        """Return the share of operations that were decided: a search stops at the first illegal partition."""
        if callable(self.decided):
            self.decided = self.decided()
        return self.decided

    def _explained(self) -> Explanation:
        if self._explanation is None:
            self._explanation = Explanation() if self.explain is None else self.explain()
        return self._explanation

    @property
    def witness(self) -> Witness | None:
        """Return the first anomaly with the smallest set of operations that proves it; None unless invalid."""
        witnesses = self._explained().witnesses
        return witnesses[0] if witnesses else None

    @property
    def witnesses(self) -> tuple[Witness, ...]:
        """Return the first anomalies of every class (32 of each at most)."""
        return self._explained().witnesses

    @property
    def prefix(self) -> Prefix | None:
        """Return the shortest illegal prefix with the last configurations; None unless a search decided "invalid"."""
        return self._explained().prefix

    @property
    def loss(self) -> Loss | None:
        """Return the lost values of a queue; None for another model, and if no value is proven to be lost."""
        return self._explained().loss

    def linearization(self) -> tuple[int, ...] | None:
        """Return the rows in a legal order, without pending operations that need not have happened.

        None unless the history is valid. For a model with keys, the orders of all keys are merged into one legal order.
        """
        return self.order() if self.validity is Validity.VALID and self.order is not None else None


@dataclass(frozen=True, slots=True)
class Options:
    """The options of a check, as the checkers of all models get them; see `checkers.linearizability.checker.decide`."""

    init: Any
    null_read: NullRead
    budget: Budget
    delivery: Delivery
    engine: Engine
    level: Level = "strict-serializable"
    reads_alone: bool = False
    """Whether each read of a bank or a counter is judged alone, by its total or its bounds, as Jepsen does."""


def linear_time_decision(
    name: str,
    ops: Operations,
    counts: dict[str, int],
    *,
    method: str,
    why: str,
    engine: str,
    explain: Callable[[], Explanation],
    order: Callable[[], tuple[int, ...]] | None,
    metrics: dict[str, int] | None = None,
) -> Decision:
    """Return the decision of a linear-time rule, which is invalid if any anomaly was counted."""
    return Decision(
        model=name,
        validity=Validity.INVALID if counts else Validity.VALID,
        method=method,
        why=why,
        engine=engine,
        operations=ops,
        counts=counts,
        metrics=metrics or {},
        explain=explain,
        order=order,
    )


def decision_about_reads(
    name: str, ops: Operations, method: str, witnesses: Sequence[Witness], promise: str
) -> Decision:
    """Return the decision of a rule for each read alone. `witnesses` are of one class; without any, `promise` holds."""
    if not witnesses:
        why = "each read is judged alone"
        return Decision(name, Validity.VALID, method, why, "core", ops, promise=promise)
    return Decision(
        name, Validity.INVALID, method, "no order can give what a read showed", "core", ops,
        counts={witnesses[0].anomaly: len(witnesses)}, explain=lambda: Explanation(tuple(witnesses[:32])),
    )  # fmt: skip


def nonzero_counts(names: Sequence[str], numbers: Sequence[int]) -> dict[str, int]:
    """Return the counts of those anomaly classes that occur."""
    return {name: count for name, count in zip(names, numbers, strict=True) if count}


WALL_S: Final = 20.0
"""For how long a minimal history is searched by default."""


@dataclass(frozen=True, slots=True)
class Minimal:
    """A small history that is illegal by itself. `notes` tell how it differs from the recorded operations."""

    operations: tuple[Operation, ...]
    of: int
    checks: int
    notes: tuple[str, ...] = ()
    needs_file: bool = False
    """Whether the anomaly is in parts of the file that the operations lack, so that these alone are legal."""


# --- Lets the budget of a search grow with its history, since even one that never backtracks visits each operation.


OPERATIONS_PER_BUDGET: Final = 100_000


def grown_budget(budget: Budget, operations: int) -> Budget:
    """Return the limits for so many operations: `budget` once for every `OPERATIONS_PER_BUDGET`, and at least once."""
    factor = max(1.0, operations / OPERATIONS_PER_BUDGET)
    limits = (budget.wall_ms, budget.memory_mb, budget.nodes)
    return Budget(*(None if limit is None else ceil(limit * factor) for limit in limits))
