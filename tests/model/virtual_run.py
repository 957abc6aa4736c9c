"""Carries out a scenario with the lab's own load, faults and drain, in virtual time.

Hosts, network, client workers and the proofs of faults are those of `lab.simulation`. The nodes are the model, and the
calls of the system file run in the event loop of their process, not in threads.
"""

import asyncio
import contextlib
import inspect
from functools import partial
from unittest import mock

from lab.plan_checks.checked_plan import NOWHERE, check_tables
from lab.plans.planfile import write_plan
from lab.recording.rundir import RunDir
from lab.run.runner import Run
from lab.show import Silent
from lab.simulation.disk_faults import SimulatedPower
from lab.simulation.infrastructure import SimulatedInfrastructure
from lab.simulation.processes import SimulatedProcesses
from lab.simulation.scheduler import BOOT_S
from lab.systems.files.api import NotStored
from lab.workloads.handling import handle
from nemesis.world import NodeState, PortState
from tests.model.broker import STEP_S, Broker
from tests.model.system import BROKER, SCENARIO, system_file_text
from tests.model.transaction_system import FILE_ENDING
from tests.model.transactions import ModelHolds, TransactionalBroker

USERS_OF_THREADS = ("node_calls", "connection", "consumers", "transactors")
SHORTCUTS = {
    "lab.run.runner._log_workers": lambda *_, **__: None,
    "lab.systems.files.system_file.SystemFile.method_mistakes": lambda *_: [],
    "lab.systems.files.system_file.SystemFile.error_text": lambda _, error, *__, **___: type(error).__name__,
    "lab.systems.files.adapter.refused_faults": lambda *_: {},
    "lab.workers.worker.PROGRESS_S": 1.0,
}
"""These save processor time in parts of the lab that no check depends on: logs, the wording of errors, the review of
the system file, and the counts for the status line."""


def recorded_run(scenario, folder):
    """Carry out a scenario below a folder; return the lab's run, which has ended, and the model's record."""
    system_file = folder / "model.py"
    system_file.write_text(system_file_text(scenario) + (FILE_ENDING if scenario.transactions else ""))
    SCENARIO.set(scenario)
    checked = check_tables(scenario.plan_tables(system_file), NOWHERE)
    run_folder = RunDir.create(folder, checked.plan.name)
    run_folder.write_plan(write_plan(checked.plan))
    infrastructure = ModelInfrastructure(scenario, checked, run_folder)
    BROKER.set(broker := infrastructure.broker)
    errors = []
    with contextlib.ExitStack() as stack:
        for module in USERS_OF_THREADS:
            stack.enter_context(mock.patch(f"lab.systems.files.{module}.CallThread", partial(InlineCalls, errors)))
        stack.enter_context(mock.patch("lab.systems.files.consumers.handle", _recorded_handling))
        for name, replacement in SHORTCUTS.items():
            stack.enter_context(mock.patch(name, replacement))
        run = Run(checked, run_folder, Silent(), 0.0, infrastructure, infrastructure.workers)
        stack.callback(run.close)
        run.record.phase = _noting_load(run.record.phase, broker)
        run._progress = lambda: None  # nobody reads the status line
        run.go()
        if errors:
            raise errors[0]
        return run, broker.finish()


class InlineCalls:
    """Takes the place of `CallThread`. It needs no time limits, since every call of the model ends by itself.

    The lab takes any exception for a failed call, so those that the model does not mean are collected in `errors`.
    """

    alive = False

    def __init__(self, errors, enter=None):
        self._errors = errors

    async def call(self, call, timeout_s):
        try:
            result = call()
            return await result if inspect.iscoroutine(result) else result
        except Exception as error:
            if not isinstance(error, OSError | NotStored | AttributeError) or getattr(error, "obj", None) is not None:
                self._errors.append(error)
            raise

    def close(self):
        """Do nothing: there is no thread."""


async def _recorded_handling(process, clock, queue, entries):
    """Handle messages as the lab does, and record the end of that work, which a broker cannot see."""
    has_ended, broker = await handle(process, clock, queue, entries), BROKER.get()
    for _, value in entries if has_ended else ():
        message = broker.record.messages[value]
        message.handled_s = message.handled_s or broker.now
    return has_ended


def _noting_load(record_phase, broker):
    def phase(name):
        record_phase(name)
        if name == "load-begin":
            broker.record.load.begin_s = broker.now
        elif name == "load-end":
            broker.record.load.end_s = broker.now

    return phase


class ModelInfrastructure(SimulatedInfrastructure):
    """Tells the model of every lever that the lab pulls."""

    def __init__(self, scenario, checked, folder):
        super().__init__(checked.plan, checked.topology, folder, checked.seed)
        topology, clock = checked.topology, self.clock
        make_broker = TransactionalBroker if scenario.transactions else Broker
        self.broker = make_broker(scenario, topology.brokers, topology.clients, lambda: clock.now - BOOT_S)
        self.processes = ModelProcesses(self.hosts, checked.plan.simulation, self.broker)
        self.power = ModelPower(self.hosts, self.processes)
        self.network = ModelNetwork(self.network, self.broker)
        self.workers.processes = _ModelWorkers(self.broker)
        self._stores = {node: folder.node(node) / "store" for node in topology.nodes}

    def store_of(self, node):
        return self._stores[node]

    async def open(self, on_exit):
        await super().open(on_exit)
        self._step()

    def _step(self):
        self.broker.step()
        asyncio.get_running_loop().call_later(STEP_S, self._step)

    async def end_sampling(self):
        self.processes.is_over = True

    async def close(self):
        self.processes.stop()


class ModelProcesses(SimulatedProcesses):
    def __init__(self, hosts, settings, broker):
        super().__init__(hosts, settings)
        self.broker, self.without_power, self.is_over = broker, set(), False

    async def _serve(self, spec, process):
        spec.store.mkdir(exist_ok=True)
        self.broker.start(spec.name)
        await process.stop.wait()
        self.broker.stop(spec.name)

    def running_pids(self):
        """Return ids that no process of this machine has, since the lab may look at their open files."""
        return {node: pid + 2**22 for node, pid in super().running_pids().items()}

    async def gone(self, pid):
        return pid not in super().running_pids().values()

    async def port(self, node, timeout_s):
        if self.state(node) is NodeState.PAUSED:
            await asyncio.sleep(timeout_s)
            return PortState.SILENT
        return PortState.ANSWERS if node in self.broker.running else PortState.REFUSES

    def kill_now(self, node, fault_id):
        description = super().kill_now(node, fault_id)
        if not self.is_over:
            self.broker.kill(node, "power" if node in self.without_power else "kill")
        return description

    async def pause(self, node):
        description = await super().pause(node)
        self.broker.pause(node)
        return description

    async def resume(self, node):
        description = await super().resume(node)
        self.broker.resume(node)
        return description


class ModelPower(SimulatedPower):
    async def lose_power(self, node, *arguments, **options):
        processes = self._processes
        values = " ".join(processes.broker.record.messages)
        (processes.spec(node).store / "log").write_text(values)  # the lab looks whether messages lie in the store
        processes.without_power.add(node)
        try:
            return await super().lose_power(node, *arguments, **options)
        finally:
            processes.without_power.discard(node)


class ModelNetwork:
    def __init__(self, network, broker):
        self._network, self._broker, self._hits = network, broker, {}
        self.holds = ModelHolds(network.holds, broker)

    def __getattr__(self, name):
        return getattr(self._network, name)

    async def cut(self, fault_id, pairs):
        self._hits[fault_id] = self._broker.cut(pairs)
        return await self._network.cut(fault_id, pairs)

    async def restore(self, fault_id):
        if hit := self._hits.pop(fault_id, None):
            self._broker.restore(hit)
        return await self._network.restore(fault_id)


class _ModelWorkers(dict):
    """The processes of the client workers by host. The pool ends them with `values`, which is no fault."""

    def __init__(self, broker):
        super().__init__()
        self._broker = broker

    def __setitem__(self, host, process):
        super().__setitem__(host, process)
        self._broker.start(host)

    def __getitem__(self, host):
        return _Worker(super().__getitem__(host), host, self._broker)


class _Worker:
    def __init__(self, process, host, broker):
        self._process, self._host, self._broker = process, host, broker

    def __getattr__(self, name):
        if name in ("kill", "pause", "resume"):
            return lambda: (getattr(self._process, name)(), getattr(self._broker, name)(self._host))
        return getattr(self._process, name)
