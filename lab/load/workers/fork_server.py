"""Forks client processes in mid-run: to replace killed ones, or for a load that begins on a running cluster.

The lab cannot fork safely once it has threads and an event loop. This process is forked before that, and does nothing
else.
"""

import contextlib
import os
import signal
import threading
from collections.abc import Mapping
from dataclasses import dataclass, replace
from multiprocessing.connection import Connection
from multiprocessing.reduction import recv_handle, send_handle

from lab.hosts.kernel.parent_thread import die_with_parent
from lab.load.workers.worker import Restart, WorkerSpec, worker_main
from lab.plan.plan import Plan


@dataclass(frozen=True, slots=True, kw_only=True)
class _Request:
    """The values of a `WorkerSpec` that may have changed since the server was forked."""

    host: str
    plan: Plan
    start_ns: int
    restart: Restart | None


class ForkServer:
    """The lab's end of the connection to the process that runs `serve_forks`."""

    def __init__(self, pipe: Connection) -> None:
        self.pipe = pipe
        self._lock = threading.Lock()

    def fork(self, spec: WorkerSpec, worker_end: Connection) -> int:
        """Start a worker that talks to the lab through ``worker_end``; return its process id. Blocking.

        Raises OSError or EOFError if the server has ended.
        """
        with self._lock:
            self.pipe.send(_Request(host=spec.host, plan=spec.plan, start_ns=spec.start_ns, restart=spec.restart))
            send_handle(self.pipe, worker_end.fileno(), 0)
            return int(self.pipe.recv())


def serve_forks(specs: Mapping[str, WorkerSpec], pipe: Connection, lab_pid: int) -> None:
    """Fork a worker for each request, until the lab closes the pipe. The workers end with this process."""
    die_with_parent(lab_pid)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)
    own_pid = os.getpid()
    with contextlib.suppress(EOFError, OSError):
        while True:
            request: _Request = pipe.recv()
            spec = replace(specs[request.host], plan=request.plan, start_ns=request.start_ns, restart=request.restart)
            with Connection(recv_handle(pipe)) as worker_end:
                _reap()
                if (pid := os.fork()) == 0:
                    try:
                        pipe.close()
                        os.set_inheritable(worker_end.fileno(), False)
                        worker_main(spec, worker_end, own_pid)
                    finally:
                        os._exit(1)
            pipe.send(pid)
    _reap()
    os._exit(0)


def _reap() -> None:
    with contextlib.suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
