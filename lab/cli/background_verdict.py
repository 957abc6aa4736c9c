"""Carries out `lab down` after `lab up --load`: reads all messages back, stops the cluster, and prints the verdict."""

import contextlib
from functools import partial
from pathlib import Path

from lab.apps.background.driven_load import drain_cluster
from lab.apps.control.control_socket import ask, stop_cluster
from lab.cli.background_cluster import still_running_text
from lab.cli.screens.verdict_output import verdict_output
from lab.errors import ExitCode, LabBugError, LabError
from lab.interrupts import sigterm_noted
from lab.plan.plan import Plan
from lab.recording.rundir import RunDir
from lab.show import Show, progress_display
from lab.stages.checking.checked_plan import check_plan
from lab.stages.judging_phase import judge_recording
from lab.stages.results.index_page import write_index
from lab.stages.results.settings import stored_plan
from lab.stages.results.trusted_code import NO_CODE, TrustedCode, code_of_plan
from lab.systems.registry import driver_of


def _code_of(plan: Plan, show: Show) -> TrustedCode:
    """Return the user's code for the plan of the cluster that has just stopped. If a file cannot be loaded here, say
    why: the run is then judged as far as it can be."""
    try:
        needs_survey = not plan.load.sends_messages and driver_of(plan).survey is not None
        return code_of_plan(check_plan(plan).plan if needs_survey else plan)
    except LabError as error:
        show.line(str(error))
        return NO_CODE


def judge_and_stop(folder: RunDir, out: Path, *, as_json: bool, verbose: bool) -> tuple[ExitCode, str]:
    """Drain the run of a background cluster, stop the cluster, and return the verdict as `lab run` does.

    Raises SetupError if the recording is incomplete; the cluster is stopped then, too. After Ctrl-C the drain goes on
    in the background, and another call takes it up.
    """
    with contextlib.closing(progress_display()) as show:
        try:
            sizes = drain_cluster(partial(ask, folder), show)
        except LabError, LabBugError:
            with contextlib.suppress(LabError):
                stop_cluster(folder)
            raise
        stop_cluster(folder)
        plan = stored_plan(folder)
        with sigterm_noted():
            verdict = judge_recording(folder, sizes, _code_of(plan, show), show)
        write_index(out)
        if others := still_running_text(out):
            show.line(others.strip())
    return verdict_output(verdict, folder, plan, as_json=as_json, verbose=verbose)
