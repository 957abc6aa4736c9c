"""Generates the manual's tables of how faults are written, as `lab faults` prints them, and how each is verified."""

from collections import defaultdict
from collections.abc import Iterable, Iterator

from lab.plan.fault_reference import Entry, sections
from lab.plan.schedules.situations.catalogue import SITUATIONS
from nemesis.effects import Effects
from nemesis.vocabulary import all_kinds
from tools.reference.table import Table, code


def tables() -> Iterator[Table]:
    """Yield the table of kinds, one for each other part of the notation, and the situations of a search."""
    kinds_section, *other_sections = sections()
    kinds = [
        (
            code(kind.word),
            kind.says,
            kind.healing or "none",
            kind.proven,
            code(kind.target),
            code(entry.printed_example),
        )
        for kind, entry in zip(all_kinds(), kinds_section.entries, strict=True)
    ]
    yield Table(kinds_section.title, ("kind", "effect", "healing", "proven by", "default target", "example"), kinds)
    for section in other_sections:
        yield Table(section.title, ("word", "meaning", "example"), _entry_rows(section.entries))
    situations = [(code(situation.id), situation.title, situation.exposes) for situation in SITUATIONS]
    yield Table("Situations of a search", ("situation", "what happens", "exposes"), situations)


def effect_tables() -> Iterator[Table]:
    """Yield the table of what each kind of fault declares about itself."""
    effects = [
        _effects_row(f"{kind.word},{option}" if option else kind.word, effects)
        for kind in all_kinds()
        for option, effects in (("", kind.effects), *kind.effects_with.items())
    ]
    yield Table("What the checks and a search know of a fault", ("fault", "effects", "needs", "permanent"), effects)


def _effects_row(fault: str, effects: Effects) -> tuple[str, ...]:
    does, needs = (", ".join(code(word) for word in sorted(words)) for words in (effects.does, effects.needs))
    return (code(fault), does, needs, "yes" if effects.permanent else "no")


def _entry_rows(entries: Iterable[Entry]) -> list[tuple[str, ...]]:
    """Return a row for each word. An option that means the same for several kinds of faults has one row."""
    alike = defaultdict[tuple[str, str], list[Entry]](list)
    for entry in entries:
        alike[entry.word.partition(" ")[0], entry.says].append(entry)
    rows: list[tuple[str, ...]] = []
    for (word, meaning), same in alike.items():
        kinds = ", ".join(entry.word.partition(" ")[2].strip("()") for entry in same)
        rows.append((f"{code(word)} ({kinds})" if kinds else code(word), meaning, code(same[0].printed_example)))
    return rows
