"""For `lab audit --baseline`: finds the nodes whose value of one setting differs between the old and new files."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import PurePath

from lab.advice.config_parsing.inventory import Holder
from lab.advice.events.user_topic import Subject
from lab.plan.settings.assignments import Assignment
from lab.plan.settings.formats.text_files import Place


@dataclass(frozen=True, slots=True)
class ChangedValue:
    """The former and the present value of a node, with the place and the spelling of the present one."""

    old: Assignment
    new: Assignment
    place: Place
    key: str


def changed_values(new: Subject, old: Subject, values: Sequence[Assignment]) -> Iterator[ChangedValue]:
    """Yield each distinct change (old value, new value, place) that a node's file has made to one setting between the
    versions ``old`` and ``new``. ``values`` are the differing values that the nodes had for that setting in ``old``."""
    sample = values[0]
    default = next((value.text for value in values if not value.is_given), None)
    if default is None:
        default = _default_text(old, sample)
    holders = _holders_by_file(new, sample.key)
    former_holders = _holders_by_file(old, sample.key)
    now = {name: holder.part.value(holder.key, default) for name, holder in holders.items()}
    before = {name: holder.part.value(holder.key, default) for name, holder in former_holders.items()}
    for (old_text, new_text), name in _value_transitions(now, before).items():
        if old_text != new_text:
            holder = holders[name]
            entry = holder.part.entries.get(holder.key)
            place = entry.file.place(entry.line) if entry else holder.part.file.place()
            yield ChangedValue(replace(sample, text=old_text), replace(sample, text=new_text), place, holder.spelled)


def _value_transitions(now: Mapping[str, str], before: Mapping[str, str]) -> dict[tuple[str, str], str]:
    """Return the (old value, new value) pairs of one setting, each with the name of one file that has that pair.
    ``now`` and ``before`` map each node's file to its value.

    Renamed files cannot be matched by name. Among these, each value that has become more frequent is taken to replace
    each that has become rarer.
    """
    transitions = {(before[name], now[name]): name for name in now if name in before}
    renamed = {name: text for name, text in now.items() if name not in before}
    old_counts = Counter(text for name, text in before.items() if name not in now)
    new_counts = Counter(renamed.values())
    more_frequent = new_counts - old_counts
    for rarer_text in old_counts - new_counts:
        transitions |= {(rarer_text, text): name for name, text in renamed.items() if text in more_frequent}
    return transitions


def _default_text(subject: Subject, value: Assignment) -> str:
    """Return the default of the setting to which ``value`` belongs; empty if it has none."""
    default = subject.values.default(subject.name_of(value.key))
    return "" if default is None else default.text


def _holders_by_file(subject: Subject, key: str) -> dict[str, Holder]:
    """Return the file of each node in which the setting ``key`` is or would be written, by the file's base name. If
    base names repeat, the whole paths are the keys."""
    holders = subject.holders.get(key) or subject.holders.get(subject.name_of(key), ())
    by_path = {holder.part.file.name: holder for holder in holders}
    by_name = {PurePath(path).name: holder for path, holder in by_path.items()}
    return by_name if len(by_name) == len(by_path) else by_path
