"""Starts the background process of a cluster, and waits until the cluster serves requests."""

import contextlib
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from checkers.text.passwords import masked_command
from lab.apps.control.control_socket import STOP_S
from lab.errors import SetupError
from lab.hosts.manifest import Owner, clean
from lab.hosts.privileges.sudo_user import lab_command, typed_command
from lab.hosts.privileges.userns import require_hosts
from lab.interpreter import python_command
from lab.interrupts import interrupts_deferred
from lab.plan.plan import Plan
from lab.plan.planfile import write_plan
from lab.recording.rundir import UP, RunDir, readable
from lab.stages.checking.checked_plan import CheckedPlan
from lab.stages.checking.simulation import refuse_simulated
from lab.systems.registry import driver_of

START_S: Final = 300.0  # beyond the plan's `ready_within`, after which the process itself reports the reason
_started: Final[list[subprocess.Popen[bytes]]] = []


def with_spare_hosts(plan: Plan) -> Plan:
    """Return the plan with the settings and spare hosts that its driver gives a background cluster. Raises PlanError
    for a simulated plan."""
    refuse_simulated(plan)
    return driver_of(plan).for_programs(plan)


@contextlib.contextmanager
def start_cluster(checked: CheckedPlan, out: Path, owner: Owner | None = None) -> Iterator[RunDir]:
    """Start the cluster of a plan, wait until it serves requests, and yield its folder. If the body raises, the cluster
    is stopped.

    With an ``owner``, the cluster also ends when that process ends, for whatever reason. Raises SetupError.
    """
    require_hosts()  # here, since the background process does not know the user's command
    clean()
    folder = RunDir.create(out, UP)
    text = write_plan(checked.plan)
    folder.write_plan(text)
    with contextlib.ExitStack() as stack:
        with interrupts_deferred():
            process = _start_process(folder, text, owner)
            stack.enter_context(terminate_on_error(process))
        _wait_until_up(process, folder, START_S + checked.plan.cluster.ready_within.s)
        yield folder


def _start_process(folder: RunDir, plan_text: str, owner: Owner | None) -> subprocess.Popen[bytes]:
    """Start the background process with this plan, and return it."""
    with (
        open(folder.path / "lab.stderr", "ab", opener=readable) as errors,
        tempfile.TemporaryFile(
            "w", encoding="utf-8"
        ) as plan,  # not a path: the owner of a parent folder could replace the file
    ):
        plan.write(plan_text)
        plan.flush()
        process = subprocess.Popen(
            server_command(folder, owner),
            stdin=plan,
            stdout=errors,
            stderr=errors,
            start_new_session=True,
        )
    _started.append(process)
    return process


def reap() -> None:
    """Collect the exit status of background processes that have ended. They would remain as zombies, and Python would
    warn of them, which fails tests that treat warnings as errors."""
    for process in list(_started):  # a copy, since another thread may be starting a process
        if process.poll() is not None:
            with contextlib.suppress(ValueError):
                _started.remove(process)


def server_command(folder: RunDir, owner: Owner | None = None) -> list[str]:
    """Return the command of the background process. It reads its plan from its standard input, which must be a file."""
    typed = masked_command(typed_command() or lab_command("up"))
    watched = owner or Owner.this_process()
    starter = ["--owner", f"{watched.pid}-{watched.start_ticks}", *(["--typed", typed] if owner is None else [])]
    return python_command("lab", "serve", "--plan", "/dev/stdin", *starter, str(folder.path.resolve()))


@contextlib.contextmanager
def terminate_on_error(process: subprocess.Popen[bytes]) -> Iterator[None]:
    """If the body raises, an interrupt included, terminate the process and with it the part of the cluster that has
    started."""
    try:
        yield
    except BaseException:
        process.terminate()
        try:
            process.wait(STOP_S)
        except subprocess.TimeoutExpired:
            process.kill()  # its child processes end with it
            process.wait()
        raise


def _wait_until_up(process: subprocess.Popen[bytes], folder: RunDir, limit_s: float) -> None:
    """Return when the cluster of this process serves requests. Raises SetupError with the error output of the
    process."""
    deadline = time.monotonic() + limit_s
    reason = f"it was not ready within {limit_s:g} s"
    while time.monotonic() < deadline:
        if folder.socket.exists():
            return
        if process.poll() is not None:
            reason = "it printed no error"
            break
        time.sleep(0.02)
    error_output = (folder.path / "lab.stderr").read_text(errors="replace").strip()[-2000:]
    raise SetupError(f"the cluster did not come up: {error_output or reason}")
