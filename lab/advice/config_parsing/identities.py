"""Finds nodes that have the same id in a user's files, and maps ids to numbers so that a test can reproduce the clash.

One native file for several nodes is a sample. An id therefore repeats only in several files, or in the replicas of a
workload that all get the same line.
"""

import re
from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from lab.advice.config_parsing.candidate_files import may_be_configuration
from lab.advice.config_parsing.file_reading import NODES_MAX, Reading
from lab.advice.grouping import grouped
from lab.plan.settings.formats.entries import Entry, Part
from lab.plan.settings.formats.text_files import Place, TextFile

PLACEHOLDER: Final = re.compile(
    r"\$|\{\{|%[({]|<[\w%= -]+>|^(__\w+__|%\w+%|@\w+@|#\{\w+\}#?|\{\w+\}|\[\w+\])$"
    r"|^([A-Z]+[_-])*(PASSWORD|PASSWD|PASS|PWD|AUTH|SECRET|TOKEN)([_-]HERE)?$"  # the bare name of a variable
    r"|(?i:placeholder|^(redacted|replace[_-]?(me|with\w*)|x{3,}|\*{3,})$)"
)


class RepeatedId(NamedTuple):
    """An id that several nodes have."""

    entry: Entry  # the first that gives it
    nodes: int
    places: tuple[Place, ...]


def is_literal(value: str) -> bool:
    """Return whether a value is no placeholder that something fills in later."""
    return PLACEHOLDER.search(value) is None


def place_of(entry: Entry) -> Place:
    """Return where the user has written an entry."""
    return entry.file.place(entry.line)


def files_used_unchanged(reading: Reading, parts: Iterable[Part], options: str) -> set[TextFile]:
    """Return the configuration files that no start script edits or overrides, of those that have these ``parts``.

    ``options`` is a pattern for command lines and variables that override a file. For a file from a manifest or a
    compose file, its container has already told that.
    """
    scripts = (file for file in reading.files if not may_be_configuration(file) or file.name.endswith(".service"))
    is_overruled = any(nodes.start_scripts for nodes in reading.deployment.nodes) or any(
        re.search(options, file.text) for file in scripts if not file.name.lower().endswith((".md", ".rst"))
    )
    return {part.file for part in parts if (part.file.is_exact if part.file.origin else not is_overruled)}


def of_each_node(parts: Sequence[Part]) -> list[Part]:
    """Return each part once for every replica of its workload."""
    return [part for part in parts for _ in range(min(part.file.replicas, NODES_MAX))]


def ids_of(nodes: Sequence[Part], exact: set[TextFile], *names: str) -> list[Entry | None]:
    """Return for each node the first of these settings that it has; None if it may have an id of its own."""
    ids: list[Entry | None] = []
    for node in nodes:
        entry = next((node.entries[name] for name in names if name in node.entries), None)
        is_fixed = entry and entry.value and is_literal(entry.value) and entry.line not in entry.file.varying_lines
        ids.append(entry if is_fixed and node.file in exact else None)
    return ids


def repeated_ids(ids: Sequence[Entry | None]) -> Iterator[RepeatedId]:
    """Yield each id that several nodes have."""
    for entries in grouped(filter(None, ids), lambda entry: entry.value).values():
        if len(entries) > 1:
            yield RepeatedId(entries[0], len(entries), tuple(dict.fromkeys(map(place_of, entries))))


def id_text(entry: Entry) -> str:
    """Return an id as KEY=VALUE, or only its key if the value may be a secret or is no plain word."""
    is_shown = not place_of(entry).is_secret and re.fullmatch(r"[\w.@-]{1,64}", entry.value)
    return f"{entry.key}={entry.value}" if is_shown else entry.key


def id_numbers(ids: Sequence[Entry | None]) -> tuple[int, ...]:
    """Return the `numbered` ids, with 0 for each that no other node has."""
    counts = Counter(entry.value for entry in ids if entry)
    return numbered(entry.value if entry and counts[entry.value] > 1 else None for entry in ids)


def numbered(values: Iterable[Hashable]) -> tuple[int, ...]:
    """Return a number from 1 on for each value, the same for equal ones, and 0 for an empty one."""
    numbers: dict[Hashable, int] = {}
    return tuple(numbers.setdefault(value, len(numbers) + 1) if value else 0 for value in values)
