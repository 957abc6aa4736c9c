"""A worker's process together with the programs that it has started, such as the Java client, as faults act on them."""

import contextlib
import os
import signal
import time
from pathlib import Path
from typing import Final, Protocol

import psutil

POLL_S: Final = 0.005
_ENDED: Final = (psutil.STATUS_ZOMBIE, psutil.STATUS_DEAD)


class WorkerProcess(Protocol):
    """One incarnation of a worker, on this machine or in a simulation."""

    pid: int

    def kill(self) -> None:
        """End it at once, without letting it close anything."""
        ...

    def pause(self) -> None:
        """Stop all its threads."""
        ...

    def resume(self) -> None:
        """Undo `pause`."""
        ...

    def is_gone(self) -> bool:
        """Return whether nothing of it runs any more."""
        ...

    def is_stopped(self) -> bool:
        """Return whether it exists and all its threads are frozen."""
        ...


class ProcessTree:
    """Implements `WorkerProcess` with signals. The process need not be a child of the lab."""

    def __init__(self, pid: int) -> None:
        self.pid = pid
        self._members: list[psutil.Process] = []  # the worker first, then its descendants
        with contextlib.suppress(psutil.NoSuchProcess):
            self._members.append(psutil.Process(pid))

    def kill(self) -> None:
        """Stop all members first, so that none reacts to the end of another."""
        self.pause()
        _send_signal(self._members, signal.SIGKILL)

    def pause(self) -> None:
        """Stop the worker, then its descendants, until no new one appears."""
        found = self._members
        while found:
            _send_signal(found, signal.SIGSTOP)
            try:
                found = [child for child in self._members[0].children(recursive=True) if child not in self._members]
            except psutil.NoSuchProcess:
                return
            self._members = [*self._members, *found]

    def resume(self) -> None:
        """Continue the descendants, then the worker."""
        _send_signal(self._members[::-1], signal.SIGCONT)

    def is_gone(self) -> bool:
        """See `WorkerProcess`."""
        return not self._thread_states()

    def is_stopped(self) -> bool:
        """See `WorkerProcess`."""
        return self._thread_states() == {psutil.STATUS_STOPPED}

    def wait(self, timeout_s: float) -> None:
        """Block until it is gone, but at most so long."""
        deadline = time.monotonic() + timeout_s
        while not self.is_gone() and time.monotonic() < deadline:
            time.sleep(POLL_S)

    def exit_code(self) -> int | None:
        """Return the exit code of a worker that has ended, negative for a signal; None once its parent has taken it."""
        try:
            return os.waitstatus_to_exitcode(int(Path(f"/proc/{self.pid}/stat").read_text().split()[-1]))
        except OSError, ValueError:
            return None

    def _thread_states(self) -> set[str]:
        """Return the states of all threads that have not ended."""
        states: set[str] = set()
        for member in self._members:
            with contextlib.suppress(psutil.NoSuchProcess):
                for thread in member.threads() if member.is_running() else ():
                    with contextlib.suppress(psutil.NoSuchProcess):
                        states.add(psutil.Process(thread.id).status())
        return states.difference(_ENDED)


def _send_signal(processes: list[psutil.Process], number: int) -> None:
    for process in processes:
        with contextlib.suppress(psutil.NoSuchProcess):  # psutil also notices a process id that was reused
            process.send_signal(number)
