"""Shows how to apply advice: the patch, and the steps before and after it."""

from collections.abc import Iterator

from checkers.text.escaping import visible_line
from lab.assessment.rendering.terminal_text import wrapped
from lab.patches.patch import Patch


def patch_lines(patch: Patch, width: int) -> Iterator[str]:
    """Yield the title of a patch, and then its instructions."""
    yield f"{patch.title}:"
    yield from instruction_lines(patch, width)


def instruction_lines(patch: Patch, width: int) -> Iterator[str]:
    """Yield the instructions for applying a patch, as a numbered list for a terminal. A command stays in one line, so
    that it can be copied."""
    for number, step in enumerate(patch.instructions(), 1):
        yield from wrapped(visible_line(step.text), width, " " * 5, first=f"{number:3}. ")
        if step.command:
            yield f"       {visible_line(step.command)}"
