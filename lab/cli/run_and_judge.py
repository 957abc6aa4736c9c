"""Carries out `lab run`: runs a test plan, checks its history, and returns the exit code and the text for stdout.

Plans, the runner and the checkers are imported where they are used, since imports take most of a short command's time.
"""

from pathlib import Path

from checkers.text.passwords import masked_text, secrets_in
from lab.cli.options.plan_with_options import tables_to_run
from lab.cli.screens.verdict_output import verdict_output
from lab.errors import ExitCode, SetupError, storage_refusal
from lab.recording.rundir import RunDir
from lab.show import Show, progress_display
lazy from lab.hosts.kernel.netns import NamespaceError
lazy from lab.plan.plan import Plan
lazy from lab.plan.planfile import plan_tables
lazy from lab.recording.phases import OnPhaseEnd
lazy from lab.run import RunResult, run_plan
lazy from lab.stages.checking.checked_plan import CheckedPlan, check_plan, check_tables
lazy from lab.stages.checking.machine import refuse_lacking
lazy from lab.stages.checking.options import RunOptions


def run_and_report(
    path: Path | None,
    options: RunOptions,
    out: Path,
    *,
    as_json: bool,
    began: float,
    show: Show | None = None,
    verbose: bool = False,
) -> tuple[ExitCode, str]:
    """Carry out `lab run`: read the plan, run it, and render the verdict."""
    tables, source = tables_to_run(path, options)
    result = carry_out_checked(check_tables(tables, source), out, show=show or progress_display(), began=began)
    return verdict_output(result.verdict, result.folder, result.plan, as_json=as_json, verbose=verbose)


def carry_out(plan: Plan, out: Path, *, show: Show | None = None, began: float | None = None) -> RunResult:
    """Check and run a plan. Raises PlanError, SetupError."""
    return carry_out_checked(check_plan(plan), out, show=show, began=began)


def carry_out_checked(
    checked: CheckedPlan,
    out: Path,
    *,
    show: Show | None = None,
    began: float | None = None,
    on_phase_end: OnPhaseEnd | None = None,
    replayed: RunDir | None = None,
) -> RunResult:
    """Run a plan that was checked. If the machine refuses something, the SetupError says what."""
    refuse_lacking(checked.plan)
    try:
        return run_plan(checked, out, show, began=began, on_phase_end=on_phase_end, replayed=replayed)
    except SetupError as error:  # it may quote a server, which may have printed its configuration
        error.args = (masked_text(str(error), secrets_in(plan_tables(checked.plan))),)
        raise
    except NamespaceError as error:
        raise SetupError(f"this machine refused network namespaces: {error}; `lab doctor` says what it lacks") from None
    except OSError as error:
        refusal = storage_refusal(error, out)
        if refusal is None:
            raise
        raise refusal from None
