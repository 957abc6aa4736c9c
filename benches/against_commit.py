"""Times each feature of the lab beside another commit: `python -m benches against COMMIT`.

Both versions take turns on the same machine and the same inputs, so the ratios hold where the figures themselves do
not. The rows are in `benches.feature_rows`.
"""

import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median
from string import Formatter
from typing import Final, NamedTuple

import click
import psutil

from benches.bench import Bench, Session
from benches.feature_rows import CLUSTER_ROWS, FILES, ROWS, RUNS, Row
from benches.support.figures import Figure
from lab.errors import VERDICT_EXIT, SetupError
from lab.recording.rundir import LATEST
from lab.version import ROOT

MOST_TURNS: Final = 5
ENOUGH_S: Final = 5.0
"""A row gets no further turn once both versions together have taken this long."""
SAMPLE_S: Final = 0.1
FIGURE_NAMES: Final = {"wall_s": "wall", "cpu_s": "CPU", "python_cpu_s": "CPU of Python"}
PACKAGES: Final = ("brokerlab", "checkers", "lab", "nemesis", "nodes")


class Use(NamedTuple):
    """What some commands have used, with all processes that they waited for."""

    wall_s: float
    cpu_s: float
    python_cpu_s: float  # of the Python processes alone; zero unless it was asked for
    exit_codes: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Checkout:
    """The sources of one version."""

    sources: Path

    def run(self, script: str, folder: Path, *, samples: bool = False) -> Use:
        """Run the lines of a shell script in a folder, with this version as `lab` and in `python`. Neither version
        uses compiled nodes. Raises SetupError if a line ends without a verdict."""
        variables = {
            "PYTHONPATH": str(self.sources),
            "PYTHONSAFEPATH": "1",
            "PYTHONDONTWRITEBYTECODE": "",
            "BROKERLAB_NODES": "sources",
            "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        }
        folder.mkdir(exist_ok=True)
        output = folder / "output.txt"
        python_cpu_s: dict[int, float] = {}
        codes = []
        cpu_s = 0.0
        began = time.monotonic()
        for line in script.splitlines():
            with output.open("ab") as file:
                process = subprocess.Popen(
                    line, shell=True, cwd=folder, env=os.environ | variables, stdin=subprocess.DEVNULL, stdout=file,
                    stderr=file,
                )  # fmt: skip
            while not (ended := os.wait4(process.pid, os.WNOHANG if samples else 0))[0]:
                python_cpu_s |= _python_cpu_s()
                time.sleep(SAMPLE_S)
            process.returncode = os.waitstatus_to_exitcode(ended[1])
            codes.append(process.returncode)
            cpu_s += ended[2].ru_utime + ended[2].ru_stime
        printed = output.read_text(errors="replace")
        if not {*codes} <= {*VERDICT_EXIT.values()} or "Traceback (most recent call last)" in printed:
            raise SetupError(f"`{script}` of {self.sources} ended with {codes}:\n{printed[-2000:]}")
        return Use(time.monotonic() - began, cpu_s, sum(python_cpu_s.values()), tuple(codes))


def _python_cpu_s() -> dict[int, float]:
    """Return the CPU time so far of each Python process below this one."""
    python = psutil.Process().exe()
    times = {}
    for process in psutil.Process().children(recursive=True):
        with suppress(psutil.Error):
            if process.exe() == python:
                times[process.pid] = sum(process.cpu_times()[:2])
    return times


def _checkouts(session: Session) -> tuple[Checkout, Checkout]:
    """Return this version and the other one. The first call unpacks the commit, builds its C code, and writes the
    bytecode of both."""
    commit = session.options["commit"]
    sources = Path(commit).resolve() if Path(commit, "lab").is_dir() else session.folder / "sources"
    if not sources.exists():
        session.say(f"building {commit}")
        sources.mkdir()
        pip_install = [sys.executable, "-P", "-m", "pip", "install"]
        for command in (
            ["git", "clone", "--shared", "--no-checkout", str(ROOT), "."],
            ["git", "checkout", "--detach", commit],
            [*pip_install, "--no-deps", "--target", "build/installed", "--editable", "."],
        ):
            done = subprocess.run(command, cwd=sources, capture_output=True, text=True, check=False)
            if done.returncode:
                raise SetupError(f"`{' '.join(command)}` failed: {done.stderr}")
    checkouts = Checkout(ROOT), Checkout(sources)
    if not (folder := session.folder / "compiling").exists():
        for checkout in checkouts:
            checkout.run(f'cd "$PYTHONPATH" && python -m compileall -q {" ".join(PACKAGES)}', folder)
    return checkouts


def _inputs(script: str, session: Session) -> Mapping[str, Path]:
    """Return the path of each input that a script names in braces, and make those that are missing. The other version
    records the runs, since it may not be able to read those of this one."""
    paths = {"examples": ROOT / "examples"}
    for _, name, _, _ in Formatter().parse(script):
        if not name or name in paths:
            continue
        path = paths[name] = session.folder / name.replace("_", ".")
        if path.exists():
            continue
        session.say(f"writing {name}")
        if name in FILES:
            FILES[name](path)
        else:
            recorded = session.folder / "recording"
            _checkouts(session)[1].run(RUNS[name].format_map(_inputs(RUNS[name], session)), recorded)
            (recorded / "runs" / LATEST).resolve().rename(path)
    return paths


def _measure(name: str, row: Row, session: Session) -> Iterator[Figure]:
    """Yield the ratio of a row, with the medians of both versions. Each turn begins in an empty folder."""
    inputs = _inputs(row.script + row.preparation, session)
    checkouts = _checkouts(session)
    folder = session.folder / "turn"
    session.say(name)
    turns: list[list[Use]] = []
    while len(turns) < MOST_TURNS and sum(use.wall_s for turn in turns for use in turn) < ENOUGH_S:
        turns.append([])
        for checkout in checkouts:
            if row.preparation:
                checkout.run(row.preparation.format_map(inputs), folder)
            turns[-1].append(checkout.run(row.script.format_map(inputs), folder, samples=row.figure == "python_cpu_s"))
            shutil.rmtree(folder)
    if len(codes := {use.exit_codes for turn in turns for use in turn}) > 1:
        session.notes.append(f"{name} ended with different exit codes, so the work may differ: {sorted(codes)}")

    medians = {
        figure: [median(getattr(use, figure) for use in uses) for uses in zip(*turns, strict=True)]
        for figure in dict.fromkeys(("wall_s", "cpu_s", row.figure))
    }
    both = ", ".join(f"{FIGURE_NAMES[figure]} {this:.2f} / {other:.2f} s" for figure, (this, other) in medians.items())
    this, other = medians[row.figure]
    yield Figure(name, this / other, f"× {FIGURE_NAMES[row.figure]}", compared_to=both)


BENCH: Final = Bench(
    "against",
    "Time each feature, on a small and a large input, as a ratio to COMMIT or to a built clone. Each pair of figures "
    "has this version first.",
    {name: partial(_measure, name, row) for name, row in (ROWS | CLUSTER_ROWS).items()},
    file="bench-against.json",
    options=[
        click.Argument(["commit"], default="HEAD"),
        click.Option(["--clusters"], is_flag=True, help="Also the rows that start clusters, which take two hours."),
    ],
    optional_parts=dict.fromkeys(CLUSTER_ROWS, "clusters"),
)
