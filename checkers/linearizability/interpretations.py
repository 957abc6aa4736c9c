"""Decides an ambiguous history file under every interpretation that can change the verdict.

Where all interpretations agree, theirs is the verdict. Where they do not, it is unknown, and the decision names the
option that selects each interpretation.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import product

from checkers.linearizability.decision import Decision, InterpretationVerdict
from checkers.linearizability.formats.ambiguities import Ambiguity, Interpretation, MissingOperation, Resolution
from checkers.linearizability.formats.opened_file import FormatError
from checkers.linearizability.operations import Operation
from checkers.results.verdict import Validity

DecideInterpretation = Callable[[Interpretation], Decision]


def decide_interpretations(ambiguities: Sequence[Ambiguity], judge: DecideInterpretation) -> Decision:
    """Decide a history whose file has ambiguities. Raises `FormatError` where no interpretation fits its values."""
    unordered = [ambiguity for ambiguity in ambiguities if not ambiguity.ordered]
    ordered = [ambiguity for ambiguity in ambiguities if ambiguity.ordered]
    decided: list[tuple[tuple[Resolution, ...], Decision]] = []
    impossible: FormatError | None = None
    for chosen in product(*((ambiguity.strict, ambiguity.loose, *ambiguity.more) for ambiguity in unordered)):
        interpretation = {ambiguity.name: answer.value for ambiguity, answer in zip(unordered, chosen, strict=True)}
        try:
            decided.append((chosen, _decide_ordered(ordered, interpretation, judge)))
        except FormatError as error:
            impossible = impossible or error
    if not decided:
        assert impossible is not None
        raise impossible
    decisions = [decision for _, decision in decided]
    if len({decision.validity for decision in decisions}) == 1:
        return decisions[0]
    readings = [
        replace(reading, options=(*(answer.option for answer in chosen), *reading.options))
        for chosen, decision in decided
        for reading in decision.readings
        or (InterpretationVerdict((), "; ".join(answer.means for answer in chosen), decision.verdict),)
    ]
    return unknown_decision(decisions[0], tuple(ambiguity.description for ambiguity in unordered), readings)


def _decide_ordered(
    ambiguities: Sequence[Ambiguity], interpretation: Interpretation, judge: DecideInterpretation
) -> Decision:
    """Decide a history with ambiguities whose strict answers allow the fewest histories.

    What is valid under all strict answers is valid under the others, and what is invalid under all loose ones is
    invalid.
    """

    def under(loose: Sequence[Ambiguity]) -> Decision:
        return judge(
            {
                **interpretation,
                **{
                    ambiguity.name: (ambiguity.loose if ambiguity in loose else ambiguity.strict).value
                    for ambiguity in ambiguities
                },
            }
        )

    strict = under(())
    if strict.validity is not Validity.INVALID or not ambiguities:
        return strict
    loosest = under(ambiguities)
    if loosest.validity is Validity.INVALID:
        return loosest
    decisive = [
        ambiguity
        for ambiguity in ambiguities
        if len(ambiguities) == 1 or under([ambiguity]).validity is not Validity.INVALID
    ]
    if decisive:
        readings = [
            InterpretationVerdict((ambiguity.loose.option,), ambiguity.loose.means, loosest.verdict)
            for ambiguity in decisive
        ]
    else:
        decisive = list(ambiguities)
        options, means = (
            tuple(getattr(ambiguity.loose, name) for ambiguity in ambiguities) for name in ("option", "means")
        )
        readings = [InterpretationVerdict(options, "; ".join(means), loosest.verdict)]
    strict_reading = InterpretationVerdict(
        tuple(ambiguity.strict.option for ambiguity in decisive),
        "; ".join(ambiguity.strict.means for ambiguity in decisive),
        strict.verdict,
    )
    return unknown_decision(strict, tuple(ambiguity.description for ambiguity in decisive), [strict_reading, *readings])


def without_failed_operations(decision: Decision, operations: Sequence[Operation]) -> Decision:
    """Return a valid decision whose legal order leaves out what the usual interpretation takes as failed."""
    order = decision.order
    if order is None or decision.validity is not Validity.VALID:
        return decision

    def without_failed() -> tuple[int, ...]:
        failed = {op.invoked for op in operations if op.outcome == "fail"}
        operations_of_rows = {row: decision.operations.operation(row) for row in order()}
        return tuple(row for row, op in operations_of_rows.items() if op is None or op.invoked not in failed)

    return replace(decision, order=without_failed)


def with_missing_operations(decision: Decision, missing_operations: Sequence[MissingOperation]) -> Decision:
    """Return an unknown decision if something was left out of the history, which may make it valid or invalid."""
    if not missing_operations:
        return decision
    ignored = [
        missing_operation.ignored for missing_operation in missing_operations if missing_operation.ignored is not None
    ]
    readings = []
    if len(ignored) == len(missing_operations):
        options = tuple(answer.option for answer in ignored)
        means = "; ".join(answer.means for answer in ignored)
        readings = [InterpretationVerdict(options, means, decision.verdict)]
    reasons = [*(missing_operation.description for missing_operation in missing_operations), *decision.reasons]
    return unknown_decision(decision, reasons, readings)


def unknown_decision(like: Decision, asks: Sequence[str], readings: Sequence[InterpretationVerdict]) -> Decision:
    """Return an unknown decision for an ambiguous file: `asks` are the ambiguities, `readings` the verdicts."""
    return replace(
        like, validity=Validity.UNKNOWN, counts={}, reasons=tuple(asks), readings=tuple(readings), explain=None,
        order=None, _explanation=None, is_vacuous=False,
    )  # fmt: skip
