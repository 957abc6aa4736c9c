"""The end of `make test-partition`: the partition matrix with short cuts, whose verdicts and effects are known.

python -m tests.partition_matrix_run --shape ring --shape halves --simulated
"""

import dataclasses
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Final

import click
from msgspec.structs import replace

from lab.batch.executors import cores
from lab.batch.partitions import cases as matrix_cases
from lab.batch.partitions.matrix import run_matrix
from lab.batch.suite import FILE, Execution
from lab.batch.table.data import publish
from lab.batch.table.documents import render_screen
from lab.batch.table.result import BatchResult
from lab.cli.run_and_judge import carry_out
from lab.errors import LabError
from lab.plan.schedules.cuts import NamedCut
from lab.show import progress_display
from lab.stages.results.expectation import State
from tests.partition_cuts import render_effects, with_effects
from tests.partition_matrix import Case, read_matrix

MATRIX: Final = Path(__file__).resolve().parents[1] / "plans" / "partition-matrix.toml"
JOBS: Final = max(min(cores(), 2), cores() // 2)
"""A cluster of the matrix needs less than a core."""


def run_cases(cases: Sequence[Case], out: Path, execution: Execution) -> BatchResult:
    """Run the cases, and return their matrix. The runs stay in `out`. Raises LabError."""
    cells = []
    for case in cases:
        name = matrix_cases.run_name(case.shape, case.role)
        plan = replace(case.plan, name=name, simulated=execution.simulate is not None)
        cut = NamedCut(case.shape, case.plan.fault[0].kind.removeprefix("partition:"), case.text)
        cells.append(matrix_cases.Case(cut, case.role, plan, case.expect))
    effects = {cell.plan.name: case.effects for cell, case in zip(cells, cases, strict=True)}
    return run_matrix(
        cells,
        out / FILE,
        execution,
        progress_display(),
        title="Partition matrix" + " (simulated)" * bool(execution.simulate),
        examine=partial(with_effects, effects_by_plan=effects),
    )


@click.command(
    help="Run each cell of the partition matrix, and show the matrix. Exits with 1 unless all are as expected."
)
@click.option("--shape", "shapes", multiple=True, help="Only this row of the matrix; may be repeated.")
@click.option("--simulated", is_flag=True, help="Run in virtual time.")
@click.option("--jobs", type=click.IntRange(1), default=JOBS, help="Runs at a time.")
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
        chosen = [case for case in cases if case.shape in (shapes or known)]
        result = run_cases(chosen, out, Execution(jobs, scheduler, fresh, carry_out if simulated else None))
        page = out / "matrix.html"
        cells = [dataclasses.replace(one, facts={"effects": render_effects(one.worst.outcome)}) for one in result.cells]
        result = dataclasses.replace(result, cells=cells, command="make test-partition")
        publish(result, page)
    except (LabError, OSError) as error:
        raise click.ClickException(str(error)) from None
    click.echo(f"\n{render_screen(result, page)}")
    sys.exit(any(cell.state is not State.EXPECTED for cell in result.cells))


if __name__ == "__main__":
    main()
