"""Prints a notice if the broker that --system names is replaced by a compatible server in the run."""

import contextlib
import os
from collections.abc import Iterator
from typing import Any, Final

import click

from lab.cli.options.preparation import surrounded_by
from lab.plan.system_names import substitution_text

ALREADY_TOLD_VARIABLE: Final = "BROKERLAB_SYSTEM_TOLD"
"""Set for the processes of the same command, which may start again through sudo or in a user namespace."""


def explain_system_option(command: click.Command) -> None:
    """Wrap a command so that it tells the user, before it runs, if another server stands in for that of --system."""
    has_option = any(parameter.name == "system" and "--system" in parameter.opts for parameter in command.params)
    if has_option and command.callback is not None:
        command.callback = surrounded_by(_telling_substitution)(command.callback)


@contextlib.contextmanager
def _telling_substitution(arguments: dict[str, Any]) -> Iterator[None]:
    """Print which server runs in place of the one that --system names, if any.

    The environment variable `ALREADY_TOLD_VARIABLE` keeps child processes from printing it again.
    """
    text = substitution_text(str(arguments.get("system")), str(arguments.get("version")))
    with contextlib.ExitStack() as stack:
        if text and ALREADY_TOLD_VARIABLE not in os.environ:
            click.echo(f"lab: {text}", err=True)
            os.environ[ALREADY_TOLD_VARIABLE] = "1"
            stack.callback(os.environ.pop, ALREADY_TOLD_VARIABLE)
        yield
