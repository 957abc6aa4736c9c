"""The option --sudo, which runs a command as root with all that the user has: this installation, the variables, the
cache and the images. What the command has written belongs to the user afterwards, also after a plain `sudo lab`.

sudo drops most variables and does not search the user's PATH. So it starts a few lines of Python, which take the
variables from a private file and then execute the user's command again.
"""

import contextlib
import functools
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from typing import Any, Final, NoReturn

import click

from lab.cli.options.preparation import surrounded_by
from lab.errors import ExitCode, MachineError, PlanError, SetupError
from lab.hosts.kernel.netns import is_linux, is_machine_root
from lab.hosts.privileges.sudo_user import COMMANDS, OPTION, sudo_user
lazy from lab.cli.options.users_files import handed_back

OUTPUT_OPTIONS: Final = ("out", "to", "folder")
_CONTINUE: Final = """\
import json, os, sys
with open(sys.argv[1]) as file:
    variables = json.load(file)
os.unlink(sys.argv[1])
variables.update((name, value) for name, value in os.environ.items() if name.startswith("SUDO_"))
os.execve(sys.argv[2], sys.argv[2:], variables)
"""


def add_sudo_option(command: click.Command) -> None:
    """Give a command the option, if it may need root and does not have the option yet."""
    has_option = any(OPTION in parameter.opts for parameter in command.params)
    if command.callback is None or command.name not in COMMANDS.split() or has_option:
        return
    words = "Run as root through sudo, as power cuts need; your variables, cache and images stay yours."
    command.params.append(click.Option([OPTION], is_flag=True, help=words))
    prepared = getattr(command.callback, "prepared", None)
    command.callback = surrounded_by(functools.partial(_as_root, prepared))(command.callback)


@contextlib.contextmanager
def _as_root(prepared: Callable[..., Any] | None, arguments: dict[str, Any]) -> Iterator[None]:
    """Start the command again through sudo if it has the option. As root, hand its output back to the user."""
    if arguments.pop("sudo", False) and is_linux() and not is_machine_root():
        with contextlib.ExitStack() as stack:
            if prepared:
                with contextlib.suppress(PlanError):  # root may be able to read more, or else reports the same
                    stack.enter_context(prepared(**arguments))
            _start_as_root()
    if (user := sudo_user()) is None:
        yield
        return
    with handed_back(user, [arguments[name] for name in OUTPUT_OPTIONS if arguments.get(name)]):
        yield


def _start_as_root() -> NoReturn:
    """Run this command again through sudo, and exit as it does. Raises SetupError."""
    if (sudo := shutil.which("sudo")) is None:
        raise MachineError(f"{OPTION} needs sudo, which is not on this machine; start the command as root instead")
    descriptor, path = tempfile.mkstemp(prefix="brokerlab-variables-")  # not in arguments, which every user can read
    try:
        with open(descriptor, "w") as file:
            json.dump({**os.environ, "PYTHONDONTWRITEBYTECODE": "1"}, file)
        again = [sys.executable, *sys.orig_argv[1:]]
        with subprocess.Popen([sudo, "--", sys.executable, "-I", "-S", "-B", "-c", _CONTINUE, path, *again]) as process:
            signal.signal(signal.SIGINT, lambda *_: None)  # the terminal sends it to sudo, too
            signal.signal(signal.SIGTERM, lambda *_: _terminate(process))
        if os.path.exists(path):  # sudo's own exit code 1 would mean the verdict invalid
            raise SetupError("sudo has not started the lab")
    finally:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)
    sys.exit(process.returncode if process.returncode >= 0 else ExitCode.UNKNOWN)


def _terminate(process: subprocess.Popen[bytes]) -> None:
    with contextlib.suppress(PermissionError):
        process.terminate()
