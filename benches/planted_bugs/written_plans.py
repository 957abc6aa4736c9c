"""Runs a fixed test plan for each bug of `make bench-search`: it must fail with the bug, and pass without it."""

from dataclasses import dataclass
from pathlib import Path

from benches.planted_bugs.builds import prepared_version
from benches.planted_bugs.lab_process import running_lab
from benches.planted_bugs.subjects import PLANS, SUBJECTS, Kind, Subject
from lab.batch.process import outcome_of
from lab.batch.real_search.examined_run import ExaminedRun, examine
from lab.errors import SetupError
from lab.recording.rundir import RunDir
from lab.systems.registry import known_losses_of


@dataclass(frozen=True, slots=True)
class PlanRun:
    """The plan that shows the harm of `bug`, on `server`: that subject itself, or its control."""

    bug: Subject
    server: Subject

    def carry_out(self, out: Path) -> ExaminedRun:
        """Run the bug's test plan with `lab run` below `out`, and return the result. Raises SetupError without one."""
        folder = out / self.server.name / f"plan-{self.bug.name}"
        log = folder / "output.txt"
        old_run_folders = _judged_runs(folder)
        options = self.server.cluster.options(prepared_version(self.server))
        with running_lab(["run", plan_of(self.bug), *options, f"--out={folder}"], log) as process:
            process.wait()
        if not (new_run_folders := _judged_runs(folder) - old_run_folders):
            raise SetupError(f"lab run ended without a verdict; see {log}")
        run = examine(outcome_of(RunDir(new_run_folders.pop())))
        assert isinstance(run, ExaminedRun)
        return run

    def harm_in(self, run: ExaminedRun) -> list[str]:
        """Return the violations or known defects by which a run shows this bug; none if it does not."""
        return self.bug.harm.shown_by(run, self.bug.accepted)

    def expects(self, run: ExaminedRun) -> bool:
        """Tell whether a run ended as expected: a server without a bug (control) passed, or another showed its bug."""
        return run.passed if self.server.kind.is_control else bool(self.harm_in(run))


def _judged_runs(folder: Path) -> set[Path]:
    """Return the folders of the runs below `folder` that have a verdict."""
    return {verdict.parent.resolve() for verdict in folder.glob("*/*/verdict.json")}


def plan_of(bug: Subject) -> str:
    """Return the plan that reproduces a bug: a file if we planted it, or a built-in plan if the vendor has it."""
    if bug.has_planted_bug:
        return str(PLANS / f"{bug.name}.toml")
    plan_by_defect = {defect.id: defect.run for defect in known_losses_of(bug.cluster.system)}
    first_searched_defect = bug.harm.defects[0]
    return plan_by_defect[first_searched_defect]


def plan_runs_of(server: Subject) -> list[PlanRun]:
    """Return the plans to run on a server. One with a bug runs the plan for that bug.

    A control has no bug. It runs the plans of all bugs that are planted in the same release, if they fit its mode.
    """
    if server.kind is Kind.FAILOVER_CONTROL:
        return []
    if server.kind.is_control:
        bugs = [other for other in SUBJECTS if other.has_planted_bug and other.cluster.has_release_of(server.cluster)]
    else:
        bugs = [server]
    return [PlanRun(bug=bug, server=server) for bug in bugs]
