"""Reads from a history the operator's commands that a test plan ran: their output, and what they may delete."""

import shlex
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.text.escaping import clipped, visible_line

CONSUMED: Final = "consumed"
ALL: Final = "all"
"""The values of may_remove that excuse something; `nemesis.command_step.Removal` defines them."""
MAX_EFFECT_DELAY_NS: Final = 10_000_000_000
"""A change of the leader or a loss that begins up to so long after a command may be its result."""
AFTERMATH_NS: Final = 30_000_000_000
"""The same for an outage, which may begin only when the clients learn of that change."""
MAX_QUOTED_CHARACTERS: Final = 200


class RecordedCommand(msgspec.Struct, frozen=True):
    """What the event of a command says about it; the defaults stand for one that was not started."""

    argv: tuple[str, ...] = ()
    output: str = ""
    may_remove: str = ""
    exit_code: int | None = 0  # None if a signal has ended it

    @property
    def line(self) -> str:
        """The command line, shortened and made safe for quoting in a sentence."""
        return visible_line(clipped(shlex.join(self.argv), MAX_QUOTED_CHARACTERS))

    @property
    def last_output(self) -> str:
        """The last line of the command's output that is not indented, shortened for quoting in a sentence.

        Indented lines are skipped because they are usually the frames of a stack trace.
        """
        lines = [line for line in self.output.splitlines() if line.strip()]
        line = next((line for line in reversed(lines) if not line[0].isspace()), lines[-1] if lines else "")
        return visible_line(clipped(line.strip(), MAX_QUOTED_CHARACTERS))

    def failure_text(self, reason: str) -> str:
        """Return the words after the command's name that give the reason of its failure, and its last output."""
        output = f"its last output is “{self.last_output}”" if self.last_output else "it printed nothing"
        return f" {reason}; {output}"


def recorded_command(fault: RecordedFault) -> RecordedCommand:
    """Return the command line, output and `may_remove` of an operator's command that the plan ran.

    For any other fault, and for a damaged record, the result is empty, and so excuses no missing message.
    """
    evidence = fault.evidence.get("inject")
    if not fault.is_command or not isinstance(evidence, Mapping):
        return RecordedCommand()
    try:
        return msgspec.convert(evidence.get("command"), RecordedCommand)
    except msgspec.ValidationError:
        return RecordedCommand()


def failure_text(command: RecordedFault) -> str:
    """Return why an operator's command failed, as text to follow its name: " could not be started: …"."""
    evidence = command.evidence.get("inject")
    recorded = recorded_command(command)
    reason = visible_line(str(evidence.get("reason", "failed"))) if isinstance(evidence, Mapping) else "failed"
    if not recorded.argv:
        return f" could not be started: {reason}. Correct it, and repeat the run."
    return f"{recorded.failure_text(reason)}."


def removing_commands(faults: Sequence[RecordedFault]) -> list[RecordedFault]:
    """Return the operators' commands that the test plan allows to remove messages: the consumed ones, or all."""
    return [step for step in faults if recorded_command(step).may_remove in (CONSUMED, ALL)]
