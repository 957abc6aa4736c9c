"""The end of `make test-partition`: a run for each cell of the partition matrix, then the matrix as text and as a page.

python -m tests.partition_matrix_run --shape ring --shape halves --simulated
"""

import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import click
from msgspec.structs import replace

from checkers.report.text_tables import render_columns
from lab.batch.executors import cores
from lab.batch.suite import FILE, Execution, Suite, TableRuns
from lab.batch.suite_cells import Cell, CellRun, State
from lab.batch.suite_table import Labels, Table, build_table, write_page
from lab.batch.termination import sigterm_as_interrupt
from lab.errors import LabError
from lab.plans.plan import Plan
from lab.plans.planfile import write_plan
from lab.show import show_for
from tests.partition_matrix import Case, read_matrix

MATRIX: Final = Path(__file__).resolve().parents[1] / "plans" / "partition-matrix.toml"
LABELS: Final = Labels("Partition matrix", "shape of partition", "make test-partition", "matrix.html")


def run_matrix(
    cases: Sequence[Case], out: Path, *, jobs: int, simulated: bool, scheduler: str | None = None, fresh: bool = False
) -> Table:
    """Run the cases, and return their table. The runs stay in `out`. Raises LabError."""
    plans = {(case.shape, case.role): case.plan for case in cases}
    cells = [Cell(case.shape, "", case.role, case.expect, case.plan.seed or 0, case.plan.load.rate) for case in cases]

    def plan_of_cell(cell: Cell, seed: int, rate: int) -> Plan:
        plan = plans[cell.key]
        name = f"{cell.scenario.replace(':', '-')}-{cell.configuration}".lower()
        return replace(plan, name=name, seed=seed, load=replace(plan.load, rate=rate), simulated=simulated)

    def command(cell: Cell, run: CellRun | None) -> Sequence[str]:
        if run is not None and run.outcome.folder:
            return ("lab", "replay", run.outcome.folder)
        return ("make", "test-partition", f"SHAPES={cell.scenario}")

    show = show_for()
    execution = Execution(jobs, scheduler, fresh=fresh)
    batch = Suite(cells=tuple(plans), options=tuple(write_plan(plan_of_cell(cell, 0, cell.rate)) for cell in cells))
    with sigterm_as_interrupt(), TableRuns(out / FILE, batch, out, execution, show) as runs:
        runs.carry_out(cells, plan_of_cell, repeat=1)
        runs.finish()
    if runs.interrupted:
        show.line("interrupted; the matrix has the runs that ended, and the same command continues from here")
    return build_table(cells, runs.of, command, simulated=simulated)


def render_matrix(table: Table, page: Path) -> str:
    """Render the matrix for a terminal, with the command that repeats each cell which is not as expected."""
    rows = [
        (shape, *(cells[role].marked if role in cells else "" for role in table.configurations))
        for shape, _, cells in table.rows
    ]
    unexpected = [cell for cell in table.cells if cell.state is not State.EXPECTED]
    summary = f"{len(table.cells) - len(unexpected)} of {len(table.cells)} cells are as expected"
    return "\n".join(
        [
            *(line.rstrip() for line in render_columns([(LABELS.rows, *table.configurations), *rows])),
            "",
            f"{summary} (simulated)" if table.simulated else summary,
            *(f"  {cell.state.value}: {cell.command}" for cell in unexpected),
            f"page: {page}",
        ]
    )


@click.command(
    help="Run each cell of the partition matrix, and show the matrix. Exits with 1 unless all are as expected."
)
@click.option("--shape", "shapes", multiple=True, help="Only this row of the matrix; may be repeated.")
@click.option("--simulated", is_flag=True, help="Run in virtual time.")
@click.option("--jobs", type=click.IntRange(1), default=max(1, cores() // 2), help="Runs at a time.")
@click.option("--scheduler", metavar="ADDRESS", help="Run on the machines of a Dask cluster.")
@click.option("--fresh", is_flag=True, help="Start over instead of continuing an interrupted call.")
@click.option("--matrix", type=Path, default=MATRIX, help="The file with the plan and the cells.")
@click.option(
    "--out", type=Path, default=Path("runs", "partition-matrix"), help="The folder for the runs and the page."
)
def main(
    shapes: tuple[str, ...], simulated: bool, jobs: int, scheduler: str | None, fresh: bool, matrix: Path, out: Path
) -> None:
    try:
        cases = read_matrix(matrix)
        known = dict.fromkeys(case.shape for case in cases)
        if unknown := [shape for shape in shapes if shape not in known]:
            raise click.UsageError(f"the matrix has no shape {unknown[0]!r}, only {', '.join(known)}")
        table = run_matrix(
            [case for case in cases if case.shape in (shapes or known)],
            out,
            jobs=jobs,
            simulated=simulated,
            scheduler=scheduler,
            fresh=fresh,
        )
        page = write_page(table, out, LABELS)
    except (LabError, OSError) as error:
        raise click.ClickException(str(error)) from None
    click.echo(f"\n{render_matrix(table, page)}")
    sys.exit(any(cell.state is not State.EXPECTED for cell in table.cells))


if __name__ == "__main__":
    main()
