"""Parses servers' version strings for comparison, and resolves a tag such as "4.1" to a release."""

import re
from collections.abc import Sequence
from functools import lru_cache


def version_numbers(version: str) -> tuple[int, ...]:
    """Return all numbers in a version, so that "2.9.25" sorts before "2.10.1"; none for an empty text."""
    return _cached_numbers(version)


@lru_cache(maxsize=1024)
def _cached_numbers(version: str) -> tuple[int, ...]:
    return tuple(map(int, re.findall(r"\d+", version)))


def release_for(tag: str, releases: Sequence[str]) -> str:
    """Return the version that a tag such as "4.1" stands for: the last of the releases that begins so, or else the
    first of its line."""
    missing = 3 - len(version_numbers(tag))
    return next((one for one in reversed(releases) if one.startswith(f"{tag}.")), tag + ".0" * missing)
