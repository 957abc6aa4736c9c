"""Process file descriptors (pidfd_open(2)), also in Python builds that lack `os.pidfd_open`.

A Python that was built against old kernel headers, such as conda-forge's and some of uv's, has neither that function
nor `signal.pidfd_send_signal`, whatever kernel it runs on. The system calls are then made directly.
"""

import os
import signal
from typing import Final
lazy import ctypes

__all__ = ["open_pidfd", "send_signal"]

SYS_PIDFD_SEND_SIGNAL: Final = 424  # these numbers are the same on x86, Arm, RISC-V, PowerPC and s390
SYS_PIDFD_OPEN: Final = 434


def open_pidfd(pid: int) -> int:
    """Return a descriptor that becomes readable when the process ends. Raises ProcessLookupError, OSError."""
    if hasattr(os, "pidfd_open"):
        return os.pidfd_open(pid)
    return _system_call(SYS_PIDFD_OPEN, pid, 0)


def send_signal(pidfd: int, number: int) -> None:
    """Send a signal to the process of this descriptor. Raises ProcessLookupError, OSError."""
    if hasattr(signal, "pidfd_send_signal"):
        signal.pidfd_send_signal(pidfd, number)
    else:
        _system_call(SYS_PIDFD_SEND_SIGNAL, pidfd, number, 0, 0)


def _system_call(*arguments: int) -> int:
    result = int(ctypes.CDLL(None, use_errno=True).syscall(*map(ctypes.c_long, arguments)))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result
