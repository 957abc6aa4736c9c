"""Recognizes a broker's configuration files where a command expects a plan, and says what to do with them."""

import re
import tomllib
from pathlib import Path

from checkers.text.decoding import decoded
from checkers.text.escaping import printable
from lab.errors import PlanError
from lab.plan.shipped_plans import is_shipped
from lab.plan.toml_reader import BYTES_MAX
lazy from lab.advice.config_parsing.configuration import Named
lazy from lab.advice.discovery.misread_lines import misread_report
lazy from lab.advice.discovery.reading import read_clusters
lazy from lab.advice.discovery.unread import shell_argument


def refuse_users_files(path: Path) -> None:
    """Raise PlanError if ``path`` is the file of a server, or a folder with such files. The message begins with the
    lines that the server misreads. Anything else is left to the reader of plans."""
    if not _may_be_users_files(path):
        return
    try:
        clusters = read_clusters(Named(path), None)
    except PlanError:
        return
    lines = [line for cluster in clusters if cluster.inventory for line in cluster.inventory.misread_lines]
    if path.is_dir() and not lines:
        return
    folder = path if path.is_dir() else path.parent
    what = "a folder" if path.is_dir() else f"a configuration file of {clusters[0].system}"
    command = f"lab new mine.toml --from {shell_argument(folder)}"
    refusal = printable(f"cannot read plan {path}: it is {what}; `{command}` writes a plan with its broker settings")
    raise PlanError("\n  ".join([*misread_report(lines, folder), refusal]))


def _may_be_users_files(path: Path) -> bool:
    """Return whether a path is a folder that names no plan, or a file with neither the name nor the form of TOML."""
    if path.is_dir():
        return not is_shipped(str(path)) and not Path(f"{path}.toml").exists()
    if not path.is_file() or path.suffix.lower() == ".toml":
        return False
    try:
        with path.open("rb") as file:
            text = decoded(file.read(BYTES_MAX))
        tomllib.loads(text)
    except tomllib.TOMLDecodeError:
        return re.search(r"(?m)^\s*\[", text) is None
    except OSError, RecursionError:
        return False
    return False
