"""`make libraries`: measures each library and setting without a result, and writes the page after each cluster."""

import os
import sys
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path

import click

from lab.campaigns.libraries.building import built_folder
from lab.campaigns.libraries.catalogue import Library, Setting, read_libraries
from lab.campaigns.libraries.page import cells_of, page
from lab.campaigns.libraries.results import Circumstances, Result, read_results, write_results
from lab.campaigns.libraries.shared_run import measured_together
from lab.campaigns.machine import machine
from lab.errors import ExitCode, LabError, PlanError
from lab.show import Plain
from lab.version import commit


@click.command()
@click.option("--only", multiple=True, metavar="NAME", help="A library or a broker, such as sarama or kafka.")
@click.option("--setting", type=click.Choice([each.value for each in Setting]), help="Measure only this setting.")
@click.option("--again", is_flag=True, help="Forget the results of the chosen libraries.")
@click.option("--build", "only_builds", is_flag=True, help="Only build the programs.")
@click.option(
    "--page", "path", default="docs/measured/libraries.md", show_default=True, type=click.Path(path_type=Path)
)
@click.option(
    "--out", default="runs/libraries", show_default=True, type=click.Path(path_type=Path), help="For the runs."
)
def main(only: tuple[str, ...], setting: str | None, again: bool, only_builds: bool, path: Path, out: Path) -> None:
    """Run the example programs in a failover, and write one page. Needs Go, Node.js, Maven and the fetched servers.

    The results are kept in a JSON file beside the page. After an interruption, the same command without --again
    continues with the cluster that was under way.
    """
    try:
        libraries = read_libraries()
        chosen = chosen_libraries(libraries, only)
        if only_builds:
            click.echo("\n".join(str(built_folder(library, out / "programs")) for library in chosen))
        elif not _measure_all(libraries, chosen, [Setting(setting)] if setting else [*Setting], again, path, out):
            sys.exit(ExitCode.SETUP_FAILED)
    except LabError as error:
        click.echo(f"libraries: {error}", err=True)
        sys.exit(error.exit_code)
    except KeyboardInterrupt:
        click.echo("interrupted; the same command without --again continues", err=True)
        sys.exit(ExitCode.UNKNOWN)


def chosen_libraries(libraries: Sequence[Library], only: Sequence[str]) -> list[Library]:
    """Return the libraries that --only names. Raises PlanError for an unknown name."""
    known = dict.fromkeys(name for library in libraries for name in (library.plan, library.name))
    if unknown := [name for name in only if name not in known]:
        raise PlanError(f"--only {unknown[0]}: known are {', '.join(known)}")
    return [library for library in libraries if not only or library.name in only or library.plan in only]


def open_clusters(
    libraries: Sequence[Library], settings: Sequence[Setting], results: Sequence[Result]
) -> Iterator[tuple[list[Library], Setting]]:
    """Yield the libraries that lack a measurement with a setting and can share a cluster."""
    measured = {(result.library, result.setting) for result in results if result.counts is not None}
    for plan in dict.fromkeys(library.plan for library in libraries):
        for setting in settings:
            sharing = [each for each in libraries if each.plan == plan and (each.name, setting) not in measured]
            if sharing:
                yield sharing, setting


def _measure_all(
    libraries: Sequence[Library],
    chosen: Sequence[Library],
    settings: Sequence[Setting],
    again: bool,
    path: Path,
    out: Path,
) -> bool:
    """Measure what is missing, and return whether the chosen libraries are complete then."""
    versions, names = {library.name: library.version for library in libraries}, {library.name for library in chosen}
    results = {
        (result.library, result.setting): result
        for result in read_results(path.with_suffix(".json"))
        if result.version == versions.get(result.library)
        and not (again and result.library in names and result.setting in settings)
    }

    def store() -> None:
        write_results(path.with_suffix(".json"), [result for _, result in sorted(results.items())])
        path.write_text(page(libraries, [*results.values()]), encoding="utf-8")

    path.parent.mkdir(parents=True, exist_ok=True)
    store()
    for sharing, setting in open_clusters(chosen, settings, [*results.values()]):
        click.echo(f"{', '.join(library.name for library in sharing)}: {setting}", err=True)
        results |= {(result.library, setting): result for result in _results_of_cluster(sharing, setting, out)}
        for library in sharing:
            result = results[library.name, setting]
            click.echo(f"  {library.name}: {result.problem or ', '.join(cells_of(library, result))}", err=True)
        store()
    click.echo(f"the page is {path}")
    return not any(open_clusters(chosen, settings, [*results.values()]))


def _results_of_cluster(libraries: Sequence[Library], setting: Setting, out: Path) -> list[Result]:
    """Return a result for each library. One that cannot be built does not keep the others from running."""
    folders, problems = {}, {}
    for library in libraries:
        try:
            folders[library.name] = built_folder(library, out / "programs")
        except LabError as error:
            problems[library.name] = str(error)
    began, load = datetime.now(UTC).strftime("%Y-%m-%d %H:%M"), round(os.getloadavg()[0], 1)
    circumstances, results = Circumstances(began, commit(), load, machine()), list[Result]()
    if built := [library for library in libraries if library.name in folders]:
        try:
            results = measured_together(folders, built, setting, circumstances, out, Plain())
        except LabError as error:
            problems |= dict.fromkeys(folders, str(error))
    return results + [
        Result(library=each.name, version=each.version, setting=setting, circumstances=circumstances, problem=problem)
        for each in libraries
        if (problem := problems.get(each.name)) is not None
    ]


if __name__ == "__main__":
    main()
