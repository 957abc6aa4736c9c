"""Runs the lab's command as a user would, and returns its output and its run folder.

On a machine that tests share, a run may be too slow for a verdict, or for showing a planted slow node. If its recording
shows a shortage of CPU time, it is repeated once, alone: it waits until other labs have ended, and those of other tests
wait for it. So is an invalid run in which a stall has disturbed a fault, but its repetition must be invalid, too.
The end of the test run lists repeated runs with that measurement (`tests/conftest.py`).
"""

import contextlib
import fcntl
import io
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from compression import zstd
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from checkers.checks.soundness.disturbed_runs import DISTURBED_FAULT
from checkers.results.reasons import ReasonKind, SentenceKind
from lab.plan.planfile import build_plan, read_plan, write_plan
from lab.plan.shipped_plans import shipped_text
from tests.live.cpu_shortage import histories_below, shortage_of_runs
from tests.live.repeated_runs import made_again
from tests.simulated import SMALL
from tests.typed_commands import typed

ROOT = Path(__file__).resolve().parents[2]
TIMEOUT_S = 280.0
LIGHT = ("--rate", "60")
"""A load that is enough for a verdict. Most CPU time of a run goes to its load."""
FEW_POLLS = 'consumers = 1\nqueues = 1\npoll_pause = "100ms"\n'
SIMULATED = ("--simulated",)
simulated_and_real = pytest.mark.parametrize(
    "lab_options",
    [
        pytest.param(SIMULATED, id="simulated"),
        pytest.param((), id="real", marks=[pytest.mark.live, pytest.mark.thorough]),
    ],
)
"""For a test of behaviour: it runs in virtual time, and in `make test-all` on a real cluster, too."""
INVALID = 1
UNKNOWN = 3


@dataclass(frozen=True, slots=True)
class Judged:
    """One finished command."""

    code: int
    out: str
    err: str
    folder: Path

    @property
    def run(self) -> Path:
        """The folder of the newest run."""
        return (self.folder / "latest").resolve()

    @property
    def verdict(self) -> dict[str, Any]:
        """verdict.json."""
        verdict: dict[str, Any] = json.loads((self.run / "verdict.json").read_text())
        return verdict

    def record(self, checker: str) -> dict[str, Any]:
        """One checker's record."""
        return next(record for record in self.verdict["records"] if record["checker"].split()[0] == checker)

    def __str__(self) -> str:
        return f"exit {self.code}\n{self.out[-6000:]}\n{self.err[-3000:]}"


def events(judged: Judged) -> Iterator[dict[str, Any]]:
    """Yield the events in the history of the newest run."""
    with (judged.run / "history.jsonl.zst").open("rb") as file:
        for line in io.TextIOWrapper(zstd.ZstdFile(file)):
            yield json.loads(line)


def lab(folder: Path, *arguments: str, shall_be_unknown: bool = False) -> Judged:
    """Run `lab ARGUMENTS --out FOLDER` to its end."""
    if "--simulated" in arguments:  # its result does not depend on the machine
        return lab_in_this_process(folder, *_with_small_load(folder, arguments))
    earlier_histories = histories_below(folder)
    with with_others():
        judged = _run(folder, arguments)
    is_slow_node_hidden = "slow-group" in arguments and _is_overloaded(judged)
    shall_be_unknown |= "--lever-flaw" in arguments
    if is_slow_node_hidden or (judged.code == UNKNOWN and not shall_be_unknown):
        why = "an overload hid the slow node" if is_slow_node_hidden else _why(judged)
        if shortage := shortage_of_runs(histories_below(folder) - earlier_histories):
            made_again.append(f"{shortage}; {why}")
            with alone():
                judged = _run(folder, arguments)
    elif judged.code == INVALID and _has_disturbed_fault(judged):
        first = str(judged)
        made_again.append("a stall of the machine has disturbed a fault of an invalid run")
        with alone():
            judged = _run(folder, arguments)
        assert judged.code == INVALID, first
    return judged


def _has_disturbed_fault(judged: Judged) -> bool:
    records = judged.verdict["records"] if (judged.run / "verdict.json").exists() else ()
    return any(reason["finding"] == DISTURBED_FAULT for record in records for reason in record["typed_reasons"])


def _is_overloaded(judged: Judged) -> bool:
    return any(sentence["kind"] == SentenceKind.OVERLOAD for sentence in judged.verdict["sentences"])


def with_few_polls(folder: Path, plan: str | None = None) -> str:
    """Write a copy of a shipped plan, or a plan of a DLedger group, whose consumer polls seldom. Returns its path.

    By default consumers poll 400 times a second, which costs more than all else in a run with a light load.
    """
    text = shipped_text(plan) if plan else '[cluster]\nmode = "dledger"\nnamesrvs = 1\n[load]\n'
    assert "[load]\n" in text
    path = folder / "few-polls.toml"
    path.write_text(text.replace("[load]\n", f"[load]\n{FEW_POLLS}"))
    return str(path)


def lab_in_this_process(folder: Path, *arguments: str) -> Judged:
    """`lab` for a command that starts no real cluster; that saves a second of imports."""
    with contextlib.chdir(ROOT):
        return Judged(*typed("lab", *arguments, "--out", str(folder)), folder)


def _with_small_load(folder: Path, arguments: tuple[str, ...]) -> tuple[str, ...]:
    """Return the arguments of `lab run` with a copy of its plan that has few clients, which is cheap to simulate."""
    command, *options = arguments
    if command != "run":
        return arguments
    tables = {} if options[0].startswith("-") else read_plan(ROOT / options.pop(0))
    small = {name: {**tables.get(name, {}), **SMALL[name]} for name in ("load", "drain")}
    judge = tables.get("judge", {})  # four clients that wait for answers try few sends during a fault
    small["judge"] = {**judge, "gates": {**judge.get("gates", {}), "attempts_per_fault": 2}}
    folder.mkdir(exist_ok=True)
    (folder / "small.toml").write_text(write_plan(build_plan({**tables, **small}, "the test's plan")))
    return command, str(folder / "small.toml"), *options


def _why(judged: Judged) -> str:
    """Return why the verdict is unknown; fail if a reason is a bug of the lab."""
    verdict = judged.run / "verdict.json"
    if not verdict.exists():  # a search over several runs
        return judged.err[-200:]
    # A slow machine does not explain these bugs of the lab.
    assert all(sentence["kind"] != SentenceKind.CRASH for sentence in judged.verdict["sentences"]), str(judged)
    for reason in (reason for record in judged.verdict["records"] for reason in record["typed_reasons"]):
        assert reason["kind"] not in (ReasonKind.CRASHED, ReasonKind.MISCOUNTED), str(judged)
        assert reason["finding"] != "broken-history", str(judged)
    return " ".join(judged.verdict["why"])


def _run(folder: Path, arguments: tuple[str, ...]) -> Judged:
    """Run the command once, in a process session of its own.

    Linux's autogroups share the CPUs equally among sessions. Each node has one, so labs that shared theirs with all
    tests would wait long for a CPU.
    """
    argv = [sys.executable, "-m", "lab", *arguments, "--out", str(folder)]
    done = subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, timeout=TIMEOUT_S, start_new_session=True)
    return Judged(done.returncode, done.stdout, done.stderr, folder)


@contextlib.contextmanager
def with_others() -> Iterator[None]:
    """Keep a repeated run from starting meanwhile. For heavy clusters that `lab` does not start; never around `lab`."""
    with contextlib.ExitStack() as running:
        with _locked("start", fcntl.LOCK_EX):  # a run that needs to be alone keeps this lock, so that no other begins
            running.enter_context(_locked("running", fcntl.LOCK_SH))
        yield


@contextlib.contextmanager
def alone() -> Iterator[None]:
    """Wait until the labs of other tests have ended, and keep new ones from starting meanwhile."""
    with _locked("start", fcntl.LOCK_EX), _locked("running", fcntl.LOCK_EX):
        yield


@contextlib.contextmanager
def _locked(name: str, mode: int) -> Iterator[None]:
    path = Path(tempfile.gettempdir()) / f"brokerlab-tests-{os.geteuid()}.{name}"
    with path.open("w") as file:
        fcntl.flock(file, mode)  # until it is closed
        yield
