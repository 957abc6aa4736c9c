"""The supervisor's handle of one started process of a node; each restart gets a new one."""

import asyncio
import contextlib
import os
import signal
import subprocess
from pathlib import Path
from typing import Final

import psutil

from lab.hosts.kernel.cgroups import Cgroup
from lab.hosts.manifest import start_ticks
from lab.hosts.processes.thread_waits import ThreadWaits
from nodes.pidfd import open_pidfd

SHELLS: Final = ("sh", "bash", "dash", "ash", "busybox", "ksh", "mksh", "zsh", "fish")


class NodeProcess:
    """A started process. Of a container, `popen` is the runtime, and `pid` is the container's first process."""

    def __init__(
        self,
        popen: subprocess.Popen[bytes],
        pid: int,
        incarnation: int,
        cgroup: Cgroup | None,
        *,
        is_program: bool = False,
    ) -> None:
        self.popen = popen
        self.pid = pid
        self.incarnation = incarnation
        self.start_ticks = start_ticks(pid) or 0
        self.pidfd = open_pidfd(popen.pid)
        self.cgroup = cgroup
        self._thread_waits = ThreadWaits(Path(f"/proc/{pid}"))
        self.ended_by: signal.Signals | None = None  # the signal that the lab sent to end it
        self.fault: str | None = None
        self.paused = False
        self.is_program = is_program  # of a user; a start script may run it in another process group or session
        self._sessions: set[int] = set()
        self._asked: set[int] = set()  # the processes that were asked to end
        self._output_pipes: set[str] = set()  # to which they wrote; a filter still reads one after its writer's end
        self.exited = asyncio.Event()

    @property
    def running(self) -> bool:
        """Whether its end has not been noticed yet."""
        return not self.exited.is_set()

    def starved_ns(self) -> int | None:
        """Return for how long it was ready to run but had no CPU; None if the kernel does not report that."""
        of_cgroup = None if self.cgroup is None else self.cgroup.starved_ns()
        return self._thread_waits.total_ns() if of_cgroup is None else of_cgroup

    def used_ns(self) -> int | None:
        """Return its CPU time, with that of the others in its cgroup; None if it has just ended."""
        try:
            if self.cgroup is not None:
                return self.cgroup.used_ns()
            times = psutil.Process(self.pid).cpu_times()
        except OSError, psutil.Error:
            return None
        return int((times.user + times.system) * 1e9)

    def send(self, number: signal.Signals) -> None:
        """Send a signal to its process group, and SIGKILL also to all others in its cgroup. In a container, all
        processes get it, since an init such as tini starts the server in a group of its own. So do those of a program.
        """
        if number is signal.SIGKILL and self.cgroup is not None:
            with contextlib.suppress(OSError):
                self.cgroup.kill()
        elif number is signal.SIGKILL and self.is_program:
            self.find_members()  # while they still have their parents
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.pid, number)
        if self.is_program and self.cgroup is None:
            _send_to(self.find_members(), number)
        with contextlib.suppress(psutil.Error):
            for child in psutil.Process(self.pid).children(recursive=True) if self.pid != self.popen.pid else ():
                with contextlib.suppress(psutil.Error):
                    child.send_signal(number)

    def ask_to_end(self) -> bool:
        """Send the signal `ended_by` to the main process of a program, and return whether any of its processes is left.

        As in Kubernetes, its workers get none. The main process has only shells above it, since a start script seldom
        passes a signal on. If a further launcher ends without doing so, a further call finds the process below it.
        A filter such as `tee` reads another one's output; it must pass on the last lines, and then ends by itself.
        """
        members = self.find_members()
        self._output_pipes.update(pipe for pid in members for fd in (1, 2) if (pipe := _pipe_of(pid, fd)))
        mains = {pid for pid in members if not self._is_filter(pid) and _has_only_shells_above(pid, members)}
        _send_to(sorted(mains - self._asked), self.ended_by or signal.SIGTERM)
        self._asked |= mains
        return bool(members)

    def _is_filter(self, pid: int) -> bool:
        return _pipe_of(pid, 0) in self._output_pipes

    def find_members(self) -> list[int]:
        """Return the running processes of a program: those of its session, and of the sessions that its descendants or
        others in its cgroup have begun."""
        related = []
        with contextlib.suppress(psutil.Error):
            related += [child.pid for child in psutil.Process(self.pid).children(recursive=True)]
        with contextlib.suppress(OSError):
            related += self.cgroup.pids() if self.cgroup else ()
        sessions = {}
        for pid in psutil.pids():
            with contextlib.suppress(OSError):
                sessions[pid] = os.getsid(pid)
        self._sessions &= {*sessions.values()}  # another process may get the id of one that has ended
        self._sessions |= {self.pid, *(sessions[pid] for pid in related if pid in sessions)}
        return [pid for pid, session in sessions.items() if session in self._sessions and _is_alive(pid)]

    def is_stopped(self, *, is_held: bool = False) -> bool:
        """Return whether its cgroup is frozen, or /proc shows every thread of it in a stopped state.

        A thread that ``is_held`` at a file operation waits in the kernel, and its cgroup then never counts as frozen.
        The other threads sleep once they are.
        """
        with contextlib.suppress(OSError):
            if self.cgroup is not None and self.cgroup.frozen():
                return True
        try:
            tasks = list(Path(f"/proc/{self.pid}/task").iterdir())
            states = [(task / "stat").read_text().rpartition(")")[2].split()[0] for task in tasks]
        except OSError:
            return False
        stopped_states = "Tt" if not is_held else "TtD" if self.cgroup is None else "TtDS"
        return bool(states) and all(state in stopped_states for state in states)


def _send_to(pids: list[int], number: signal.Signals) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.kill(pid, number)


def _is_alive(pid: int) -> bool:
    try:
        return bool(psutil.Process(pid).status() != psutil.STATUS_ZOMBIE)
    except psutil.Error:
        return False


def _has_only_shells_above(pid: int, members: list[int]) -> bool:
    """Return whether all ancestors of a process among the ``members`` are shells."""
    try:
        above = [parent for parent in psutil.Process(pid).parents() if parent.pid in members]
        return all(Path(parent.exe()).name in SHELLS for parent in above)
    except psutil.Error:  # one of them has just ended
        return False


def _pipe_of(pid: int, fd: int) -> str | None:
    """Return the name of the pipe that a descriptor of a process leads to; None for anything else."""
    try:
        target = os.readlink(f"/proc/{pid}/fd/{fd}")
    except OSError:
        return None
    return target if target.startswith("pipe:") else None
