"""The build backend for pip and other installers: setuptools, plus mypy as a requirement if mypyc is to compile."""

import re
import tomllib
from pathlib import Path

from compile import are_needed, lacking
from setuptools import build_meta
from setuptools.build_meta import *  # noqa: F403

COMPILING = ("mypy", "msgspec")
"""The compiler of the nodes, and the packages whose types it has to know."""


def get_requires_for_build_wheel(config_settings: dict[str, str] | None = None) -> list[str]:
    """What is installed before a wheel is built."""
    needed = build_meta.get_requires_for_build_wheel(config_settings)
    if lacking() or not are_needed():
        return needed
    project = tomllib.loads(Path("pyproject.toml").read_text(encoding="utf-8"))["project"]
    every = (*project["dependencies"], *project["optional-dependencies"]["dev"])
    return [*needed, *(one for one in every if re.split("[^a-z]", one)[0] in COMPILING)]
