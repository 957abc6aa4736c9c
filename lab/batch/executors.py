"""Executors that carry out several test runs at a time: on this machine, or on the workers of a Dask cluster."""

import os
import socket
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import replace
from importlib import import_module
from pathlib import Path
from typing import Any, Final, Protocol, Self, runtime_checkable

from checkers.safe_files import read_regular, replace_file
from lab.batch.fork_server import ForkServer
from lab.batch.process import RunProcess, end_runs
from lab.errors import SetupError
from lab.hosts.privileges.userns import may_make_hosts
from lab.plan.plan import Plan
from lab.recording.phases import Phase
from lab.recording.rundir import RunDir
from lab.stages.results.outcome import Outcome

CONNECT: Final = "20s"
REPORTS: Final = "suite"
"""Subfolder of the runs for reports from other machines."""
Examine = Callable[[Outcome], Outcome]
"""Adds to an outcome what only the run's folder has. It is called on the machine that carried out the run."""


class Executor(Protocol):
    """Carries out as many runs at a time as it has slots."""

    slots: int

    def submit(self, plan: Plan, name: str) -> Future[Outcome]:
        """Start a run. `name` must be unique within the batch, since files about the run are named after it."""
        ...


@runtime_checkable
class SharesMachine(Protocol):
    """An executor whose runs compete for this machine's CPUs. It can tell how far they have come, and rank them."""

    def set_priority(self, name: str, *, is_low: bool) -> None:
        """Give the run of this name a low CPU priority, or the usual one. Call it a few times a second."""
        ...

    def ended_phases(self, name: str) -> set[Phase]:
        """Return the phases that the run of this name has left behind; none if it does not go on."""
        ...


@runtime_checkable
class EndsRuns(Protocol):
    """An executor that can end its runs early."""

    def end_running(self) -> None:
        """Interrupt the runs that go on, and wait for their processes. Further runs may follow."""
        ...


def unchanged(outcome: Outcome) -> Outcome:
    """Return the outcome: the `Examine` that adds nothing."""
    return outcome


class LocalExecutor:
    """Carries out runs on this machine. At the end of a ``with``, runs that still go on are ended.

    With `replayed`, each run repeats the random choices of that stored one.
    """

    def __init__(self, jobs: int, out: Path, examine: Examine = unchanged, replayed: RunDir | None = None) -> None:
        self._replayed = replayed
        self.slots = jobs
        self._examine = examine
        self._out = out
        self._threads = ThreadPoolExecutor(jobs)
        self._running: dict[RunProcess, str] = {}  # with their names
        self._lock = threading.Lock()
        self._is_closed = False
        self._server: ForkServer | None = None

    def submit(self, plan: Plan, name: str) -> Future[Outcome]:
        """Start a run."""
        return self._threads.submit(self._carry_out, plan, name)

    def ended_phases(self, name: str) -> set[Phase]:
        """See `SharesMachine`."""
        with self._lock:
            return {phase for process in self._named(name) for phase in process.ended_phases()}

    def set_priority(self, name: str, *, is_low: bool) -> None:
        """See `SharesMachine`."""
        with self._lock:
            for process in self._named(name):
                if is_low:
                    process.priority.lower(is_for_good=Phase.DRAIN in process.ended_phases())
                else:
                    process.priority.restore()

    def _named(self, name: str) -> list[RunProcess]:
        return [process for process, its_name in self._running.items() if its_name == name]

    def end_running(self) -> None:
        """See `EndsRuns`."""
        with self._lock:
            running = list(self._running)
        end_runs(running)

    def _carry_out(self, plan: Plan, name: str) -> Outcome:
        with self._lock:
            if self._is_closed:
                raise SetupError("the batch ended before this run started")
            try:
                process = RunProcess(plan, self._out, replayed=self._replayed, server=self._server_for(plan))
            except OSError as error:  # such as a lack of memory; the results of the other runs still count
                return self._examine(Outcome(why=(f"the process of the run did not start: {error}",)))
            self._running[process] = name
        with process:
            try:
                return self._examine(process.outcome())
            finally:
                with self._lock:
                    del self._running[process]

    def _server_for(self, plan: Plan) -> ForkServer | None:
        """Return the server that forks the runs. There is none if each would start again, in a user namespace."""
        if (self._server is None or self._server.has_ended) and may_make_hosts():
            self._server = ForkServer(plan.cluster.system)
        return self._server

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        with self._lock:
            self._is_closed = True
        self.end_running()
        self._threads.shutdown(cancel_futures=True)
        if self._server is not None:
            self._server.close()


def run_on_worker(plan: Plan, out: str, examine: Examine = unchanged) -> tuple[Outcome, bytes]:
    """Carry out a plan on the machine of a Dask worker. Returns the outcome and the content of the report."""
    os.makedirs(out, exist_ok=True)
    with RunProcess(plan, out) as process:
        outcome = examine(process.outcome())
    report = read_regular(Path(outcome.report)) if outcome.report else b""
    folder = outcome.folder and f"{socket.gethostname()}:{outcome.folder}"
    return replace(outcome, folder=folder, report=None), report


class DaskExecutor:
    """Carries out runs on a Dask cluster, one at a time on each worker. If a worker dies, its run is started again."""

    def __init__(
        self,
        address: str,
        out: Path,
        carry_out: Callable[[Plan, str], tuple[Outcome, bytes]] = run_on_worker,
        reports: str = REPORTS,
    ) -> None:
        try:
            distributed = import_module("distributed")  # an optional dependency without type information
        except ImportError:
            raise SetupError("--scheduler needs Dask: pip install distributed") from None
        self._out = out
        self._carry_out = carry_out
        self._reports = reports
        try:
            self._client = distributed.Client(address, timeout=CONNECT)
        except (OSError, ValueError, TimeoutError) as error:
            raise SetupError(f"no Dask scheduler answers at {address}: {error}") from None
        self.slots = len(self._client.scheduler_info(n_workers=-1)["workers"])
        if not self.slots:
            self._client.close()
            raise SetupError(f"the Dask scheduler at {address} has no workers")

    def submit(self, plan: Plan, name: str) -> Future[Outcome]:
        """Start a run. Its folder is below the current folder of the worker; its report is copied to this machine."""
        future: Future[Outcome] = Future()
        dask_future = self._client.submit(self._carry_out, plan, str(self._out), pure=False)
        dask_future.add_done_callback(lambda done: self._set_outcome(done, name, future))
        return future

    def _set_outcome(self, dask_future: Any, name: str, answer: Future[Outcome]) -> None:
        try:
            outcome, report = dask_future.result()
            answer.set_result(self._with_report(name, outcome, report) if report else outcome)
        except BaseException as error:
            answer.set_exception(error)

    def _with_report(self, name: str, outcome: Outcome, report: bytes) -> Outcome:
        page = self._out / self._reports / f"{name}.html"
        replace_file(page, report, self._out, makes_folder=True)
        return replace(outcome, report=str(page.absolute()))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._client.close()


def cores() -> int:
    """Return the number of CPU cores that this process may use."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
