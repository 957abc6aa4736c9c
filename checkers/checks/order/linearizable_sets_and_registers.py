"""C2, C3 and C13: are the operations on sets and registers linearizable? They are given to the judges of `lab check
--model set`, `set-full` and `cas-register`.

`lab run` writes no operation on a set or a register; a history that another program wrote in the lab's format may have
some.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from msgspec.structs import replace

from checkers import api
from checkers.check_names import CheckCode
from checkers.checks.declaration import Checker, has_events
from checkers.facts.facts import Facts
from checkers.history.builder import REGISTER_READ, SET_READ
from checkers.history.rare_operations import operations_of
from checkers.linearizability.decision import Budget
from checkers.linearizability.encoding import canonical
from checkers.linearizability.operations import NEVER, HistoryError, Operation, Outcome
from checkers.verdict import Anomaly, Findings, Record, Severity

REGISTER_OPERATIONS: Final = ("write", "cas", REGISTER_READ)
"""The names under which a history keeps operations on registers."""

MISMATCH: Final = "mismatch"
"""The error code of a `cas` that found another value than it expected. Any other failure tells nothing."""

BUDGET: Final = Budget(wall_ms=None, memory_mb=500, nodes=1_000_000)
"""For one object. Counted in configurations, so that judging again gives the same verdict on any machine."""


def check_set(facts: Facts) -> Record:
    """Run C2, set-keeps-elements: the last read of each replica has all elements that had been added, and no read has
    others.

    Elements that earlier reads lack are judged by C3. Each read is judged alone, together with the `add` operations
    that explain its elements.
    """
    findings = Findings(SET_KEEPS_ELEMENTS.name, SET_KEEPS_ELEMENTS.title)
    adds: dict[Any, list[Operation]] = {}
    for add in _operations(facts, "add"):
        adds.setdefault(canonical(add.argument), []).append(add)
    reads = sorted(_operations(facts, SET_READ), key=lambda read: read.invoked)
    last = {read.node: read for read in reads if read.outcome == "ok"}
    if not last:
        findings.doubt("no read of the set ended ok")
    judged: list[Operation] = []
    for read in reads:
        elements = {canonical(element) for element in read.result}
        if last.get(read.node) is read:
            known = {
                element: _known(adds_of_element) for element, adds_of_element in adds.items() if element not in elements
            }
            elements |= {element for element, at in known.items() if at < read.invoked}
            if unread := sum(read.invoked < at < NEVER for at in known.values()):
                findings.doubt(f"{unread} elements were acknowledged after the last read had begun, and are not in it")
        adds_of_read = (add for element in elements for add in adds.get(element, ()))
        judged += [
            replace(operation, key=f"line {read.invoked_line}")
            for operation in (replace(read, outcome="ok"), *adds_of_read)
        ]
    return _judge(findings, judged, "set")


def _known(adds: Sequence[Operation]) -> int:
    """Return when an element was first acknowledged, `NEVER` if it never was."""
    return min((add.returned for add in adds if add.outcome == "ok" and add.returned is not None), default=NEVER)


def check_set_full(facts: Facts) -> Record:
    """Run C3, set-elements-stay: once an element is known to be in the set, all reads from some read on have it."""
    findings = Findings(SET_ELEMENTS_STAY.name, SET_ELEMENTS_STAY.title)
    return _judge(findings, [*_operations(facts, "add"), *_operations(facts, SET_READ)], "set-full")


def check_registers(facts: Facts) -> Record:
    """Run C13, registers-linearizable: the register of each key is linearizable."""
    operations = [operation for name in REGISTER_OPERATIONS for operation in _operations(facts, name)]
    return _judge(Findings(REGISTERS_LINEARIZABLE.name, REGISTERS_LINEARIZABLE.title), operations, "cas-register")


def _operations(facts: Facts, name: str) -> list[Operation]:
    """Return the operations that a history keeps under a name, in the form that the judges take; lines count from 1."""
    position = facts.history.events.position
    operations: list[Operation] = []
    for recorded in operations_of(facts.history, name):
        invoked = recorded.invoked
        returned = recorded.returned
        error = returned.error if returned is not None else None
        code = error.get("code") if isinstance(error, dict) else error
        mismatch = recorded.f == "cas" and recorded.type == "fail" and code == MISMATCH
        outcome: Outcome = "ok" if mismatch or recorded.type == "ok" else "fail" if recorded.type == "fail" else "info"
        operations.append(
            Operation(
                f=recorded.f,
                process=recorded.process,
                invoked=recorded.begin,
                returned=None if returned is None else int(position[returned.index]),
                outcome=outcome,
                argument=None if recorded.f == "read" else recorded.argument,
                result=recorded.result if recorded.f == "read" else False if mismatch else None,
                key=recorded.field("key"),
                node=recorded.field("node"),
                invoked_line=invoked.index + 1,
                returned_line=None if returned is None else returned.index + 1,
                invoked_time=invoked.time,
                returned_time=None if returned is None else returned.time,
            )
        )
    return operations


def _judge(findings: Findings, operations: Sequence[Operation], model: str) -> Record:
    """Judge operations by a model and return the record of the check."""
    try:
        decision = api.check(operations, model, budget=BUDGET)
    except HistoryError as error:
        findings.doubt(str(error))
        return findings.record()
    findings.counts["operations"] = len(decision.operations)
    findings.coverage["operations"] = decision.coverage
    findings.details.update(method=decision.method, notes=list(decision.notes))
    for reason in decision.reasons:
        findings.doubt(reason)
    for witness in decision.witnesses:
        proof = [operation for row in witness.rows if (operation := decision.operations.operation(row)) is not None]
        lines = {
            line
            for operation in proof
            for line in (operation.invoked_line, operation.returned_line)
            if line is not None
        }
        events = tuple(sorted(line - 1 for line in lines))
        scope = str(proof[0].key or "*") if proof else "*"
        kind = witness.anomaly.replace(" ", "-")
        findings.found(Anomaly(kind, Severity.VIOLATION, witness.text, scope, ops=events, core=events))
    for anomaly, count in decision.counts.items():
        listed = sum(witness.anomaly == anomaly for witness in decision.witnesses)
        findings.more(anomaly.replace(" ", "-"), Severity.VIOLATION, count - listed)
    return findings.record()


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
