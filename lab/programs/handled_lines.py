"""Counts the lines in which a consumer prints handled keys. Its other lines say nothing about where a message ends."""

import re
from pathlib import Path

from lab.programs.program_output import decode_line, keys_in


class HandledLines:
    """The lines from now on in a consumer's ``output`` file in which the pattern ``handled`` finds a key."""

    def __init__(self, output: Path, handled: re.Pattern[str]) -> None:
        self._output = output
        self._handled = handled
        self._position = end_of(output)
        self._count = 0

    def count(self) -> int:
        """Read the new output, and return how many lines with handled keys have come so far."""
        lines, self._position = lines_after(self._output, self._position)
        self._count += sum(any(keys_in(self._handled, line)) for line in lines)
        return self._count


def end_of(output: Path) -> int:
    """Return the position after the last byte of a file."""
    return output.stat().st_size


def lines_after(output: Path, position: int) -> tuple[list[str], int]:
    """Return the complete lines of a file from a position on, and the position after them."""
    with output.open("rb") as file:
        file.seek(position)
        *lines, unfinished = file.read().split(b"\n")
        return [decode_line(line) for line in lines], file.tell() - len(unfinished)
