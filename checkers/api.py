"""The stable Python interface of the linearizability checker: check a history against a model, and shrink or draw it.

A history is a file of any known format, or operations that a program made:

>>> from checkers import History, Operation, check, minimal
>>> history = History.of([
...     Operation(f="enqueue", process=0, invoked=0, returned=1, argument="a"),
...     Operation(f="enqueue", process=0, invoked=2, returned=3, argument="b"),
...     Operation(f="dequeue", process=1, invoked=4, returned=5, result="b"),
...     Operation(f="dequeue", process=1, invoked=6, returned=7, result="a"),
... ])
>>> decision = check(history, "fifo-queue")
>>> decision.verdict
'invalid'
>>> decision.witness.anomaly
'order'

Your own model is an object with the methods `init` and `step`:

>>> class Counter:
...     def init(self):
...         return 0
...     def step(self, state, op):
...         if op.f == "increment":
...             return True, state + 1
...         return op.outcome == "info" or op.result == state, state
>>> counted = [
...     Operation(f="increment", process=0, invoked=0, outcome="info"),
...     Operation(f="get", process=1, invoked=1, returned=2, result=1),
... ]
>>> check(counted, Counter()).verdict
'valid'

`minimal` makes a counter-example small, and `picture_of` draws it:

>>> [(operation.f, operation.argument or operation.result) for operation in minimal(history, "fifo-queue").operations]
[('enqueue', 'a'), ('enqueue', 'b'), ('dequeue', 'b'), ('dequeue', 'a')]
"""

import os
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from operator import attrgetter
from pathlib import Path
from typing import Any, Final

import numpy as np

from checkers.linearizability import initial_state, interpretations
from checkers.linearizability.checker import QUEUES, decide
from checkers.linearizability.decision import (
    DEFAULT,
    WALL_S,
    Budget,
    Decision,
    Delivery,
    Engine,
    InterpretationVerdict,
    Level,
    Minimal,
    NullRead,
)
from checkers.linearizability.encoding import keyed_registers
from checkers.linearizability.findings import FileAnomaly, with_findings
from checkers.linearizability.formats.ambiguities import (
    NIL_READS_NOTE,
    Ambiguity,
    AmbiguousHistory,
    Interpretation,
    judges_reads_alone,
)
from checkers.linearizability.formats.opened_file import FailedCas, Format, FormatError
from checkers.linearizability.garbage_collection import garbage_collection_paused
from checkers.linearizability.models import NAMES, Model
from checkers.linearizability.operations import HistoryError, Operation, Operations, columns, with_integer_times
from checkers.linearizability.partitions import decide_partitions, partition_by_key, with_object_count
from checkers.linearizability.refusals import mark_refused_operations
from checkers.linearizability.subhistory import hashable
from checkers.linearizability.vacuous import unknown_if_vacuous
from checkers.results.verdict import Validity
lazy from checkers.linearizability import picture
lazy from checkers.linearizability.formats.fields import Fields
lazy from checkers.linearizability.formats.lab_calls import model_by_key
lazy from checkers.linearizability.formats.read import Options, for_engine, read_operations
lazy from checkers.linearizability.minimize import minimize

BUDGET: Final = Budget()
NOTHING: Final = "no operation of a client is in it, and of nothing nothing is known"
RUN_METHOD: Final = "the checks of the run"
"""The method of a decision that rests on more than the operations, and so has no counter-example."""

type ModelLike = str | Model


@dataclass(frozen=True, slots=True, eq=False)
class History:
    """Operations of one history, in the order of their invocations.

    `format` and `events` describe the file that they were read from. A history that a program made has neither.
    """

    operations: Sequence[Operation]
    path: str = ""
    format: Format | None = None
    events: int = 0
    _columns: Operations | None = field(default=None, repr=False)
    _parts: Mapping[str, Operations] | None = field(default=None, repr=False)
    notes: Sequence[str] = ()
    """Remarks on how the file was read, such as members that were ignored and operations that were left out."""
    _open: AmbiguousHistory | None = field(default=None, repr=False)
    _reads_alone: bool = field(default=False, repr=False)
    _not_judged: str = field(default="", repr=False)

    @classmethod
    def read(
        cls,
        path: str | os.PathLike[str],
        model: ModelLike,
        *,
        format: Format | None = None,  # noqa: A002 — the word that the command line uses
        failed_cas: FailedCas | None = None,
        unknown_fields: bool = False,
        fields: Sequence[str] = (),
        keyed: bool | None = None,
        skip: Sequence[str] = (),
        assume: Mapping[str, str] | None = None,
    ) -> History:
        """Read a file. The model says which values its operations have.

        `format` is `jsonl`, `edn`, `porcupine` or `lab`; by default the first bytes decide. `failed_cas` says whether a
        cas that failed without an error shows that the value was another one. `unknown_fields` ignores members that the
        JSON-lines format does not have. `fields` maps the names of members (`time=ts,f=op`, or the path of a TOML
        file). `keyed` says whether values are `[key, value]`, `skip` names operations that change nothing, and `assume`
        resolves ambiguities of the file. Raises `FormatError` with the line, `FieldsError` and `OSError`.
        """
        if isinstance(model, str) and model not in NAMES:
            raise HistoryError(f"unknown model {model!r}; there are {', '.join(NAMES)}, or a class of your own")
        options = Options(
            format=format, failed_cas=failed_cas, unknown_fields=unknown_fields, fields=Fields.of(fields), keyed=keyed,
            skip=tuple(skip), assume=dict(assume or {}),
        )  # fmt: skip
        imported = read_operations(Path(path), model if isinstance(model, str) else None, options)
        return cls(
            imported.operations,
            imported.path,
            imported.format,
            imported.events,
            imported.columns,
            imported.parts,
            imported.notes,
            imported.open,
            judges_reads_alone(options.assume, model),
            imported.not_judged,
        )

    @classmethod
    def of(cls, operations: Iterable[Operation]) -> History:
        """Return a history of operations that a program made.

        `invoked` and `returned` are times, or any numbers that order the events.
        """
        return cls(sorted(with_integer_times(list(operations)), key=attrgetter("invoked")))

    def __len__(self) -> int:
        return len(self.operations)

    def part(self, operations: Iterable[Operation], *, from_file: bool = True) -> History:
        """Return a history of some of the operations, which is judged by the same rules.

        Unless it counts as `from_file`, its initial state is certain, as in a history that a program made.
        """
        path = self.path if from_file else ""
        return replace(History.of(operations), path=path, format=self.format, _reads_alone=self._reads_alone)

    @property
    def is_ambiguous(self) -> bool:
        """Tell whether the file can be interpreted in several ways, or its operations allow more than it does."""
        file = self._open
        return file is not None and bool(
            file.ambiguities or file.doubts or file.real_time_doubt or file.missing_operations
        )

    def for_engine(self, init: Any, *, apart: bool) -> Mapping[Hashable, Operations | Sequence[Operation]]:
        """Return the operations for the engine; if objects are judged `apart`, those of each object by its key.

        They are columns if the file was read into columns and the initial state `init` is a number or not given.
        Otherwise they are a sequence of operations.
        """
        columns_suffice = init is DEFAULT or init is None or init.__class__ is int
        if columns_suffice and self._columns is not None:
            return {None: self._columns}
        if columns_suffice and apart and self._parts is not None:
            return {key: part for key, part in self._parts.items()}  # noqa: C416 — the copy has a wider type of key
        operations = list(self.operations) if self._parts is not None else self.operations
        if apart and isinstance(operations, list) and {op.key is None for op in operations} != {True}:
            return dict(partition_by_key(operations, lambda operation: hashable(operation.key)))
        return {None: operations}

    def decide(
        self,
        judge: Callable[[History, Delivery | None, Any], Decision],
        model: ModelLike,
        delivery: Delivery | None,
        init: Any,
        budget: Budget = BUDGET,
        null_read: NullRead = "observed",
    ) -> Decision:
        """Decide the history with `judge`, under every interpretation of its file that can change the verdict."""
        file = self._open
        if file is None and (not self.path or self.format == "lab"):  # the initial state is certain
            return judge(self, delivery, init)
        defaults = self._default_interpretation(delivery)

        def decide_interpretation(interpretation: Interpretation) -> Decision:
            complete = {**defaults, **interpretation}
            is_default = file is None or complete == self._default_interpretation(None)
            history = self if is_default else self._interpreted(complete, model)
            contract = interpretation.get("delivery", delivery)
            decision = judge(history, contract, init)
            if decision.validity is Validity.INVALID and init is DEFAULT and model in initial_state.MODELS:
                assert isinstance(model, str)

                def decide_from(state: Any, operations: Sequence[Operation] | None) -> Decision:
                    part = history if operations is None else History(operations, self.path)
                    judged = judge(part, contract, state)
                    if operations is None:  # the user is told this verdict
                        judged = unknown_if_vacuous(judged, history.operations, model, null_read)
                    return judged if file is None else _with_doubts(judged, file)

                decision = initial_state.with_possible_initial_state(
                    decision, history.operations, model, decide_from, budget
                )
            decision = decision if file is None else _with_doubts(with_findings(decision, file.findings), file)
            return unknown_if_vacuous(decision, history.operations, model, null_read)

        decision = interpretations.decide_interpretations(self._ambiguities(delivery), decide_interpretation)
        decision = (
            decision if file is None else interpretations.with_missing_operations(decision, file.missing_operations)
        )
        return interpretations.without_failed_operations(decision, self.operations) if defaults else decision

    @property
    def findings(self) -> Sequence[FileAnomaly]:
        """Return the anomalies that the file itself reports besides the operations, as some test harnesses do."""
        return () if self._open is None else self._open.findings

    def _ambiguities(self, delivery: Delivery | None) -> list[Ambiguity]:
        """Return the ambiguities of the file that `delivery` does not resolve.

        The contract `per-key` resolves whether values are `[key, value]`: they are not split then.
        """
        resolved = {None: "", "per-key": "keyed"}.get(delivery, "delivery")
        if self._open is None:
            return []
        return [ambiguity for ambiguity in self._open.ambiguities if ambiguity.name != resolved]

    def _default_interpretation(self, delivery: Delivery | None) -> dict[str, Any]:
        defaults = {ambiguity.name: ambiguity.usual_value for ambiguity in self._ambiguities(delivery)}
        return {**defaults, "keyed": False} if delivery == "per-key" and self._open is not None else defaults

    def _interpreted(self, interpretation: Interpretation, model: ModelLike | None = None) -> History:
        """Return the history under an interpretation; with a model, in columns where that is faster."""
        assert self._open is not None
        name = model if isinstance(model, str) else None
        operations, encoded, parts = for_engine(self._open.operations(interpretation), name)
        reads_alone = self._reads_alone or judges_reads_alone(interpretation, model)
        return History(operations, self.path, _columns=encoded, _parts=parts, _reads_alone=reads_alone)

    def most_permissive(self, delivery: Delivery | None) -> tuple[History, Delivery | None]:
        """Return the history and the delivery contract under the interpretation that allows most.

        A history that is invalid under this interpretation is invalid under all.
        """
        ambiguities = self._ambiguities(delivery)
        if not ambiguities:
            return History(self.operations, self.path, self.format), delivery
        permissive = {
            ambiguity.name: ambiguity.loose.value if ambiguity.ordered else ambiguity.usual_value
            for ambiguity in ambiguities
        }
        interpretation = {**self._default_interpretation(delivery), **permissive}
        return self._interpreted(interpretation), permissive.get("delivery", delivery)


def _with_doubts(decision: Decision, file: AmbiguousHistory) -> Decision:
    """Return an unknown decision in place of a valid one, if the operations allow more than their file does."""
    if decision.validity is not Validity.VALID:
        return decision
    if file.doubts:
        return interpretations.unknown_decision(decision, file.doubts, ())
    if file.real_time_doubt and decision.promise == "strict-serializable":
        reading = InterpretationVerdict(("--level serializable",), "real time does not count", decision.verdict)
        return interpretations.unknown_decision(decision, (file.real_time_doubt,), (reading,))
    return decision


def judged_as(history: History, model: ModelLike) -> ModelLike:
    """Return the model that decides a history: transactions on a key-value store are those of `multi-register`.

    In a run of the lab, a user's model judges each key separately.
    """
    if history.format == "lab":
        model = model_by_key(model)
    return "multi-register" if model == "kv" and len(history) and history.operations[0].f == "txn" else model


def _keyed_registers(history: History) -> Operations | None:
    """Return the columns of a history of several registers that is not in columns yet; None for any other history."""
    operations = history.operations
    if not isinstance(operations, list) or not operations or operations[0].key is None:
        return None
    registers = keyed_registers(operations)
    return registers if registers is not None and len(registers.keys or ()) > 1 else None


type HistoryLike = History | str | os.PathLike[str] | Iterable[Operation]


def loaded_history(history: HistoryLike, model: ModelLike, init: Any = DEFAULT) -> History:
    """Return a history as it is, read from its file, or made of its operations; refused changes count as failed."""
    if isinstance(history, str | os.PathLike):
        return History.read(history, model)
    loaded = history if isinstance(history, History) else History.of(history)
    if loaded.path or not isinstance(model, str):  # the reader of a file has found its refusals
        return loaded
    operations = mark_refused_operations(loaded.operations, model, init)
    return loaded if operations is loaded.operations else replace(loaded, operations=operations)


def check(
    history: HistoryLike,
    model: ModelLike,
    *,
    init: Any = DEFAULT,
    null_read: NullRead = "observed",
    budget: Budget = BUDGET,
    delivery: Delivery | None = None,
    engine: Engine = "auto",
    level: Level | None = None,
) -> Decision:
    """Decide a history by its operations alone. `checkers.check` builds on this, and describes the arguments."""
    model = model() if isinstance(model, type) else model
    loaded = loaded_history(history, model, init)
    model = judged_as(loaded, model)
    if not len(loaded):
        no_operations = columns([], [], [], [])
        name = model if isinstance(model, str) else type(model).__name__
        return Decision(
            model=name, validity=Validity.UNKNOWN, method="none", why="there is nothing to decide", engine="none",
            operations=no_operations, reasons=(loaded._not_judged or NOTHING,), decided=0.0,
        )  # fmt: skip

    def judge(interpreted: History, contract: Delivery | None, state: Any) -> Decision:
        if state.__class__ is dict and model in initial_state.BY_KEY:
            assert isinstance(model, str)
            state = initial_state.with_history_keys(state, interpreted.operations, model)
        states: dict[Hashable, Any] = {}

        def decide_object(key: Hashable, operations: Operations | Sequence[Operation]) -> Decision:
            return decide(
                model, operations, init=states.get(key, state), null_read=null_read, budget=budget, engine=engine,
                delivery=contract or "exactly-once", level=level, reads_alone=interpreted._reads_alone,
            )  # fmt: skip

        # Registers are decided all at once, which is faster; only what is wrong with some is told key by key.
        if model in ("register", "cas-register") and state.__class__ is not dict:
            registers = _keyed_registers(interpreted)
            if registers is not None and (together := decide_object(None, registers)):
                return replace(together, why=with_object_count(together.why, len(registers.keys or ())))
        parts = interpreted.for_engine(state, apart=isinstance(model, str))
        states = initial_state.initial_states_by_object(state, parts) if len(parts) > 1 else {}
        if len(parts) == 1:
            return decide_object(*next(iter(parts.items())))
        return decide_partitions(parts, decide_object)

    with (
        garbage_collection_paused() if isinstance(model, str) else nullcontext()
    ):  # a user's model may make reference cycles
        decision = loaded.decide(judge, model, delivery, init, budget, null_read)
        if decision.validity is Validity.INVALID and null_read == "observed" and _has_nil_read(loaded, model):
            lenient = check(loaded, model, init=init, null_read="unknown", budget=budget, engine=engine)
            if lenient or lenient.is_vacuous:
                return replace(decision, notes=(*decision.notes, NIL_READS_NOTE))
        return unknown_if_vacuous(decision, loaded.operations, model, null_read)


def _has_nil_read(history: History, model: ModelLike) -> bool:
    """Tell whether a whole file in one of Jepsen's formats has a read of a register that Knossos would ignore."""
    if history.format not in ("edn", "porcupine") or not history.events or model not in ("register", "cas-register"):
        return False
    return any(op.f == "read" and op.outcome == "ok" and op.result is None for op in history.operations)


def witness_operations(decision: Decision) -> list[Operation]:
    """Return the operations that prove an invalid verdict, in the order of their invocations."""
    witness = decision.witness
    rows: Iterable[int] = () if witness is None else witness.rows
    if not rows and decision.prefix is not None:
        rows = (decision.prefix.failing,)
    operations = {row: decision.operations.operation(int(row)) for row in rows}
    return sorted(
        (operation for operation in operations.values() if operation is not None),
        key=lambda operation: operation.invoked,
    )


def minimal(
    history: HistoryLike,
    model: ModelLike,
    *,
    decision: Decision | None = None,
    init: Any = DEFAULT,
    null_read: NullRead = "observed",
    budget: Budget = BUDGET,
    delivery: Delivery | None = None,
    engine: Engine = "auto",
    level: Level | None = None,
    wall_s: float = WALL_S,
) -> Minimal:
    """Return a small part of an invalid history that is invalid by itself, searched for at most `wall_s` seconds.

    It shows the same kind of anomaly as the first witness of the complete history. `decision` is the result of `check`
    with the same arguments; without it the history is judged first. Raises ValueError if the history is not invalid.
    """
    model = model() if isinstance(model, type) else model
    complete = loaded_history(history, model, init)
    model = judged_as(complete, model)

    def judge(part: History, contract: Delivery | None) -> Decision:
        return check(
            part, model, init=init, null_read=null_read, budget=budget, delivery=contract, engine=engine, level=level
        )

    decision = judge(complete, delivery) if decision is None else decision
    if decision.validity is not Validity.INVALID:
        raise ValueError(f"only an invalid history has a counter-example; this one is {decision.verdict}")
    if decision.method == RUN_METHOD:
        raise ValueError("the operations alone have no counter-example; see the report of the run")
    witness = decision.witness
    anomaly = None if witness is None or not decision.counts.get(witness.anomaly) else witness.anomaly
    if model == "kv" and decision.assumed_init is not DEFAULT:
        anomaly = None  # a part that needs no initial values is decided by another method, which has other classes

    permissive, contract = complete.most_permissive(delivery)

    if named := _named_by_witness(decision, model):
        named &= _answers(permissive.operations)

    def is_invalid(operations: list[Operation]) -> bool:
        """Tell whether these operations alone show the same kind of anomaly, with the answers that a report names."""
        if named and not named <= _answers(operations):
            return False
        part_decision = judge(replace(History.of(operations), path=permissive.path, format=permissive.format), contract)
        has_anomaly = anomaly is None or part_decision.counts.get(anomaly, 0) > 0
        return part_decision.validity is Validity.INVALID and has_anomaly

    if complete.findings and not is_invalid(list(permissive.operations)):
        note = f"the file itself reports {anomaly}: these are the operations that prove it"
        return Minimal(tuple(witness_operations(decision)), len(permissive), 1, (note,), needs_file=True)
    prefix = decision.prefix
    pure: Callable[[Operation], bool] | None = getattr(model, "pure", None)
    partition: Callable[[Operation], Hashable] | None = getattr(model, "partition", None)
    return minimize(
        model if isinstance(model, str) else None,
        permissive.operations,
        is_invalid,
        proof=witness_operations(decision),
        last_event=None if prefix is None else int(np.int64(prefix.event)),
        pure=pure,
        partition=partition,
        wall_s=wall_s,
    )


def _named_by_witness(decision: Decision, model: ModelLike) -> set[Hashable]:
    """Return the answers that a report about a queue, a log or a set names. It explains the checker's own witness."""
    witness = decision.witness
    if witness is None or decision.prefix is not None or model not in (*QUEUES, "append-log", "set"):
        return set()
    rows = witness.rows[-1:] if witness.anomaly == "hole" else witness.rows  # the other appends are only counted
    return _answers(filter(None, map(decision.operations.operation, rows)))


def _answers(operations: Iterable[Operation]) -> set[Hashable]:
    """Return what identifies each answered operation, also after its offset or its members were changed."""
    return {(op.process, op.invoked, op.returned, op.f) for op in operations if op.outcome == "ok"}


def picture_of(operations: Iterable[Operation], title: str, *, proof: Iterable[Operation] = ()) -> str:
    """Return operations as an SVG time diagram, those of `proof` in red. Everything from a history is escaped."""
    return picture.svg(picture.diagram(list(operations), list(proof)), title)


__all__ = [
    "Budget", "Decision", "FormatError", "History", "HistoryError", "HistoryLike", "Minimal", "Model", "ModelLike",
    "Operation", "check", "minimal", "picture_of", "witness_operations",
]  # fmt: skip
