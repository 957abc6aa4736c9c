"""Builds the HTML report's linearizability section and counter-example for workloads such as a register or a lock.

Both show the result of the check operations-linearizable. The view has the operations of one key: that of the
counter-example, or else the one in use during the first fault.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

import msgspec

from checkers.api import Budget, History, Operation, check
from checkers.counter_examples.checked import CheckedHistory
from checkers.counter_examples.counter_example import CounterExample
from checkers.counter_examples.example_picture import ExamplePicture
from checkers.counter_examples.finding import ExplainedAnomaly
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.history.calls import CALL
from checkers.report.assets import pack_data
from checkers.report.history_page.run_queues import HEADLINES, OPERATIONS_IN_VIEWS, TRIES, QueueResult, QueueSection
from checkers.report.history_page.viewer_data import ViewerData, faults_of_run
from checkers.results.call_results import CallResult
from checkers.results.verdict import Record, Validity, Verdict, call_result_of
lazy from checkers.linearizability.formats.calls import Call
lazy from checkers.linearizability.formats.lab_calls import model_of_run, model_operations, recorded_calls

RECHECK_BUDGET: Final = Budget(wall_ms=2000)
MAX_RECHECKED_CALLS: Final = 20_000
"""A key with more operations gets no view, since it would have to be judged a second time."""

ALL_KEYS_HINT: Final = "lab check --model with --report writes a page with all keys."


def example_of_run(verdict: Verdict) -> ExamplePicture | None:
    """Return the picture of a run's linearizability counter-example; None unless the run is invalid and has one.

    The check has stored the picture. Each row gains its node, and shows its time and faults in place of line numbers
    (`lines`).
    """
    record = verdict.record(CheckCode.OPERATIONS_LINEARIZABLE)
    result = call_result_of(record)
    if record is None or result is None or not result.example or verdict.valid is not Validity.INVALID:
        return None
    picture = msgspec.convert(record.details["picture"], ExamplePicture)
    rows = [
        replace(row, process=f"{row.process} at {operation.node}", lines=operation.time_text + operation.faults_text)
        for row, operation in zip(picture.rows, result.example, strict=True)
    ]
    return replace(picture, rows=rows)


def call_section(verdict: Verdict, facts: Facts) -> QueueSection:
    """Return the report's section on linearizability, with one entry for all operations; empty if none was judged."""
    record = verdict.record(CheckCode.OPERATIONS_LINEARIZABLE)
    result = call_result_of(record)
    if record is None or result is None:
        return QueueSection([])
    entry = _summary_entry(record, result, example_of_run(verdict))
    if "method" in record.details:  # the checker records its method only if it has run
        entry = _with_interactive_view(entry, result, facts)
    return QueueSection([entry], count=1)  # the page shows all calls like a single queue


def _summary_entry(record: Record, result: CallResult, example: ExamplePicture | None) -> QueueResult:
    """Return the report's entry for the linearizability check: its verdict, and the anomaly or else the reasons. It
    reuses the entry type of a queue, with the model's name as its title."""
    validity = record.valid.word  # such as "valid" or "invalid"
    return QueueResult(
        name=result.model,
        verdict=validity,
        operations=record.counts["operations"],
        headline=result.anomaly or HEADLINES[validity],
        sentence=record.anomalies[0].text if result.anomaly else "; ".join(record.reasons),
        example=example,
        scope=ALL_KEYS_HINT,
    )


def _with_interactive_view(entry: QueueResult, result: CallResult, facts: Facts) -> QueueResult:
    """Return a report's entry with an interactive view of the calls on one key.

    The view needs the checker's state, so that key is checked for linearizability again. If this does not reproduce the
    run's verdict, the entry is returned unchanged.
    """
    calls = _calls_to_show(result, facts)
    recheck = _check_again(calls, model_of_run(facts.history, facts.model))
    if recheck is None or recheck.decision.verdict != ("invalid" if result.anomaly else "valid"):
        return entry  # as when the check runs out of time, or the user's model relates several keys
    example = _counter_example(result, entry.sentence, recheck.history.operations)  # None for a valid run
    # `tries` bounds the search for other orders.
    viewer = ViewerData(recheck, example, faults_of_run(facts), tries=TRIES)
    view_data = viewer.excerpt(OPERATIONS_IN_VIEWS).data  # limits the number of operations on the page
    return replace(entry, scope=_view_caption(view_data, calls[0].key), data=pack_data(view_data))


def _check_again(calls: Sequence[Call], model: Any) -> CheckedHistory | None:
    """Check the calls on one key for linearizability; None without a model, or if they are none or too many."""
    if model is None or not 0 < len(calls) <= MAX_RECHECKED_CALLS:
        return None
    built_in_name = model if isinstance(model, str) else None
    history = History(model_operations(calls, built_in_name).operations)
    decision = check(history, model, budget=RECHECK_BUDGET)
    return CheckedHistory(history, model, decision, options={"budget": RECHECK_BUDGET})


def _view_caption(view_data: Mapping[str, Any], key: object) -> str:
    """Return the sentences that say which operations a view has, and how to see all."""
    operation_count = len(view_data["operations"]["key"])
    of_key = "" if key is None else f" of the key {key}"
    return f"The view has {operation_count:,} operations{of_key}. {ALL_KEYS_HINT}"


def _calls_to_show(result: CallResult, facts: Facts) -> list[Call]:
    """Return all client calls on the one key that the report shows. That is the key of the linearizability
    counter-example, or without one the first key used after the first fault (`faults[0]`)."""
    events = facts.history.lab(CALL)  # the events of all calls
    if result.example:
        # One operation of the example suffices to find its key. The event with index i is on line i + 1 of the history.
        candidates = (event for event in events if event.index + 1 == result.example[-1].line)
    else:
        since = facts.faults[0].inject_end if facts.faults else 0
        candidates = (event for event in events if event.time >= since)
    event_with_key = next(candidates, None)
    return [] if event_with_key is None else recorded_calls(facts.history, [event_with_key.key])


def _counter_example(result: CallResult, sentence: str, operations: Sequence[Operation]) -> CounterExample | None:
    """Rebuild the stored counter-example, which `sentence` explains, from the `operations` with its line numbers."""
    by_line = {operation.invoked_line: operation for operation in operations}
    example = tuple(by_line[stored.line] for stored in result.example if stored.line in by_line)
    if not example:
        return None
    return CounterExample(
        example, finding=_explained_anomaly(result, sentence, by_line), anomaly=result.anomaly, key=result.key
    )


def _explained_anomaly(result: CallResult, sentence: str, by_line: Mapping[Any, Operation]) -> ExplainedAnomaly:
    """Rebuild the explanation of a stored linearizability violation. The culprit is the operation with an impossible
    result, and the others are cited as evidence. `by_line` has the operations by line of the history."""
    known = [stored for stored in result.example if stored.line in by_line]
    culprit = next((by_line[stored.line] for stored in known if stored.is_impossible), None)
    cited = tuple(by_line[stored.line] for stored in known if not stored.is_impossible)
    return ExplainedAnomaly(name=result.anomaly, sentence=sentence, culprit=culprit, cited=cited)
