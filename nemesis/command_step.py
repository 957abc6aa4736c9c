"""The action ``command``: runs an operator's command once on a host of the test cluster, and verifies its exit code."""

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Final
lazy import random

from nemesis.effects import Effect, Effects, Need
from nemesis.fault import Done, FaultError, Proof, UnsupportedError
from nemesis.injectors.custom_injectors import Command, CommandResult, Removal
from nemesis.kind import Kind
from nemesis.parsing.option_values import CatalogueError, awaits_election
from nemesis.parsing.request import FaultSpec, Request, names_in
from nemesis.targets import THAT_NODE, resolve
from nemesis.waiting import roles_for
from nemesis.world import Role, RoleReport
lazy from nemesis.world import World

TARGET_HOST: Final = "target"
"""As the host of a command: that of its target node."""
TARGET_VARIABLES: Final = ("TARGET_NODE", "TARGET_ADDRESS", "TARGET_HOST", "TARGET_PORT")
_VARIABLE: Final = re.compile(r"\$(?P<escape>\$?)\{(?P<name>[^{}]*)\}")


def variable_names(argv: Iterable[str]) -> list[str]:
    """Return the NAME of each ``${NAME}`` in the arguments, except in the escaped form ``$${NAME}``."""
    return [match["name"] for word in argv for match in _VARIABLE.finditer(word) if not match["escape"]]


def expanded_arguments(argv: Iterable[str], variables: Mapping[str, str]) -> tuple[str, ...]:
    """Return the arguments with the values of their variables. Raises KeyError for an unknown name."""

    def value(match: re.Match[str]) -> str:
        """Return the value of a matched ``${NAME}``, or for the escaped ``$${NAME}`` the text without its first dollar
        sign."""
        return match[0][1:] if match["escape"] else variables[match["name"]]

    return tuple(_VARIABLE.sub(value, word) for word in argv)


def literal_arguments(argv: Iterable[str]) -> tuple[str, ...]:
    """Return the arguments with each ``${NAME}`` escaped as ``$${NAME}``, so that it is not expanded."""
    return tuple(_VARIABLE.sub(r"$\g<0>", word) for word in argv)


class CommandStep:
    """Runs a command for the one node that ``word`` means, or for none. Nothing undoes it."""

    kind = "command"
    permanent = True

    def __init__(self, asked: str, command: Command | None, *, word: str) -> None:
        """`asked` is the step's text for the history, and `word` its target, such as "leader".

        `command` is None if the step does not come from a plan, and so has no program. Its injection then fails.
        """
        self.asked = asked
        self._command = command
        self._target_selector = word
        self._failure = "was not run"

    def check_targets(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> None:
        """See `nemesis.reach.ChoosesTargets`."""
        self.target_among(roles, rng)

    def target_among(self, roles: Mapping[str, RoleReport], rng: random.Random) -> str:
        """Return the node that the step's target, such as ``leader``, selects; empty if the step has no target.

        Raises FaultError if it selects several nodes or a client.
        """
        if not self._target_selector:
            return ""
        names = resolve(self._target_selector, roles, rng)
        if len(names) > 1:
            raise FaultError(f"{self._target_selector} means {len(names)} nodes, and a command has one target")
        if roles[names[0]].role is Role.CLIENT:
            raise FaultError(f"the target of a command is a node; host = {names[0]!r} runs it on that host")
        return names[0]

    async def inject(self, world: World, fault_id: str) -> Done:
        """Run the operator's command to its end, and return the outcome. Raises FaultError and InjectorError.

        If the command may remove messages, the topic's contents are recorded before and after it.
        """
        if self._command is None:
            raise FaultError("a command needs a program: write it as [[fault]] in a plan, with the key run")
        if world.commands is None:
            raise UnsupportedError("command: no program can run on the hosts of this cluster")
        target = ""  # a command need not have a target node
        if self._target_selector:
            roles = await roles_for(self._target_selector, world)
            target = self.target_among(roles, world.rng)
        topic_recorder = None if self._command.may_remove is Removal.NOTHING else world.topic_watch
        if topic_recorder is not None:
            await topic_recorder.before_removal()
        begun_ns = world.now_ns()
        result = await world.commands.run(fault_id, self._command, target)
        ended_ns = world.now_ns()
        if topic_recorder is not None:
            await topic_recorder.after_removal()
        self._failure = result.failure(self._command)  # for `prove_injected`; empty on success
        record = _command_record(self._command, result)
        outcome = self._failure or f"ended with {result.ending}"
        description = f"{' '.join(result.argv)} on {result.host} {outcome}"
        return Done((target,) if target else (), description, ended_ns, {"command": record}, t_begun_ns=begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """Return success if the command ended in time with the expected exit code, and otherwise its error."""
        del world
        return Proof.of(False, reason=self._failure) if self._failure else Proof.of(True)

    async def heal(self, world: World) -> Done:
        """Do nothing, since only another command can undo a command."""
        return Done((), "nothing to heal: it is meant to last", world.now_ns())

    async def prove_healed(self, world: World) -> Proof:
        """Return success, since a command is not undone and leaves no healing to verify."""
        del world
        return Proof.of(True)


def _command_record(command: Command, result: CommandResult) -> dict[str, object]:
    """Return what the history records about a finished command."""
    return {
        "argv": list(result.argv),
        "host": result.host,
        "exit_code": result.exit_code,
        "expected_exit_code": command.exit_code,
        "signal": result.signal,
        "timed_out": result.timed_out,
        "output": result.output,
        "omitted_bytes": result.omitted_bytes,
        "may_remove": command.may_remove.value,
    }


def _parse_command(request: Request) -> FaultSpec:
    """Parse a step such as ``command:leader``, which runs an operator's program for an optional target node.

    Raises CatalogueError for the targets "elected" and "voter". Write ``command:that-node,when=elected`` instead.
    """
    target = request.target_selector
    if awaits_election(target):
        raise CatalogueError(f"{request.text}: to wait for an election, add when=elected, and name {THAT_NODE}")
    node_names = names_in(request.text, target) if target else ()  # checked later against the cluster
    build_step = partial(CommandStep, command=request.command, word=target)
    return request.spec(build_step, names=node_names)


COMMAND: Final = Kind(
    word=CommandStep.kind,
    phrase="operator's command",
    says="an operator's program runs once on one of the hosts; a plan names it with the key run of [[fault]]",
    healing="",
    proven="it ends in time, with the expected exit code",
    example="command:leader",
    effects=Effects.of(Effect.RUNS_COMMAND, Need.REAL_HOSTS, permanent=True),
    parse=_parse_command,
)
