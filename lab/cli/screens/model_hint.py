"""Asks for --model when `lab check` is given the history of another test harness without one."""

import shlex
from pathlib import Path
from typing import Final

from checkers.linearizability.formats.fields import normalized
from checkers.linearizability.formats.history_files import open_history
from checkers.linearizability.formats.opened_file import FormatError
from checkers.linearizability.formats.read import LIMITS, Options, detect, read_operations
from checkers.linearizability.formats.shapes import functions, operation_synonyms
from checkers.linearizability.models import NAMES
from checkers.text.escaping import visible_line
from checkers.text.formatting import listed

MAX_OPERATIONS_LISTED: Final = 6


def missing_model_text(path: Path) -> str:
    """Return the error message for a history file that needs --model; "" for the lab's own or an unreadable file.

    It suggests the consistency models that support all operations in the file: by their exact names (`functions`), or
    else by synonyms.
    """
    operations = _operation_names(path)  # empty for the lab's own or an unreadable file
    if not operations:
        return ""
    operations_text = visible_line(listed([name[:40] for name in operations[:MAX_OPERATIONS_LISTED]]))
    request = f"{path} is a history of another harness, so it needs --model."
    models = [model for model in NAMES if {*operations} <= {*functions(model)}]
    models = models or [model for model in NAMES if _has_synonyms(model, operations)]
    if not models:
        return f"{request} It has {operations_text}; the models are {', '.join(NAMES)}, or your own module:Class"
    command = shlex.join(["lab", "check", str(path), "--model", models[0]])
    return f"{request} The models with {operations_text}: {', '.join(models)}. For example:\n  {command}"


def _has_synonyms(model: str, operations: list[str]) -> bool:
    """Return whether a model knows all these operations, if need be under other names."""
    synonyms = operation_synonyms(model)
    names = map(normalized, operations)
    return all(synonyms.get(name, name) in functions(model) for name in names)


def _operation_names(path: Path) -> list[str]:
    """Return the distinct operation names in another tool's history; none for the lab's own or an unreadable file."""
    try:
        with open_history(path, LIMITS) as source:
            if detect(source) == "lab":
                return []
        history = read_operations(path, None, Options(unknown_fields=True))
    except FormatError, OSError:
        return []
    return list(dict.fromkeys(str(operation.f) for operation in history.operations))  # `f`: the name, as in Jepsen
