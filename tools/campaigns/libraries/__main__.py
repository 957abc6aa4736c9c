"""`make libraries`: measures each library and setting without a result, and stores the results of each cluster."""

import sys
from collections.abc import Iterable, Sequence
from pathlib import Path

import click
from msgspec.structs import replace

from lab.batch.origin import OriginMeter
from lab.errors import ExitCode, LabError, PlanError
from lab.show import Plain
from tools.campaigns.libraries.building import built_folder
from tools.campaigns.libraries.catalogue import Case, Library, Setting, read_libraries
from tools.campaigns.libraries.page import result_text
from tools.campaigns.libraries.results import Result, read_results, unmeasured, write_results
from tools.campaigns.libraries.shared_run import measured_together


@click.command()
@click.option("--only", multiple=True, metavar="NAME", help="A library or a broker, such as sarama or kafka.")
@click.option("--setting", type=click.Choice([each.value for each in Setting]), help="Measure only this setting.")
@click.option("--again", is_flag=True, help="Forget the results of the chosen libraries.")
@click.option("--build", "only_builds", is_flag=True, help="Only build the programs.")
@click.option(
    "--to", "path", default="docs/measured/libraries.json", show_default=True, type=click.Path(path_type=Path)
)
@click.option(
    "--out", default="runs/libraries", show_default=True, type=click.Path(path_type=Path), help="For the runs."
)
def main(only: tuple[str, ...], setting: str | None, again: bool, only_builds: bool, path: Path, out: Path) -> None:
    """Run the example programs in a failover, and store the results. Needs Go, Node.js, Maven and the fetched servers.

    After an interruption, the same command without --again continues with the cluster that was under way.
    """
    try:
        libraries = read_libraries()
        chosen = chosen_libraries(libraries, only)
        settings = [Setting(setting)] if setting else [*Setting]
        cases = [Case(library, each) for library in chosen for each in settings]
        if only_builds:
            click.echo("\n".join(str(built_folder(library, out / "programs")) for library in chosen))
        elif not _measure_all(libraries, cases, again, path, out):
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


def open_clusters(cases: Sequence[Case], results: Iterable[Result]) -> list[list[Case]]:
    """Return the cases that have no figures yet, grouped by the clusters that they share."""
    measured = {(result.library, result.setting) for result in results if result.counts is not None}
    clusters: dict[tuple[str, str], list[Case]] = {}
    for case in cases:
        if (case.library.name, case.setting) not in measured:
            clusters.setdefault(case.cluster, []).append(case)
    return [*clusters.values()]


def _measure_all(libraries: Sequence[Library], cases: Sequence[Case], again: bool, path: Path, out: Path) -> bool:
    """Measure those of the cases that lack figures, and return whether all have some then."""
    versions = {library.name: library.version for library in libraries}
    stored = read_results(path)
    results = {(each.library, each.setting): each for each in stored if each.version == versions.get(each.library)}
    for case in cases if again else ():
        results.pop((case.library.name, case.setting), None)

    def store() -> None:
        write_results(path, [results[row] for row in sorted(results)])

    path.parent.mkdir(parents=True, exist_ok=True)
    store()
    for sharing in open_clusters(cases, results.values()):
        click.echo(", ".join(case.name for case in sharing), err=True)
        results |= {(result.library, result.setting): result for result in _results_of_cluster(sharing, out)}
        store()
        for case in sharing:
            result = results[case.library.name, case.setting]
            click.echo(f"  {case.name}: {result.problem or result_text(case.library, result)}", err=True)
    click.echo(f"the results are in {path}")
    return not open_clusters(cases, results.values())


def _results_of_cluster(cases: Sequence[Case], out: Path) -> list[Result]:
    """Return a result for each case. A program that cannot be built does not keep the others from running."""
    folders: dict[str, Path] = {}
    problems: dict[str, str] = {}
    for name, library in {case.library.name: case.library for case in cases}.items():
        try:
            folders[name] = built_folder(library, out / "programs")
        except LabError as error:
            problems[name] = str(error)
    meter = OriginMeter()
    measured = list[Result]()
    if built := [case for case in cases if case.library.name in folders]:
        try:
            measured = measured_together(built, folders, out, Plain())
        except LabError as error:
            problems |= dict.fromkeys(folders, str(error))
    failed = [case for case in cases if case.library.name in problems]
    results = measured + [unmeasured(case, problems[case.library.name]) for case in failed]
    origin = meter.origin()
    return [replace(result, origin=origin) for result in results]


if __name__ == "__main__":
    main()
