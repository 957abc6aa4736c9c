"""The command that installs a client library where the lab finds it. A plain `pip` may belong to another environment,
as it does after an installation with pipx or uv."""

import importlib.util
import shutil
import site
import sys
import sysconfig
from pathlib import Path


def installer() -> list[str]:
    """Return the command to which a requirement is appended. Environments that uv has made have no pip."""
    if importlib.util.find_spec("pip") is None:
        return [shutil.which("uv") or "uv", "pip", "install", "--python", sys.executable]
    return [sys.executable, "-P", "-m", "pip", "install", *_user_options()]


def _user_options() -> list[str]:
    """Return the options with which the lab itself must have been installed, if it lies in the user's own packages."""
    if not Path(__file__).is_relative_to(site.getusersitepackages()):
        return []
    is_managed = Path(sysconfig.get_path("stdlib"), "EXTERNALLY-MANAGED").exists()
    return ["--user", *["--break-system-packages"] * is_managed]
