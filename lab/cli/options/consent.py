"""Asks for consent before a stored plan starts programs that do not belong to the lab."""

import contextlib
import functools
import json
import os
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final

import click

from lab.cli.options.preparation import surrounded_by
from lab.errors import PlanError
lazy from checkers.text.escaping import visible_line
lazy from checkers.text.passwords import MASK
lazy from lab.plan.plan import Plan
lazy from lab.plan.planfile import stands_for_default_plan
lazy from lab.plan.toml_reader import read_source
lazy from lab.recording.rundir import RunDir
lazy from lab.stages.checking.checked_plan import plan_of_tables
lazy from lab.stages.foreign_programs import render_foreign_programs

PLAN_PARAMETERS: Final = {
    **dict.fromkeys(("run", "search", "try", "up"), "plan"),
    **dict.fromkeys(("audit", "new"), "source"),
    "assess": "sources",
    "ci": "plans",
    "try-system": "system",
}
"""The commands that take the file of a plan, each with its parameter. Reading a plan can execute its system file."""
_CONSENTED: Final = "BROKERLAB_CONSENTED"
"""The variable with the accepted files, so that a command asks once although it starts itself again."""

yes_option = click.option(
    "-y", "--yes", is_flag=True, help="Run the programs that a stored plan names; needed without a terminal."
)


def add_consent_option(command: click.Command) -> None:
    """Give --yes to a command that takes a plan, and make it ask first if the plan lies in a run's folder."""
    parameter = PLAN_PARAMETERS.get(command.name or "")
    if parameter and command.callback and not any(one.name == "yes" for one in command.params):
        yes_option(command)
        command.callback = surrounded_by(functools.partial(_consented, parameter))(command.callback)


@contextlib.contextmanager
def _consented(parameter: str, arguments: dict[str, Any]) -> Iterator[None]:
    yes = arguments.pop("yes", False)
    given = arguments.get(parameter)
    names = [Path(name) for name in (given if isinstance(given, tuple) else [given]) if name]
    if arguments.get("baseline"):
        names.append(Path(arguments["baseline"]))
    files = [file for name in names if (file := _stored_file(name))]
    if not files:
        yield
        return
    consented = json.dumps([os.path.realpath(file) for file in files])
    if not yes and os.environ.get(_CONSENTED) != consented:
        _ask([sentence for file in files for sentence in _programs_in(file)])
    os.environ[_CONSENTED] = consented
    try:
        yield
    finally:
        del os.environ[_CONSENTED]


def _stored_file(name: Path) -> Path | None:
    """Return the file that a plan's name means if it lies in a run's folder, or a link leads there."""
    file = next((path for path in (name, Path(f"{name}.toml")) if os.path.exists(path) and not path.is_dir()), None)
    if file is None:
        return None
    folders = {*Path(os.path.abspath(file)).parents, *Path(os.path.realpath(file)).parents}
    return file if any(map(_is_run_folder, folders)) else None


def _is_run_folder(path: Path) -> bool:
    """A user's own folder may have a plan.toml, too, and beside it the output of --json as verdict.json."""
    run = RunDir(path)
    signs = ([run.history], [run.journals], [run.verdict, run.report])
    return os.path.lexists(run.plan) and any(all(map(os.path.lexists, files)) for files in signs)


def _programs_in(file: Path) -> list[str]:
    """Return a sentence for each program that a plan's file names. Nothing is executed. Raises PlanError."""
    if stands_for_default_plan(file):
        return [visible_line(f"the plan runs the containers of {file}")]
    if file.suffix == ".py":
        return [visible_line(f"the plan runs the code in the file {file}")]
    source = read_source(file)
    try:
        plan = plan_of_tables(source.tables, source)
    except PlanError as error:  # the command may still run it: as a comparison, or with options that replace values
        return [visible_line(f"the programs of this plan cannot be listed: {error}")]
    programs = render_foreign_programs(plan)
    if "/" in (version := plan.cluster.version) and not any(version in sentence for sentence in programs):
        programs.append(visible_line(f"the plan runs the server {version}"))  # `tables_of` takes it for --version
    return programs


def ask_for_consent(plan: Plan, *, yes: bool) -> None:
    """Return if a stored plan names no programs, or if the user lets them run: by --yes, or when asked on a terminal.
    Otherwise raise PlanError."""
    if not yes:
        _ask(render_foreign_programs(plan))


def _ask(programs: Sequence[str]) -> None:
    if not programs:
        return
    for sentence in programs:
        click.echo(sentence, err=True)
    if any(MASK in sentence for sentence in programs):
        click.echo(
            f"{MASK} may stand for a password or for further commands; the stored plan has the whole text", err=True
        )
    is_terminal = sys.stdin is not None and sys.stdin.isatty() and sys.stderr.isatty()
    if not (is_terminal and click.confirm("Run it?", default=False, err=True)):
        raise PlanError("nothing was run; read the stored plan, and add --yes if you trust its programs")
