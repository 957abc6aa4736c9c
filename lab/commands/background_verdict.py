"""Carries out `lab down` for a cluster with load: drain, stop, and verdict."""

import contextlib
from functools import partial
from pathlib import Path

from lab.cluster_server.driven_load import drain_cluster
from lab.commands.background_cluster import still_running_text
from lab.commands.run_and_judge import verdict_output
from lab.control.control_socket import ask, stop_cluster
from lab.errors import ExitCode, LabBugError, LabError
from lab.finished_runs.index_page import write_index
from lab.finished_runs.settings import stored_plan
from lab.plan_checks.checked_plan import check_plan
from lab.plans.plan import Plan
from lab.recording.rundir import RunDir
from lab.run.verdict.judging_phase import judge_recording, own_checks, own_model
from lab.show import Show, progress_display
from lab.systems.registry import product_of


def _model_of(plan: Plan, show: Show) -> object:
    """Return the user's model for the plan of the cluster that has just stopped. If its file cannot be loaded here, say
    why and return None: the run is then judged as far as it can be."""
    if plan.load.sends_messages:
        return None
    try:
        return own_model(plan if product_of(plan).survey is None else check_plan(plan).plan)
    except LabError as error:
        show.line(str(error))
        return None


def judge_and_stop(folder: RunDir, out: Path, *, as_json: bool, verbose: bool) -> tuple[ExitCode, str]:
    """Drain the run of a background cluster, stop the cluster, and return the verdict as `lab run` does.

    Raises SetupError if the recording is incomplete; the cluster is stopped then, too. After Ctrl-C the drain goes on
    in the background, and another call takes it up.
    """
    with contextlib.closing(progress_display()) as show:
        try:
            sizes = drain_cluster(partial(ask, folder), show)
        except (LabError, LabBugError):
            with contextlib.suppress(LabError):
                stop_cluster(folder)
            raise
        stop_cluster(folder)
        plan = stored_plan(folder)
        verdict = judge_recording(folder, sizes, plan.judge.remove, show, _model_of(plan, show), own_checks(plan))
        write_index(out)
        if others := still_running_text(out):
            show.line(others.strip())
    return verdict_output(verdict, folder, plan, as_json=as_json, verbose=verbose)
