"""Builds the linearizability result at the top of a run's HTML report: one line, and the worst anomaly."""

from dataclasses import dataclass

from checkers.counter_examples.example_picture import ExamplePicture, Row
from checkers.results.linearizability_result import YES, Linearizability, LogAnomaly


@dataclass(frozen=True, slots=True)
class LogResult:
    """The `line` with the CSS class of its colour, and the `text` and the `picture` of the worst anomaly."""

    line: str
    style: str
    text: str = ""
    picture: ExamplePicture | None = None


def log_result(result: Linearizability | None) -> LogResult | None:
    """Return what the page shows for a run's result. What is allowed or untested is neither red nor green."""
    if result is None:
        return None
    if (anomaly := result.worst) is None:
        return LogResult(result.render(), "valid" if result.reads == YES else "note")
    return LogResult(result.render(), "allowed" if result.is_allowed else "invalid", anomaly.text, _picture(anomaly))


def _picture(anomaly: LogAnomaly) -> ExamplePicture | None:
    """Lay out the operations of an anomaly, with equal distances between their calls and returns."""
    spans = [((one.begin_s, "call"), (one.end_s or one.begin_s, "return")) for one in anomaly.example]
    events = sorted({event for span in spans for event in span})
    percent = {event: round(100 * place / (len(events) - 1), 2) for place, event in enumerate(events)}
    rows = [
        Row(
            name="",
            label=operation.text,
            process=f"process {operation.process} at {operation.node}",
            lines=operation.time_text + operation.faults_text,
            outcome="ok",
            remark="",
            role="culprit" if operation.is_impossible else "cited",
            left=percent[call],
            width=round(percent[answer] - percent[call], 2),
        )
        for operation, (call, answer) in zip(anomaly.example, spans, strict=True)
    ]
    return ExamplePicture(rows, len(rows), cycle=[], cycle_length=0, key="", anomaly=anomaly.kind) if rows else None
