"""The table of runs that suites, drills and the partition matrix show, as values and as a document."""

import os
import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from checkers.document import blocks
from checkers.document.blocks import (
    Block,
    Code,
    Command,
    Lines,
    Link,
    Paragraph,
    Section,
    Span,
    Text,
    Title,
    verdict_tone,
)
from checkers.safe_files import replace_file
from checkers.text.escaping import clipped, visible_line
from lab.batch.suite_cells import INVALID, VALID, Cell, CellRun, state, worst_run
from lab.errors import ExitCode, deferred_write_error
from lab.plan.small_tables import LOST, expectation_text
from lab.stages.results.expectation import State, exit_code_of
from lab.stages.results.footnotes import Footnotes, footnotes_of
from lab.stages.results.formatting import cell as render_figure
from lab.stages.results.formatting import count, recovery
from lab.stages.results.html_pages import document_page
from lab.stages.results.index_page import write_index
from lab.stages.results.outcome import Outcome, down_part

MARKS: Final = {State.EXPECTED: "✓", State.OTHERWISE: "✗", State.OPEN: "?", State.REFUSED: "?", State.NOT_TRIED: "–"}
NOT_YET: Final = "not run yet"


@dataclass(frozen=True, slots=True)
class TableCell:
    """A cell with its `runs` in the order of their seeds, their result, and the command that repeats the worst."""

    cell: Cell
    runs: Sequence[CellRun]
    text: str
    command: str

    @property
    def state(self) -> State:
        """The result of all its runs."""
        return state(self.cell, self.runs)

    @property
    def worst(self) -> CellRun | None:
        """The run that it shows."""
        return worst_run(self.runs) if self.runs else None

    @property
    def outcome(self) -> Outcome:
        """That of the run that it shows; one without a verdict if it has no run."""
        return self.worst.outcome if self.worst else Outcome()

    def content(self, folder: Path | None) -> Lines:
        """Return its result in the colour of the verdict, so that an expected loss is red, too. For a document in a
        `folder`, the result links to its report, and says whether the run was linearizable."""
        outcome = self.outcome
        is_odd = self.state not in (State.EXPECTED, State.DECIDED)
        mark = f"{MARKS[self.state]} " if is_odd else ""
        result = Span(self.text, verdict_tone(outcome.verdict))
        if folder is None:
            return Lines([(mark, result)])
        report = outcome.report if outcome.report and Path(outcome.report).exists() else ""
        warnings = [outcome.linearizable.render()] if outcome.linearizable else []
        if is_odd and self.cell.expected:
            warnings.append(f"{self.state.value} (expected: {expectation_text(self.cell.expected)})")
        link = Link(result, report and os.path.relpath(report, folder))
        return Lines([(mark, link), *(Span(warning, is_minor=True) for warning in warnings)])


@dataclass(frozen=True, slots=True)
class Table:
    """The results of a suite, with a row for each scenario and a column for each configuration."""

    rows: tuple[tuple[str, str, dict[str, TableCell]], ...]
    configurations: tuple[str, ...]
    simulated: bool = False
    footnotes: Footnotes = field(default_factory=Footnotes)

    @property
    def cells(self) -> tuple[TableCell, ...]:
        """The cells of all rows."""
        return tuple(cell for _, _, cells in self.rows for cell in cells.values())

    @property
    def exit_code(self) -> ExitCode:
        """0 if every cell is as expected."""
        return exit_code_of(cell.state for cell in self.cells)

    def titled(self, title: str) -> str:
        """Return a title that says so if the runs were simulated."""
        return f"{title} (simulated)" if self.simulated else title

    def block(self, row_heading: str, folder: Path | None = None) -> blocks.Table:
        """Return it for a document. `folder` is as for `TableCell.content`."""

        def content(cell: TableCell | None) -> Text:
            return cell.content(folder) if cell else ""

        head = (row_heading, "description", *(configuration or "result" for configuration in self.configurations))
        rows = (
            (name, text, *(content(cells.get(configuration)) for configuration in self.configurations))
            for name, text, cells in self.rows
        )
        return blocks.Table.of(head, rows, is_wide=True)

    def expectation_lines(self) -> list[str]:
        """Return how many cells have their expected verdict, and the command that repeats each other one."""
        cells = [cell for cell in self.cells if cell.cell.expected]
        begun = [cell for cell in cells if cell.runs]
        unexpected = [cell for cell in begun if cell.state is not State.EXPECTED]
        summary = f"{len(begun) - len(unexpected)} of {len(cells)} cells are as expected"
        if self.simulated:
            summary += " (simulated; expected is the verdict of the real lab)"
        if missing := len(cells) - len(begun):
            summary += f", {missing} have not been run yet"
        return [summary, *(f"  {cell.state.value}: {cell.command}" for cell in unexpected)] if cells else []


def build_table(
    cells: Sequence[Cell],
    runs_of: Callable[[Cell], Sequence[CellRun]],
    command: Callable[[Cell, CellRun | None], Sequence[str]],
    *,
    simulated: bool = False,
    render: Callable[[Outcome], str] | None = None,
) -> Table:
    """Build the table. `runs_of` returns the runs of a cell, `command` the command line that repeats one.
    `render` replaces `render_outcome`."""
    rows: dict[str, tuple[str, dict[str, TableCell]]] = {}
    for cell in cells:
        runs = sorted(runs_of(cell), key=lambda run: run.seed)  # parallel runs end in any order
        text = visible_line(render_cell(cell, runs, render or render_outcome))
        table_cell = TableCell(cell, runs, text, shlex.join(command(cell, worst_run(runs) if runs else None)))
        rows.setdefault(cell.scenario, (cell.text, {}))[1][cell.configuration] = table_cell
    configurations = tuple(dict.fromkeys(cell.configuration for cell in cells))
    table_rows = tuple((name, text, row_cells) for name, (text, row_cells) in rows.items())
    return Table(table_rows, configurations, simulated, _footnotes(cells, runs_of))


def _footnotes(cells: Sequence[Cell], runs_of: Callable[[Cell], Sequence[CellRun]]) -> Footnotes:
    """Return the footnotes of a table. A warning on all cells of a column names only that column."""
    has_columns = len({cell.configuration for cell in cells}) > 1
    runs: list[tuple[str, Outcome]] = []
    columns: dict[str, set[str]] = {}
    for cell in cells:
        label = f"{cell.scenario} {cell.configuration}" if has_columns else cell.scenario
        runs += [(label, run.shown_outcome) for run in runs_of(cell)]
        columns.setdefault(cell.configuration, set()).add(label)
    footnotes = footnotes_of(runs)
    return Footnotes(footnotes.causes, tuple(warning.grouped(columns) for warning in footnotes.remarks))


def write_page(path: Path, title: str, command: str, table: Table, content: Sequence[Block], markdown: str) -> None:
    """Write the page of a table that this `command` has made, and beside it its `markdown`. Raises SetupError.

    The page has the `content`, and then the commands that repeat each cell's run. The folder's index then lists it.
    """
    commands = [Command(cell.command, " ".join(filter(None, cell.cell.key))) for cell in table.cells]
    page: list[Block] = [
        Section("", [Title(title), *content, Section("Run a cell again", commands, is_folded=True)]),
        Paragraph(
            ("A result links to the report of its run. Red ones are invalid. Made by ", Code(command), "."),
            is_minor=True,
        ),
    ]
    with deferred_write_error():
        replace_file(path.with_suffix(".md"), f"{markdown}\n".encode())
        replace_file(path, document_page(title, page))
    write_index(path.parent)


def render_outcome(outcome: Outcome) -> str:
    """Render the outcome of one run, short enough for a cell of the table."""
    if not outcome.ran:
        last_line = outcome.reason.strip().rpartition("\n")[2]
        return f"{outcome.verdict}: {clipped(last_line)}"
    if outcome.lost:
        age = outcome.rpo_s and outcome.rpo_s[1]
        age_text = f", up to {render_figure(age)} s old" if age else ""
        return f"lost {count(outcome.lost)} of {count(outcome.acknowledged)}{age_text}"
    if outcome.verdict == VALID:
        extent = " (partial)" if down_part(outcome.downtimes) else ""
        return f"valid, down {recovery(outcome.rto_s)}{extent}" if outcome.rto_s else "valid"
    return outcome.verdict


def render_cell(cell: Cell, runs: Sequence[CellRun], render: Callable[[Outcome], str] = render_outcome) -> str:
    """Render the worst outcome of a cell, and how many of its runs have the same verdict."""
    if cell.obstacle:
        return f"not tried: {cell.obstacle}"
    if not runs:
        return NOT_YET
    outcome = worst_run(runs).outcome
    equal_verdicts = sum(1 for run in runs if run.outcome.verdict == outcome.verdict)
    parts = [render(outcome)]
    if len(runs) > 1 and (outcome.verdict == INVALID or equal_verdicts < len(runs)):
        parts.append(f"{equal_verdicts} of {len(runs)}")
    if cell.harm and state(cell, runs).is_open and outcome.verdict == VALID:
        parts.append(f"{'a loss' if cell.harm == LOST else cell.harm} was expected: inconclusive")
    return "; ".join(parts)
