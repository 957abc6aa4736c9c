"""Fetches Valkey from conda-forge."""

from functools import partial
from typing import Final

from lab.systems.downloading import Server, fetch_from_conda_forge

ORIGIN: Final = "from conda-forge; needs micromamba, mamba or conda"
SERVER: Final = Server("9.1.0", partial(fetch_from_conda_forge, "valkey-server"), "redis", "redis>=6,<9", ORIGIN)
