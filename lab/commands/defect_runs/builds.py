"""The server that `lab defects --version` names."""

import os
from dataclasses import dataclass

from lab.plan_checks.options import RunOptions, apply_options
from lab.systems.registry import product_named


@dataclass(frozen=True, slots=True)
class Build:
    """A release, or the user's own build. Without a version, each plan keeps the release that it names."""

    version: str = ""  # as plans name it
    is_own: bool = False


def build_named(system: str, text: str) -> Build:
    """Return the build for the text of --version, a release or a path. Raises PlanError and SetupError."""
    if os.sep in text:
        text = os.path.abspath(os.path.expanduser(text))
    version = apply_options({}, RunOptions(system=system, version=text))["cluster"]["version"]
    download = product_named(system).download()
    return Build(version, is_own=download is not None and bool(download.checksum(version)))
