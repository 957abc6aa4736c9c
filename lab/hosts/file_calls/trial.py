"""Tests in a scratch folder whether seccomp on this machine lets the lab pause a program at a file operation.

Every run that watches file operations does this first, so it does without the gate's process, which is slow to start.
"""

import contextlib
import errno
import os
import socket
import subprocess
import tempfile
from pathlib import Path
from typing import Final

from lab.hosts.file_calls.decoding import Change, Decoder
from lab.hosts.file_calls.gate import launcher_command
from lab.hosts.file_calls.gate_process import DESCRIPTION_BYTES
from lab.hosts.file_calls.listener import Listener
from lab.hosts.file_calls.system_calls import WITHOUT_WRITES
from nemesis.timing.file_moments import FileCall
from nemesis.world import InjectorError

TRIAL_S: Final = 20.0
REMEDY: Final = "needs Linux 5.19 or newer, and in a container: --security-opt seccomp=unconfined --cap-add SYS_PTRACE"
BUSY_REMEDY: Final = "another seccomp listener watches the lab; under WSL 2, turn off networkingMode=mirrored"


def obstacle_to_holding() -> str:
    """Return why this machine does not let the lab hold a program at a system call; "" if it does."""
    try:
        with tempfile.TemporaryDirectory(prefix="brokerlab-") as folder:
            return why_no_call_is_held(Path(folder))
    except (InjectorError, OSError) as error:
        return str(error) or type(error).__name__


def why_no_call_is_held(folder: Path) -> str:
    """Test whether this machine lets the lab hold a program at a file operation; return the reason and a remedy if not,
    else "".

    It runs `mkdir` in ``folder`` under the filter, and decodes its call. Raises InjectorError and OSError.
    """
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with ours, theirs:
        command = ["mkdir", str(folder / "made")]
        argv, env = launcher_command(theirs.fileno(), {}, command, dict(os.environ), WITHOUT_WRITES)
        with subprocess.Popen(argv, env=env, pass_fds=[theirs.fileno()], stderr=subprocess.PIPE) as program:
            theirs.close()
            ours.settimeout(TRIAL_S)
            try:
                _, listeners, _, _ = socket.recv_fds(ours, DESCRIPTION_BYTES, 1)
                changes = [change for one in listeners for change in _first_changes(Listener(one), folder)]
                if not listeners:  # the launcher is about to say why
                    program.wait(TRIAL_S)
            finally:
                program.kill()
            error_output = program.communicate()[1].decode(errors="replace").strip()
    if changes == [Change(FileCall.CREATE, "made")]:
        return ""
    remedy = BUSY_REMEDY if os.strerror(errno.EBUSY) in error_output else REMEDY
    return f"{error_output or 'the calls of a program cannot be read'}; {remedy}"


def _first_changes(listener: Listener, folder: Path) -> list[Change]:
    """Return what the first filtered call would change in the folder, and close the listener."""
    with contextlib.closing(listener):
        call = listener.receive(TRIAL_S)
        return [] if call is None else Decoder([str(folder.resolve())]).changes(call.thread, call.kind, call.arguments)
