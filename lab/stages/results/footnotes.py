"""What every summary of several runs prints below its results: why runs were not valid, and what limits them."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from checkers.document.blocks import Items, Link
from checkers.results.result_warnings import LABELS_NAMED, SharedWarning, shared_warnings
from checkers.text.escaping import visible_line
from lab.stages.results.outcome import Outcome


@dataclass(frozen=True, slots=True)
class Footnotes:
    """`causes` has a line for each run that is not valid, and `remarks` each warning of the runs once."""

    causes: tuple[str, ...] = ()
    remarks: tuple[SharedWarning, ...] = ()

    def lines(self, most_named: int | None = LABELS_NAMED) -> list[str]:
        """Return them as lines of plain text. `most_named` is as for `SharedWarning.render`."""
        return [
            visible_line(text) for text in (*self.causes, *(warning.render(most_named) for warning in self.remarks))
        ]

    def block(self) -> Items:
        """Return them for a document, as a list that names every label."""
        return Items([*self.causes, *(warning.render(None) for warning in self.remarks)])

    def to_json(self) -> dict[str, Any]:
        """Return the keys that they add to the JSON of a summary."""
        return {"not_valid": list(self.causes), "typed_remarks": [warning.to_json() for warning in self.remarks]}


def footnotes_of(runs: Iterable[tuple[str, Outcome]]) -> Footnotes:
    """Return the footnotes of those runs that have a verdict. Each run comes with its label in the summary."""
    judged = [(label, outcome) for label, outcome in runs if outcome.ran]
    causes = (f"{_run_name(label, run)}: {run.verdict}: {run.cause}" for label, run in judged if run.cause)
    return Footnotes(tuple(dict.fromkeys(causes)), shared_warnings((label, run.remarks) for label, run in judged))


def cause_items(outcome: Outcome, report: str | None) -> Items:
    """Return the cause of a run, its advice, and a link to the report at this relative path, for a CI job's summary."""
    advice = (f"To do: {text}" for text in (*outcome.edits, *outcome.advice))
    return Items([*outcome.why, *advice, Link("The report of this run", report) if report else ""])


def _run_name(label: str, outcome: Outcome) -> str:
    return label if outcome.seed is None else f"{label}, seed {outcome.seed}"
