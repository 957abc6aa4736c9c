"""The result of a search as others may see it: without passwords, and in a bug report without absolute paths."""

import re
from collections.abc import Collection
from typing import Any, Final

import msgspec

from checkers.text.passwords import masked_plan, masked_tables, masked_text
from lab.batch.real_search.result import RealSearchResult

UNCHANGED: Final = (
    "page",
    "plan",
    "markdown",
    "folder",
    "report",
    "category",
    "check",
    "system",
    "known_losses",
    "violations",
    "situations",
    "dropped_faults",
)
"""The fields with the paths of files and with names, in which a password such as `nats` is none."""
_FOLDERS: Final = re.compile(r"""(?<![\w./…~*)\]:<-])/(?:[^\s/'"`]+/)+(?=[^\s/])""")
_QUOTED_FOLDERS: Final = re.compile(r"""(?<=['"])/(?:[^\n/'"`]+/)+(?=[^\n/'"]+['"])""")


def without_secrets(result: RealSearchResult, secrets: Collection[str]) -> RealSearchResult:
    """Return the result without these secrets of its plan, and without others that are recognized by their names."""

    def masked(value: Any, name: str) -> Any:
        if name == "settings":
            return masked_tables(value)
        if name == "plan_text":
            return masked_plan(value)
        if isinstance(value, dict):
            return {key: inner if key in UNCHANGED else masked(inner, key) for key, inner in value.items()}
        if isinstance(value, list | tuple):
            return [masked(inner, name) for inner in value]
        return masked_text(value, secrets) if isinstance(value, str) and name != "command" else value

    return msgspec.convert(masked(msgspec.to_builtins(result), ""), RealSearchResult)


def without_folders(text: str) -> str:
    """Return a text in which each absolute path is reduced to its last name."""
    return _FOLDERS.sub("", _QUOTED_FOLDERS.sub("", text))
