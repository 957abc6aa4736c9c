"""Reads a test plan's TOML file with its line numbers, in whichever encoding an editor has saved it."""

import re
import tomllib
from dataclasses import replace
from pathlib import Path
from typing import Final

from checkers.safe_files import open_regular
from checkers.text.decoding import REPLACEMENT, ZERO_BYTES, decoded
from lab.errors import PlanError
from lab.plan.base_plans import with_base_plans
from lab.plan.mistakes import ParsedToml
from lab.plan.older_releases import with_release_of_run
from lab.plan.spellings import source_as_meant
from lab.plan.toml_repairs import OUTSIDE_TEXT, source_of

PLAN: Final = "plan"
BYTES_MAX: Final = 1_000_000


def read_source(path: Path, what: str = PLAN, folder: Path | None = None) -> ParsedToml:
    """Read a TOML file into tables with their lines. ``what`` is what messages call the file.

    With ``folder``, the folder of a run, the file must be inside of it even if links are followed.

    Raises PlanError for a file that cannot be read at all.
    """
    try:
        with path.open("rb") if folder is None else open_regular(path, folder) as file:
            data = file.read(BYTES_MAX + 1)
    except OSError as error:
        raise PlanError(f"cannot read {what} {path}: {error.strerror}") from None
    if len(data) > BYTES_MAX:
        raise PlanError(f"{path} is not a {what}: it has more than {BYTES_MAX:,} bytes")
    text = _plan_text(data, path)
    if not text.strip():  # probably a failed copy: its run would have no faults, and pass
        begin = "; `lab new FILE` writes a plan to begin with" if what == PLAN else ""
        raise PlanError(f"{path} is empty{begin}")
    if what == PLAN and re.search(r"(?m)^services:[ \t]*(#.*|\{.*)?$", text) and not _is_toml(text):
        raise PlanError(f"{path} looks like a compose file, and not like a plan; its name must end with .yml or .yaml")
    source = replace(source_of(text, str(path)), what=what)
    return with_release_of_run(with_base_plans(source_as_meant(source))) if what == PLAN else source


def _is_toml(text: str) -> bool:
    try:
        tomllib.loads(text)
    except tomllib.TOMLDecodeError, RecursionError:
        return False
    return True


def _plan_text(data: bytes, path: Path) -> str:
    """Return a file's text with line feeds. Raises PlanError for a foreign byte outside of a comment, since that would
    change a key or a value."""
    text = decoded(data).replace("\r\n", "\n").replace("\r", "\n")
    if "\0" in text:
        raise PlanError(f"{path}: {ZERO_BYTES}")
    for number, line in enumerate(text.split("\n"), 1) if REPLACEMENT in text else ():
        if any(REPLACEMENT in part[0] and not part[0].startswith("#") for part in OUTSIDE_TEXT.finditer(line)):
            raise PlanError(f"{path}:{number}: this is not UTF-8 text; save the file as UTF-8")
    return text
