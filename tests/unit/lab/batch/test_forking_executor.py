"""The executor of a simulated suite: every way in which a forked run can end reaches its future."""

import multiprocessing
import os
import signal
from pathlib import Path

import pytest

from lab.batch.forking_executor import ForkingExecutor
from lab.commands.run_and_judge import carry_out
from lab.errors import LabBugError, PlanError, SetupError
from lab.plans.planfile import build_plan
from tests.simulated import SMALL

PLAN = build_plan({**SMALL, "simulated": True}, "test")


def outcome_with(function, out):
    with ForkingExecutor(1, out, function) as executor:
        future = executor.submit(PLAN, "run")
        executor.collect()
        return future.result(0)


def raising(error):
    def function(plan, out):
        raise error

    return function


@pytest.mark.slow
def test_a_run_leaves_its_folder_and_its_report(tmp_path):
    outcome = outcome_with(carry_out, tmp_path)
    assert outcome.ran
    assert outcome.simulated
    assert Path(outcome.report).parent == Path(outcome.folder)


def test_a_run_that_was_refused_or_died_has_not_run(tmp_path):
    assert outcome_with(raising(SetupError("no space")), tmp_path).why == ("no space",)
    outcome = outcome_with(lambda plan, out: os._exit(9), tmp_path)
    assert not outcome.ran
    assert "ended with 9" in outcome.why[0]


@pytest.mark.parametrize(("error", "kind"), [(PlanError("wrong"), PlanError), (KeyError("wrong"), LabBugError)])
def test_other_errors_are_raised(tmp_path, error, kind):
    with pytest.raises(kind, match="wrong"):
        outcome_with(raising(error), tmp_path)


def test_runs_that_still_go_on_end_with_the_executor(tmp_path):
    before = set(multiprocessing.active_children())
    with ForkingExecutor(1, tmp_path, lambda plan, out: signal.pause()) as executor:
        executor.submit(PLAN, "run")
    assert set(multiprocessing.active_children()) <= before
