"""Describes the terminal or pipe that a result is printed to (width, colours), and cuts text to a width."""

import shutil
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

import click

from checkers.text.escaping import visible
from checkers.text.wrapping import display_width, wrap
from lab.show import colours
from nodes.terminal import own_style

COLUMNS: Final = 80
MOST_COLUMNS: Final = 100
NAME_COLUMNS: Final = 9
"""The width of the labels in the last lines of a result."""


@dataclass(frozen=True, slots=True)
class Screen:
    """The output device: its width in columns and whether it shows colours."""

    columns: int = COLUMNS
    colour: bool = False
    is_terminal: bool = True

    @classmethod
    def of_stdout(cls) -> Screen:
        """Describe stdout. If it is no terminal, it has 80 columns."""
        return cls(min(max(shutil.get_terminal_size().columns, COLUMNS), MOST_COLUMNS), colours(), sys.stdout.isatty())

    def styled(self, text: str, **style: Any) -> str:
        """Return the text in a style, or unchanged if the device has no colours."""
        return own_style(click.style(visible(text), **style)) if self.colour and text else text

    def rows(self, lines: Sequence[str]) -> int:
        """Return the number of rows that these lines need, since a terminal breaks long ones."""
        return sum(max(1, -(-display_width(click.unstyle(line)) // self.columns)) for line in lines)

    def wrapped(self, text: str, indent: str = "", rows: int | None = None) -> list[str]:
        """Wrap the text into lines. With a limit of `rows`, a longer text is cut and ends with …"""
        return wrap(visible(text), self.columns, indent, breaks_words=rows is not None, most_lines=rows) or [""]


def cut(text: str, columns: int) -> str:
    """Return a text in at most so many columns, with … if it was longer."""
    return text if len(text) <= columns else f"{text[: columns - 1]}…"
