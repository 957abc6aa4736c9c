"""For `lab assess`: renders the recommended settings as a diff, and the settings in which the clusters differ."""

import json
from collections.abc import Sequence
from typing import Final

from checkers.declarations.remedy import ChangeKind
from lab.advice.assessment.result import AdviceStep, Candidate, Change
from lab.advice.config_parsing.configuration import Location
from lab.advice.patches.hunks import Hunk
from lab.stages.results.formatting import NOTHING

IN_APPLICATION: Final = "In the application"


def change_hunks(change: Change) -> list[Hunk]:
    """Return an advised change as the hunks of a diff: those of its patch, or else one for each place of the setting in
    the user's files. Places that get the same lines share a hunk. A change of the topology has none."""
    if change.hunks or change.kind is ChangeKind.TOPOLOGY:
        return [*change.hunks]
    if not change.places:
        return [Hunk("", "" if change.current is None else f"{change.setting}={change.current}", str(change))]
    places_by_edit: dict[tuple[str, str], list[str]] = {}
    for place in change.places:
        removed = "" if place.line is None or change.current is None else _setting_line(place, change.current)
        added = _setting_line(place, change.value)
        line = "a new line" if place.line is None else f"line {place.line}"
        places_by_edit.setdefault((removed, added), []).append(f"{place.file}, {line}")
    return [Hunk("; ".join(dict.fromkeys(places)), *edit) for edit, places in places_by_edit.items()]


def merged_hunks(changes: Sequence[Change]) -> list[Hunk]:
    """Return the diff of several changes. Consecutive hunks that only add lines at the same place become one."""
    hunks: list[Hunk] = []
    for hunk in (hunk for change in changes for hunk in change_hunks(change)):
        if hunks and hunks[-1].where == hunk.where and not (hunks[-1].removed or hunk.removed):
            hunks[-1] = Hunk(hunk.where, "", f"{hunks[-1].added}\n{hunk.added}")
        else:
            hunks.append(hunk)
    return hunks


def _setting_line(place: Location, value: str) -> str:
    """Return the line that gives a setting this value at its place in a file: in TOML for a plan, else as key=value."""
    if place.file.suffix.lower() != ".toml":
        return f"{place.key}={value}"
    return f"{json.dumps(place.key) if '.' in place.key else place.key} = {json.dumps(value)}"


def cluster_changes(step: AdviceStep) -> list[Change]:
    """Return the changes of the topology, the servers and the topic in a step of the advice."""
    return [change for change in step.changes if change.kind is not ChangeKind.APPLICATION]


def application_changes(step: AdviceStep) -> list[Change]:
    """Return the client settings in a step of the advice, which do not belong into the files of the servers."""
    return [change for change in step.changes if change.kind is ChangeKind.APPLICATION]


def application_needs(step: AdviceStep) -> list[str]:
    """Return a sentence for each thing that the application must change with a step of the advice, apart from its
    settings."""
    return [change.needs_of_clients for change in step.changes if change.needs_of_clients]


def differing_settings(candidates: Sequence[Candidate]) -> list[tuple[str, ...]]:
    """Return the lines of the table "what differs": the name of a setting, and then its value in each cluster.

    The settings of different systems cannot be compared, so a setting must differ between two clusters of one system.
    """
    general = {
        "system": [f"{candidate.title} {candidate.version}".strip() for candidate in candidates],
        "nodes": [candidate.shape for candidate in candidates],
    }
    lines = [(name, *values) for name, values in general.items() if len(set(values)) > 1]
    tables = [_setting_values(candidate) for candidate in candidates]
    systems = [candidate.system for candidate in candidates]
    for name in dict.fromkeys(name for table in tables for name in table):
        values = [table.get(name, NOTHING) for table in tables]
        differs_within_system = len(set(zip(systems, values, strict=True))) > len(set(systems))
        if differs_within_system:
            lines.append((name, *values))
    return lines


def _setting_values(candidate: Candidate) -> dict[str, str]:
    """Return the value of each setting of a cluster, by its name and role. Those that decide about losses come
    first."""
    settings = sorted(candidate.configuration.settings, key=lambda setting: not setting.is_deciding)
    return {f"{setting.name} ({setting.role})" if setting.role else setting.name: setting.value for setting in settings}
