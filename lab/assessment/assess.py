"""Carries out an assessment: the events on each candidate, the search for advice, and the table with all of it."""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from lab.assessment.event_choice import refuse_unknown_events
from lab.assessment.rendering import PAGE, render_row, write_page
from lab.assessment.result import Assessment
from lab.assessment.trials.candidate_runs import CandidateRuns, EventCell, Gate, seeded_plan, trial_of
from lab.assessment.trials.latency_cost import measure_latency, measure_latency_cost
from lab.assessment.trials.rows import examined
from lab.assessment.variant import Variant, common_load
from lab.batch.suite import Execution, TableRuns
from lab.batch.suite_cells import Cell
from lab.errors import PlanError
from lab.plans.plan import Plan
from lab.run.foreign_programs import render_foreign_programs
from lab.show import Show, Silent
from lab.sources.preview import configuration_json, configuration_text
from lab.sources.reading import configuration_of
from lab.stored.outcome import Outcome
from lab.systems.configuration import Configuration

FILE: Final = "assessment.jsonl"
MOST_CANDIDATES: Final = 8
FAILED_STARTS: Final = 2
"""A cluster that has failed to start so often, and has never started, is not started for further events."""


@dataclass(frozen=True, slots=True)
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


def assess(
    *sources: str | Path,
    system: str | None = None,
    version: str | None = None,
    settings: Mapping[str, object] | None = None,
    topic: str | None = None,
    only: str | Iterable[str] = (),
    accept: str | Iterable[str] = (),
    downtime: float | None = None,
    advice: bool = True,
    latency: bool = True,
    jobs: int = 1,
    scheduler: str | None = None,
    fresh: bool = False,
    out: str | Path = "runs",
    upgrade_to: str | None = None,
    cluster: str | None = None,
    replicas: int | None = None,
) -> Assessment:
    """Do what `lab assess` does, with its arguments and options; `downtime` is in seconds.

    The result is true if the gate is passed. Raises PlanError for a mistake in the files or the arguments, and
    SetupError if a server is not on this machine. After Ctrl-C the same call continues the assessment.
    """
    assignments = [f"{key}={value}" for key, value in (settings or {}).items()]
    configurations = read_candidates(
        [*map(Path, sources)], system, version, assignments, topic, cluster=cluster, replicas=replicas, for_run=True
    )
    gate, execution = Gate(downtime, event_names(accept)), Execution(jobs, scheduler, fresh)
    request = Request(event_names(only), gate, advice, latency, execution, Path(out), upgrade_to=upgrade_to)
    assessment = carry_out_assessment(configurations, request, Silent())
    if assessment.is_interrupted:
        raise KeyboardInterrupt
    return assessment


def event_names(words: str | Iterable[str]) -> tuple[str, ...]:
    """Return the names in texts that separate them with commas."""
    texts = [words] if isinstance(words, str) else words
    return tuple(name.strip() for text in texts for name in text.split(",") if name.strip())


def read_candidates(
    sources: Sequence[Path],
    system: str | None,
    version: str | None,
    settings: Sequence[str],
    topic: str | None,
    *,
    cluster: str | None = None,
    replicas: int | None = None,
    for_run: bool = False,
) -> list[Configuration]:
    """Return the cluster of each source; without one, that of `system`. Raises PlanError with the mistakes of all."""
    if len(sources) > MOST_CANDIDATES:
        raise PlanError(f"{len(sources)} candidates: at most {MOST_CANDIDATES} fit side by side")
    candidates: list[Path | None] = [*sources] or [None]
    configurations, mistakes = [], []
    read = partial(configuration_of, system=system, topic=topic, replicas=replicas, for_run=for_run)
    versions, clusters = (
        _version_of_each(version, len(candidates)),
        _version_of_each(cluster, len(candidates), "--cluster"),
    )
    for source, own, chosen in zip(candidates, versions, clusters, strict=True):
        changed = _settings_of(source, sources, settings)
        try:
            configurations.append(read(source, version=own, settings=changed, cluster=chosen))
        except PlanError as error:
            mistakes.append(str(error))
    if mistakes and settings and configurations:
        mistakes.append("--set applies to all candidates; --set CANDIDATE:KEY=VALUE applies to one")
    if mistakes:
        raise PlanError("\n".join(mistakes))
    return configurations


def _settings_of(source: Path | None, sources: Sequence[Path], settings: Sequence[str]) -> list[str]:
    """Return the texts KEY=VALUE for one source. "nats/:KEY=VALUE" is only for the source nats/. Raises PlanError if
    there is no such source, since the setting would reach no cluster."""
    own = []
    for text in settings:
        name = text.partition("=")[0].rpartition(":")[0]
        assignment = text.removeprefix(f"{name}:")
        if not name or "=" not in text:
            own.append(text)
        elif Path(name) not in sources:
            known = f"the candidates are {', '.join(map(str, sources))}" if sources else "write --set KEY=VALUE"
            raise PlanError(f"--set: no candidate is called {name!r}; {known}")
        elif Path(name) == source:
            own.append(assignment)
    return own


def _version_of_each(text: str | None, count: int, option: str = "--version") -> list[str | None]:
    """Return the version of each candidate from "4.9.7,5.3.3" or from one for all; None leaves a candidate its own."""
    versions = [version.strip() or None for version in (text or "").split(",")]
    if len(versions) not in (1, count):
        raise PlanError(f"{option} {text}: name one for all, or one for each candidate; you have {count}")
    return versions * (count // len(versions))


def preview_text(configurations: Sequence[Configuration], request: Request) -> str:
    """Return what --dry-run prints. It needs no server, so it cannot know which events a cluster can have."""
    load = common_load(configurations)
    events = ", ".join(request.only) or "all that the cluster can have"
    lines = [f"Load: {_load_text(load)}", f"Events: {events}"]
    lines += [f"Upgrade to: {request.upgrade_to}"] if request.upgrade_to else []
    lines += [] if request.gate.downtime_s is None else [f"Allowed downtime: {request.gate.downtime_s:g} s"]
    lines.append(f"Page: {_folder_of(_distinct_names(configurations), request) / PAGE}")
    return "\n\n".join([*map(configuration_text, configurations), "\n".join(lines)])


def preview_json(configurations: Sequence[Configuration], request: Request) -> dict[str, Any]:
    """Return what --dry-run --json prints."""
    return {
        "dry_run": True,
        "candidates": [*map(configuration_json, configurations)],
        "load": _load_text(common_load(configurations)),
        "only": list(request.only),
        "upgrade_to": request.upgrade_to,
        "downtime_s": request.gate.downtime_s,
        "page": str(_folder_of(_distinct_names(configurations), request) / PAGE),
    }


def _folder_of(names: Sequence[str], request: Request) -> Path:
    return request.out / f"assess-{'-'.join(names)}"[:100]


def carry_out_assessment(configurations: Sequence[Configuration], request: Request, show: Show) -> Assessment:
    """Carry out the runs that an earlier, interrupted call has left, and write the page. Raises PlanError and
    SetupError."""
    request.execution.refuse_shared_cores()
    names, load = _distinct_names(configurations), common_load(configurations)
    folder = _folder_of(names, request)
    is_local = request.execution.scheduler is None
    upgrades = _version_of_each(request.upgrade_to, len(configurations), "--upgrade-to")
    candidates = [
        CandidateRuns(configuration, name, load, folder / name, request.gate, is_local=is_local, upgrade_to=to)
        for configuration, name, to in zip(configurations, names, upgrades, strict=True)
    ]
    omitted = _select_events(candidates, request)
    for candidate in candidates:
        _announce(candidate, show)
    examine = partial(examined, {event.name: event.evidence for each in candidates for event in each.events})
    with TableRuns(folder / FILE, "assessment", request.out, request.execution, show, examine) as runs:
        _run(runs, [(each, cell) for each in candidates for cell in each.cells(each.users)])
        if request.with_advice:
            _search_advice(candidates, runs)
            _try_all_advice(candidates, runs, show)
            if request.with_latency:
                _measure_latencies(candidates, runs)
        runs.finish()
    results = tuple(candidate.result(runs) for candidate in candidates)
    assessment = Assessment(
        results, _load_text(load), request.gate.downtime_s, request.command, runs.interrupted, folder, None, omitted
    )
    return replace(assessment, page=write_page(assessment, folder / PAGE))


def _load_text(load: Mapping[str, object]) -> str:
    return f"{load['rate']} sends a second of {load['message_bytes']} bytes from {load['clients']} producers"


def _distinct_names(configurations: Sequence[Configuration]) -> list[str]:
    """Return the names of the candidates, made fit for folders, and numbered where they are equal."""
    names: list[str] = []
    for configuration in configurations:
        name = stem = re.sub(r"[^\w.-]+", "-", configuration.name).strip(".-")[:40] or "cluster"
        number = 1
        while name in names:
            number += 1
            name = f"{stem}-{number}"
        names.append(name)
    return names


def _select_events(candidates: Sequence[CandidateRuns], request: Request) -> tuple[str, ...]:
    """Leave each candidate the events of --only, and return the names of the others. Raises PlanError for a name that
    no candidate has."""
    known = list(dict.fromkeys(event.name for candidate in candidates for event in candidate.events))
    refuse_unknown_events(known, request.only, request.gate.accepted)
    for candidate in candidates if request.only else ():
        candidate.events = [event for event in candidate.events if event.name in request.only]
    return tuple(name for name in known if request.only and name not in request.only)


def _announce(candidate: CandidateRuns, show: Show) -> None:
    """Say what will be run with the user's rights, and which events cannot be tried."""
    checked = candidate.users.checked
    for sentence in (*render_foreign_programs(checked.plan), *checked.about_services):
        show.line(sentence)
    cells = [each.cell for each in candidate.cells(candidate.users)]
    for cell in (cell for cell in cells if cell.obstacle):
        show.line(f"{candidate.name}: {cell.scenario} is not tried: {cell.obstacle}")
    tried = ", ".join(cell.scenario for cell in cells if not cell.obstacle) or "no event"
    show.line(f"{candidate.name}: {checked.topology.size_text()}; trying {tried}")


def _run(runs: TableRuns, cells: Sequence[tuple[CandidateRuns, EventCell]]) -> None:
    """Carry out the runs that these cells lack, and show each row as it ends."""
    by_key = {cell.cell.key: (candidate, cell) for candidate, cell in cells}

    def plan_of_cell(cell: Cell, seed: int, _rate: int) -> Plan:
        column = [each.cell for _, each in cells if each.cell.configuration == cell.configuration]
        outcomes = [run.outcome for each in column for run in runs.of(each)]
        if len(outcomes) >= FAILED_STARTS and not any(outcome.ran for outcome in outcomes):
            raise PlanError(outcomes[0].reason)
        return seeded_plan(by_key[cell.key][1], seed)

    def describe(cell: Cell, outcome: Outcome) -> str:
        candidate, event_cell = by_key[cell.key]
        return f"{cell.configuration}: {render_row(candidate.row(event_cell, outcome))}"

    for _, cell in cells:
        cell.write_plan()
    runs.carry_out([cell.cell for cell in _running_order(cells, runs.jobs)], plan_of_cell, describe=describe)


def _running_order(cells: Sequence[tuple[CandidateRuns, EventCell]], jobs: int) -> list[EventCell]:
    """Return the cells in the order in which they start. The first rows of the table come early. With several jobs the
    longest events follow, so that none of them runs alone at the end."""
    first, others = [cell for _, cell in cells[:jobs]], [cell for _, cell in cells[jobs:]]
    return first + (others if jobs == 1 else sorted(others, key=lambda cell: -cell.longest_s))


def _search_advice(candidates: Sequence[CandidateRuns], runs: TableRuns) -> None:
    """Carry out the searches of all losing rows side by side, one trial of each at a time."""
    for candidate in candidates:
        candidate.begin_searches(runs)
    searches = [(candidate, search) for candidate in candidates for search in candidate.searches.values()]
    while due := [
        (candidate, search, candidate.cell(search.event, variant))
        for candidate, search in searches
        if (variant := search.next_variant()) is not None
    ]:
        _run(runs, [(candidate, cell) for candidate, _, cell in due])
        for candidate, search, cell in due:
            if (trial := trial_of(cell, runs)) is not None:
                search.note(trial)
            else:  # the changed cluster cannot have the event
                searches.remove((candidate, search))


def _try_all_advice(candidates: Sequence[CandidateRuns], runs: TableRuns, show: Show) -> None:
    for candidate in candidates:
        candidate.combine_advice()
    advised = [(candidate, candidate.advised) for candidate in candidates if candidate.advised is not None]
    if advised:
        show.line("trying all events with all the advice")
        _run(runs, [(candidate, cell) for candidate, variant in advised for cell in candidate.cells(variant)])


def _measure_latencies(candidates: Sequence[CandidateRuns], runs: TableRuns) -> None:
    """Measure each candidate that can be compared with something: with its advice, or with another candidate."""
    for candidate in candidates:
        if (advised := candidate.advised) is not None:
            column = candidate.cells(advised)[0].cell.configuration
            candidate.latency_cost = measure_latency_cost(runs, column, partial(_calm_plan, candidate.users, advised))
            candidate.latency = tuple(each.first for each in candidate.latency_cost.differences)
        elif len(candidates) > 1:
            candidate.latency = measure_latency(runs, candidate.name, candidate.users.calm_plan)


def _calm_plan(users: Variant, advised: Variant, is_advised: bool, seed: int) -> Plan:
    return (advised if is_advised else users).calm_plan(seed)
