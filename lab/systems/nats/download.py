"""Builds the NATS server from its Go module."""

from functools import partial
from pathlib import Path
from typing import Final

from lab.plan.system_names import ENTRIES
from lab.systems.downloads.downloading import Server, UsersServer
from lab.systems.downloads.users_servers import printed_version, program_at
from lab.systems.toolchains.go import install_module, module_versions

MODULE: Final = "github.com/nats-io/nats-server/v2"


def _build(version: str, scratch: Path) -> None:
    install_module(f"{MODULE}@v{version}", scratch)


def _recognize(path: Path) -> UsersServer:
    program = program_at(path, ["nats-server"])
    release = printed_version(program, r"nats-server: v(\d+(?:\.\d+)+)", "a NATS server")[1]
    return UsersServer("nats", release, {"nats-server": program})


ORIGIN: Final = "built from its Go module"
SERVER: Final = Server(
    ENTRIES["nats"].default_release,
    _build,
    "nats",
    "nats-py>=2.17,<3",
    ORIGIN,
    partial(module_versions, MODULE),
    _recognize,
)
