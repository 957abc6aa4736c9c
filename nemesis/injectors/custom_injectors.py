"""The interfaces through which the nemesis runs what a user has written: an operator's commands, and custom faults.

This module also has the injector that runs the code of custom faults.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import Final, Protocol

DEFAULT_TIMEOUT_S: Final = 30.0


class Removal(StrEnum):
    """The messages that a command may remove. The values stand in plans and histories."""

    NOTHING = "nothing"
    CONSUMED = "consumed"
    """Those that every consumer group had handled when the command ended."""
    ALL = "all"
    """Those whose send had begun when the command ended."""


@dataclass(frozen=True, slots=True)
class Command:
    """A program with its arguments, in which ``${NAME}`` stands for a variable and ``$${NAME}`` for that very text."""

    argv: tuple[str, ...]
    host: str = ""  # a host's name or TARGET_HOST; by default the first client host
    exit_code: int | None = 0  # the expected one; None accepts any
    timeout_s: float = DEFAULT_TIMEOUT_S
    may_remove: Removal = Removal.NOTHING


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandResult:
    """How a command ended. Its texts are for the history, so they have no secrets."""

    argv: tuple[str, ...]  # with the values of the variables
    host: str
    exit_code: int | None  # None if a signal ended it
    signal: str = ""
    timed_out: bool = False
    output: str = ""  # the end of its standard output and error
    omitted_bytes: int = 0  # of the output, before that end

    def failure(self, command: Command) -> str:
        """Return an error text if the command timed out or had an unexpected exit code, and otherwise ""."""
        if self.timed_out:
            return f"did not end within {command.timeout_s:g} s"
        if command.exit_code in (None, self.exit_code):  # None accepts any exit code
            return ""
        return f"ended with {self.ending}, and {command.exit_code} was expected"

    @property
    def ending(self) -> str:
        """The exit code or the signal, in words."""
        return self.signal or f"exit code {self.exit_code}"


class Commands(Protocol):
    """Runs programs on the hosts of a cluster."""

    async def run(self, step_id: str, command: Command, target_node: str) -> CommandResult:
        """Run a command until it ends or its time is over. ``target_node`` is empty if the step has no target. Raises
        InjectorError if it cannot be started."""
        ...


class TopicWatch(Protocol):
    """Records what the load's topic holds around a command that may remove messages."""

    async def before_removal(self) -> None:
        """Record which messages the topic holds before an operator's command that may delete some."""
        ...

    async def after_removal(self) -> None:
        """Record which messages the topic still holds after an operator's command that may have deleted some."""
        ...

    def note_step(self) -> None:
        """Note that a fault was just injected or healed, so a read of the topic that is in progress may be outdated."""
        ...


# --- The injector that runs the code of users' own faults.


class FaultCode(Protocol):
    """A user's fault on one node. Each method raises InjectorError with the line at which the user's code has
    failed."""

    @property
    def may_exit(self) -> bool:
        """Whether the node may exit while the fault lasts."""
        ...

    async def inject(self) -> None:
        """Cause the fault."""
        ...

    async def is_active(self) -> bool:
        """Observe whether the fault has its effect now."""
        ...

    async def heal(self) -> None:
        """Undo the injection, also one that has failed halfway."""
        ...


class UserFaults(Protocol):
    """The files with faults that a plan names."""

    def code_for(self, file_name: str, node: str) -> FaultCode:
        """Return a new instance of a file's fault. Raises InjectorError if `node` is no server."""
        ...
