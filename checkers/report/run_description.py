"""Describes a run for its report: plan, settings, versions, date and command, from its folder and its history."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

from markupsafe import Markup, escape

from checkers.facts.run_start import start_of
from checkers.history.columns import History
from checkers.history.stored_plan import stored_plan
from checkers.node_logs.reading import Start
from checkers.text.escaping import clipped, visible
from checkers.text.passwords import masked_plan, masked_tables, masked_text, secrets_in

SOURCE_CHARS: Final = 40_000
SETTINGS: Final = {
    "namesrv": "",
    "broker": "",
    "master": "",
    "slave": "",
    "topic": "topic.",
    "client": "client.",
    "role": "role.",
}
"""The tables of a plan with the settings of the system, each with the prefix of their names in `--set`."""


@dataclass(frozen=True, slots=True)
class RunDescription:
    """What a report says about the run itself. `settings` has the properties of the nodes that were set, `source`
    the plan."""

    name: str
    text: str = ""
    start: Start | None = None
    command: str = ""
    settings: Mapping[str, str] = field(default_factory=dict)
    versions: Mapping[str, str] = field(default_factory=dict)
    source: Markup = field(default_factory=Markup)

    @property
    def settings_line(self) -> str:
        """Return the settings as one line."""
        return " ".join(f"{key}={value}" for key, value in self.settings.items())

    @property
    def date(self) -> str:
        """Return when the run began, to the second; empty if that is not known."""
        if self.start is None:
            return ""
        return f"{datetime.fromtimestamp(self.start.wall_ms // 1000, UTC):%Y-%m-%d %H:%M:%S} UTC"


def _text_values(table: Any) -> dict[str, str]:
    return {str(key): str(value) for key, value in table.items()} if isinstance(table, dict) else {}


def describe_run(history: History, folder: Path | None) -> RunDescription:
    """Return the description of a run. Without a folder it has only what the history says."""
    source, plan = stored_plan(folder)
    settings = {
        prefix + key: value for name, prefix in SETTINGS.items() for key, value in _text_values(plan.get(name)).items()
    }
    return RunDescription(
        name=history.meta.subject or str(plan.get("name") or history.meta.run or "a history"),
        text=str(plan.get("text", "")),
        start=start_of(history, folder),
        command=masked_text(history.meta.started.command, secrets_in(plan)),
        settings=masked_tables(settings),
        versions=_text_values(plan.get("versions")),
        source=escape(visible(clipped(masked_plan(source), SOURCE_CHARS))),
    )
