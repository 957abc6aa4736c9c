"""Reads the lists of released names and commands in this folder."""

from pathlib import Path

HERE = Path(__file__).parent


def listed(name):
    """The lines of a list without its headings."""
    return [line for line in (HERE / name).read_text().splitlines() if line and not line.startswith("#")]
