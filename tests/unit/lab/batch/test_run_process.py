"""A run in a process of its own: whatever it ends with reaches its caller as what it is."""

import errno
import os
import pickle
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from lab.batch import executors, process
from lab.batch.executors import LocalExecutor
from lab.batch.process import RunProcess, run, run_once
from lab.batch.repeated_runs import run_series
from lab.errors import LabBugError, PlanError, SetupError
from lab.interpreter import python_command
from lab.plan.plan import Plan
from lab.recording.phases import ENDED_PHASES
from lab.show import Silent


@pytest.fixture(autouse=True)
def played(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(process, "PROGRAM", "tests.unit.lab.played_run")
    monkeypatch.setattr(executors, "may_make_hosts", lambda: False)  # so there is no fork server


@pytest.mark.slow
@pytest.mark.parametrize(
    ("plan", "error", "words"),
    [
        ("mistaken", PlanError, "no such fault"),
        ("refused", SetupError, "no network namespaces"),
        ("killed", SetupError, "ended with -9"),
        ("bug", LabBugError, "this cannot be"),
    ],
)
def test_an_error_is_raised_where_the_run_was_asked_for(
    plan: str, error: type[Exception], words: str, tmp_path: Path
) -> None:
    """A defect of the lab is none of the machine, which would be tried again."""
    with pytest.raises(error, match=words):
        run(plan, tmp_path)


@pytest.mark.slow
def test_a_refused_run_has_an_outcome_and_a_mistaken_plan_has_none(tmp_path: Path) -> None:
    with RunProcess("refused", tmp_path) as refused:
        outcome = refused.outcome()
    assert (outcome.ran, outcome.passed, outcome.reason) == (False, False, "no network namespaces")
    with pytest.raises(PlanError), RunProcess("mistaken", tmp_path) as mistaken:
        mistaken.outcome()


def test_a_process_that_cannot_start_is_a_refused_run_of_its_batch(tmp_path, monkeypatch):
    monkeypatch.setattr(process, "python_command", lambda *_: [str(tmp_path / "removed")])
    with LocalExecutor(1, tmp_path) as executor:
        outcome = executor.submit(Plan(), "first").result()
    assert not outcome.ran
    assert os.strerror(errno.ENOENT) in outcome.reason


@pytest.mark.slow
def test_an_interrupt_ends_the_whole_series(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The run that it hits ends in order, with a verdict; the next one must not begin."""
    made: list[object] = []

    class Counted(RunProcess):
        def __init__(self, plan: object, out: Path, **_: object) -> None:
            made.append(plan)
            super().__init__("interrupted", out)

    assert run_once("short", tmp_path).verdict == "unknown"
    monkeypatch.setattr(executors, "RunProcess", Counted)
    with pytest.raises(KeyboardInterrupt):
        run_series(Plan(), 3, tmp_path, Silent())
    assert made == [Plan()]


def test_a_batch_that_is_left_ends_its_runs(tmp_path: Path) -> None:
    """The first signal asks for an end in order, which may take longer than its user waits; the second one insists."""
    begun = tmp_path / "begun"
    with LocalExecutor(1, tmp_path) as executor:
        executor.submit("endless", "")
        while not begun.exists():
            threading.Event().wait(0.01)
    assert (tmp_path / "ended").exists()


@pytest.mark.slow
def test_a_run_whose_caller_is_gone_does_not_begin(tmp_path: Path) -> None:
    """It was killed in the half second that the program of the run takes to start."""
    command = python_command("lab.cli.run_process", "demo", str(tmp_path / "runs"), str(tmp_path / "result"), "1")
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stderr) == (0, "")
    assert list(tmp_path.iterdir()) == []


SIGNALLED_AFTER_THE_RUN = """
import atexit, dataclasses, signal, types
from lab.cli import console, run_and_judge, run_process
from lab.recording.phases import Phase

@dataclasses.dataclass
class Judged:
    folder: str = ""
    def __reduce__(self):
        return str, (self.folder,)

def carry_out(checked, out, on_phase_end, replayed):
    on_phase_end(Phase.DRAIN)
    signal.raise_signal(signal.SIGTERM)
    atexit.register(signal.raise_signal, signal.SIGTERM)
    return types.SimpleNamespace(verdict=Judged(), folder=types.SimpleNamespace(path="judged"))

console.enter_namespace = lambda: None
run_and_judge.carry_out_checked = carry_out
run_process.main()
"""


@pytest.mark.slow
def test_sigterm_after_the_end_of_a_run_does_not_cost_its_verdict(tmp_path: Path) -> None:
    result = tmp_path / "result"
    (tmp_path / ENDED_PHASES).mkdir()
    command = [sys.executable, "-c", SIGNALLED_AFTER_THE_RUN, "demo", str(tmp_path), str(result), str(os.getpid())]
    subprocess.run(command, check=True, timeout=120)
    assert pickle.loads(result.read_bytes()) == "judged"
