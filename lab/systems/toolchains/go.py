"""Builds a program from its Go module, with a downloaded Go if the machine has none that is new enough."""

import os
import re
import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from lab.errors import SetupError
from lab.systems.downloads.downloading import run_tool
from lab.systems.toolchains.conda import conda_settings, fetched_tool, network_variables

NEEDED_RELEASE: Final = re.compile(r"(?:requires go >= |module requires Go |invalid go version ')(\d+\.\d+(?:\.\d+)?)")


def install_module(module: str, scratch: Path) -> None:
    """Build MODULE@VERSION into the folder ``server`` in ``scratch``. Raises SetupError."""
    try:
        _install(module, scratch, _usual_go())
    except SetupError as error:
        if not (needed := NEEDED_RELEASE.search(str(error))):
            raise
        try:
            newer = fetched_tool(f"go-{needed[1]}", [f"go-nocgo>={needed[1]}"])
        except SetupError as missing:
            raise SetupError(f"{module} needs Go {needed[1]} or newer (https://go.dev/dl); {missing}") from None
        _install(module, scratch, newer)


def module_versions(module: str, scratch: Path) -> list[str]:
    """Return the versions of a module that the module proxy has, without their "v". Raises SetupError."""
    output = _go_output("list", ["-m", "-versions", f"{module}@latest"], scratch, _usual_go())
    lines = [line.split() for line in output.splitlines()]
    return [version.removeprefix("v") for words in lines if words[:1] == [module] for version in words[1:]]


def _usual_go() -> Path | None:
    """Return None if the machine has a Go, and else the folder of a downloaded one."""
    return None if shutil.which("go") else fetched_tool("go", ["go-nocgo"])


def _install(module: str, scratch: Path, fetched: Path | None) -> None:
    _go_output("install", ["-v", module], scratch, fetched)


def _go_output(subcommand: str, arguments: Sequence[str], scratch: Path, fetched: Path | None) -> str:
    """Use the Go in the folder ``fetched``, which leaves no modules in the user's home, or else the machine's."""
    command = ["go", subcommand]
    variables = {"GOBIN": str(scratch / "server")}
    if fetched is not None:
        command = [os.fspath(fetched / "bin/go"), subcommand, "-modcacherw"]
        variables |= network_variables(conda_settings())
        variables |= {"GOROOT": "", "CGO_ENABLED": "0", "GOPATH": f"{scratch}/modules", "GOCACHE": f"{scratch}/built"}
    return run_tool([*command, *arguments], "Go", scratch, variables)
