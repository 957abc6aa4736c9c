"""Tells users of `lab open` and `lab show` that the result which they get by default is not their newest work."""

import shlex
from collections.abc import Iterator
from pathlib import Path

import click

from checkers.text.escaping import visible
from lab.apps.control.control_socket import running_clusters
from lab.recording.rundir import META, SEARCH
lazy from lab.stages.results.index_page import INDEX


def print_newer_work(shown: Path, runs: Path) -> None:
    """Print to stderr which clusters in `runs` are still up, and which search is newer than the file `shown`."""
    for clause in _newer_work_hints(shown, runs):
        click.echo(visible(f"lab: this is an older run ({shown.parent}); {clause}"), err=True)


def _newer_work_hints(shown: Path, runs: Path) -> Iterator[str]:
    """Yield hints that the result file `shown` is not the user's newest work in the folder `runs`.

    There is one hint for each cluster that is still up, and one if a search has written results since.
    """
    shown_changed_s = _mtime_s(shown) or _mtime_s(shown.parent)  # the folder's mtime if the file is missing
    for cluster in running_clusters(runs):
        # The META journal exists once a load has started. Without a load there is nothing to judge.
        next_step = "`lab down` judges it" if cluster.journal(META).exists() else "`lab status` shows it"
        yield f"the cluster {cluster.path.name} is still up, and {next_step}"
    newest_results = max((runs / SEARCH).glob("*/results.jsonl"), key=_mtime_s, default=None)
    if newest_results is not None and _mtime_s(newest_results) > shown_changed_s:
        # Point to the search's HTML page, or to its folder if it has none. `max` picks one of several by name.
        search_page = max(newest_results.parent.glob(f"*/{INDEX}"), default=newest_results.parent)
        yield f"a search has run since: {shlex.quote(str(search_page))}"


def _mtime_s(path: Path) -> float:
    """Return when a file was last changed, as Unix time; 0 if it does not exist."""
    try:
        return path.stat().st_mtime
    except OSError:
        return 0.0
