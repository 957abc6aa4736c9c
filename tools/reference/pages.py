"""The generated pages of the manual: their titles, their tables and their folders."""

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from lab.batch.drills.catalogue import CHINESE, ENGLISH
from tools.reference import (
    audit_rules,
    broker_settings,
    checks,
    commands,
    defects,
    drills,
    events,
    export,
    faults,
    flaws,
    measurements,
    monitor,
    nodes,
    plan_keys,
    python_interface,
    system_files,
    verdicts,
    workloads,
)
from tools.reference.table import Section, Table

ROOT: Final = Path(__file__).resolve().parents[2]
FOLDER: Final = ROOT / "docs" / "reference"
NODES_FOLDER: Final = ROOT / "nodes" / "reference"
MARK: Final = "<!-- Written by `make reference` from the code. Do not edit. -->"


class Page(NamedTuple):
    """A generated page. One about the built-in broker or about internals has its folder beside that code."""

    title: str
    parts: Callable[[], Iterable[Table | Section]]
    folder: Path = FOLDER


PAGES: Final[Mapping[str, Page]] = {
    "plan-keys.md": Page("Keys of a plan", plan_keys.tables),
    "workload-tables.md": Page("Workloads", workloads.tables),
    "faults.md": Page("Faults", faults.tables),
    "checks.md": Page("Checks and findings", checks.tables),
    "verdicts.md": Page("Rules and keys of a verdict", verdicts.tables),
    "export.md": Page("Columns of the export", export.tables),
    "events.md": Page("Events of `lab assess`", events.tables),
    "audit-rules.md": Page("Rules of `lab audit`", audit_rules.tables),
    "system-files.md": Page("System files", system_files.tables),
    "broker-settings.md": Page("Modes, and the settings that the lab reasons about", broker_settings.tables),
    "defects.md": Page("Known defects that the lab reproduces", defects.parts),
    "measurements.md": Page("Measurements", measurements.sections),
    "drills.md": Page("Drills", partial(drills.parts, ENGLISH), FOLDER.parent),
    "drills.zh-CN.md": Page("故障演练", partial(drills.parts, CHINESE), FOLDER.parent),
    "flaws.md": Page("Planted flaws", flaws.tables, NODES_FOLDER),
    "requests.md": Page("Requests that the built-in broker serves", nodes.request_tables, NODES_FOLDER),
    "node-settings.md": Page("Settings of the built-in broker", nodes.setting_tables, NODES_FOLDER),
    "monitor.md": Page("Settings, rules and metrics of `lab monitor`", monitor.tables),
    "commands.md": Page("Commands", commands.sections),
    "python.md": Page("The Python interface", python_interface.sections),
    "node-programs.md": Page("Programs of the built-in broker", commands.node_program_sections, NODES_FOLDER),
    "node-client.md": Page("The asyncio client for RocketMQ", python_interface.client_sections, NODES_FOLDER),
    "system-declarations.md": Page("Further declarations of a system", system_files.declaration_tables, ROOT / "lab"),
    "fault-effects.md": Page("Effects of faults", faults.effect_tables, ROOT / "lab"),
}
"""Each page by the name of its file."""


def render_page(name: str) -> str:
    """Return the Markdown of the page with this file name."""
    page = PAGES[name]
    return "\n".join([f"# {page.title}\n", f"{MARK}\n", *(part.render() for part in page.parts())])


def page_path(name: str) -> Path:
    """Return the place in the repository of the page with this file name."""
    return PAGES[name].folder / name
