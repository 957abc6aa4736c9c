"""`lab defects`: chooses the known bugs to try on a broker build, runs their test plans, and writes the results."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from checkers.safe_files import replace_file
from checkers.text.formatting import listed, many
from lab.batch.attempts import short_digest
from lab.batch.suite import Execution
from lab.batch.table.data import publish
from lab.batch.table.documents import render_screen
from lab.batch.table.junit import JUNIT, render_junit
from lab.batch.table.result import BatchResult, CellResult
from lab.cli.batches.defect_runs.agenda import results_on_build
from lab.cli.batches.defect_runs.builds import Build, build_named
from lab.cli.batches.defect_runs.defects import selected_defects, systems_of
from lab.cli.batches.defect_runs.expected_absence import defect_cells
from lab.cli.batches.defect_runs.prepared_runs import run_on_build
from lab.cli.batches.defect_runs.results import DefectResult, Presence
from lab.errors import ExitCode, PlanError, deferred_write_error
from lab.interrupts import sigterm_as_interrupt
from lab.show import progress_display
from lab.stages.results.expectation import State
from lab.stages.results.stored_comparisons import COMPARED
from lab.systems.fetching import fetching
from lab.systems.interface.defect_sentences import effect_sentence, versions_text
from lab.systems.interface.known_losses import KnownLoss
from lab.systems.interface.versions import version_numbers


@dataclass(frozen=True, slots=True)
class Selection:
    """What the options of `lab defects` ask for."""

    build: Build
    defects: Sequence[KnownLoss]
    ruled_out: Sequence[KnownLoss]  # not tried, because the release is outside their range
    accepted: Sequence[KnownLoss]


def selection_of(system: str | None, version: str | None, only: Sequence[str], accept: Sequence[str]) -> Selection:
    """Return the server build and the known defects to test on it. Raises PlanError, also if there are none.

    `only` narrows the defects, and `accept` names those that do not fail the command.
    """
    defects = selected_defects(only, system)
    accepted = selected_defects(accept, option="--accept") if accept else []
    if version is None:
        return Selection(Build(), defects, ruled_out=(), accepted=accepted)
    build = _checked_build(version, defects)
    tried = [defect for defect in defects if _may_have_defect(build, defect) or defect.id in only]
    if not tried:
        raise PlanError(f"{version} is outside the ranges of these defects; to try one, give its id to --only")
    return Selection(build, tried, ruled_out=[defect for defect in defects if defect not in tried], accepted=accepted)


def _checked_build(version: str, defects: Sequence[KnownLoss]) -> Build:
    """Return the build that --version names. Raises PlanError if it is malformed, or the defects' systems differ."""
    systems = systems_of(defects)
    if len(systems) > 1:
        raise PlanError(f"--version names one server, but the defects are those of {listed(systems)}: add --system")
    if "/" not in version and not version_numbers(version):
        raise PlanError(f"--version {version!r}: write a release such as {defects[0].seen_in[-1]}, or a path with a /")
    return build_named(systems[0], version)


def _may_have_defect(build: Build, defect: KnownLoss) -> bool:
    """Return whether a server may have a defect. A user's own build may have any but those of client libraries, since a
    patch can bring one back."""
    return not defect.library and (build.is_own or build.version in defect.affects)


def listing(selection: Selection) -> str:
    """Return the output of `lab defects --list`: each selected defect with its number of tries and its effect."""
    lines = []
    for defect in selection.defects:
        lines.append(f"{defect.id} ({defect.effective_category}), at most {many(defect.tries, 'try', 'tries')}")
        lines.append(f"  {effect_sentence(defect)}")
    return "\n".join(lines)


def fetch_servers(selection: Selection) -> None:
    """Download what the runs need. A failed download is reported by the run that needs it."""
    for defect in selection.defects:
        run_on_build(defect, selection.build).fetch()


def check_build(selection: Selection, jobs: int | None, out: Path, to: Path) -> tuple[ExitCode, str]:
    """Test a server build for known defects; return the exit code and the text for stdout.

    `out` is the folder for the runs, and `to` that for the JUnit XML. Raises PlanError and SetupError.
    """
    untried = [DefectResult(defect, tries=(), controls=()) for defect in selection.defects]
    _write_junit(_result(selection, untried), selection, to)  # if this process is killed, no older results must remain
    display = progress_display()
    with sigterm_as_interrupt(), fetching(display):
        tried = results_on_build(selection.defects, selection.build, out, Execution(jobs, fresh=True), display)
    result = _result(selection, tried)
    page = out / f"defects{COMPARED}{short_digest(result.title)}.html"
    with deferred_write_error():
        _write_junit(result, selection, to)
    publish(result, page)
    return result.exit_code, f"{render_screen(result, page)}\nJUnit: {to / JUNIT}"


def _result(selection: Selection, results: Sequence[DefectResult]) -> BatchResult:
    shown = sum(result.presence is Presence.SHOWN for result in results)
    undecided = sum(result.presence is Presence.UNDECIDED for result in results)
    undecided_text = f", and {undecided} stayed undecided" * bool(undecided)
    ruled_out = listed(defect.id for defect in selection.ruled_out)
    return BatchResult(
        f"Known defects on {selection.build.version or 'the release that each plan names'}",
        defect_cells(results, selection.accepted),
        "defect",
        summary=f"{shown} of {many(len(results), 'defect')} showed{undecided_text}.",
        notes=[f"Not tried, since the release is outside their range: {ruled_out}."] if ruled_out else [],
    )


def _write_junit(result: BatchResult, selection: Selection, folder: Path) -> None:
    """Write a case for each defect, also for those that were not tried."""
    why = "not tried, since the release is outside its range"
    skipped = [
        CellResult(row=defect.id, state=State.NOT_TRIED, finding=f"{why}: {versions_text(defect)}")
        for defect in selection.ruled_out
    ]
    junit = render_junit(replace(result, cells=[*result.cells, *skipped]), "brokerlab.defects")
    replace_file(folder / JUNIT, junit, makes_folder=True)
