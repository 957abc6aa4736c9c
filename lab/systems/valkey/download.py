"""Fetches Valkey from conda-forge, and Redis, which runs in its place with a version such as redis-7.2.11."""

from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final

from lab.plan.system_names import ENTRIES
from lab.systems.downloads.downloading import Server, UsersServer
from lab.systems.downloads.users_servers import printed_version, program_at
from lab.systems.toolchains.conda import fetch_from_conda_forge, package_versions

PROGRAMS: Final = ("valkey-server", "redis-server")


def recognize(path: Path) -> UsersServer:
    """Return the system and the version that the server's program at a path reports."""
    program = program_at(path, PROGRAMS)
    found = printed_version(program, r"(Redis )?[Ss]erver v=(\d+(?:\.\d+)+)", "a server of Valkey or Redis")
    system = "redis" if found[1] else "valkey"
    return UsersServer(system, found[2], {f"bin/{system}-server": program})


ORIGIN: Final = "from conda-forge"
SERVER: Final = Server(
    ENTRIES["valkey"].default_release,
    partial(fetch_from_conda_forge, "valkey-server"),
    "redis",
    "redis>=8.2,<9",
    ORIGIN,
    partial(package_versions, "valkey-server"),
    recognize,
)
RELATIVES: Final = {
    "redis": replace(
        SERVER,
        default_version="7.2.11",
        download=partial(fetch_from_conda_forge, "redis-server"),
        published=partial(package_versions, "redis-server"),
        origin="likewise; runs with --system valkey --version redis-7.2.11",
    )
}
