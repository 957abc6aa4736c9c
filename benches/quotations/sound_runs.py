"""Learns from valid runs which server log lines are normal, so that reports of failures do not quote them."""

import json
from pathlib import Path

from checkers.facts.run_start import start_of
from checkers.history.builder import load_history
from checkers.node_logs.reading import log_sources, node_entries
from checkers.node_logs.unusual import COMMENT, FOLDER, HEALTHY, WITH_FAULTS, gists_in
from lab.recording.rundir import RunDir


def learn_run(run: Path, *, is_healthy: bool) -> Path:
    """Add the gists of a run's lines and its release to the file of its system, and return that file.

    Raises ValueError unless the run is valid.
    """
    history = load_history(RunDir(run).history)
    start = start_of(history, run)
    if start is None or not json.loads(RunDir(run).verdict.read_text())["passed"]:
        raise ValueError(f"{run} is no valid run")
    system, release, *_ = history.meta.system.lower().split()
    gists = {entry.gist for name, files in log_sources(run).items() for entry in node_entries(name, files, run, start)}
    path = FOLDER / f"{system}{HEALTHY if is_healthy else WITH_FAULTS}"
    if not is_healthy and (of_healthy := FOLDER / f"{system}{HEALTHY}").exists():
        gists -= set(gists_in(of_healthy))
    earlier = path.read_text().splitlines() if path.exists() else []
    lines = {*earlier, *filter(None, gists), f"{COMMENT}{system} {release}"}
    path.write_text("".join(f"{line}\n" for line in sorted(lines, key=lambda one: (not one.startswith(COMMENT), one))))
    return path
