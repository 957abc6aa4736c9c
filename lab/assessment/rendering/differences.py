"""Differences between settings: the advice as a diff, and the values in which candidates differ."""

from collections.abc import Sequence
from dataclasses import dataclass

from checkers.remedy import ChangeKind
from lab.assessment.result import Candidate, Change
from lab.stored.formatting import NOTHING


@dataclass(frozen=True, slots=True)
class Hunk:
    """One change in the spelling of the files that it is for. `removed` is empty if no line is replaced."""

    where: str
    removed: str
    added: str


def hunks_of(change: Change) -> list[Hunk]:
    """Return a change as a diff. Places that get the same lines share a hunk. A change of the topology has none."""
    if change.kind is ChangeKind.TOPOLOGY:
        return []
    places: dict[tuple[str, bool], dict[str, None]] = {}
    for place in change.places:
        where = f"{place.file}, {'a new line' if place.line is None else f'line {place.line}'}"
        places.setdefault((place.key, place.line is not None), {})[where] = None
    return [
        Hunk(
            "; ".join(wheres),
            f"{key}={change.current}" if has_line and change.current is not None else "",
            f"{key}={change.value}",
        )
        for (key, has_line), wheres in (places or {(change.setting, True): {}}).items()
    ]


def differing_settings(candidates: Sequence[Candidate]) -> list[tuple[str, ...]]:
    """Return the name of each setting in which the candidates differ, and its value in each. The settings of different
    systems cannot be compared, so a setting must differ between two candidates of one system."""
    lines = [
        ("system", *(f"{each.title} {each.version}".strip() for each in candidates)),
        ("nodes", *(each.shape for each in candidates)),
    ]
    lines = [line for line in lines if len(set(line[1:])) > 1]
    tables = [_values(candidate) for candidate in candidates]
    systems = [candidate.system for candidate in candidates]
    for name in dict.fromkeys(name for table in tables for name in table):
        values = [table.get(name, NOTHING) for table in tables]
        if len(set(zip(systems, values, strict=True))) > len(set(systems)):
            lines.append((name, *values))
    return lines


def _values(candidate: Candidate) -> dict[str, str]:
    settings = sorted(candidate.configuration.settings, key=lambda setting: not setting.is_deciding)
    return {f"{each.name} ({each.role})" if each.role else each.name: each.value for each in settings}
