"""The counter-example and the section on linearizability for the page of a run without messages.

Both show the result of the check operations-linearizable. The view has the operations of one key: that of the
counter-example, or else the one in use during the first fault.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

import msgspec

from checkers.api import Budget, History, Operation, check
from checkers.call_results import CallResult
from checkers.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.history.calls import CALL
from checkers.linearizability.formats.calls import Call
from checkers.linearizability.formats.lab_calls import model_of_run, model_operations, recorded_calls
from checkers.report.assets import pack_data
from checkers.report.history_page.checked import CheckedHistory
from checkers.report.history_page.counter_example import CounterExample
from checkers.report.history_page.example_picture import ExamplePicture
from checkers.report.history_page.faults import faults_of_run
from checkers.report.history_page.finding import ExplainedAnomaly
from checkers.report.history_page.run_queues import HEADLINES, OPERATIONS_IN_VIEWS, TRIES, QueueResult, QueueSection
from checkers.report.history_page.viewer_data import ViewerData
from checkers.verdict import Validity, Verdict, call_result_of

BUDGET: Final = Budget(wall_ms=2000)
KEY_OPERATIONS_MAX: Final = 20_000
"""A key with more operations gets no view, since it would have to be judged a second time."""

WHOLE_VIEW: Final = "lab check --model with --report writes a page with all keys."


def example_of_run(verdict: Verdict) -> ExamplePicture | None:
    """Return the picture of a run's counter-example, with the node, the time and the faults of each operation."""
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
    validity = record.valid.word
    entry = QueueResult(
        name=result.model,
        verdict=validity,
        operations=record.counts["operations"],
        headline=result.anomaly or HEADLINES[validity],
        sentence=record.anomalies[0].text if result.anomaly else "; ".join(record.reasons),
        example=example_of_run(verdict),
        scope=WHOLE_VIEW,
    )
    has_model_judged = "method" in record.details
    return QueueSection([_with_view(entry, result, facts) if has_model_judged else entry], 1)


def _with_view(entry: QueueResult, result: CallResult, facts: Facts) -> QueueResult:
    """Return a report's entry with the data for the interactive view of one key, whose calls are checked again for it.

    The entry is unchanged if the key has too many calls, or if that check does not reach the run's result.
    """
    model = model_of_run(facts.history, facts.model)
    calls = _calls_to_show(result, facts)
    if model is None or not 0 < len(calls) <= KEY_OPERATIONS_MAX:
        return entry
    built_in_model = model if isinstance(model, str) else None
    history = History(model_operations(calls, built_in_model).operations)
    checked = CheckedHistory(history, model, check(history, model, budget=BUDGET), {"budget": BUDGET})
    if checked.decision.verdict != ("invalid" if result.anomaly else "valid"):
        return entry  # the time did not suffice, or the user's model relates several keys
    example = _counter_example(result, entry.sentence, history.operations)
    excerpt = ViewerData(checked, example, faults_of_run(facts), tries=TRIES).excerpt(OPERATIONS_IN_VIEWS)
    operation_count = len(excerpt.data["operations"]["key"])
    of_key = "" if calls[0].key is None else f" of the key {calls[0].key}"
    scope = f"The view has {operation_count:,} operations{of_key}. {WHOLE_VIEW}"
    return replace(entry, scope=scope, data=pack_data(excerpt.data))


def _calls_to_show(result: CallResult, facts: Facts) -> list[Call]:
    """Return all calls on one key: that of the counter-example, or else the first one used after the first fault."""
    events = facts.history.lab(CALL)
    if result.example:
        candidates = (event for event in events if event.index + 1 == result.example[-1].line)
    else:
        since = facts.windows[0].inject_end if facts.windows else 0
        candidates = (event for event in events if event.time >= since)
    chosen = next(candidates, None)
    return [] if chosen is None else recorded_calls(facts.history, [chosen.key])


def _counter_example(result: CallResult, sentence: str, operations: Sequence[Operation]) -> CounterExample | None:
    """Rebuild the stored counter-example from `operations`, matched by line number; None if they have no part of it."""
    by_line = {operation.invoked_line: operation for operation in operations}
    stored = [one for one in result.example if one.line in by_line]
    if not stored:
        return None
    culprit = next((by_line[one.line] for one in stored if one.is_impossible), None)
    cited = tuple(by_line[one.line] for one in stored if not one.is_impossible)
    finding = ExplainedAnomaly(result.anomaly, sentence, culprit, cited)
    return CounterExample(tuple(by_line[one.line] for one in stored), finding, result.anomaly, result.key)
