"""Finds the keys of compose files and of Kubernetes' resources that the schemas of their vendors lack."""

import functools
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from lab.plan.settings.formats.entries import Entry
from lab.plan.settings.formats.kubernetes_resources import Resource
from lab.plan.settings.formats.yaml_tables import Table, Text

LIST: Final = Path(__file__).with_suffix(".txt")
COMPOSE: Final = "compose"
ENVELOPE: Final = "resource"
"""Any resource without a schema in the list. Those of NACK and of RabbitMQ's topology operator are such, since their
specifications become JSON, whose members the ledger has."""
ANY: Final = "*"


def unknown_to_compose(document: Table) -> Iterator[Entry]:
    """Yield the keys of one compose file that Compose refuses. It allows extensions, which begin with `x-`."""
    return (entry for entry in _unknown(document, COMPOSE) if not entry.key.startswith("x-"))


def unknown_to_kubernetes(resource: Resource) -> Iterator[Entry]:
    """Yield the keys of a resource that its kind does not have at their places."""
    group = resource.body.text("apiVersion").rpartition("/")[0]
    kind = f"{group}/{resource.kind}" if "." in group else resource.kind
    return _unknown(resource.body, kind if kind in _kinds() else ENVELOPE)


def entry_at(table: Table, key: str) -> Entry:
    """Return a member of a table with the line of its key, which the parser does not keep."""
    value = table[key]
    first = value[0] if isinstance(value, list) and value else value
    lines = table.file.lines
    below = first.line if isinstance(first, Text | Table) else 0
    numbers = range(min(below, len(lines)), 0, -1) if below else range(table.line, len(lines) + 1)
    is_key = re.compile(rf"""(?<![\w.-]){re.escape(key)}["']?\s*:""").search
    return Entry(key, repr(value), table.file, next((one for one in numbers if is_key(lines[one - 1])), table.line))


def _unknown(value: Any, kind: str) -> Iterator[Entry]:
    if isinstance(value, list):
        for item in value:
            yield from _unknown(item, kind)
    elif isinstance(value, Table):
        known = _kinds()[kind]
        for key, member in value.items():
            if (inner := known.get(key, known.get(ANY))) is None:
                yield entry_at(value, key)
            elif inner:
                yield from _unknown(member, inner)


@functools.cache
def _kinds() -> dict[str, dict[str, str]]:
    """Return the keys of each kind of table, each with the kind of its own tables, or with an empty text."""
    entries = re.findall(r"(?m)^([^#\s]\S*): (.*(?:\n .*)*)", LIST.read_text(encoding="utf-8"))
    return {kind: dict(word.partition("=")[::2] for word in words.split()) for kind, words in entries}
