"""Makes the folder and the `Run` of a checked plan, on this machine or in a simulation. Nothing is started yet."""

import contextlib
import shlex
import time
from collections.abc import Iterator
from pathlib import Path

from lab.errors import SendsRefusedError, storage_refusal
from lab.hosts.manifest import clean
from lab.plan.plan import Plan
from lab.plan.planfile import write_plan
from lab.recording.phases import OnPhaseEnd
from lab.recording.rundir import RunDir
from lab.show import Show
from lab.stages.checking.checked_plan import CheckedPlan
from lab.stages.checking.reachable_gates import gate_warnings, refuse_unreachable_gates
from lab.stages.foreign_programs import render_foreign_programs
from lab.stages.journaling.run_recording import with_copied_system_file
from lab.stages.planned_run import Run
lazy from lab.simulation.infrastructure import SimulatedInfrastructure
lazy from lab.stages.faults.recorded_faults import RecordedFaults


def new_run(
    checked: CheckedPlan,
    out: Path,
    show: Show,
    *,
    began: float | None = None,
    keeps_stores: bool = True,
    on_phase_end: OnPhaseEnd | None = None,
    replayed: RunDir | None = None,
) -> Run:
    """Return a run with a new folder below ``out``. Raises PlanError if the plan can never reach a verdict.

    ``began`` is the monotonic time from which its timings count; by default now. Without ``keeps_stores``, a
    simulation does not write its disks to that folder. The faults repeat the random choices of the run ``replayed``.
    """
    began = time.monotonic() if began is None else began
    if replayed is None:
        recorded = None
        refuse_unreachable_gates(checked.plan)
    else:
        recorded = RecordedFaults.read(replayed)  # before the link `latest` moves
    _show_remarks(checked, show)
    folder = _prepare_folder(checked.plan, out)
    if checked.plan.simulated:
        run = _simulated_run(checked, folder, show, began, keeps_stores=keeps_stores)
    else:
        run = Run(checked, folder, show, began, on_phase_end=on_phase_end)
    run.replayed = recorded
    return run


@contextlib.contextmanager
def naming_recording(folder: RunDir, errors: tuple[type[Exception], ...]) -> Iterator[None]:
    """If one of these errors ends a run that has recorded operations, raise a SetupError with the command that judges
    them. An OSError counts only if the disk has refused a write."""
    try:
        yield
    except errors as error:
        failure = storage_refusal(error, folder.path) if isinstance(error, OSError) else error
        of_clients = set(folder.journals.glob("*.jsonl")) - {folder.journal("lab")}
        has_operations = folder.history.exists() or any(journal.stat().st_size for journal in of_clients)
        if failure is None or isinstance(failure, SendsRefusedError) or not has_operations:
            raise
        failure.args = (f"{failure}; to judge what was recorded: lab check {shlex.quote(str(folder.path))}",)
        raise failure from None


def _show_remarks(checked: CheckedPlan, show: Show) -> None:
    """Show the remarks on a plan, and which programs and compose services it brings along."""
    for remark in (*checked.remarks, *gate_warnings(checked.plan)):
        show.line(remark)
    for sentence in (*render_foreign_programs(checked.plan), *checked.about_services):
        show.line(sentence)


def _prepare_folder(plan: Plan, out: Path) -> RunDir:
    """Create a run's folder below ``out``, with copies of its plan and its system file."""
    if not plan.simulated:
        clean()  # removes what killed runs have left on this machine
    folder = RunDir.create(out, plan.name)
    plan_text = write_plan(with_copied_system_file(plan, folder))
    folder.write_plan(plan_text)
    return folder


def _simulated_run(checked: CheckedPlan, folder: RunDir, show: Show, began: float, *, keeps_stores: bool) -> Run:
    """Return a run on a simulated cluster in virtual time. Violated invariants are written to its history.

    With ``keeps_stores``, the simulated disks are written to the run's folder.
    """
    simulation = SimulatedInfrastructure(checked.plan, checked.topology, folder, checked.seed)
    simulation.writes_stores = keeps_stores
    show.line("simulated: all nodes and clients run in this process, and all times are virtual")
    invariants = simulation.processes.invariants
    run = Run(
        checked, folder, show, began, infrastructure=simulation, pool=simulation.workers, before_end=invariants.close
    )
    write_history_event = run.recording.record.note
    invariants.findings.record = write_history_event
    return run
