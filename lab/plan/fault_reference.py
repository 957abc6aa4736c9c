"""Builds the help on how faults are written, with an example each, for `lab faults` and docs/reference/faults.md."""

import re
import shlex
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain
from typing import Final

from checkers.text.wrapping import wrap
from lab.errors import PlanError
from lab.plan.needed_options import options_for_fault
from lab.plan.planfile import nearest
from nemesis.effects import Effect
from nemesis.parsing.shapes import SHAPES, STANDS
from nemesis.targets import PLURALS, TARGETS
from nemesis.vocabulary import EVERY_KIND, MOMENTS, all_kinds, effects_of

WIDTH_MAX: Final = 110
INTRO: Final = """\
A fault is written KIND:TARGET, with options after commas (partition:isolate-leader,clients=split):
in a plan's [[fault]] as kind = "kill:leader", in `lab run --nemesis kill:leader`, in `lab inject kill:leader`.
An example that needs further options is shown as a whole command. `lab faults WORD` shows one word alone."""
PLAN_WITH_COMMAND: Final = "valkey-coordinated-failover"
PATTERN_EXAMPLES: Final = {
    "log:PATTERN": "kill:that-node,when=log:Background*saving,of=followers",
    "file:CALL:PATTERN": "kill,when=file:rename:*",
}


@dataclass(frozen=True, slots=True)
class Entry:
    """A word of the notation, its meaning, and a complete fault that uses it."""

    word: str
    says: str
    example: str

    @property
    def arguments(self) -> tuple[str, ...]:
        """The arguments with which `lab run` injects the example."""
        if effects_of(self.example).has(Effect.RUNS_COMMAND):  # only a plan can name its program
            return (PLAN_WITH_COMMAND,)
        return (*chain.from_iterable(options_for_fault(self.example)), "--nemesis", self.example)

    @property
    def printed_example(self) -> str:
        """The example alone, or its whole command if `--nemesis` is not enough."""
        is_enough = self.arguments == ("--nemesis", self.example)
        return self.example if is_enough else shlex.join(("lab", "run", *self.arguments))


@dataclass(frozen=True, slots=True)
class Section:
    """The words for one part of a fault."""

    title: str
    entries: tuple[Entry, ...]


def sections() -> tuple[Section, ...]:
    """Return the whole notation, in the order of a fault's parts."""
    return (
        Section("Kinds: what happens", tuple(Entry(k.word, k.sentence, k.example) for k in all_kinds())),
        Section(
            "Targets: what it hits, decided at the moment of the fault",
            (
                *(Entry(target.word, target.says, target.example) for target in TARGETS),
                Entry(
                    "…s",
                    f"all of them: {', '.join(PLURALS)}",
                    "kill:namesrvs",
                ),
                Entry("broker-a/…", "of one group", "kill:broker-a/leader"),
                Entry(
                    "broker-a-1",
                    "a node or host by its name; `lab run --dry-run` and `lab status` list them",
                    "pause:broker-a-1",
                ),
                Entry("site-b", "all hosts in this zone of the plan, clients included", "power:site-b"),
                Entry("…+…", "both", "kill:leader+namesrv-1"),
            ),
        ),
        Section("Shapes of partitions", tuple(Entry(shape.written, shape.says, shape.example) for shape in SHAPES)),
        Section("Options", tuple(_options())),
        Section(
            "On which side of a partition clients (clients=) and name servers (namesrvs=) are",
            tuple(
                Entry(stand.value, says, f"partition:isolate-leader,clients={stand.value}")
                for stand, says in STANDS.items()
            ),
        ),
        Section(
            "Moments for which a fault can wait",
            tuple(
                Entry(moment, says, PATTERN_EXAMPLES.get(moment, f"kill:that-node,when={moment}"))
                for moment, says in MOMENTS.items()
            ),
        ),
    )


def _options() -> Iterator[Entry]:
    for kind in all_kinds():
        for option in kind.options:
            yield Entry(f"{option.word} ({kind.word})", option.says, option.example)
    for option in EVERY_KIND:
        yield Entry(f"{option.word} (any kind)", option.says, option.example)
    yield Entry(
        "every (any kind)", "again and again for as long as the fault lasts, healed each time", "kill:leader,every=3s"
    )


def render_faults(word: str = "") -> str:
    """Return all sections, or only the entries for one word. Raises PlanError for an unknown word, with the most
    similar one."""
    width = min(WIDTH_MAX, shutil.get_terminal_size().columns)
    chosen = [
        Section(section.title, tuple(entry for entry in section.entries if not word or word in _names(entry)))
        for section in sections()
    ]
    lines = [] if word else [INTRO]
    for section in chosen:
        if section.entries:
            lines += ["", section.title]
        column = max((len(entry.word) for entry in section.entries), default=0) + 4
        for entry in section.entries:
            lines += _render_entry(entry, column, width)
    if not lines:
        known = {name for section in sections() for entry in section.entries for name in _names(entry)}
        summary = f"{', '.join(kind.word for kind in all_kinds())}; `lab faults` has all words"
        raise PlanError(f"no fault has the word {word!r}{nearest(word, known, summary)}")
    return "\n".join(lines).lstrip("\n")


def _render_entry(entry: Entry, column: int, width: int) -> list[str]:
    """Return the lines of an entry, whose text begins in this column. No example is broken, so that it can be pasted;
    a whole command has a line of its own."""
    indent = " " * column
    is_command = entry.printed_example != entry.example
    text = f"  {entry.word}".ljust(column) + (f"{entry.says}:" if is_command else f"{entry.says} ({entry.example})")
    lines = wrap(text, width, indent, first="")
    return [*lines, f"{indent}{entry.printed_example}"] if is_command else lines


def _names(entry: Entry) -> tuple[str, ...]:
    """Return the words under which a user may look for an entry: ``isolate`` for ``isolate-TARGET``, ``destroy`` for
    its options."""
    words = [word.strip("-") for word in re.findall(r"[a-z-]+", entry.word)]
    return (*words, *(f"{word}s" for word in words))
