"""Installs a client library where the lab finds it. A plain `pip` may belong to another environment,
as it does after an installation with pipx or uv."""

import importlib.util
import shutil
import site
import sys
import sysconfig
from pathlib import Path

from lab.systems.downloads.downloading import run_tool, scratch_folder


def install_library(module: str, requirement: str) -> None:
    """Install a library beside the lab, unless its module is there. Raises SetupError."""
    importlib.invalidate_caches()  # another process may have installed it
    if importlib.util.find_spec(module) is None:
        with scratch_folder() as scratch:
            run_tool([*installer(), requirement], "pip or uv", scratch, {"PIP_DISABLE_PIP_VERSION_CHECK": "1"})
        importlib.invalidate_caches()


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
