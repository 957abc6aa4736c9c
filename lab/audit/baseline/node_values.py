"""Finds the nodes whose value of one setting differs from that in a baseline."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import PurePath

from lab.events.user_topic import Subject
from lab.settings.assignments import Assignment
from lab.settings.formats.text_files import Place
from lab.systems.config_parsing.inventory import Holder


@dataclass(frozen=True, slots=True)
class ChangedValue:
    """The former and the present value of a node, with the place and the spelling of the present one."""

    old: Assignment
    new: Assignment
    place: Place
    key: str


def changed_values(new: Subject, old: Subject, values: Sequence[Assignment]) -> Iterator[ChangedValue]:
    """Yield each distinct change of the setting that has these ``values`` on the nodes of the baseline.

    A node is known by the name of its file. Among renamed files, each value that has become more frequent is taken to
    replace each that has become rarer.
    """
    default = next((value.text for value in values if not value.is_given), None)
    holders, former_holders = (_holders(side, values[0].key) for side in (new, old))
    default = _default_of(old, values[0]) if default is None else default
    now, before = (
        {name: holder.part.value(holder.key, default) for name, holder in side.items()}
        for side in (holders, former_holders)
    )
    changes = {(before[name], now[name]): name for name in now if name in before}
    renamed = {name: text for name, text in now.items() if name not in before}
    had = Counter(text for name, text in before.items() if name not in now)
    has = Counter(renamed.values())
    changes |= {(former, text): name for former in had - has for name, text in renamed.items() if text in has - had}
    for (former, text), name in changes.items():
        if former != text:
            holder = holders[name]
            entry = holder.part.entries.get(holder.key)
            place = entry.file.place(entry.line) if entry else holder.part.file.place()
            yield ChangedValue(replace(values[0], text=former), replace(values[0], text=text), place, holder.spelled)


def _default_of(subject: Subject, value: Assignment) -> str:
    default = subject.values.default(subject.name_of(value.key))
    return "" if default is None else default.text


def _holders(subject: Subject, key: str) -> dict[str, Holder]:
    """Return the nodes that have a setting, by the names of their files; without the folders, if these are not needed
    to tell them apart."""
    holders = subject.holders.get(key) or subject.holders.get(subject.name_of(key), ())
    by_path = {holder.part.file.name: holder for holder in holders}
    by_name = {PurePath(path).name: holder for path, holder in by_path.items()}
    return by_name if len(by_name) == len(by_path) else by_path
