"""Carries out a run in a child process, for programs that call `run` and for batches of runs.

A run forks workers, handles signals and may enter a user namespace, which would disturb the caller's own process.
"""

import contextlib
import os
import pickle
import signal
import subprocess
import tempfile
import time
from collections.abc import Collection, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from checkers.results.verdict import Verdict
from lab.batch.run_priority import RunPriority
from lab.errors import ExitCode, LabBugError, LabError, SendsRefusedError, SetupError
from lab.interpreter import python_command
from lab.plan.plan import Plan
from lab.plan.planfile import value_text, with_files_in, write_plan
from lab.recording.phases import ENDED_PHASES, Phase, read_phases
from lab.recording.rundir import RunDir
from lab.stages.results.outcome import REFUSAL, Outcome, read_outcome
lazy from lab.batch.fork_server import ForkedProcess, ForkServer
lazy from lab.plan.mistakes import ParsedToml
lazy from lab.stages.checking.checked_plan import plan_of_tables

PROGRAM: Final = "lab.cli.run_process"
SECOND_SIGNAL_S: Final = 1.0
"""Time between the two signals that end a run: the first one ends the load, the second one the whole run."""
ERROR_CHARS: Final = 2000

AnyPlan = str | Path | Mapping[str, Any] | Plan
"""A plan's file, the name of a shipped plan, the tables of a plan, or a Plan."""


def run(
    plan: AnyPlan,
    out: str | Path = "runs",
    *,
    simulated: bool = False,
    settings: Mapping[str, object] | None = None,
    seed: int | None = None,
) -> Verdict:
    """Carry out a plan and judge the run. `plan` is a file, the name of a shipped plan, or a plan's tables.

    `settings` has what ``--set`` takes, as in ``{"brokerRole": "SYNC_MASTER", "load.rate": 50}``. They and `seed`
    override the plan.

    With `simulated` the run takes place in virtual time, as that of a plan which has this key. The report is in the
    verdict's ``folder``. Raises PlanError for an invalid plan, and SetupError if the cluster does not come up.
    """
    assignments = tuple(f"{key}={_option_text(value)}" for key, value in (settings or {}).items())
    with RunProcess(plan, out, simulated=simulated, settings=assignments, seed=seed) as process:
        return process.verdict()


def _option_text(value: object) -> str:
    """Return a value as it is written behind --set: a text as it is, and anything else as in TOML."""
    return value_text(value) if isinstance(value, bool | list | dict) else str(value)


def run_once(plan: Plan, out: Path) -> Outcome:
    """Carry out one plan. Raises PlanError, and KeyboardInterrupt if the run was interrupted."""
    with RunProcess(plan, out) as process:
        outcome = process.outcome()
    if outcome.interrupted:
        raise KeyboardInterrupt
    return outcome


def outcome_of(folder: RunDir) -> Outcome:
    """Read the outcome of a run that was judged, with the paths of its folder and its report."""
    report = str(folder.report) if folder.report.exists() else None
    outcome = read_outcome(folder.verdict)
    return replace(outcome, folder=str(folder.path), report=report, phases=read_phases(folder.phases))


def refused_outcome(error: LabError) -> Outcome:
    """Return the outcome of a run whose cluster did not start, or refused every send."""
    if isinstance(error, SendsRefusedError):
        return Outcome(why=(str(error),), acknowledged=0)
    refusal = error.refusal if isinstance(error, SetupError) else ""
    return Outcome(why=(str(error),), examined={REFUSAL: refusal} if refusal else {})


class RunProcess:
    """A run in a child process. It starts at once, and the end of a ``with`` ends it if it still goes on."""

    def __init__(
        self,
        plan: AnyPlan,
        out: str | Path,
        *,
        replayed: RunDir | None = None,
        server: ForkServer | None = None,
        **options: Any,
    ) -> None:
        """With a `server`, the process is its child, and starts sooner. `options` are fields of `RunOptions`. They go
        through a private file, since settings may be passwords."""
        self._server = server
        self._folder = tempfile.TemporaryDirectory(prefix="brokerlab-")
        folder = Path(self._folder.name)
        self._result = folder / "result"
        self._errors = folder / "stderr"
        self._ended_phases = folder / ENDED_PHASES
        try:
            self._process = self._start(plan, out, replayed, options)
        except BaseException:
            self._folder.cleanup()
            raise
        self.priority = RunPriority(self._process.pid)

    def _start(
        self, plan: AnyPlan, out: str | Path, replayed: RunDir | None, options: Mapping[str, Any]
    ) -> subprocess.Popen[bytes] | ForkedProcess:
        folder = Path(self._folder.name)
        self._ended_phases.mkdir()
        options_file = folder / "options"
        options_file.write_bytes(pickle.dumps(options))
        parent = os.getpid() if self._server is None else self._server.pid
        arguments = [_plan_file(plan, folder), str(out), str(self._result), str(parent), f"--options={options_file}"]
        if replayed is not None:
            arguments.append(f"--replay={replayed.path}")
        if self._server is not None:
            return self._server.start(PROGRAM, arguments, self._errors)
        with self._errors.open("wb") as errors:
            return subprocess.Popen(
                python_command(PROGRAM, *arguments),
                stdin=subprocess.DEVNULL,
                stderr=errors,
                start_new_session=True,  # Ctrl-C reaches only the caller, which then ends the run in order
            )

    def ended_phases(self) -> set[Phase]:
        """Return the phases that the run has left behind."""
        return {Phase(name) for name in os.listdir(self._ended_phases)}

    def verdict(self) -> Verdict:
        """Wait for the verdict. Raises the LabError that the run ended with."""
        code = self._process.wait()
        if code == ExitCode.VALID:
            result = pickle.loads(self._result.read_bytes())
            if isinstance(result, LabError):
                raise result
            assert isinstance(result, Verdict)
            return result
        errors = self._errors.read_text(errors="replace").strip()[-ERROR_CHARS:]
        if code < 0 or code == ExitCode.SETUP_FAILED:
            raise SetupError(errors or f"the process of the run ended with {code} and no message")
        raise LabBugError(f"the process of a run ended with {code}: {errors}")

    def outcome(self) -> Outcome:
        """Wait for the outcome. If the machine refused the run, the outcome says why. Raises other LabErrors."""
        try:
            verdict = self.verdict()
        except LabError as error:
            if error.exit_code is not ExitCode.SETUP_FAILED:
                raise
            return refused_outcome(error)
        assert verdict.folder is not None
        return outcome_of(RunDir(Path(verdict.folder)))

    def __enter__(self) -> RunProcess:
        return self

    def __exit__(self, *_: object) -> None:
        end_runs([self])
        self._folder.cleanup()

    def signal(self) -> None:
        """Send SIGTERM to the run, unless it has ended."""
        self._process.send_signal(signal.SIGTERM)

    def wait(self, timeout_s: float | None = None) -> None:
        """Wait until the run has ended, at most for the timeout."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(timeout_s)


def end_runs(processes: Collection[RunProcess]) -> None:
    """End all runs that still go on at the same time, and wait for them."""
    for _ in range(2):
        for process in processes:
            process.signal()
        deadline = time.monotonic() + SECOND_SIGNAL_S
        for process in processes:
            process.wait(max(deadline - time.monotonic(), 0.0))
    for process in processes:
        process.wait()


def _plan_file(plan: AnyPlan, folder: Path) -> str:
    if isinstance(plan, str | Path):
        return str(plan)
    path = folder / "plan.toml"
    plan = with_files_in(plan, Path()) if isinstance(plan, Plan) else plan_of_tables(plan, ParsedToml("run(…)"))
    path.write_text(write_plan(plan))
    return str(path)
