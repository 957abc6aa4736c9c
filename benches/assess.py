"""Measures how long `lab assess` takes: until its first row, and until the table without advice is complete."""

import json
import subprocess
import tempfile
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any, Final

from benches.bench import Bench, Session
from benches.figures import Figure
from lab.assessment.assess import FILE
from lab.errors import ExitCode, LabError
from lab.interpreter import python_command

FIRST_ROW_S: Final = 90.0
TABLE_S: Final = {"nats": 240.0, "kafka": 600.0}
JOBS: Final = 2
"""A cluster mostly waits for its timers, and meanwhile the next one starts."""
POLL_S: Final = 0.2


def _measure(system: str, session: Session) -> Iterator[Figure]:
    """Assess the system with its default settings and timers, and note where the time of each run goes."""
    out = session.folder / system
    options = ("--system", system, "--jobs", str(JOBS), "--no-advice", "--json", "--out", str(out))
    command = python_command("lab", "assess", *options)
    began, ends = time.monotonic(), list[float]()
    with tempfile.TemporaryFile() as printed, subprocess.Popen(command, stdout=printed) as process:
        while process.poll() is None:
            time.sleep(POLL_S)
            ends += [time.monotonic() - began] * (len(_runs(out)) - len(ends))
        if process.returncode not in (ExitCode.VALID, ExitCode.INVALID, ExitCode.UNKNOWN) or not ends:
            raise LabError(f"lab assess --system {system} ended with {process.returncode} and has no table")
        printed.seek(0)
        rows = json.load(printed)["rows"]
    yield Figure(f"{system}: first row", ends[0], "s", FIRST_ROW_S)
    table = f"{system}: table of {len(rows)} events without advice, --jobs {JOBS}"
    yield Figure(table, time.monotonic() - began, "s", TABLE_S[system])
    for run in _runs(out):
        folder = Path(run["outcome"]["folder"] or out)
        begin, end = (function(file.stat().st_mtime for file in folder.iterdir()) for function in (min, max))
        yield Figure(f"{system}: {run['scenario']}", end - begin, "s", compared_to=_faults_text(run["outcome"]))
    if undecided := [row["event"] for row in rows if row["verdict"] not in ("valid", "invalid")]:
        session.notes.append(f"{system} has no result for {', '.join(undecided)}, so its time is not that of a table")


def _runs(out: Path) -> list[dict[str, Any]]:
    """Return the runs that the assessment has stored so far."""
    lines = [line for file in out.glob(f"*/{FILE}") for line in file.read_text().split("\n")[:-1]]
    return [run for run in map(json.loads, lines) if "outcome" in run]


def _faults_text(outcome: dict[str, Any]) -> str:
    faults = outcome["examined"].get("faults", {})
    return ", ".join(f"fault {name}: {fault['lasted_s']:.0f} s" for name, fault in faults.items())


BENCH: Final = Bench(
    "assess",
    "Measure how long `lab assess` takes for NATS and Kafka. Needs root and both servers.",
    {system: partial(_measure, system) for system in TABLE_S},
    "bench-assess.json",
)

if __name__ == "__main__":
    BENCH.main()
