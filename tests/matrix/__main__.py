"""The command behind `make flaw-matrix`."""

import gc
import tempfile
import time
from collections import Counter, defaultdict
from fnmatch import fnmatchcase
from pathlib import Path

import click

from tests.matrix.cells import Cell, cells_of
from tests.matrix.model_flaws import model_flaws
from tests.matrix.simulated_flaws import simulated_flaws
from tests.matrix.steps import harmless_steps

NAMED_STEPS = 4


@click.command()
@click.option("--flaw", "flaw_patterns", multiple=True, default=["*"], help="Only these flaws, such as 'model:*'.")
@click.option("--step", "step_patterns", multiple=True, default=["*"], help="Only these steps, such as 'clock*'.")
@click.option("--out", type=click.Path(path_type=Path, resolve_path=True), help="Keep the runs in this folder.")
def main(flaw_patterns, step_patterns, out):
    """Run each planted flaw with each harmless step. Exits with 1 if a step hides a flaw."""
    gc.set_threshold(100_000)  # as in the tests
    gc.freeze()
    flaws = model_flaws() | simulated_flaws()
    steps = matching(harmless_steps(), step_patterns)
    totals = Counter()
    for name in matching(flaws, flaw_patterns):
        steps_by_cell = defaultdict(list)
        with tempfile.TemporaryDirectory(prefix="brokerlab-matrix-") as scratch:
            for step, cell in cells_of(flaws[name], steps, (out or Path(scratch)) / name):
                steps_by_cell[cell].append(step)
                totals[cell] += 1
        gc.collect()  # with that threshold, ended clusters would pile up
        click.echo(f"{name}: {'; '.join(cells_text(*pair) for pair in steps_by_cell.items())}")
    click.echo(", ".join(f"{totals[cell]} {cell}" for cell in Cell))
    click.echo(f"{time.process_time():.0f} s of processor time")
    raise SystemExit(totals[Cell.HIDDEN] > 0)


def matching(names, patterns):
    chosen = [name for name in names if any(fnmatchcase(name, pattern) for pattern in patterns)]
    if not chosen:
        raise click.UsageError(f"nothing matches {' or '.join(patterns)}; there are {' '.join(names)}")
    return chosen


def cells_text(cell, steps):
    is_notable = cell is Cell.HIDDEN or (cell in (Cell.NO_HARM, Cell.UNKNOWN) and len(steps) <= NAMED_STEPS)
    return f"{cell} with {' and '.join(steps)}" if is_notable else f"{len(steps)} {cell}"


if __name__ == "__main__":
    main()
