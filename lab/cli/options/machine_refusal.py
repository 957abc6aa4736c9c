"""What a command prints if this machine cannot run its cluster: the reason, and the commands that work instead."""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

from lab.cli.options.preparation import Command, surrounded_by
from lab.errors import Alternative, LabError, MachineError
lazy from checkers.text.passwords import masked_command
lazy from lab.hosts.privileges import remedies
lazy from lab.hosts.privileges.sudo_user import pasteable_command


def offers_simulation(check_simulated: Callable[..., object]) -> Callable[[Command], Command]:
    """Return a decorator for a command with the option --simulated, whose refusals then offer that option.

    `check_simulated` gets the command's arguments with that option set, and raises LabError if the plans do not allow
    it. The decorator belongs above `prepared_by`, which may already refuse.
    """

    @contextlib.contextmanager
    def offering(arguments: dict[str, Any]) -> Iterator[None]:
        asked = dict(arguments)
        try:
            yield
        except MachineError as error:
            with contextlib.suppress(LabError):
                check_simulated(**{**asked, "simulated": True})
                error.can_be_simulated = not asked["simulated"]
            raise

    return surrounded_by(offering)


def refusal_text(error: MachineError) -> str:
    """Return the reason, and below it each command on a line of its own, so that it can be pasted."""
    alternatives = list(error.alternatives or remedies.image_alternatives())
    if error.can_be_simulated and (command := pasteable_command(last_option="--simulated")):
        alternatives.insert(0, Alternative("to simulate the cluster, which needs no rights", masked_command(command)))
    lines = [error.reason]
    for purpose, typed in alternatives:
        lines += [f"{purpose[0].upper()}{purpose[1:]}:", f"  {typed}"]
    return "\n".join(lines)
