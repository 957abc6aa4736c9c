"""Runs a lab without root, in a user namespace, if the kernel allows one."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import NoReturn

from lab.cluster.containers.engines import leave_relay_outside
from lab.cluster.kernel.netns import new_netns
from lab.cluster.privileges import remedies

TRY_TIMEOUT_S = 10.0

_UNSHARE = ("unshare", "--user", "--map-root-user", "--net", "--mount")


class NoPrivilegeError(Exception):
    """This process is not root and cannot make a user namespace; the message says what to change."""


def may_make_hosts() -> bool:
    """Return whether this process may make network namespaces."""
    try:
        for fd in new_netns(1):
            os.close(fd)
    except OSError:
        return False
    return True


def refusal() -> str | None:
    """Return why this user cannot make a user namespace on this machine, in one sentence with the remedy; None if it
    can."""
    if shutil.which("unshare") is None:
        return f"unshare is missing; {remedies.install('util-linux')}"
    try:
        result = subprocess.run([*_UNSHARE, "true"], capture_output=True, text=True, timeout=TRY_TIMEOUT_S, check=False)
    except subprocess.TimeoutExpired:
        return f"unshare did not end within {TRY_TIMEOUT_S:g} s"
    if result.returncode == 0:
        return None
    return f"{result.stderr.strip() or 'unshare failed'}{_remedy()}"


def ensure(argv: Sequence[str] | None = None) -> None:
    """Return if this process may make hosts; otherwise start the same command again inside a user namespace.

    ``argv`` is the command to start (by default this very one). Raises NoPrivilegeError if the kernel refuses.
    """
    if may_make_hosts():
        return
    if os.geteuid() == 0 or refusal() is not None:
        raise NoPrivilegeError(reason_without_hosts())
    _start_again(list(argv) if argv is not None else [sys.executable, *sys.orig_argv[1:]])


def reason_without_hosts() -> str:
    """Return why this process, which may not make network namespaces, cannot get that right, and the remedy."""
    if os.geteuid() == 0:
        return f"this root may not make network namespaces (no CAP_SYS_ADMIN); {remedies.PRIVILEGED}"
    reason = refusal()
    if reason is None:
        return "this process is outside of the user namespace that `lab` makes for itself"
    return f"a lab needs root, or user namespaces, and this machine gives neither: {reason}"


def _start_again(argv: list[str]) -> NoReturn:
    leave_relay_outside()
    os.execvp(_UNSHARE[0], [*_UNSHARE, "--", *argv])


def _remedy() -> str:
    """Return which setting of this kernel an administrator has to change."""
    switches = (
        ("user/max_user_namespaces", "0", "sysctl user.max_user_namespaces=10000"),
        ("kernel/unprivileged_userns_clone", "0", "sysctl kernel.unprivileged_userns_clone=1"),
        (
            "kernel/apparmor_restrict_unprivileged_userns",
            "1",
            "sysctl kernel.apparmor_restrict_unprivileged_userns=0",
        ),
    )
    for key, closed, command in switches:
        path = Path("/proc/sys", key)
        if path.exists() and path.read_text().strip() == closed:
            return f"; allow it: sudo {command}"
    return f"; {remedies.for_privileges()}"
