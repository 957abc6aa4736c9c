"""Builds the NATS server from its Go module."""

from pathlib import Path
from typing import Final

from lab.systems.downloading import Server, run_tool


def _build(version: str, scratch: Path) -> None:
    module = f"github.com/nats-io/nats-server/v2@v{version}"
    run_tool(["go", "install", "-v", module], "Go (https://go.dev/dl)", scratch, {"GOBIN": str(scratch / "server")})


ORIGIN: Final = "built from its Go module; needs Go"
SERVER: Final = Server("2.12.1", _build, "nats", "nats-py>=2.9,<3", ORIGIN)
