"""Finds the code and the command of the built-in broker for a version: this brokerlab, or the folder of another one."""

import sys
from pathlib import Path
from typing import Final

from lab.interpreter import ROOT, UTF8_OPTIONS, python_command
from lab.version import VERSION

CODE_FILE: Final = "code"
"""In the folder of a node whose plan names a version: the folder from which its process has imported its code."""
FORMER_VERSIONS: Final = ("0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0", "0.10.0")
"""In each of these releases, a plan named the installed nodes by its number. Such a plan keeps that meaning."""


def running_version(version: str) -> str:
    """Return the version that the nodes really have if a plan names this one, or none."""
    return VERSION if version in ("", *FORMER_VERSIONS) else version


def code_folder(version: str) -> Path | None:
    """Return the folder that has the package ``nodes`` of a version; None if the version names no such folder."""
    if running_version(version) == VERSION:
        return Path(ROOT)
    return Path(version).resolve() if Path(version, "nodes", "__main__.py").is_file() else None


def node_command(version: str, folder: Path, *arguments: str) -> tuple[str, ...]:
    """Return the command that runs a node of a version in its folder, with the arguments of ``python -m nodes``."""
    if not version:
        return tuple(python_command("nodes", *arguments))
    (file := folder.resolve() / CODE_FILE).unlink(missing_ok=True)
    launcher = Path(__file__).with_name("release_launcher.py")
    return (sys.executable, "-P", *UTF8_OPTIONS, str(launcher), str(code_folder(version)), str(file), *arguments)
