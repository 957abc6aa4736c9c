"""`make compared`: runs each combination of server, mode, fault and client without a result, and updates the page."""

import sys
from pathlib import Path
from typing import Final

import click

from lab.errors import ExitCode, LabError
from tools.campaigns.compared.cells import read_cells
from tools.campaigns.compared.page import page, result_text
from tools.campaigns.compared.results import read_results, run_cell, write_results

RESULTS: Final = Path("docs/measured/compared.json")
"""The stored results, which docs/own-nodes.md summarizes."""


@click.command()
@click.option("--only", multiple=True, metavar="PATTERN", help="Cells such as 'ours/*' or '*/dledger/kill/java-1s'.")
@click.option(
    "--runs",
    type=click.IntRange(1),
    default=1,
    show_default=True,
    metavar="N",
    help="Runs of each cell, each with another seed.",
)
@click.option("--again", is_flag=True, help="Run cells again that have a result, and replace it.")
@click.option("--list", "listed", is_flag=True, help="Print the commands of the cells and run nothing.")
@click.option(
    "--page",
    "path",
    type=click.Path(path_type=Path),
    help=f"The page, with its results in a JSON file beside it. By default OUT/compared.md, from {RESULTS}.",
)
@click.option("--out", default="runs", show_default=True, type=click.Path(path_type=Path), help="Folder of the runs.")
def main(only: tuple[str, ...], runs: int, again: bool, listed: bool, path: Path | None, out: Path) -> None:
    """Compare our nodes with Apache's releases. Results are stored in a JSON file and are reused."""
    results_file = path.with_suffix(".json") if path else RESULTS
    try:
        _compare(only, runs, again, listed, path or out / "compared.md", results_file, out)
    except LabError as error:
        click.echo(f"compared: {error}", err=True)
        sys.exit(error.exit_code)


def _compare(
    only: tuple[str, ...], runs: int, repeat_all: bool, listed: bool, path: Path, results_file: Path, out: Path
) -> None:
    comparison = read_cells()
    cells = comparison.matching(only)
    if listed:
        click.echo("\n".join(cell.command() for cell in cells))
        return
    results = list(read_results(results_file))
    path.parent.mkdir(parents=True, exist_ok=True)
    order = {cell.name: number for number, cell in enumerate(comparison.cells)}
    finished = set() if repeat_all else {(result.cell, result.turn) for result in results if result.ran}
    missing_runs = [(cell, turn) for cell in cells for turn in range(runs) if (cell.name, turn) not in finished]
    for number, (cell, turn) in enumerate(missing_runs, 1):
        click.echo(f"{number} of {len(missing_runs)}: {cell.name}, run {turn + 1}", err=True)
        try:
            result = run_cell(cell, turn, out)
        except KeyboardInterrupt:
            result = None
        if result is None or result.interrupted:
            raise LabError(
                f"{cell.name} was interrupted, and its result is not stored; the same command continues here"
            )
        click.echo(
            f"  {result_text(result)}, {result.took_s:.0f} s{_reason_text(result.verdict, result.why)}", err=True
        )
        results = [result for result in results if (result.cell, result.turn) != (cell.name, turn)] + [result]
        results.sort(key=lambda result: (order.get(result.cell, len(order)), result.turn))
        write_results(results_file, results)
        path.write_text(page(comparison, results), encoding="utf-8")
    path.write_text(page(comparison, results), encoding="utf-8")
    click.echo(f"{sum(result.ran for result in results)} runs in {results_file}, shown in {path}")
    if not all(result.ran for result in results):
        sys.exit(ExitCode.SETUP_FAILED)


def _reason_text(verdict: str, why: tuple[str, ...]) -> str:
    return "" if verdict == "valid" else f": {'; '.join(why)}"


if __name__ == "__main__":
    main()
