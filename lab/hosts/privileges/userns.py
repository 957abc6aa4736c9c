"""Runs a lab without root, in a user namespace, if the kernel allows one."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NoReturn

from lab.errors import Alternative, MachineError
from lab.hosts.kernel.netns import is_linux, new_netns
from lab.hosts.privileges import remedies
lazy from lab.hosts.containers import engines

TRY_TIMEOUT_S = 10.0

_UNSHARE = ("unshare", "--user", "--map-root-user", "--net", "--mount")


class NoPrivilegeError(MachineError):
    """This process is not root and cannot make a user namespace; the message says what to change."""


def require_linux() -> None:
    """Raise MachineError on another system."""
    if not is_linux():
        raise MachineError(f"clusters need Linux, and this is {'macOS' if sys.platform == 'darwin' else sys.platform}")


def may_make_hosts() -> bool:
    """Return whether this process may make network namespaces."""
    try:
        for fd in new_netns(1):
            os.close(fd)
    except OSError:
        return False
    return True


def refusal() -> str | None:
    """Return why this user cannot make a user namespace on this machine; None if it can."""
    if shutil.which("unshare") is None:
        return f"unshare is missing; {remedies.install('util-linux')}"
    try:
        result = subprocess.run([*_UNSHARE, "true"], capture_output=True, text=True, timeout=TRY_TIMEOUT_S, check=False)
    except subprocess.TimeoutExpired:
        return f"unshare did not end within {TRY_TIMEOUT_S:g} s"
    if result.returncode == 0:
        return None
    return result.stderr.strip() or "unshare failed"


def ensure(argv: Sequence[str] | None = None) -> None:
    """Return if this process may make hosts; otherwise start the same command again inside a user namespace.

    ``argv`` is the command to start (by default this very one). Raises MachineError as `require_hosts` does.
    """
    if not may_make_hosts():
        require_hosts()
        _start_again(list(argv) if argv is not None else [sys.executable, *sys.orig_argv[1:]])


def require_hosts() -> None:
    """Raise MachineError unless this process may make hosts, or would have that right in a user namespace."""
    require_linux()
    if may_make_hosts():
        return
    if os.geteuid() == 0:
        reason = "this root may not make network namespaces (no CAP_SYS_ADMIN)"
        alternatives = remedies.root_alternatives()
    elif (refused := refusal()) is not None:
        reason = f"a lab needs root, or user namespaces, and this machine gives neither: {refused}"
        alternatives = [*remedies.root_alternatives(), *_kernel_settings()]
    else:
        return
    clauses = [f"{purpose}: {command}" for purpose, command in alternatives]
    raise NoPrivilegeError("; ".join([reason, *clauses]), reason, alternatives)


def _start_again(argv: list[str]) -> NoReturn:
    engines.leave_relay_outside()
    os.execvp(_UNSHARE[0], [*_UNSHARE, "--", *argv])


def _kernel_settings() -> Iterator[Alternative]:
    """Yield a command for each setting of this kernel that forbids user namespaces."""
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
            yield Alternative("to allow user namespaces for all users", f"sudo {command}")
