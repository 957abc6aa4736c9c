"""The options of `lab assess` as data, and the preview that its --dry-run prints."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from lab.advice.assessment.cluster_variant import common_load
from lab.advice.assessment.folders import newest_link
from lab.advice.assessment.lab_conditions import with_lab_conditions
from lab.advice.assessment.rendering import PAGE
from lab.advice.assessment.trials.candidate_runs import Gate
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.discovery.preview import configuration_json, configuration_text
from lab.apps.background.trial import Application
from lab.apps.fault_steps.program_steps import FOR_PROGRAMS
from lab.batch.suite import Execution
from lab.stages.checking.checked_plan import NOWHERE, plan_to_show
from lab.stages.checking.cpu_savings import cpu_savings
from lab.systems.registry import driver_of


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """What the user has asked for, apart from the candidates."""

    only: Collection[str] = ()
    gate: Gate = field(default_factory=Gate)
    with_advice: bool = True
    with_latency: bool = True
    execution: Execution = field(default_factory=Execution)
    out: Path = Path("runs")
    command: str = ""
    upgrade_to: str | None = None  # one version, or one for each candidate
    is_thorough: bool = False
    application: Application | None = None  # the user's own programs

    @property
    def batch(self) -> dict[str, list[str]]:
        """What a call must have in common with an interrupted one to continue it. Other events would replace its
        page."""
        return {"assessment of": sorted(set(self.only))}


def event_names(words: str | Iterable[str]) -> tuple[str, ...]:
    """Return the event names of an option such as --only, which is one text or several, each separated by commas."""
    texts = [words] if isinstance(words, str) else words
    return tuple(name.strip() for text in texts for name in text.split(",") if name.strip())


def preview_text(configurations: Sequence[Configuration], request: Request) -> str:
    """Return what --dry-run prints: each cluster, the load and the events. It needs no server, so it cannot know which
    events a cluster can have."""
    load = common_load(configurations, is_thorough=request.is_thorough)
    events = ", ".join(request.only) or "all that the cluster can have"
    lines = [f"Load: {load_text(load)}", f"Events: {events}"]
    if request.application is not None:
        tried = [name for name in FOR_PROGRAMS if not request.only or name in request.only]
        lines.append(f"Events with your programs: {', '.join(tried) or 'none'}")
    if request.upgrade_to:
        lines.append(f"Upgrade to: {request.upgrade_to}")
    if request.gate.downtime_s is not None:
        lines.append(f"Allowed downtime: {request.gate.downtime_s:g} s")
    lines.append(f"Page: {_page(configurations, request)}")
    return "\n\n".join([*map(configuration_text, _as_tested(configurations, request)), "\n".join(lines)])


def preview_json(configurations: Sequence[Configuration], request: Request) -> dict[str, Any]:
    """Return what --dry-run --json prints."""
    return {
        "dry_run": True,
        "candidates": [*map(configuration_json, _as_tested(configurations, request))],
        "load": load_text(common_load(configurations, is_thorough=request.is_thorough)),
        "only": list(request.only),
        "upgrade_to": request.upgrade_to,
        "downtime_s": request.gate.downtime_s,
        "page": str(_page(configurations, request)),
    }


def _page(configurations: Sequence[Configuration], request: Request) -> Path:
    """Return the path under which the page of the newest assessment of these clusters is found."""
    return newest_link(candidate_names(configurations), request.out) / PAGE


def _as_tested(configurations: Sequence[Configuration], request: Request) -> Iterator[Configuration]:
    """Yield each cluster with the lab's conditions, and with what the lab changes to save CPU time."""
    for given in configurations:
        configuration = with_lab_conditions(given, has_downtime_limit=request.gate.downtime_s is not None)
        plan = plan_to_show(configuration.tables, NOWHERE)
        driver = driver_of(plan)
        if driver.has_costly_start and driver.knows_nodes(plan):
            savings = cpu_savings(plan, driver.resolved_settings(plan), is_upgraded=bool(request.upgrade_to))
            configuration = replace(configuration, assumed=(*configuration.assumed, *savings.assumed))
        yield configuration


def load_text(load: Mapping[str, object]) -> str:
    """Return the table [load] of a plan as a phrase."""
    workload = f", workload {load['workload']}" if "workload" in load else ""
    return f"{load['rate']} sends a second of {load['message_bytes']} bytes from {load['clients']} producers{workload}"


def candidate_names(configurations: Sequence[Configuration]) -> list[str]:
    """Return a name for each cluster that can serve as a folder name. Equal names get a number."""
    names: list[str] = []
    for configuration in configurations:
        name = stem = re.sub(r"[^\w.-]+", "-", configuration.name).strip(".-")[:40] or "cluster"
        number = 1
        while name in names:
            number += 1
            name = f"{stem}-{number}"
        names.append(name)
    return names
