"""Builds a node's start command from the `Program` that a broker's adapter returns, and lists faults that cannot work.

The adapter is a system file: see `api`.
"""

import os
import shlex
import shutil
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from signal import Signals
from typing import Final

from lab.errors import PlanError, SetupError
from lab.hosts.processes.other_user import User, closed_folder, find_user
from lab.infrastructure import REPAIR_EXIT_CODE, REPAIR_OUTPUT, NodeSpec
from lab.plan.load_routes import routes_of
from lab.plan.plan import Plan
from lab.plan.topology import topology_of
from lab.systems.system_files.api import Node, Program
from lab.systems.system_files.failure_texts import number_text, short
from lab.systems.system_files.system_file import SystemFile
from lab.systems.system_files.topic_changes import refused_changes
from lab.systems.system_files.whole_numbers import with_plain_numbers
from nemesis.effects import Effect, Need
from nemesis.injectors.planned_restarts import Change
from nemesis.vocabulary import kinds_with
lazy from lab.hosts.clocks.host_clocks import is_go_program, static_program

PING_S: Final = 2.0
NEEDED_METHODS: Final = {
    Need.HAND_OVER: ("hand_over",),
    Need.PROMOTION: ("promote",),
    Need.MEMBERSHIP: ("add_member", "remove_member"),
}
"""The optional methods by which a system file meets these needs of faults."""


def node_of(file: SystemFile, plan: Plan, name: str, address: Callable[[str], str], folder: Path) -> Node:
    """Return a node as the file gets it. A spare node lists itself in addition to the first brokers."""
    topology = topology_of(plan)
    role = topology.role_of(name)
    roles = {role.name: {node: address(node) for node in topology.roles.get(role.name, ())} for role in file.roles}
    roles[role][name] = address(name)
    return Node(
        name, address(name), folder, folder / "store", roles[role], file.settings(plan, role), plan.cluster.version,
        role, roles, plan.load.queues, getattr(file.system, "access_by_node", {}).get(name, {}),
        {spare: address(spare) for spare in topology.spares},
    )  # fmt: skip


def program_of(file: SystemFile, node: Node) -> Program:
    """Have the file write a node's configuration, and return its checked program. Raises PlanError for a mistake in the
    file, and SetupError if a command is not on this machine."""
    node.folder.mkdir(parents=True, exist_ok=True)
    program: object = file.call_now("program", lambda: with_plain_numbers(file.system.program(node)))
    place = f"{file.place(file.system.program)}: program()"
    if not isinstance(program, Program):
        raise PlanError(f"{place} returned {short(program)}; a Program is expected")
    if program.container is not None:
        return program
    _check_fields(program, place, is_broker=node.role == file.roles[0].name)
    try:
        user = _user(program)
    except SetupError as error:
        raise SetupError(f"{place}: {error}") from None
    for command in _commands(program):
        if not _are_words(command):
            raise PlanError(
                f"{place} has the command {short(command)}; a list of strings and paths without NUL is expected"
            )
        if (executable := _executable(command, program, node)) is None:
            raise SetupError(f"{place} runs {command[0]}, which is not a program on this machine")
        for path in (Path(executable).absolute(), Path(executable).resolve()):
            is_in_folder = path.is_relative_to(node.folder) or path.is_relative_to(node.folder.resolve())
            if user is not None and not is_in_folder and (closed := closed_folder(path, user)):
                raise SetupError(f"{place} runs {path}, but the user {user.name} may not enter {closed}")
    return program


def _check_fields(program: Program, place: str, *, is_broker: bool) -> None:
    """Raise PlanError for a field with a wrong type or value. ``place`` begins the message."""
    if type(program.port) is not int or not 0 < program.port < 65536:
        raise PlanError(f"{place} says port={number_text(program.port)}; a number from 1 to 65535 is expected")
    if type(program.ping) is not bytes:
        raise PlanError(f"{place} says ping={short(program.ping)}; bytes that the node answers are expected")
    if not program.ping and not is_broker:
        raise PlanError(f"{place} has no ping for a node that is no broker, and status() is called only for brokers")
    if not _are_words([*program.env, *program.env.values()]) and program.env:
        raise PlanError(f"{place} says env={short(program.env)}; names and values must be strings without NUL")
    if program.user is not None and type(program.user) not in (str, int):
        raise PlanError(f"{place} says user={short(program.user)}; a user's name or number is expected")
    if not isinstance(program.drain_signal, Signals | None):
        raise PlanError(f"{place} says drain_signal={short(program.drain_signal)}; one like signal.SIGUSR2 is expected")
    if type(program.drain_s) not in (int, float) or not program.drain_s >= 0:
        raise PlanError(f"{place} says drain_s={short(program.drain_s)}; a number of seconds is expected")
    if not isinstance(program.repairs, Mapping) or not all(isinstance(sign, str) and sign for sign in program.repairs):
        raise PlanError(f"{place} says repairs={short(program.repairs)}; a command for each Repair.sign is expected")


def node_spec(node: Node, program: Program, message_files: str) -> NodeSpec:
    """Return how the supervisor runs a node. A shell prepares the store and is then replaced by the node's program,
    because only the node's own processes see a store that is on a disk of its own."""
    if program.container is not None:
        return NodeSpec(
            node.name, node.name, (), program.port, node.folder, program.ping,
            ping_s=PING_S, store=node.store, message_files=message_files, container=program.container,
        )  # fmt: skip
    env = {name: str(value) for name, value in program.env.items()}
    if (user := _user(program)) is not None:
        env = {"HOME": str(node.folder), "USER": user.name, "LOGNAME": user.name} | env
    return NodeSpec(
        node.name, node.name, _start_command(node, program), program.port, node.folder, program.ping,
        ping_s=PING_S, store=node.store, env=env, cwd=node.folder, message_files=message_files,
        uid=0 if user is None else user.uid, drain_signal=program.drain_signal, drain_s=program.drain_s,
        repairs={sign: _start_command(node, program, repair) for sign, repair in program.repairs.items()},
    )  # fmt: skip


def _start_command(node: Node, program: Program, repair: Sequence[str | Path] = ()) -> tuple[str, ...]:
    """Return the shell command that runs a node in its folder. The node starts even if its repair fails, and then logs
    what is still wrong."""
    steps = [f"{_line(command)} || exit" for command in (("mkdir", "-p", node.store), *program.before)]
    if repair:
        steps += [f"{_line(repair)} </dev/null >{REPAIR_OUTPUT} 2>&1", f"echo $? >{REPAIR_EXIT_CODE}"]
    if program.beside:  # the supervisor first moves the shell into the node's cgroup, where its children must be, too
        steps += ["sleep 0.2", *(f"{_line(command)} &" for command in program.beside)]
    return ("/bin/sh", "-c", "\n".join([*steps, f"exec {_line(program.argv)}"]))


def _commands(program: Program) -> list[Sequence[str | Path]]:
    return [program.argv, *program.before, *program.beside, *program.repairs.values()]


def refused_faults(file: SystemFile, plan: Plan) -> Mapping[str, str]:
    """Return the kinds of faults that cannot work on this system, each with the reason.

    For that the file writes the configuration of a node into a temporary folder, so this also raises the errors of
    `program_of` before anything is started.
    """
    refused = {
        kind: f"{file.name} has no method {missing[0]}()"
        for need, methods in NEEDED_METHODS.items()
        if (missing := [method for method in methods if not file.has(method)])
        for kind in kinds_with(need)
    }
    if plan.load.queues > 1:
        refused = dict.fromkeys(kinds_with(Need.PROMOTION), "the topic has several partitions") | refused
    if len(routes_of(plan.load).topics) > 1:
        of_one_topic = (*kinds_with(Need.PROMOTION), *kinds_with(Need.MEMBERSHIP))
        refused = dict.fromkeys(of_one_topic, "it changes one topic, and the workload has several") | refused
    refused |= dict.fromkeys(kinds_with(Need.BROKER_GROUPS), "it is for RocketMQ's groups; write add or remove")
    if missing := [method for method in ("features", "finalize") if not file.has(method)]:
        refused |= dict.fromkeys(kinds_with(Need.FINAL_STEP), f"{file.name} has no method {missing[0]}()")
    if not plan.load.sends_messages:
        refused |= dict.fromkeys(kinds_with(Effect.CORRUPTS_STORE), "it damages a message, and the workload sends none")
    refused |= refused_changes(file, plan)
    for node, program in _sample_programs(file, plan):
        if node.store.is_dir() and any(node.store.iterdir()):
            raise PlanError(
                f"{file.place(file.system.program)}: program() writes into node.store, which only the node's own "
                "processes see; write into node.folder, or prepare the store with Program(before=[command])"
            )
        if program.container is not None:
            reason = "the lab changes the time with a library of this machine, which a container lacks"
            refused |= dict.fromkeys(kinds_with(Need.OWN_CLOCK), reason)
            continue
        executable = str(_executable(program.argv, program, node))
        if is_go_program(Path(executable)) or static_program([executable]):
            refused |= dict.fromkeys(
                kinds_with(Need.OWN_CLOCK),
                f"{Path(executable).name} is written in Go or linked statically, so it reads the time without the "
                "C library, where the lab changes it",
            )
    return refused


def change_refusal(file: SystemFile, plan: Plan, change: Change) -> str:
    """Return why the file's nodes cannot get a change, or cannot prove it; nothing if they can."""
    for is_changed, method in ((change.version, "version"), (change.settings, "read_settings")):
        if is_changed and not file.has(method):
            return f"{file.name} has no method {method}(), by which a node would prove the change"
    if any(_user(program) is not None for _, program in _sample_programs(file, plan)):
        return "program() cannot be called again for a node whose folder belongs to another user"
    return ""


def program_words(file: SystemFile, plan: Plan) -> list[str]:
    """Return the texts that may name the files of the nodes' programs: the system file, commands and variables."""
    words = [str(file.path)]
    for node, program in _sample_programs(file, plan):
        for command in filter(None, _commands(program)):
            words += [os.path.realpath(_executable(command, program, node) or command[0]), *map(str, command[1:])]
        words += [str(value) for name, value in program.env.items() if name != "PATH"]
    return words


def _sample_programs(file: SystemFile, plan: Plan) -> Iterator[tuple[Node, Program]]:
    """Yield a node of each role with its program. Its folder is temporary, and exists until the next one is yielded."""
    topology = topology_of(plan)
    addresses = {name: f"192.0.2.{number}" for number, name in enumerate(topology.nodes, 1)}
    for name, *_ in topology.roles.values():
        with tempfile.TemporaryDirectory(prefix="brokerlab-plan-") as folder:
            node = node_of(file, plan, name, addresses.__getitem__, Path(folder))
            yield node, program_of(file, node)


def _user(program: Program) -> User | None:
    """Return the user of a program; None if that is the lab's own. Raises SetupError."""
    user = None if program.user is None else find_user(program.user)
    return user if user is not None and user.uid else None


def _are_words(command: object) -> bool:
    return isinstance(command, list | tuple) and bool(command) and all(map(_is_word, command))


def _is_word(word: object) -> bool:
    return isinstance(word, str | Path) and "\0" not in str(word)


def _executable(command: Sequence[str | Path], program: Program, node: Node) -> str | None:
    name = str(command[0])
    return shutil.which(node.folder / name if os.sep in name else name, path=program.env.get("PATH"))


def _line(command: Sequence[str | Path]) -> str:
    return shlex.join(map(str, command))
