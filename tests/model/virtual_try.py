"""Carries out `lab try` with the model in virtual time.

The command, its cluster and the server of the background process are the lab's own. They call each other without a
socket, and virtual time passes whenever the command waits. The checkers judge the history, and no page is written.
"""

import asyncio
import contextlib
import sys
import time
from dataclasses import dataclass
from types import SimpleNamespace
from unittest import mock

from checkers.programs.result import ProgramFinding
from lab.apps.background.cluster import Cluster
from lab.apps.background.server import Server
from lab.apps.background.trial import Application, checked_trial, try_program
from lab.apps.programs.program import Program
from lab.show import Silent
from lab.stages.checking.checked_plan import NOWHERE
from lab.stages.tested_cluster.testcluster import TestCluster
from tests.control_stand_ins import server_answer, typed_ask
from tests.model.application import TOPIC, Programs
from tests.model.virtual_run import calls_in_virtual_time, model_cluster, replaced, write_system_file
from tests.model.write_gate import ModelGate, ModelTerminal, ModelWrites

SHORTEST_SLEEP_S = 0.1
"""The command polls less often than in real time, which saves CPU time."""


@dataclass(frozen=True)
class TryAnswer:
    verdict: str
    explanation: str
    lost: frozenset[str]
    findings: tuple[ProgramFinding, ...]
    skipped: frozenset[str]


def tried(shop, folder):
    """Try the programs of a shop below a folder; return the lab's answer, the programs and the model's record."""
    scenario = shop.scenario
    has_consumer = shop.scenario.shape.consumers > 0
    application = Application(
        command=("true", "produce"),
        acknowledged=r"placed (\S+)",
        topic=TOPIC,
        key=r"key-\d+",
        consumers=[("true", "consume")] if has_consumer else [],
        handled=r"billed (\S+)" if has_consumer else None,
        once=shop.once,
        resume_s=8.0,
    )
    checked, written = checked_trial(scenario.plan_tables(write_system_file(scenario, folder)), NOWHERE, application)
    trial, background, record = model_trial(shop, checked, application, folder, written)
    figures = trial.figures
    skipped = frozenset({*figures.never_handled, *figures.skipped_at_start})
    answer = TryAnswer(trial.verdict, trial.explanation, frozenset(figures.lost), tuple(trial.findings), skipped)
    return answer, background.programs, record


def model_trial(shop, checked, application, folder, written):
    """Do what `try_program` does with the programs of a shop; return its result, the background and the record."""
    background = _Background(shop, *model_cluster(shop.scenario, checked, folder))
    with calls_in_virtual_time(), replaced(background.replacements()), contextlib.closing(background):
        trial = try_program(checked, application, folder, Silent(), written)
        return trial, background, background.broker.finish()


class _Background:
    """Takes the place of the background process, and of the clock of the command."""

    def __init__(self, shop, folder, infrastructure):
        self._folder = folder
        self._infrastructure = infrastructure
        self.broker = infrastructure.broker
        self.programs = Programs(shop, self.broker)
        self._outputs = {}
        self._terminals = {}
        self.cluster = self._server = None
        self._shop = shop
        infrastructure.processes.run_program = self._run_program
        self._gate = ModelGate()
        infrastructure.write_gate = self.open_gate
        infrastructure.hosts.fd = lambda host: 0  # nobody enters a namespace

    def replacements(self):
        clock = self._infrastructure.clock
        virtual = SimpleNamespace(monotonic=clock.monotonic, monotonic_ns=clock.monotonic_ns, sleep=self._sleep)
        modules = [name for name in sys.modules if name.startswith("lab.apps.") and ".control." not in name]
        return {
            **{f"{name}.time": virtual for name in modules if vars(sys.modules[name]).get("time") is time},
            "lab.apps.background.trial.Cluster": self._cluster,
            "lab.apps.background.background_process.start_cluster": self._start,
            "lab.apps.background.background_process.ask": typed_ask(self._ask),
            "lab.apps.background.single_fault.ask": typed_ask(self._ask),
            "lab.apps.programs.program.ask": typed_ask(self._ask),
            "lab.apps.background.spawning.Program": self._program,
            "lab.apps.background.clients_of_test.ClientThread": mock.Mock(),
            "lab.apps.background.trial.connections_of": lambda pid: None,  # its pid is none of this machine
            "lab.apps.programs.hosted_programs.peer_addresses": self._peer_addresses,
            "lab.apps.background.background_process.wait_for_end": lambda pid: None,
            "lab.apps.programs.hosted_programs.Terminal": self._terminal,
            "checkers.report.html.write_report": lambda *_, **__: None,
        }

    async def open_gate(self):
        return self._gate

    def close(self):
        self._infrastructure.processes.is_over = True
        self._infrastructure.abandon()
        if self._server is not None:
            self._server._run.recording.journal.close()
            self._nodes.system._library_log.close()

    def _peer_addresses(self, pid):
        nodes = list(self.broker.nodes)
        connected = nodes[: self._shop.connections]
        for name, number in zip(self._outputs, self._shop.sole_nodes, strict=False):
            connected += [nodes[number]] * (self._infrastructure.processes.running_pids().get(name) == pid)
        return {self._infrastructure.hosts.address(node) for node in connected}

    def _terminal(self, file, handled):
        self._terminals[file.parent.name] = ModelTerminal(handled)
        return self._terminals[file.parent.name]

    def _sleep(self, seconds):
        self._infrastructure.run(asyncio.sleep(max(seconds, SHORTEST_SLEEP_S)))

    def _cluster(self, *arguments):
        self.cluster = Cluster(*arguments)
        return self.cluster

    @contextlib.contextmanager
    def _start(self, checked, out, owner):
        self._nodes = TestCluster(checked, self._folder, infrastructure=self._infrastructure)
        self._server = Server(self._nodes, self._folder)
        self._infrastructure.run(self._server._open())
        self.broker.record.load.begin_s = self.broker.now
        yield self._folder

    def _ask(self, folder, command):
        for node in self.broker.nodes if command["do"] == "stores" else ():
            self._infrastructure.processes.write_store(node)
        return self._infrastructure.result_of(server_answer(self._server, command))

    def _program(self, folder, name, *arguments, **options):
        self._outputs[name] = _Program(self._infrastructure.processes, folder, name, *arguments, **options)
        return self._outputs[name]

    async def _run_program(self, spec, stop):
        program = self._outputs[spec.name]
        program.begin_process()
        say = program.say
        if spec.argv[1] != "produce":
            say = ModelWrites(self._infrastructure.clock, say, self._terminals.get(spec.name))
            self._gate.processes[spec.name] = say
        await getattr(self.programs, spec.argv[1])(say, stop)


class _Program(Program):
    """It is given each line of its output, and reads no file."""

    def __init__(self, processes, *arguments, **options):
        self._processes = processes
        self._has_run = False
        super().__init__(*arguments, **options)

    def begin_process(self):
        if self._has_run:
            self._note_start()
        self._has_run = True

    def say(self, line):
        self._add_lines([line])

    @property
    def ended(self):
        return not self._processes.runs(self.name) and not self._state().returns

    def _read(self):
        """Do nothing."""
