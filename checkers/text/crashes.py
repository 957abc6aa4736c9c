"""Describes an exception in one line."""

import traceback
from pathlib import Path


def crash_text(error: Exception) -> str:
    """Return the type and message of an exception, with the file and line that raised it."""
    last = traceback.extract_tb(error.__traceback__)[-1]
    return f"{type(error).__name__}: {error} ({Path(last.filename).name}:{last.lineno})"
