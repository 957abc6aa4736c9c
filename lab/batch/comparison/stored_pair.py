"""`lab compare`: puts two stored runs side by side in a table, with the settings and results that differ."""

from typing import Final

from lab.batch.table.figures import Run
from lab.batch.table.result import BatchResult, CellResult
from lab.stages.results.comparison import RunComparison

_IN_EVERY_TABLE: Final = ("verdict", "lost", "rto_s", "undisturbed_p50_ms", "undisturbed_p99_ms")


def pair_result(comparison: RunComparison) -> BatchResult:
    """Return the runs A and B with the settings and the results in which they differ."""
    differing = [one for one in comparison.figures if one.key not in _IN_EVERY_TABLE and len(set(one.cells)) > 1]
    latency = comparison.latency
    spreads = latency.differences if latency else ()
    cells = []
    for side, (letter, run, folder) in enumerate(zip("AB", comparison.runs, comparison.folders, strict=True)):
        facts = {figure.label: figure.cells[side] for figure in differing}
        facts |= {f"{one.label} latency of like runs": str((one.first, one.second)[side]) for one in spreads}
        cell = CellResult(
            column=letter,
            name=letter,
            runs=[Run(run.outcome.seed, run.outcome)],
            report=str(folder.report) * run.reported,
            cluster=run.outcome.subject or "both",
            values={key: values[side] for key, values in comparison.settings.items()},
            facts=facts,
        )
        cells.append(cell)
    names = "; ".join(f"{letter} is {run.name}" for letter, run in zip("AB", comparison.runs, strict=True))
    limits = [names, *comparison.notes, *([latency.text] if latency else ())]
    if not (comparison.settings or comparison.notes):
        limits.append("Both runs have the same settings and the same seed.")
    findings = " ".join(f"In the {one.label} of the latency, B is {one.finding_text}." for one in spreads)
    return BatchResult("Two runs compared", cells, summary=findings, limits=limits, has_equal_faults=False)
