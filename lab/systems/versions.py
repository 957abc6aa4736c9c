"""Makes the versions of servers comparable."""

import re


def version_numbers(version: str) -> tuple[int, ...]:
    """Return all numbers in a version, so that "2.9.25" sorts before "2.10.1"; none for an empty text."""
    return tuple(map(int, re.findall(r"\d+", version)))
