"""Resolves `lab defects --version` to the broker to test: a published release, or the user's own build."""

import os
from dataclasses import dataclass

from lab.stages.checking.options import RunOptions, apply_options
from lab.systems.registry import driver_named


@dataclass(frozen=True, slots=True)
class Build:
    """A release, or the user's own build. Without a version, each plan keeps the release that it names."""

    version: str = ""  # as plans name it
    is_own: bool = False


def build_named(system: str, text: str) -> Build:
    """Return the broker build that --version names: a published release, or the path of the user's own build.

    Raises PlanError and SetupError.
    """
    version = _version_as_in_plans(system, text)
    downloader = driver_named(system).download()  # fetches nothing yet
    is_built_by_user = downloader is not None and bool(downloader.checksum(version))  # empty for a published release
    return Build(version, is_own=is_built_by_user)


def _version_as_in_plans(system: str, text: str) -> str:
    """Normalize the text of --version as `lab run` does, by applying it to an empty plan. A path becomes absolute."""
    if os.sep in text:
        text = os.path.abspath(os.path.expanduser(text))
    tables = apply_options({}, RunOptions(system=system, version=text))
    version: str = tables["cluster"]["version"]
    return version
