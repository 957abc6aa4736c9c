"""The first lines of `lab assess`, which need no server."""

from collections.abc import Collection, Iterator, Sequence

from lab.assessment.auditing import opening_text
from lab.assessment.rendering.terminal_text import screen_width, wrapped
from lab.events import EVENTS
from lab.systems.configuration import Configuration


def opening_lines(configurations: Sequence[Configuration], only: Collection[str], *, has_root: bool) -> Iterator[str]:
    """Yield the events of `only`, or of all, that are skipped without root, and then the audit of each cluster."""
    skipped = [event.name for event in EVENTS if event.needs_root and (not only or event.name in only)]
    if skipped and not has_root and not all(each.tables.get("simulated") for each in configurations):
        yield from wrapped(f"Skipped without --sudo: {', '.join(skipped)}", screen_width())
    for configuration in configurations:
        if text := opening_text(configuration, screen_width()):
            yield from wrapped(f"Audit of {configuration.name}:", screen_width())
            yield from text.splitlines()
