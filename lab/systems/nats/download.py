"""Builds the NATS server from its Go module."""

import re
from pathlib import Path
from typing import Final

from lab.errors import SetupError
from lab.systems.downloading import Server, run_tool

GO: Final = "Go (https://go.dev/dl), 1.24 for nats 2.12.1 and 1.27 for 2.15.4"
NEEDED_GO: Final = re.compile(r"(?:requires go >= |module requires Go |invalid go version ')(\d+\.\d+(?:\.\d+)?)")


def _build(version: str, scratch: Path) -> None:
    module = f"github.com/nats-io/nats-server/v2@v{version}"
    try:
        run_tool(["go", "install", "-v", module], GO, scratch, {"GOBIN": str(scratch / "server")})
    except SetupError as error:
        if needed := NEEDED_GO.search(str(error)):
            raise SetupError(f"nats {version} needs Go {needed[1]} or newer (https://go.dev/dl); {error}") from None
        raise


ORIGIN: Final = "built from its Go module; needs Go, 1.24 for 2.12.1 and 1.27 for 2.15.4"
SERVER: Final = Server("2.12.1", _build, "nats", "nats-py>=2.15,<3", ORIGIN)
