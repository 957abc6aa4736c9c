"""Writes a result of many runs for readers: on a terminal, as Markdown, and as a page."""

from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from checkers.document.blocks import (
    Block,
    Code,
    Command,
    Details,
    Facts,
    Group,
    Items,
    Link,
    Paragraph,
    Prose,
    Section,
    Span,
    Text,
    Title,
    verdict_tone,
)
from checkers.document.markdown import to_markdown
from checkers.document.terminal import screen_width, to_terminal
from checkers.results.reasons import SentenceKind, texts_of
from checkers.results.result_warnings import SharedWarning, WarningKind
from checkers.safe_files import replace_file
from checkers.text.formatting import listed, many
from lab.batch.origin import render_origins
from lab.batch.table.answer import Scope, answer, causes
from lab.batch.table.drawings import cut_drawings, plots
from lab.batch.table.figures import Run
from lab.batch.table.layout import full_table, main_table, report_link
from lab.batch.table.result import BatchResult
from lab.errors import deferred_write_error
from lab.stages.results.html_pages import document_page

_OF_SUBJECT: Final = (WarningKind.SYSTEM, WarningKind.SIMULATED)
_ON_SCREEN: Final = (WarningKind.PLANTED_FLAWS, WarningKind.MACHINE)
_CAUSES_ON_SCREEN: Final = 4
_ABOUT_FIGURES: Final = (
    "A range goes from the lowest to the highest of the valid and invalid runs. A message that several faults have "
    "lost together counts for each of them. The latency is that of the sends before the first fault. The rate follows "
    "from load.rate, and is not the broker's capacity."
)


def render_screen(result: BatchResult, page: Path | None, width: int | None = None) -> str:
    """Return the table, the answer, and each cause once. The `page` has the rest; without one, all remarks follow."""
    scope = Scope(result, result.cells)
    facts = answer(result)
    if result.runs and not result.title_names_system:
        facts.insert(0, ("Tested", _tested(result)))
    found = causes([cell for cell in result.cells if not cell.is_settled])
    shown = found[:_CAUSES_ON_SCREEN] if page else found
    for cause in shown:
        others = f" (and {len(cause.cells) - 1} more like it)" * (len(cause.cells) > 1)
        facts.append(
            ("Cause", f"{cause.cells[0].label}{others}: " * (len(found) > 1 and len(result.cells) > 1) + cause.brief)
        )
    facts += [("Note", text) for text in _limits(result)]
    remarks = _remarks(result)
    on_screen = [shared for shared in remarks if page is None or shared.remark.kind in _ON_SCREEN]
    for shared in on_screen:
        cells = [cell for cell in result.cells if cell.label in shared.labels]
        facts.append(("Note", f"{scope.named(cells)}: " * (not shared.concerns_all) + shared.remark.text))
    again = [cell for cell in result.cells if cell.state and cell.runs and not cell.is_settled]
    counts = {"more cause": len(found) - len(shown), "note": len(remarks) - len(on_screen) + len(result.notes)}
    rest = listed(many(count, noun) for noun, count in counts.items() if count)
    ending: list[Block] = [Command(cell.again, f"Repeat {cell.label}") for cell in again]
    ending += [Command(f"{page}{rest and f' (with {rest})'}", "page")] if page else []
    blocks = [Group([Title(result.title), main_table(result)]), Group([Facts(facts), *ending])]
    return to_terminal(blocks, width or screen_width())


def render_markdown(result: BatchResult, folder: Path) -> str:
    """Return the answer, the table, the causes and all remarks. Links lead from the `folder` to the runs' reports."""
    return to_markdown([*_main_sections(result, folder), *result.appendix]) + "\n"


def render_page(result: BatchResult, page: Path, data: tuple[str, ...] = ()) -> bytes:
    """Return the same as a page, with all figures and all runs. `data` are the suffixes of the files beside it."""
    folder = page.parent
    settings = [Code(setting) for setting in fixed_settings(result)]
    links = [Link(suffix.upper(), f"{page.stem}.{suffix}") for suffix in data]
    about_figures: list[Text] = [
        _ABOUT_FIGURES,
        ("Equal in all cells: ", *((setting, " ") for setting in settings)) if settings else "",
        ("The table as ", *((link, " ") for link in links)) if links else "",
    ]
    figures: list[Block] = [
        Group([full_table(result, folder)], "results"),
        *(Paragraph(one, is_minor=True) for one in about_figures),
    ]
    sections: list[Block] = [
        *_main_sections(result, folder),
        *result.appendix,
        Section("Each cut", cut_drawings(result, folder)),
        Section("All figures", figures),
        Section("Each run", [*plots(result, folder), *_runs(result, folder)]),
        Paragraph(("Made by ", Code(result.command), ".") if result.command else "", is_minor=True),
    ]
    return document_page(result.title, sections, Path(__file__).with_name("page.css").read_text(encoding="utf-8"))


def write_documents(result: BatchResult, page: Path, data: dict[str, str] | None = None) -> None:
    """Write the page, and beside it the Markdown and the `data` by their suffixes. Raises SetupError."""
    texts = {"md": render_markdown(result, page.parent), **{suffix: f"{one}\n" for suffix, one in (data or {}).items()}}
    with deferred_write_error():
        for suffix, text in texts.items():
            replace_file(page.with_suffix(f".{suffix}"), text.encode(), makes_folder=True)
        replace_file(page, render_page(result, page, tuple(data or ())))


def fixed_settings(result: BatchResult) -> list[str]:
    """Return the settings that all cells have with one value, each as KEY=VALUE. Varied secrets only look equal."""
    pairs = Counter(pair for cell in result.cells for pair in cell.settings.items() if pair[0] not in cell.values)
    return [f"{key}={value}" for (key, value), count in pairs.items() if count == len(result.cells)]


def _main_sections(result: BatchResult, folder: Path) -> list[Section]:
    brief = Facts([("Tested", _tested(result)), *answer(result)])
    urgent = [shared for shared in _remarks(result) if shared.remark.kind in _ON_SCREEN]
    cautions: list[Text] = [*map(Prose, _limits(result)), *(_remark_text(result, shared) for shared in urgent)]
    limits = [Paragraph(text, is_caution=True) for text in cautions]
    notes: list[Text] = [*map(Prose, result.notes)]
    notes += [_remark_text(result, shared) for shared in _remarks(result) if shared not in urgent]
    return [
        Section("", [Title(result.title), brief, Group([main_table(result, folder)], "results"), *limits]),
        Section("Causes", list(_causes(result, folder))),
        Section("What limits these results", [Items(notes)]),
    ]


def _tested(result: BatchResult) -> str:
    """Return how many runs met which kinds of faults, and on what system."""
    kinds = dict.fromkeys(fault.kind for run in result.runs for fault in run.outcome.faults if fault.kind)
    faults = f" with the {'faults' if len(kinds) > 1 else 'fault'} {listed(kinds)}" * (0 < len(kinds) <= 5)
    subjects = (shared.remark.text for shared in result.footnotes.remarks if shared.remark.kind in _OF_SUBJECT)
    return " ".join([f"{many(len(result.runs), 'run')}{faults}.", *subjects])


def _limits(result: BatchResult) -> list[str]:
    to_go = f"Interrupted with {many(result.missing_runs, 'run')} to go; the same command continues from here."
    return [*[to_go] * bool(result.missing_runs), *result.limits]


def _remarks(result: BatchResult) -> list[SharedWarning]:
    """Return those that `_tested` lacks."""
    return [shared for shared in result.footnotes.remarks if shared.remark.kind not in _OF_SUBJECT]


def _remark_text(result: BatchResult, shared: SharedWarning) -> Text:
    """Return a remark with its cells. If these are all of a column, it names only that."""
    columns = {name: {cell.label for cell in cells} for name, cells in result.columns.items() if name}
    labels = Span(f"({listed(shared.grouped(columns).labels)})", is_minor=True)
    return shared.remark.text if shared.concerns_all else (shared.remark.text, " ", labels)


def _causes(result: BatchResult, folder: Path) -> Iterator[Block]:
    """Yield each cause with its advice. A plan that has not ended as expected has its own, since it needs a repair."""
    unexpected = [cell for cell in result.cells if cell.state and not cell.is_settled]
    groups = [*([cell] for cell in unexpected), [cell for cell in result.cells if cell not in unexpected]]
    for cause in (cause for cells in groups for cause in causes(cells)):
        first, *others = cause.cells
        report = report_link(first.label, first.report or cause.outcome.report, folder)
        alike = f" The runs of {listed(cell.label for cell in others)} failed alike." * bool(others)
        yield Paragraph((report, f": {cause.outcome.cause}{alike}"))
        commands = (("Try ", Code(command)) for command in cause.outcome.advice)
        yield Items([*cause.outcome.edits, *commands, *texts_of(cause.outcome.sentences_of(SentenceKind.DRAWBACK))])


def _runs(result: BatchResult, folder: Path) -> Iterator[Block]:
    """Yield the runs of each cell with the command that repeats it, and where they were measured."""
    for cell in result.cells:
        lines = [
            Paragraph(_run_text(run, folder, is_failover=run is cell.failover), is_minor=True) for run in cell.runs
        ]
        yield Details((Span(cell.label, is_strong=True), cell.text and f": {cell.text}"), [*lines, Command(cell.again)])
    if origins := [run.origin for run in result.runs if run.origin]:
        yield Paragraph(render_origins(origins), is_minor=True)


def _run_text(run: Run, folder: Path, *, is_failover: bool) -> Text:
    outcome = run.outcome
    name = ("run" if run.seed is None else f"seed {run.seed}") + ", with a failover" * is_failover
    verdict = Span(outcome.verdict, verdict_tone(outcome.verdict), is_strong=True)
    linearizable = f" ({outcome.linearizable.render_in_words()})" if outcome.linearizable else ""
    reason = f"{' (from an earlier call)' * run.is_earlier}: {outcome.cause or outcome.reason}{linearizable}"
    return report_link(name, outcome.report, folder), " ", verdict, reason
