"""When `lab run` rejects a plan, appends a command line that would work, if further options or a real run make one."""

import contextlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import fields
from pathlib import Path
from typing import Any, Final

import click

from lab.cli.options.preparation import Command, surrounded_by
from lab.errors import LabError, PlanError
lazy from checkers.explanation.run_changes import with_option
lazy from checkers.text.passwords import masked_command
lazy from lab.cli.batches.comparison_cells import cell_drafts
lazy from lab.cli.options.plan_with_options import tables_of
lazy from lab.hosts.privileges.sudo_user import pasteable_command, sudo_user
lazy from lab.plan.fault_tables import spec_of
lazy from lab.plan.needed_options import options_for_fault, options_for_workload
lazy from lab.plan.plan_from_tables import plan_from_tables
lazy from lab.stages.checking.checked_plan import plan_of_tables
lazy from lab.stages.checking.options import RunOptions
lazy from lab.stages.checking.reachable_gates import options_for_gates

SIMULATED: Final = "--simulated"


def offers_completion(check: Callable[..., object]) -> Callable[[Command], Command]:
    """Return a decorator for `lab run`, whose refusals then end with a command under "Try".

    `check` gets the arguments of a command, and raises LabError if it refuses them. Only a command that it accepts is
    offered.
    """

    @contextlib.contextmanager
    def completing(arguments: dict[str, Any]) -> Iterator[None]:
        asked = dict(arguments)
        try:
            yield
        except PlanError as error:
            with contextlib.suppress(LabError):  # a plan that cannot even be read
                if completed := _accepted_command(asked, check):
                    error.args = (f"{error}\nTry:\n  {completed}",)
            raise

    return surrounded_by(completing)


def _accepted_command(arguments: dict[str, Any], check: Callable[..., object]) -> str:
    """Return the first completion of the typed command that `check` accepts; "" if there is none."""
    context = click.get_current_context()
    typed = pasteable_command(sudo=sudo_user() is not None)
    if context.info_name not in typed or _is_accepted(arguments, check):  # the refusal has another source
        return ""
    first_argument = typed.index(context.info_name) + 1

    def parsed(words: list[str]) -> dict[str, Any]:
        return context.command.make_context(context.info_name, list(words), parent=context.parent).params

    for words in _completions(typed[first_argument:], arguments):
        with contextlib.suppress(click.ClickException, LabError):
            completed = words if _is_accepted(parsed(words), check) else _with_enough_load(words, parsed(words))
            if _is_accepted(parsed(completed), check):
                return masked_command([*typed[:first_argument], *completed])
    return ""


def _is_accepted(arguments: dict[str, Any], check: Callable[..., object]) -> bool:
    try:
        check(**arguments)
    except LabError:
        return False
    return True


def _completions(typed: Sequence[str], arguments: dict[str, Any]) -> Iterator[list[str]]:
    """Yield the typed arguments with the options that their faults and their workload need, and then the same as a
    real run."""
    needed = [option for fault in _faults(arguments) for option in options_for_fault(fault)]
    needed += options_for_workload(arguments["workload"] or "")
    added = [
        word for name, value in dict.fromkeys(needed) if _is_free(name, value, arguments) for word in (name, value)
    ]
    words = [*typed, *added]
    yield words
    yield [word for word in words if word != SIMULATED]


def _with_enough_load(words: list[str], arguments: dict[str, Any]) -> list[str]:
    """Return the arguments with the rate and the time limit that the gates need. Raises PlanError if the plan has
    another mistake."""
    options = RunOptions(
        **{field.name: arguments[field.name] for field in fields(RunOptions) if field.name in arguments}
    )
    cells, _ = cell_drafts(arguments["plan"], options, arguments["vary"])
    for option, value in options_for_gates([plan_of_tables(cell.tables, cell.source) for cell in cells]).items():
        words = with_option(words, option, value)
    return words


def _is_free(option: str, value: str, arguments: dict[str, Any]) -> bool:
    """Return whether an option can be added without overriding or repeating what the user has chosen."""
    if option in ("--system", "--version") and (arguments["plan"] or arguments["system"]):
        return False
    chosen = arguments["settings" if option == "--set" else option.removeprefix("--")]
    return value not in chosen if isinstance(chosen, tuple) else chosen is None


def _faults(arguments: dict[str, Any]) -> list[str]:
    """Return the faults of the command and of its plan. Raises PlanError if that cannot be read."""
    path: Path | None = arguments["plan"]
    plan, _ = plan_from_tables(tables_of(path, RunOptions(nemesis=arguments["nemesis"]))[0])
    return [*map(spec_of, plan.fault), *plan.nemesis.faults]
