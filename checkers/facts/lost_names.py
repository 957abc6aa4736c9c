"""Reads which files and folders a power cut has removed because their parent folder was not synced."""

from collections.abc import Mapping
from typing import Final

UNSYNCED_FOLDER: Final = "nothing: its folder was not synced"
"""The value of such a path among the `files` of a power cut's evidence. Histories store it, so it never changes."""


def lost_names(evidence: Mapping[str, object]) -> dict[str, tuple[str, ...]]:
    """Return by node the paths in its store that a power cut removed because their folder was not synced, from the
    fault's recorded `evidence`. Only POSIX allows that loss, so other nodes than those marked "posix" are left out."""
    of_injection = evidence.get("inject")
    if not isinstance(of_injection, Mapping):
        return {}
    names = {}
    for node, state in of_injection.items():
        files = state.get("files") if isinstance(state, Mapping) else None
        if isinstance(files, Mapping) and state.get("arises") == "posix":
            names[node] = tuple(path for path, kept in files.items() if kept == UNSYNCED_FOLDER)
    return names
