"""Builds a program from its Go module, with a downloaded Go if the machine has none that is new enough."""

import os
import re
import shutil
from pathlib import Path
from typing import Final

from lab.errors import SetupError
from lab.systems.downloads.downloading import run_tool
from lab.systems.toolchains.conda import conda_settings, fetched_tool, network_variables

NEEDED_RELEASE: Final = re.compile(r"(?:requires go >= |module requires Go |invalid go version ')(\d+\.\d+(?:\.\d+)?)")


def install_module(module: str, scratch: Path) -> None:
    """Build MODULE@VERSION into the folder ``server`` in ``scratch``. Raises SetupError."""
    try:
        _install(module, scratch, None if shutil.which("go") else fetched_tool("go", ["go-nocgo"]))
    except SetupError as error:
        if not (needed := NEEDED_RELEASE.search(str(error))):
            raise
        try:
            newer = fetched_tool(f"go-{needed[1]}", [f"go-nocgo>={needed[1]}"])
        except SetupError as missing:
            raise SetupError(f"{module} needs Go {needed[1]} or newer (https://go.dev/dl); {missing}") from None
        _install(module, scratch, newer)


def _install(module: str, scratch: Path, fetched: Path | None) -> None:
    """Use the Go in the folder ``fetched``, which leaves no modules in the user's home, or else the machine's."""
    command, variables = ["go", "install", "-v"], {"GOBIN": str(scratch / "server")}
    if fetched is not None:
        command = [os.fspath(fetched / "bin/go"), "install", "-v", "-modcacherw"]
        variables |= network_variables(conda_settings())
        variables |= {"GOROOT": "", "CGO_ENABLED": "0", "GOPATH": f"{scratch}/modules", "GOCACHE": f"{scratch}/built"}
    run_tool([*command, module], "Go", scratch, variables)
