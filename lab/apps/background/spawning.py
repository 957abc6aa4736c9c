"""`Cluster.spawn`: starts a user's application, or an admin command, on a host of a Python test's cluster."""

import contextlib
import os
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from checkers.text.passwords import command_secrets
from lab.apps.background.background_process import BackgroundProcess
from lab.apps.background.experiment import Experiment
from lab.apps.background.node_logs import Node
from lab.apps.control.fault_requests import FindTools
from lab.apps.control.program_requests import StartProgram, Supervision
from lab.apps.programs import request_loop
from lab.apps.programs.application_report import ApplicationRecording
from lab.apps.programs.database import Database, KeySource, keys_of
from lab.apps.programs.function_call import command_of_call, function_name
from lab.apps.programs.program import Program
from lab.apps.programs.program_command import command_of, name_of
from lab.apps.programs.program_output import compiled
from lab.apps.programs.request_command import ports_of_request, refuse_unsound_request
from lab.errors import PlanError, UnprovenError
from lab.interpreter import python_command


@dataclass(frozen=True, slots=True)
class Launch:
    """The arguments of `Cluster.spawn` that say what runs where."""

    program: str | Path | Callable[..., Any]
    arguments: Sequence[object]
    host: str
    cluster_env: Mapping[str, str]  # `Cluster.environment`
    env: Mapping[str, str]
    cwd: str | Path | None
    supervision: Supervision


class Spawner:
    """Adds each program that it starts to the recording. ``numbers`` makes their names unique within the cluster's
    folder, where each has an output file."""

    def __init__(
        self,
        process: BackgroundProcess,
        recording: ApplicationRecording,
        experiment: Experiment,
        numbers: Iterator[int],
    ) -> None:
        self._process = process
        self._recording = recording
        self._experiment = experiment
        self._numbers = numbers

    def start_program(
        self,
        launch: Launch,
        acknowledged: KeySource | None,
        handled: KeySource | None,
        topic: str | None,
        repeated: Sequence[str] | None = None,
    ) -> Program:
        """Start a user's program, and note that no plan can replay this run. Raises PlanError.

        `acknowledged` and `handled` find the keys of sent and consumed messages, in its output or in its database.
        With a ``repeated`` request, a pattern finds the acknowledged keys in the output of that command.
        """
        request = self._start_request(launch, self._environment(launch))
        is_requested = repeated is not None and not callable(acknowledged)
        loop = None if repeated is None else self._request_loop(request, repeated, acknowledged)
        sources = {
            "acknowledged": None if is_requested else self._source(request.name, "acknowledged", acknowledged),
            "handled": self._source(request.name, "handled", handled),
        }
        self._experiment.note_unplanned(f"it ran the program {request.name}")
        if topic is not None:
            self._recording.named_topics[request.name] = topic
        program = self._start_and_record(request, is_requested=is_requested, **sources)
        if loop is not None:
            pattern = f"^{request_loop.ACKNOWLEDGED}(.+)"
            service = program if is_requested else None
            program.requests = Program(self._process.folder, loop.name, loop, pattern, service=service)
            program.requests.secrets = self._recording.secrets
        for option, source in sources.items():
            if isinstance(source, Database):
                self._recording.databases[request.name, option] = source
        return program

    def start_command(
        self, launch: Launch, target: str | Node | None, exit_code: int | None, may_remove: str
    ) -> Program:
        """Start an admin command, and record it as a step that a plan can replay. Raises PlanError.

        The step has the `target` node and the expected `exit_code`. `may_remove` says which messages the command may
        delete without that counting as a loss, such as "consumed" or "all".
        """
        if callable(launch.program):
            raise PlanError("a function cannot be an operator's command; under load(), give it acknowledged or handled")
        request = self._start_request(launch, self._environment_with_tools(launch))
        # A path is resolved; a bare name stays, to be found on the PATH of a replay.
        program = request.argv[0] if os.sep in os.fspath(launch.program) else launch.program
        request.step = self._experiment.command_step([program, *launch.arguments], target, exit_code, may_remove)
        if launch.env or launch.cwd is not None:  # a plan cannot express these
            self._experiment.note_unplanned(f"it ran the program {request.name} with env or cwd")
        # Its output is not searched for messages.
        return self._start_and_record(request, acknowledged=None, handled=None)

    def _request_loop(
        self, service: StartProgram, words: Sequence[str], acknowledged: KeySource | None
    ) -> StartProgram:
        """Return how to start the program that repeats a request beside a service. Raises PlanError."""
        refuse_unsound_request(words, has_other_keys=acknowledged is not None)
        pattern = acknowledged if isinstance(acknowledged, str) else ""
        compiled("acknowledged", pattern)
        command = command_of(words[0], words[1:], Path(service.cwd), service.env.get("PATH"))
        self._recording.secrets |= command_secrets(words)
        self._recording.requested_ports |= ports_of_request(words)
        env = {**service.env, "no_proxy": "*", "NO_PROXY": "*"}  # no proxy of the user can be reached from there
        name = f"{service.name}-requests"
        singly = (self._process.folder.programs / name / request_loop.SINGLY).absolute()
        argv = python_command(request_loop.__name__, str(singly), pattern, *command)
        return StartProgram(name, argv, service.host, env, service.cwd)

    def _source(self, name: str, option: str, source: KeySource | None) -> str | Database | None:
        """Return a pattern as it is, and for a query the database of the program ``name``, which is about to start.

        The rows that it has by now do not count. Consumers may share a database, and producers may not: that raises
        PlanError.
        """
        if not callable(source):
            return source
        others = [database for (_, kind), database in self._recording.databases.items() if kind == option]
        if twin := next((other for other in others if other.query == source), None):
            if option == "acknowledged":
                raise PlanError(f"{twin.program} has the same query: let each producer's query return its own keys")
            return Database(source, twin.program, twin.old)
        old = Counter[str]()
        with contextlib.suppress(UnprovenError):  # the program may create its table itself
            old = keys_of(source)
            for other in others if old and option == "handled" else ():
                other.ask()
                old -= other.keys
        return Database(source, name, old)

    def _environment_with_tools(self, launch: Launch) -> dict[str, str]:
        """Return a program's environment with the vendor's admin tools first on its PATH."""
        environment = self._environment(launch)
        tools = self._process.ask(FindTools())
        environment["PATH"] = os.pathsep.join([tools.folder, environment.get("PATH", "")])
        return environment

    def _environment(self, launch: Launch) -> dict[str, str]:
        """Return a program's environment: this process's, overridden by the cluster's variables and then the user's."""
        environment = {"PYTHONUNBUFFERED": "1", **os.environ, **launch.cluster_env, **launch.env}
        if not any(environment.get(name) for name in ("LC_ALL", "LC_CTYPE", "LANG")):
            environment["LC_CTYPE"] = "C.UTF-8"  # otherwise Java prints "?" for each Chinese character
        return environment

    def _start_request(self, launch: Launch, environment: dict[str, str]) -> StartProgram:
        """Return the request that starts a program, with its command line and a unique name."""
        folder = Path.cwd() if launch.cwd is None else Path(launch.cwd).absolute()
        if callable(launch.program):
            argv = command_of_call(launch.program, launch.arguments, self._process.folder.path.absolute())
            stem = function_name(launch.program)
        else:
            argv = command_of(launch.program, launch.arguments, folder, environment.get("PATH"))
            stem = name_of(launch.program, launch.arguments, folder)
        name = f"{stem}-{next(self._numbers)}"
        return StartProgram(name, argv, launch.host, environment, str(folder), launch.supervision)

    def _start_and_record(
        self,
        request: StartProgram,
        acknowledged: str | Database | None,
        handled: str | Database | None,
        *,
        is_requested: bool = False,
    ) -> Program:
        """Start a user's program, add it to the test's recording, and return it."""
        program = Program(self._process.folder, request.name, request, acknowledged, handled, is_requested=is_requested)
        program.secrets = self._recording.secrets
        self._recording.programs.append(program)
        return program
