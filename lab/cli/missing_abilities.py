"""A helper program that prints which of the named capabilities, such as a kernel feature, this machine lacks.

It prints an empty line if none is missing.

The pytest plugin runs this module as a program, since the test may have to enter a user namespace. On a machine that
cannot run a lab at all, the program ends with the exit code of a failed set-up.
"""

import sys

from lab.cli.windows import exit_on_windows
lazy from lab.cli.console import end, enter_namespace
lazy from lab.errors import ExitCode, SetupError
lazy from lab.hosts.privileges import abilities
lazy from lab.hosts.privileges.abilities import REQUIRED


def main() -> None:
    """Print the missing abilities and exit."""
    exit_on_windows()
    try:
        enter_namespace()
    except SetupError as error:
        sys.stderr.write(f"{error}\n")
        sys.exit(error.exit_code)
    end(ExitCode.VALID, abilities.missing(*REQUIRED, *sys.argv[1:]) or "")


if __name__ == "__main__":
    main()
