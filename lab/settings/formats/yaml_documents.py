"""Reads YAML with the line of each table, for reports that name it."""

from collections.abc import Iterator, Sequence
from typing import Any, Final

import yaml

LINE: Final = "\0line"
"""The key of a table's line in the file."""


REPLICAS_MAX: Final = 100
MISTAKES: Final = (yaml.YAMLError, ValueError, TypeError, RecursionError)


LOADER: Final[Any] = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
"""Builds plain values only. The compiled one is ten times as fast."""


class LineLoader(LOADER):  # type: ignore[misc]
    """Builds plain values, and adds its line to each table."""

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        """Return the table with its line: that of its name, which stands above its first key."""
        table: dict[Any, Any] = super().construct_mapping(node, deep=deep)
        table[LINE] = node.start_mark.line + bool(node.flow_style)
        return table


def _untagged(loader: LineLoader, node: yaml.Node) -> Any:
    """Return a value without a tag that only its own program knows, such as `!reset` of compose or `!vault`."""
    if isinstance(node, yaml.MappingNode):
        return loader.construct_mapping(node, deep=True)
    return loader.construct_sequence(node, deep=True) if isinstance(node, yaml.SequenceNode) else node.value


LineLoader.add_constructor(None, _untagged)


def documents_of(text: str) -> Iterator[dict[Any, Any]]:
    """Yield the tables at the top of a YAML file, without those behind a mistake. Templates are no YAML yet."""
    try:
        for document in yaml.load_all(text, LineLoader):
            if isinstance(document, dict):
                yield document
    except MISTAKES:
        return


def is_yaml(text: str) -> bool:
    """Return whether `documents_of` reads a text to its end."""
    try:
        list(yaml.load_all(text, LineLoader))
    except MISTAKES:
        return False
    return True


def table_of(value: Any) -> dict[Any, Any]:
    """Return a table without its line, or an empty one if the value is none."""
    return {key: item for key, item in value.items() if key != LINE} if isinstance(value, dict) else {}


def list_of(value: Any) -> Sequence[Any]:
    """Return a list, or an empty one if the value is none."""
    return value if isinstance(value, list) else ()


def line_of(value: Any) -> int:
    """Return the line of a table, or 0."""
    return int(value.get(LINE, 0)) if isinstance(value, dict) else 0


def words_of(value: Any) -> str:
    """Return a command, which is written as a text or as a list of words, as a text."""
    return " ".join(map(str, value)) if isinstance(value, list) else str(value or "")


def count_of(value: Any) -> int:
    """Return a number of replicas. It is 1 if the value is none, and limited, since each has a row of its own."""
    return min(value, REPLICAS_MAX) if isinstance(value, int) and value > 0 else 1
