"""Carries out a scenario with the lab's own load, faults and drain, in virtual time.

Hosts, network, client workers and the proofs of faults are those of `lab.simulation`. The nodes are the model, and the
calls of the system file run in the event loop of their process, not in threads.
"""

import contextlib
import inspect
from functools import partial
from unittest import mock

from lab.load.workloads.api import NotApplied, Rejected
from lab.load.workloads.handling import handle
from lab.plan.planfile import write_plan
from lab.recording.rundir import RunDir
from lab.run import stages
from lab.show import Silent
from lab.stages.checking.checked_plan import NOWHERE, check_tables
from lab.stages.planned_run import Run
from lab.systems.system_files.api import NoSuchTopic, NotStored
from nemesis.effects import Need
from nemesis.vocabulary import kinds_with
from tests.model import operations, transaction_system
from tests.model.infrastructure import ModelInfrastructure
from tests.model.system import BROKER, SCENARIO, system_file_text

USERS_OF_THREADS = (
    "node_calls",
    "load_clients.connection",
    "load_clients.consumers",
    "load_clients.transactors",
    "calls.connection",
)
SHORTCUTS = {
    "lab.recording.phases.own_cpu_s": lambda: 0.0,
    "lab.stages.planned_run.log_workers": lambda *_, **__: None,
    "lab.systems.system_files.system_file.SystemFile.method_mistakes": lambda *_: [],
    "lab.systems.system_files.system_file.SystemFile.error_text": lambda _, error, *__, **___: type(error).__name__,
    "lab.systems.system_files.adapter.refused_faults": lambda *_: dict.fromkeys(
        kinds_with(Need.HAND_OVER), "no such method"
    ),
    "lab.load.workers.worker.PROGRESS_S": 1.0,
}
"""These save processor time in parts of the lab that no check depends on: logs, the wording of errors, the review of
the system file, the CPU time of phases, and the counts for the status line."""


def write_system_file(scenario, folder):
    """Write the system file of a scenario into a folder, and return its path."""
    system_file = folder / "model.py"
    text = system_file_text(scenario)
    if scenario.transactions:
        text += transaction_system.FILE_ENDING
    if scenario.steps:
        text += operations.FILE_ENDING
    system_file.write_text(text)
    SCENARIO.set(scenario)
    return system_file


@contextlib.contextmanager
def replaced(replacements):
    """Replace the objects with these dotted names."""
    with contextlib.ExitStack() as stack:
        for name, replacement in replacements.items():
            stack.enter_context(mock.patch(name, replacement))
        yield


@contextlib.contextmanager
def calls_in_virtual_time():
    """Let the lab call the system file without threads. In the end, raise what the model did not mean to raise."""
    errors = []
    threads = {
        f"lab.systems.system_files.{module}.CallThread": partial(InlineCalls, errors) for module in USERS_OF_THREADS
    }
    with replaced(
        {**threads, "lab.systems.system_files.load_clients.consumers.handle": _recorded_handling, **SHORTCUTS}
    ):
        yield
    if errors:
        raise errors[0]


def model_cluster(scenario, checked, out):
    """Return a new folder below `out` for a checked plan, and the infrastructure with a new broker."""
    folder = RunDir.create(out, checked.plan.name)
    folder.write_plan(write_plan(checked.plan))
    infrastructure = ModelInfrastructure(scenario, checked, folder)
    BROKER.set(infrastructure.broker)
    return folder, infrastructure


def recorded_run(scenario, folder):
    """Carry out a scenario below a folder; return the lab's run, which has ended, and the model's record."""
    tables = scenario.plan_tables(write_system_file(scenario, folder))
    return recorded_plan(scenario, check_tables(tables, NOWHERE), folder)


def recorded_plan(scenario, checked, out):
    """Do the same with the broker of a scenario and any checked plan."""
    folder, infrastructure = model_cluster(scenario, checked, out)
    with (
        calls_in_virtual_time(),
        contextlib.closing(Run(checked, folder, Silent(), 0.0, infrastructure, infrastructure.workers)) as run,
    ):
        run.recording.record.phase = _noting_load(run.recording.record.phase, infrastructure.broker)
        run.cluster.commands = operations.ModelCommands(infrastructure.broker, checked.topology.clients[0])
        run.go(stages)
        return run, infrastructure.broker.finish()


class InlineCalls:
    """Takes the place of `CallThread`. It needs no time limits, since every call of the model ends by itself.

    The lab takes any exception for a failed call, so those that the model does not mean are collected in `errors`.
    """

    alive = False

    def __init__(self, errors, enter=None):
        self._errors = errors

    def submit(self, call):
        call()

    async def call(self, call, timeout_s):
        try:
            result = call()
            return await result if inspect.iscoroutine(result) else result
        except Exception as error:
            is_meant = isinstance(error, OSError | NotStored | NoSuchTopic | NotApplied | Rejected | AttributeError)
            if not is_meant or getattr(error, "obj", None) is not None:
                self._errors.append(error)
            raise

    def close(self):
        """Do nothing: there is no thread."""


async def _recorded_handling(process, clock, queue, entries, fails, is_instant):
    """Handle messages as the lab does, and record the end of that work, which a broker cannot see."""
    has_ended = await handle(process, clock, queue, entries, fails=fails, is_instant=is_instant)
    broker = BROKER.get()
    for _, value in entries if has_ended and not fails else ():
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
