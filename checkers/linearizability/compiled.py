"""Loads the C extension of the linearizability checker. Without it, Python gives the same verdicts more slowly."""

import importlib
from typing import Any, Final


def _load() -> Any:
    try:
        return importlib.import_module("checkers.linearizability._core")
    except ImportError:
        return None


core: Final = _load()

NOTE: Final = (
    "the compiled core of the checkers is not there (no C compiler at install?): "
    "numpy and Python decide instead, with the same verdicts but slower"
)


class MissingCoreError(RuntimeError):
    """The option `engine` asks for the compiled core, and this installation has none."""


def core_for(engine: str) -> Any:
    """Return the core for the engines `auto` and `core`, None where Python decides. Raises MissingCoreError."""
    if engine == "fallback":
        return None
    if engine == "core" and core is None:
        raise MissingCoreError(NOTE)
    return core
