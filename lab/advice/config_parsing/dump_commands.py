"""The vendors' commands that print the settings of a running cluster. Users run them; the lab only reads the output."""

from collections.abc import Iterable
from typing import NamedTuple


class DumpCommand(NamedTuple):
    """One command of `Advisor.dump_commands`. The user replaces HOST, CONTROLLER and CLUSTER in it."""

    command: str
    file: str  # a name for its output, which is recognized under any other, too
    shows: str  # a phrase: "the settings of the brokers"
    when: str = ""  # a phrase for a command that not every cluster needs exactly once: "on each server"

    def __str__(self) -> str:
        return f"{self.command} > {self.file}"


def command_lines(commands: Iterable[DumpCommand]) -> list[str]:
    """Return the lines of a shell script that writes a dump into the current folder."""
    return [f"{command}  # {command.when}" if command.when else str(command) for command in commands]
