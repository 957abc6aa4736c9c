"""Differences between settings: the advice as a diff, and the values in which candidates differ."""

import json
from collections.abc import Sequence
from typing import Final

from checkers.remedy import ChangeKind
from lab.assessment.result import AdviceStep, Candidate, Change
from lab.finished_runs.formatting import NOTHING
from lab.patches.hunks import Hunk
from lab.systems.config_parsing.configuration import Location

IN_APPLICATION: Final = "In the application"


def hunks_of(change: Change) -> list[Hunk]:
    """Return a change as a diff. Places that get the same lines share a hunk. A change of the topology has none."""
    if change.hunks or change.kind is ChangeKind.TOPOLOGY:
        return [*change.hunks]
    places: dict[tuple[str, str], dict[str, None]] = {}
    for place in change.places:
        where = f"{place.file}, {'a new line' if place.line is None else f'line {place.line}'}"
        removed = "" if place.line is None or change.current is None else _line(place, change.current)
        places.setdefault((removed, _line(place, change.value)), {})[where] = None
    if not places:
        return [Hunk("", "" if change.current is None else f"{change.setting}={change.current}", str(change))]
    return [Hunk("; ".join(wheres), removed, added) for (removed, added), wheres in places.items()]


def merged_hunks(changes: Sequence[Change]) -> list[Hunk]:
    """Return the diff of several changes, in which new lines for the same place follow each other."""
    hunks: list[Hunk] = []
    for hunk in (hunk for change in changes for hunk in hunks_of(change)):
        if hunks and hunks[-1].where == hunk.where and not (hunks[-1].removed or hunk.removed):
            hunks[-1] = Hunk(hunk.where, "", f"{hunks[-1].added}\n{hunk.added}")
        else:
            hunks.append(hunk)
    return hunks


def _line(place: Location, value: str) -> str:
    if place.file.suffix.lower() != ".toml":
        return f"{place.key}={value}"
    return f"{json.dumps(place.key) if '.' in place.key else place.key} = {json.dumps(value)}"


def changes_of_cluster(step: AdviceStep) -> list[Change]:
    """Return the changes of the topology, the servers and the topic."""
    return [change for change in step.changes if change.kind is not ChangeKind.APPLICATION]


def changes_of_application(step: AdviceStep) -> list[Change]:
    """Return the settings of the clients, which do not belong into the files of the servers."""
    return [change for change in step.changes if change.kind is ChangeKind.APPLICATION]


def needs_of_clients(step: AdviceStep) -> list[str]:
    """Return a sentence for each thing that the application must change beside its settings."""
    return [change.needs_of_clients for change in step.changes if change.needs_of_clients]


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
