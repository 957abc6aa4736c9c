"""Three checks of operations on sets and registers: set-keeps-elements, set-elements-stay and registers-linearizable.

They pass the operations to the checkers of `lab check --model set`, `set-full` and `cas-register`.

`lab run` writes no operation on a set or a register; a history that another program wrote in the lab's format may have
some.
"""

from collections.abc import Sequence
from typing import Any, Final

from msgspec.structs import replace

from checkers import api
from checkers.checks.declaration import Checker, has_events
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.history.builder import REGISTER_READ, SET_READ
from checkers.history.rare_operations import Operation as RecordedOperation
from checkers.history.rare_operations import operations_of
from checkers.linearizability.decision import Budget, Decision, Witness, grown_budget
from checkers.linearizability.encoding import canonical
from checkers.linearizability.operations import NEVER, HistoryError, Operation, Outcome
from checkers.results.verdict import Anomaly, Findings, Record, Severity

REGISTER_OPERATIONS: Final = ("write", "cas", REGISTER_READ)
"""The names under which a history keeps operations on registers."""

CAS_MISMATCH_CODE: Final = "mismatch"
"""The error code of a `cas` that found another value than it expected. Any other failure tells nothing."""

BUDGET: Final = Budget(wall_ms=None, memory_mb=500, nodes=1_000_000)
"""For one object. Counted in configurations, so that judging again gives the same verdict on any machine."""


def check_set(facts: Facts) -> Record:
    """Check that reads of a set return only added elements, and that each node's last read has all acknowledged ones.

    The linearizability checker tests each read separately, together with the adds of the elements concerned. Without a
    successful read the check is undecided.
    """
    findings = Findings(SET_KEEPS_ELEMENTS.name, SET_KEEPS_ELEMENTS.title)
    reads = sorted(_operations_named(facts, SET_READ), key=lambda read: read.invoked)
    if not any(read.outcome == "ok" for read in reads):
        findings.doubt("no read of the set ended ok")
    return _check_against_model(findings, _histories_of_reads(reads, _adds_by_element(facts), findings), "set")


def _adds_by_element(facts: Facts) -> dict[Any, list[Operation]]:
    """Group the `add` operations by the element that they add."""
    adds: dict[Any, list[Operation]] = {}
    for add in _operations_named(facts, "add"):
        adds.setdefault(canonical(add.argument), []).append(add)
    return adds


def _histories_of_reads(
    reads: list[Operation], adds: dict[Any, list[Operation]], findings: Findings
) -> list[Operation]:
    """Return the input for the set checker: for each read, a small history of that read and the adds of its elements.

    A node's last read must be complete, so its history also gets all adds that were acknowledged before it began. If it
    lacks an element that was acknowledged after that, `findings` becomes undecided.
    """
    last_read_by_node = {read.node: read for read in reads if read.outcome == "ok"}
    operations: list[Operation] = []
    for read in reads:
        elements_to_check = {canonical(element) for element in read.result}
        if last_read_by_node.get(read.node) is read:
            absent = {element: adds[element] for element in adds if element not in elements_to_check}
            elements_to_check |= _find_lost_and_doubt_late(read, absent, findings)
        operations += _history_of_one_read(read, elements_to_check, adds)
    return operations


def _history_of_one_read(
    read: Operation, elements: set[Any], adds_by_element: dict[Any, list[Operation]]
) -> list[Operation]:
    """Return copies of a read of a set, and of the adds of the `elements` to compare it with, under a new key.

    The checker treats each key as a separate set, so this read is judged apart from all others.
    """
    key = f"line {read.invoked_line}"  # its line in the history identifies the read
    # Even a partial result shows elements that were in the set, so the read is judged as successful.
    operations = [replace(read, outcome="ok", key=key)]
    for element in elements:
        operations += [replace(add, key=key) for add in adds_by_element.get(element, ())]
    return operations


def _find_lost_and_doubt_late(last_read: Operation, absent: dict[Any, list[Operation]], findings: Findings) -> set[Any]:
    """Return the lost elements of a set: they were acknowledged before the last read began, and the read lacks them.

    `absent` has the adds of each element that the read lacks. One that was acknowledged later makes the check
    undecided.
    """
    acknowledged_at = {element: _first_acknowledged(adds) for element, adds in absent.items()}
    if unread := sum(last_read.invoked < time < NEVER for time in acknowledged_at.values()):
        findings.doubt(f"{unread} elements were acknowledged after the last read had begun, and are not in it")
    return {element for element, time in acknowledged_at.items() if time < last_read.invoked}


def _first_acknowledged(adds: Sequence[Operation]) -> int:
    """Return when an element was first acknowledged, `NEVER` if it never was."""
    return min((add.returned for add in adds if add.outcome == "ok" and add.returned is not None), default=NEVER)


def check_set_full(facts: Facts) -> Record:
    """Check that no element disappears from a set for good once it is known to be there, as Jepsen's set-full does."""
    findings = Findings(SET_ELEMENTS_STAY.name, SET_ELEMENTS_STAY.title)
    return _check_against_model(
        findings, [*_operations_named(facts, "add"), *_operations_named(facts, SET_READ)], "set-full"
    )


def check_registers(facts: Facts) -> Record:
    """Check that the reads, writes and compare-and-sets of each key are linearizable."""
    operations = [operation for name in REGISTER_OPERATIONS for operation in _operations_named(facts, name)]
    return _check_against_model(
        Findings(REGISTERS_LINEARIZABLE.name, REGISTERS_LINEARIZABLE.title), operations, "cas-register"
    )


def _operations_named(facts: Facts, name: str) -> list[Operation]:
    """Return the history's operations with this name, converted for the linearizability checker."""
    return [_to_checker_operation(facts, recorded) for recorded in operations_of(facts.history, name)]


def _to_checker_operation(facts: Facts, recorded: RecordedOperation) -> Operation:
    """Convert a recorded operation for the linearizability checker."""
    operation = _to_pending_operation(recorded)
    completion = recorded.returned
    if completion is None:
        return operation
    return replace(
        operation,
        returned=int(facts.history.events.position[completion.index]),  # decides the order; the rest is for reports
        returned_line=completion.index + 1,
        returned_time=completion.time,
    )


def _to_pending_operation(recorded: RecordedOperation) -> Operation:
    """Convert a recorded operation for the linearizability checker, leaving open when it returned."""
    outcome, result = _outcome_and_result(recorded)
    return Operation(
        f=recorded.f,
        process=recorded.process,
        invoked=recorded.begin,  # its position in the order of all events
        returned=None,
        outcome=outcome,
        argument=None if recorded.f == "read" else recorded.argument,
        result=result,
        key=recorded.field("key"),
        node=recorded.field("node"),
        invoked_line=recorded.invoked.index + 1,  # lines count from 1
        invoked_time=recorded.invoked.time,
    )


def _outcome_and_result(recorded: RecordedOperation) -> tuple[Outcome, Any]:
    """Return how an operation ended. A `cas` that found another value counts as ok, with the result False."""
    result = recorded.result if recorded.f == "read" else None
    if recorded.type == "ok":
        return "ok", result
    if recorded.type != "fail":
        return "info", result
    if recorded.f == "cas" and _error_code(recorded) == CAS_MISMATCH_CODE:
        return "ok", False
    return "fail", result


def _error_code(recorded: RecordedOperation) -> Any:
    """Return the code of an operation's error, or None. An error is a dictionary with a "code", or the code itself."""
    error = recorded.returned.error if recorded.returned is not None else None
    return error.get("code") if isinstance(error, dict) else error


def _check_against_model(findings: Findings, operations: Sequence[Operation], model: str) -> Record:
    """Run the linearizability checker with a model such as "set", add its results to `findings`, and return them.

    A malformed history, or a search that gave up, makes the check undecided (`doubt`).
    """
    try:
        decision = api.check(operations, model, budget=grown_budget(BUDGET, len(operations)))
    except HistoryError as error:
        findings.doubt(str(error))
        return findings.record()
    findings.counts["operations"] = len(decision.operations)
    findings.coverage["operations"] = decision.coverage
    findings.details.update(method=decision.method, notes=list(decision.notes))
    for reason in decision.reasons:
        findings.doubt(reason)
    for witness in decision.witnesses:
        findings.found(_witness_to_anomaly(decision, witness))
    # Only some violations come with a counter-example (witness). The others are just counted.
    for anomaly, count in decision.counts.items():
        listed = sum(witness.anomaly == anomaly for witness in decision.witnesses)
        findings.more(anomaly.replace(" ", "-"), Severity.VIOLATION, count - listed)
    return findings.record()


def _witness_to_anomaly(decision: Decision, witness: Witness) -> Anomaly:
    """Convert a counter-example of the linearizability checker to a finding, with the events of its operations."""
    operations = _recorded_operations(decision, witness)
    events = events_of_operations(operations)
    key = operations[0].key if operations else None
    kind = witness.anomaly.replace(" ", "-")
    return Anomaly(kind, Severity.VIOLATION, witness.text, scope=str(key or "*"), ops=events, core=events)


def _recorded_operations(decision: Decision, witness: Witness) -> list[Operation]:
    """Return the operations of a counter-example, skipping rows for which the checker has none."""
    operations = map(decision.operations.operation, witness.rows)
    return [operation for operation in operations if operation is not None]


def events_of_operations(operations: Sequence[Operation]) -> tuple[int, ...]:
    """Return the sorted indices of the events at which these operations began and ended."""
    lines = {operation.invoked_line for operation in operations} | {operation.returned_line for operation in operations}
    return tuple(sorted(line - 1 for line in lines if line is not None))  # lines count from 1, and events from 0


SET_KEEPS_ELEMENTS: Final = Checker(
    name=CheckCode.SET_KEEPS_ELEMENTS,
    title="a set keeps its elements",
    check=check_set,
    question="Does the last read of a set show what was added?",
    runs="if the history has `add`; the model `set` judges",
    applies=has_events("add"),
)


SET_ELEMENTS_STAY: Final = Checker(
    name=CheckCode.SET_ELEMENTS_STAY,
    title="elements of a set stay once known",
    check=check_set_full,
    question="Does an element that was seen once stay?",
    runs="if the history has `add`; the model `set-full` judges",
    applies=has_events("add"),
)


REGISTERS_LINEARIZABLE: Final = Checker(
    name=CheckCode.REGISTERS_LINEARIZABLE,
    title="registers are linearizable",
    check=check_registers,
    question="Is each register linearizable?",
    runs="if the history has registers; the model `cas-register` judges",
    applies=has_events(*REGISTER_OPERATIONS),
)
