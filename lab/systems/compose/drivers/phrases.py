"""Phrases for messages about a Docker Compose file: lists of services, paths, and steps to take."""

from collections.abc import Iterable
from pathlib import Path

from checkers.text.formatting import capitalized, joined
from lab.systems.compose.services import Service


def listed(services: Iterable[Service]) -> str:
    """Return the names that these services have in the compose file, as part of a sentence."""
    return all_of(service.key for service in services)


def all_of(names: Iterable[str]) -> str:
    """Return names as part of a sentence, each once, and none left out."""
    distinct = list(dict.fromkeys(names))
    return joined(distinct, len(distinct))


def shown_path(path: Path) -> str:
    """Return the path of a user's file, relative to the working folder if it lies below that."""
    return str(path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path)


def sentence(steps: Iterable[str]) -> str:
    """Return steps such as "add X to Y" as one sentence."""
    return capitalized("; ".join(steps)) + "."
