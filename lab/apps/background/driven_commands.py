"""Records the admin commands that a user runs on a background cluster in its history, as if a plan had run them.

Their processes belong to others: `spawn` starts a program whose output a test reads, and `lab exec` runs one on the
user's terminal.
"""

import asyncio
import contextlib
import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace

from checkers.text.passwords import command_secrets, masked_program_arguments, masked_text, secrets_in
from lab.apps.background.driven_faults import DrivenFaults
from lab.apps.control.fault_requests import BeginExec, BegunStep, EndExec, FindTools, Injection, Tools
from lab.apps.control.program_requests import CommandStep, GetProgram, ProgramState, StartedProgram, StartProgram
from lab.apps.programs.hosted_programs import HostedPrograms
from lab.errors import PlanError
from lab.plan.load_routes import routes_of
from lab.plan.planfile import plan_tables
from lab.stages.operations.host_commands import OUTPUT_BYTES
from lab.stages.tested_cluster.program_variables import invocation
from lab.stages.tested_cluster.testcluster import TestCluster
from nemesis.command_step import TARGET_HOST, literal_arguments
from nemesis.injectors.custom_injectors import Command, CommandResult, Removal

POLL_S: Final = 0.02
SHELLS: Final = ("sh", "bash", "dash", "zsh", "fish")


class DrivenCommands:
    """The commands of one cluster."""

    def __init__(self, cluster: TestCluster, faults: Callable[[], DrivenFaults], programs: HostedPrograms) -> None:
        self._cluster = cluster
        self._faults = faults
        self._programs = programs
        self._exit_codes: dict[str, asyncio.Future[int]] = {}  # of `lab exec`, by the id of the step
        self._recordings: dict[str, asyncio.Task[Injection]] = {}  # of `spawn`, by the name of the program

    async def spawn(self, request: StartProgram, step: CommandStep) -> StartedProgram:
        """Start a program as an operator's command. It is recorded as a step of the run until it ends."""
        if step.may_remove is not Removal.NOTHING and routes_of(self._cluster.plan.load).bound:
            raise PlanError('may_remove needs each message in one queue; start the cluster with load.sharing = "none"')
        command = Command(argv=step.run, host=request.host, exit_code=step.exit_code, may_remove=step.may_remove)
        started: asyncio.Future[StartedProgram] = asyncio.get_running_loop().create_future()

        async def run(step_id: str, target_node: str) -> CommandResult:
            """Start the program for the step's target node, and return its result when it has ended."""
            call = invocation(self._cluster, command.argv, target_node)
            host = target_node if command.host == TARGET_HOST else command.host
            argv = [request.argv[0], *call.argv[1:]]  # the test has looked the program up
            environment = {**call.variables, **request.env}
            program = await self._programs.start(replace(request, argv=argv, host=host, env=environment))
            started.set_result(program)
            commands = self._cluster.commands
            with contextlib.nullcontext() if commands is None else commands.watching(step_id, program.pid):
                state = await self._await_exit(request.name)
            return self._masked_result(call.argv, host, state.code, state.signal or "", Path(program.output))

        any_target = self._cluster.topology.brokers[0] if step.target else ""
        invocation(self._cluster, command.argv, any_target)  # refuses unknown variables before the step begins
        _, recording = await self._faults().begin_command(command, step.target, run)
        outcomes: set[asyncio.Future[Any]] = {started, recording}
        await asyncio.wait(outcomes, return_when=asyncio.FIRST_COMPLETED)
        if not started.done():
            raise ValueError(f"the command was not started: {recording.result().said}")
        self._recordings[request.name] = recording
        return started.result()

    async def state(self, request: GetProgram) -> ProgramState:
        """Return the state of a hosted program. The end of a command is told only when it is recorded, so that what
        the test does next comes after it in the history and in the plan."""
        state = self._programs.state(request.name)
        if not state.running and (recording := self._recordings.get(request.name)):
            await asyncio.wait({recording})
        return state

    async def begin_exec(self, request: BeginExec) -> BegunStep:
        """Record that `lab exec` is about to run ``argv`` on a ``host``; return the ``id`` for `end_exec`. The person
        sees how it ends, so every exit code is accepted."""
        argv = request.argv
        host = request.host
        exit_code: asyncio.Future[int] = asyncio.get_running_loop().create_future()

        async def run(step_id: str, target_node: str) -> CommandResult:
            """Wait until `lab exec` reports its exit code, or the load ends, and return that as the step's result."""
            return self._masked_result(argv, host, await self._faults().unless_load_ends(exit_code), "", None)

        command = Command(literal_arguments(argv), host, exit_code=None)
        step_id, _ = await self._faults().begin_command(command, "", run)
        self._exit_codes[step_id] = exit_code
        if os.path.basename(argv[0]) in SHELLS and all(word.startswith("-") for word in argv[1:]):
            self._faults().unplanned.append(f"the lab does not know what was typed into `lab exec {host} {argv[0]}`")
        return BegunStep(step_id)

    async def end_exec(self, request: EndExec) -> None:
        """Record the exit ``code`` of the command with this ``id``, or the negative number of its signal, and whether
        it ``has_read_input``."""
        faults = self._faults()
        step_id = request.id
        code = request.code
        exit_code = self._exit_codes.pop(step_id, None)
        if exit_code is None or exit_code.done():
            return
        exit_code.set_result(code)
        if request.has_read_input:
            faults.unplanned.append(f"the command {step_id} has read its standard input, and that of a plan has none")
        if code < 0:
            faults.unplanned.append(f"the command {step_id} was ended by a signal")
        else:
            faults.schedule.note_exit_code(step_id, code)
        await faults.await_injection(step_id)

    async def find_tools(self, request: FindTools) -> Tools:
        """Return the ``folder`` with the vendor's tools of the release under test, for the beginning of PATH."""
        commands = self._cluster.commands
        return Tools("" if commands is None else commands.search_path().partition(os.pathsep)[0])

    async def _await_exit(self, name: str) -> ProgramState:
        """Wait until a hosted program has ended or the drain begins, and return its state then."""

        async def last_state() -> ProgramState:
            """Poll the program until it has ended, and return its state then."""
            while (state := self._programs.state(name)).running:  # noqa: ASYNC110 - it has no event here
                await asyncio.sleep(POLL_S)
            return state

        return await self._faults().unless_load_ends(last_state()) or ProgramState(running=True)

    def _masked_result(
        self, argv: Sequence[str], host: str, exit_code: int | None, signal: str, output: Path | None
    ) -> CommandResult:
        """Return how a command has ended, for the history: with the end of its ``output`` file, and with all secrets
        masked."""
        secrets = command_secrets(argv) | secrets_in(invocation(self._cluster, (), "").variables)
        secrets |= secrets_in(plan_tables(self._cluster.plan))
        text, omitted_bytes = ("", 0) if output is None else _read_tail(output)
        return CommandResult(
            argv=tuple(masked_program_arguments(argv, secrets)),
            host=host,
            exit_code=exit_code,
            signal=signal or ("no exit before the drain" if exit_code is None else ""),
            output=masked_text(text, secrets),
            omitted_bytes=omitted_bytes,
        )


def _read_tail(path: Path) -> tuple[str, int]:
    """Return as much of a file's end as a history keeps of an output, and the number of bytes before it."""
    with path.open("rb") as file:
        omitted_bytes = file.seek(max(0, path.stat().st_size - OUTPUT_BYTES))
        return file.read(OUTPUT_BYTES).decode(errors="replace"), omitted_bytes
