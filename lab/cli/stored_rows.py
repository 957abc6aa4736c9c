"""Loads what became of each message of a stored run, without running the checks, for `lab export` and `lab show ID`."""

from pathlib import Path

import click

from checkers.checks.soundness.history_sound import is_broken
from checkers.export.story import story_of
from checkers.facts.facts import Facts, gather
from checkers.history.builder import load_history
from checkers.history.event import HistoryError
from lab.cli.console import RunPath
from lab.cli.rechecking import history_of
from lab.errors import PlanError


def stored_facts(run: Path) -> Facts:
    """Return the facts of a run's folder or history file, and warn if they are incomplete. Raises PlanError."""
    path = history_of(run)
    try:
        history = load_history(path, folder=run if run.is_dir() else None)
    except HistoryError as error:
        raise PlanError(str(error)) from None
    except OSError as error:
        raise PlanError(f"cannot read history {path}: {error.strerror}") from None
    if history.damage or is_broken(history):
        click.echo("lab: the history is damaged, so rows may be missing or wrong; `lab check` says more", err=True)
    if history.lab("program-missing-keys") and not history.meta.traits.from_programs:
        click.echo("lab: only the lab's own load has rows; the verdict also counts your programs' messages", err=True)
    return gather(history, path.parent)


def stored_story(run_name: str, row_id: str) -> str | None:
    """Return the story of a message; None if there is no such run or message. Raises PlanError."""
    try:
        run = Path(RunPath().convert(run_name, None, None))
    except PlanError:
        return None
    return story_of(stored_facts(run), row_id) if run.exists() else None
