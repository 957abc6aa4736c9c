"""What a reader must know besides a comparison's table: why runs were not valid, and what limits the figures."""

from collections.abc import Iterator

from checkers.results.result_warnings import Figure as Subject
from checkers.results.result_warnings import ResultWarning, WarningKind, shared_warnings
from checkers.text.formatting import listed, many
from lab.batch.comparison.figures import MEDIAN, RATE, CellResult, Comparison
from lab.stages.results.footnotes import Footnotes, footnotes_of


def footnotes(comparison: Comparison) -> Footnotes:
    """Return a cause for each run that is not valid, and each warning of the cells and of their runs once."""
    runs = [(cell.label, run) for cell in comparison.cells for run in cell.runs]
    causes = footnotes_of((label, run.outcome) for label, run in runs).causes
    refusals = (
        f"{label}, seed {run.seed}: not run: {' '.join(run.outcome.reason.split())}"
        for label, run in runs
        if not run.outcome.ran
    )
    of_all = list(_warnings_of_table(comparison))
    warnings = shared_warnings((cell.label, [*of_all, *_warnings_of_cell(cell)]) for cell in comparison.cells)
    return Footnotes((*causes, *refusals), warnings)


def _warnings_of_cell(cell: CellResult) -> Iterator[ResultWarning]:
    yield from cell.remarks
    yield from (ResultWarning(WarningKind.CAVEAT, text) for text in cell.notes)
    if cell.ignored_keys:
        text = f"These servers ignore {listed(cell.ignored_keys)}, so the table does not show the effect."
        yield ResultWarning(WarningKind.UNTESTED, text)
    if cell.down_part:
        text = f"The longest outage hit {cell.down_part}; the cluster went on acknowledging."
        yield ResultWarning(WarningKind.CAVEAT, text, (Subject.DOWNTIME,))
    if seeds := [str(run.seed) for run in cell.runs if run.is_earlier]:
        runs = f"The run with seed {seeds[0]} is" if len(seeds) == 1 else f"The runs with seeds {', '.join(seeds)} are"
        yield ResultWarning(WarningKind.CAVEAT, f"{runs} from an earlier call; --fresh starts over.")
    if any(run.outcome.linearizable and run.outcome.linearizable.is_allowed for run in cell.runs):
        yield ResultWarning(WarningKind.CAVEAT, "The settings allow the reads that were not linearizable.")


def _warnings_of_table(comparison: Comparison) -> Iterator[ResultWarning]:
    runs = comparison.runs
    texts = list(comparison.remarks)
    if not comparison.has_equal_faults:
        texts.append(
            "The cells meet different faults, since adaptive faults stay within what each cell promises to survive. "
            "To rank the cells, write the same faults for all as [[fault]]."
        )
    if any(fault.rpo and fault.rpo.get("shared_with") for run in runs for fault in run.outcome.faults):
        texts.append("A message that several faults have lost together counts for each of them.")
    if runs and comparison.missing_runs:
        to_go = many(comparison.missing_runs, "run")
        yield ResultWarning(
            WarningKind.UNTESTED, f"Interrupted with {to_go} to go; the same command continues from here."
        )
    if not all(run.is_decided for run in runs):
        texts.append("The figures cover only valid and invalid runs.")
    yield from (ResultWarning(WarningKind.CAVEAT, text) for text in texts)
    if any(run.outcome.faults and MEDIAN in run.figures for run in runs):
        yield ResultWarning(
            WarningKind.CAVEAT, "The latency is that of the sends before the first fault.", (Subject.LATENCY,)
        )
    if any(cell.range_of(RATE) for cell in comparison.cells):
        yield ResultWarning(
            WarningKind.LOAD, "The rate follows from load.rate, and is not the broker's capacity.", (Subject.RATE,)
        )
