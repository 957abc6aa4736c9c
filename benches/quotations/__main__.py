"""The command line of `python -m benches.quotations`, which rates the server log lines that reports quote."""

import tempfile
from collections import Counter
from pathlib import Path

import click

from benches.quotations.recorded_runs import recorded_runs, store_run
from benches.quotations.screens import Rating, first_screen, rating
from benches.quotations.sound_runs import learn_run

RUN = click.Path(exists=True, file_okay=False, path_type=Path)


@click.group()
def main() -> None:
    """Measure and maintain the choice of the log lines that results quote."""


@main.command()
@click.argument("half", type=click.Choice(["tuning", "held-out"]))
@click.option("-v", "--verbose", is_flag=True, help="Print each screen.")
def measure(half: str, verbose: bool) -> None:
    """Print what the first screen of each run in one half of the set quotes."""
    ratings: Counter[Rating] = Counter()
    for run in (run for run in recorded_runs() if run.half == half):
        with tempfile.TemporaryDirectory() as parent:
            screen, quoted = first_screen(run.unpack(Path(parent)))
        ratings[found := rating(run, quoted)] += 1
        click.echo(f"{run.name:40} {found}{'' if run.deciding else ' (its logs have no deciding line)'}")
        if verbose:
            click.echo(f"\n{screen}\n")
    click.echo(", ".join(f"{found}: {ratings[found]}" for found in Rating))


@main.command()
@click.argument("run", type=RUN)
@click.argument("name")
def add(run: Path, name: str) -> None:
    """Store the folder RUN in the set. Its labels belong in runs.toml."""
    click.echo(store_run(run, name))


@main.command()
@click.argument("runs", type=RUN, nargs=-1, required=True)
@click.option("--with-faults", is_flag=True, help="They are no runs of healthy.toml, but have survived faults.")
def learn(runs: tuple[Path, ...], with_faults: bool) -> None:
    """Add the lines of valid RUNS to the routine of their systems."""
    for run in runs:
        try:
            click.echo(learn_run(run, is_healthy=not with_faults))
        except ValueError as error:
            click.echo(f"skipped: {error}", err=True)


if __name__ == "__main__":
    main()
