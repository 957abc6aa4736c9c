"""Reads the columns that release 0.3.0 stored, which have their results only in words."""

from typing import Any, Final

from lab.assessment.conclusions.table import Result

_BEGINNINGS: Final = {
    "✗ loses": Result.LOSS,
    "✗ does not recover": Result.NO_RECOVERY,
    "✗ fails a check": Result.FAILED_CHECK,
    "✗ stands still": Result.LONG_DOWNTIME,
    "– not tried": Result.NOT_TRIED,
    "– does not apply": Result.NOT_APPLICABLE,
    "? no loss": Result.ENDLESS_DOWNTIME,
    "~": Result.UNPROMISED,
    "✓": Result.PROMISED,
}


def add_typed_values(column: dict[str, Any]) -> None:
    """Complete the JSON of such a column in place."""
    for cell in (*column["as_shipped"].values(), *column["with_advice"].values()):
        kinds = (kind for beginning, kind in _BEGINNINGS.items() if cell["result"].startswith(beginning))
        cell["kind"] = next(kinds, Result.UNDECIDED).value
    column["newly_failing"] = [
        event for event, text in column["worse"].items() if text.startswith("With the advice a check fails")
    ]
