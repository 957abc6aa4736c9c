"""Starts the processes of a batch's runs by forking one that has done their imports, which take about a second.

The batch cannot fork them itself: it has threads, and it has executed users' files, whose state no run may inherit. So
this module is also the program of a server that does nothing else.
"""

import contextlib
import gc
import os
import runpy
import signal
import subprocess
import sys
import threading
from collections.abc import Iterable, Sequence
from importlib import import_module
from multiprocessing import Pipe
from multiprocessing.connection import Connection, wait
from multiprocessing.reduction import recv_handle, send_handle
from pathlib import Path
from typing import Final

from checkers.report.assets import templates
from lab.interpreter import python_command
from lab.stages.results.cpu_tuning import tuned_for_computing
from lab.systems.registry import import_shipped_system
from lab.version import commit
from nodes.pidfd import open_pidfd

MODULES_OF_RUNS: Final = (
    "lab.run",
    "lab.stages.results.stored_verdict",
    "lab.stages.loading.service_watch",
    "lab.stages.results.index_page",
    "lab.stages.results.judged_run",
    "checkers.report.html",
    "checkers.linearizability.compiled",
    "checkers.linearizability.logs",
    "checkers.linearizability.queue_checker",
    "checkers.linearizability.search",
    "importlib.metadata",
    "numpy.ma",
)
"""What real and simulated runs import, some of it late."""
MODULES_OF_REAL_RUNS: Final = ("lab.cli.console", "lab.cli.run_and_judge", "pyroute2")
STARTED: Final = "started"

_Request = tuple[str, Sequence[str], Path]
"""The arguments of `ForkServer.start`."""


def prepare_forks(further_modules: Iterable[str]) -> None:
    """Do once in this process what every forked run would do for itself."""
    with tuned_for_computing():
        for module in (*MODULES_OF_RUNS, *further_modules):
            import_module(module)
    for name in templates().list_templates(["j2"]):
        templates().get_template(name)  # compiles it, and remembers the result
    commit()  # asks git, and remembers the answer
    gc.freeze()  # collections in a child would otherwise copy all pages of its parent


class ForkedProcess:
    """A child of the server, with the methods of `subprocess.Popen` that a run needs. `report` gets its exit code."""

    def __init__(self, pid: int, report: Connection) -> None:
        self.pid = pid
        self._report = report
        self._exit_code: int | None = None
        self._reading = threading.Lock()

    def send_signal(self, number: int) -> None:
        """Send a signal, unless the process has ended."""
        with contextlib.suppress(ProcessLookupError):
            if not self._report.poll():
                os.kill(self.pid, number)

    def wait(self, timeout: float | None = None) -> int:
        """Return the exit code, which is negative for a signal. Raises subprocess.TimeoutExpired.

        Several threads may wait: the server closes its end after the code, so that the connection stays readable.
        """
        if not self._report.poll(timeout):
            raise subprocess.TimeoutExpired("a run", timeout or 0.0)
        with self._reading:
            if self._exit_code is None:
                try:
                    self._exit_code = int(self._report.recv())
                except EOFError, OSError:  # the server was killed, and a run ends with its parent
                    self._exit_code = -signal.SIGKILL
            return self._exit_code


class ForkServer:
    """The batch's side of the server, which ends at `close`, or with this process. Only Linux has it."""

    def __init__(self, system: str) -> None:
        """`system` is a value of ``cluster.system``. The server imports its driver, too, if that is a shipped one."""
        self._requests, servers_end = Pipe()
        with servers_end:
            self._server = subprocess.Popen(
                python_command(__name__, system),
                stdin=servers_end.fileno(),
                start_new_session=True,  # Ctrl-C reaches only the batch, which then ends its runs in order
            )
        self.pid = self._server.pid

    @property
    def has_ended(self) -> bool:
        """Whether the server is gone, for example for lack of memory."""
        return self._server.poll() is not None

    def start(self, module: str, arguments: Sequence[str], errors: Path) -> ForkedProcess:
        """Run a module as a program in a session of its own, with the file `errors` as its stderr. Only one thread at a
        time may call this. Raises OSError."""
        report, servers_end = Pipe()
        with servers_end:
            self._requests.send((module, arguments, errors))
            send_handle(self._requests, servers_end.fileno(), self.pid)
        with contextlib.suppress(EOFError):
            match report.recv():
                case (word, int(pid)) if word == STARTED:
                    return ForkedProcess(pid, report)
                case OSError() as error:
                    raise error
        raise OSError("it has ended at once, or the process that forks it has")

    def close(self) -> None:
        """End the server, and wait for it."""
        self._requests.close()
        self._server.terminate()  # it may still be importing
        self._server.wait()


def _serve(requests: Connection) -> tuple[_Request, Connection]:
    """Fork a child for each request, and report its exit code. In that child, this returns the request and the
    connection for its reports. In the server, it raises EOFError when the batch has ended."""
    children: dict[int, tuple[int, Connection]] = {}  # the id and the report of each, by its pidfd
    while True:
        ready = wait([requests, *children])
        for pidfd in [pidfd for pidfd in children if pidfd in ready]:
            pid, report = children.pop(pidfd)
            os.close(pidfd)
            with report:
                _send(report, os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
        if requests not in ready:
            continue
        request: _Request = requests.recv()
        report = Connection(recv_handle(requests))
        try:
            pid = os.fork()
        except OSError as error:
            with report:
                _send(report, error)
            continue
        if pid == 0:
            for pidfd, (_, others_report) in children.items():
                os.close(pidfd)
                others_report.close()
            return request, report
        children[open_pidfd(pid)] = pid, report


def _send(report: Connection, answer: object) -> None:
    with contextlib.suppress(OSError):  # nobody waits for it any more
        report.send(answer)


def main() -> None:
    """Do the imports for the system that the argument names, and serve the requests that come through stdin."""
    gc.disable()  # collections would take a fifth of the time of the imports
    import_shipped_system(sys.argv[1])
    prepare_forks(MODULES_OF_REAL_RUNS)
    gc.enable()
    try:
        with Connection(os.dup(0)) as requests:
            (module, arguments, errors), report = _serve(requests)
    except EOFError, ConnectionError:
        return
    os.setsid()
    with open(os.devnull, "rb") as nothing, errors.open("wb") as stderr:
        os.dup2(nothing.fileno(), 0)
        os.dup2(stderr.fileno(), 2)
    with report:
        _send(report, (STARTED, os.getpid()))  # only now, since the batch changes the priority of its whole session
    sys.argv[1:] = arguments
    sys.orig_argv = python_command(module, *arguments)  # a run may start itself again
    runpy.run_module(module, run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    main()
