"""Runs one test plan, from the cluster's start to the verdict. `lab run`, batches and the Python API all begin here."""

import contextlib
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, TypedDict, Unpack

from lab.errors import PlanError, SetupError
from lab.plan.plan import Plan
from lab.plan.topology import has_effect
from lab.recording.phases import OnPhaseEnd
from lab.recording.rundir import RunDir
from lab.show import Show, Silent
from lab.stages.checking.checked_plan import CheckedPlan
from lab.stages.judging_phase import judge_recording
from lab.stages.new_run import naming_recording, new_run
from lab.stages.planned_run import Run, Timings
from lab.stages.results.trusted_code import code_of_plan
from nemesis.effects import Effect

if TYPE_CHECKING:
    from checkers.results.verdict import Verdict


async def stages(run: Run) -> None:
    """What happens to the cluster. Everything that the clients and the lab see meanwhile goes into the history."""
    await run.start_cluster()  # hosts, nodes, topics and clients
    await run.load_and_break()  # the clients send and read, while the nemesis injects and heals the plan's faults
    await run.drain()  # all faults are healed, and each queue is read to its end


def run_plan(checked: CheckedPlan, out: Path, show: Show | None = None, **options: Unpack[Options]) -> RunResult:
    """Run a plan in a new folder below ``out``, and judge it. Raises SetupError if the cluster does not come up."""
    run = record_plan(checked, out, show, **options)
    with run.outlasting_sigterm(), naming_recording(run.folder, (OSError,)):
        verdict = judge_recording(run.folder, run.recording.sizes, code_of_plan(run.plan), run.show)  # and the report
        run.finish(out)
    return RunResult(verdict, run.folder, run.plan, run.timings, run.interrupted)


def record_plan(checked: CheckedPlan, out: Path, show: Show | None = None, **options: Unpack[Options]) -> Run:
    """Go through the `stages`, and take the cluster down. Return the ended run, which is not judged yet."""
    if has_effect(checked.plan, Effect.DISCONNECTS_DATABASE):
        raise PlanError("disconnect takes the database of your own programs away: use this plan with lab try --reach")
    run = new_run(checked, out, show or Silent(), **options)
    with naming_recording(run.folder, (OSError, SetupError)), contextlib.closing(run):
        run.go(stages)
    return run


class Options(TypedDict, total=False):
    """What only some callers say about a run; see `new_run`."""

    began: float | None
    keeps_stores: bool
    on_phase_end: OnPhaseEnd | None
    replayed: RunDir | None


@dataclass(frozen=True, slots=True)
class RunResult:
    """The result of a run."""

    verdict: Verdict
    folder: RunDir
    plan: Plan
    timings: Timings = field(default_factory=Timings)
    interrupted: bool = False  # by the operator; a batch then ends, too
