"""Fetches Valkey from conda-forge, and Redis, which runs in its place with a version such as redis-7.2.11."""

from dataclasses import replace
from functools import partial
from typing import Final

from lab.systems.downloading import Server, fetch_from_conda_forge

ORIGIN: Final = "from conda-forge; needs micromamba, mamba or conda"
SERVER: Final = Server("9.1.0", partial(fetch_from_conda_forge, "valkey-server"), "redis", "redis>=6,<9", ORIGIN)
RELATIVES: Final = {
    "redis": replace(
        SERVER,
        default_version="7.2.11",
        download=partial(fetch_from_conda_forge, "redis-server"),
        origin="likewise; runs with --system valkey --version redis-7.2.11",
    )
}
