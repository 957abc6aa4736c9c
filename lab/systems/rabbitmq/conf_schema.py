"""Checks the keys of rabbitmq.conf against the schema that the RabbitMQ release ships."""

import re
from collections.abc import Iterable
from fnmatch import fnmatchcase
from pathlib import Path

from checkers.text.formatting import spelling_hint


def schema_keys(libraries: Path) -> list[str]:
    """Return the keys that the server's schema of rabbitmq.conf has; none if there is no schema."""
    schemas = libraries.glob("rabbitmq/plugins/rabbit-*/priv/schema/rabbit.schema")
    return [key for path in schemas for key in re.findall(r'(?m)^\s*\{mapping,\s*"([^"]+)"', path.read_text("utf-8"))]


def is_in_schema(key: str, known: Iterable[str]) -> bool:
    """Return whether a key is among `schema_keys`, in which a word with a dollar sign stands for any."""
    return any(fnmatchcase(key, re.sub(r"\$\w+", "*", name)) for name in known)


def check_keys(keys: Iterable[str], libraries: Path) -> None:
    """Raise ValueError for a key that the server's schema of rabbitmq.conf does not have."""
    known = schema_keys(libraries)
    for key in keys:
        if known and not is_in_schema(key, known):
            raise ValueError(f"rabbitmq.conf has no setting {key!r}{spelling_hint(key, known)}")
