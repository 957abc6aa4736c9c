"""Carries out an assessment: the events on each candidate, the search for advice, and the table with all of it."""

import contextlib
import math
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from checkers.text.formatting import many
from lab.assessment.chosen_load import with_load
from lab.assessment.chosen_programs import application_of
from lab.assessment.cluster_variant import common_load
from lab.assessment.event_choice import refuse_unknown_events
from lab.assessment.patching import with_patches
from lab.assessment.progress import OnProgress
from lab.assessment.rendering import PAGE, render_row, write_page
from lab.assessment.rendering.programs import programs_line
from lab.assessment.result import Assessment
from lab.assessment.trials.agenda import AssessmentAgenda
from lab.assessment.trials.candidate_runs import CandidateRuns, Gate, Method
from lab.assessment.trials.costs import runs_at_once
from lab.assessment.trials.examination import Examination
from lab.assessment.trials.latency_cost import latency_cost_in, latency_in, measure_latency, measure_latency_cost
from lab.assessment.trials.program_runs import ProgramRuns
from lab.batch.machine_load import machine_load
from lab.batch.suite import Execution, TableRuns
from lab.batch.suite_cells import Cell
from lab.cluster_server.trial import Application
from lab.discovery.preview import configuration_json, configuration_text
from lab.discovery.reading import read_configuration
from lab.errors import PlanError
from lab.events.program_steps import FOR_PROGRAMS
from lab.finished_runs.outcome import Outcome
from lab.finished_runs.run_folders import ASSESSMENT_RUNS
from lab.plan_checks.options import version_named
from lab.plans.plan import Plan
from lab.plans.plan_from_tables import plan_from_tables
from lab.run.foreign_programs import render_foreign_programs
from lab.show import Show, Silent
from lab.systems.config_parsing.configuration import Configuration
from lab.systems.fetching import fetch_missing, fetching, may_fetch

MOST_CANDIDATES: Final = 8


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
    is_thorough: bool = False
    application: Application | None = None  # the user's own programs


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
    jobs: int | None = None,
    scheduler: str | None = None,
    fresh: bool = False,
    out: str | Path = "runs",
    upgrade_to: str | None = None,
    cluster: str | None = None,
    replicas: int | None = None,
    mode: str | None = None,
    thorough: bool = False,
    offline: bool = False,
    rate: int | None = None,
    size: int | None = None,
    zones: str | int | None = None,
    producer: str | None = None,
    consumer: str | Iterable[str] = (),
    acknowledged: str | None = None,
    handled: str | None = None,
    key: str | None = None,
    restart: bool = False,
    resume_within: float | None = None,
) -> Assessment:
    """Do what `lab assess` does, with its arguments and options; `downtime` and `resume_within` are in seconds.

    The result is true if the gate is passed. Raises PlanError for a mistake in the files or the arguments, and
    SetupError if a server cannot be had. After Ctrl-C the same call continues the assessment.
    """
    patterns = {"acknowledged": acknowledged, "handled": handled, "key": key}
    application = application_of(producer, consumer, topic=topic, restart=restart, resume_s=resume_within, **patterns)
    assignments = [f"{name}={value}" for name, value in (settings or {}).items()]
    read = partial(
        read_candidates,
        [*map(Path, sources)],
        system,
        version,
        assignments,
        topic,
        cluster=cluster,
        replicas=replicas,
        mode=mode,
        zones=None if zones is None else str(zones),
        for_run=True,
    )
    with contextlib.nullcontext() if offline else fetching(Silent()):
        if may_fetch():
            fetch_servers(read(), upgrade_to)
        configurations = with_load(read(), rate, size)  # a server tells which of the settings it knows
    gate, execution = Gate(downtime, event_names(accept)), Execution(jobs, scheduler, fresh)
    request = Request(
        event_names(only),
        gate,
        advice,
        latency,
        execution,
        Path(out),
        upgrade_to=upgrade_to,
        is_thorough=thorough,
        application=application,
    )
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
    mode: str | None = None,
    zones: str | None = None,
    for_run: bool = False,
) -> list[Configuration]:
    """Return the cluster of each source; without one, that of `system`. A single one is read once for each of several
    modes. Raises PlanError with the mistakes of all."""
    candidates: list[Path | None] = [*sources] or [None]
    if len(candidates) == 1 and mode:
        candidates *= len(mode.split(","))
    if len(candidates) > MOST_CANDIDATES:
        raise PlanError(f"{len(candidates)} candidates: at most {MOST_CANDIDATES} fit side by side")
    modes = _value_of_each(mode, len(candidates), "--mode")
    configurations, mistakes = [], []
    read = partial(read_configuration, system=system, topic=topic, replicas=replicas, zones=zones, for_run=for_run)
    versions = _value_of_each(version, len(candidates), "--version")
    clusters = _value_of_each(cluster, len(candidates), "--cluster")
    for source, own, chosen, own_mode in zip(candidates, versions, clusters, modes, strict=True):
        changed = _settings_of(source, sources, settings)
        try:
            found = read(source, version=own, settings=changed, cluster=chosen, mode=own_mode)
            differs_in_mode = own_mode and len(set(modes)) > 1 and candidates.count(source) > 1
            configurations.append(replace(found, name=f"{found.name}-{own_mode}") if differs_in_mode else found)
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


def _value_of_each(text: str | None, count: int, option: str) -> list[str | None]:
    """Return an option's value for each candidate, from "a,b" or from one for all; None leaves a candidate its own."""
    values = [value.strip() or None for value in (text or "").split(",")]
    if len(values) not in (1, count):
        raise PlanError(f"{option} {text}: name one for all, or one for each candidate; you have {count}")
    return values * (count // len(values))


def _upgrade_of_each(configurations: Sequence[Configuration], upgrade_to: str | None) -> list[str | None]:
    texts = _value_of_each(upgrade_to, len(configurations), "--upgrade-to")
    systems = (each.tables["cluster"]["system"] for each in configurations)
    return [text and version_named(system, text) for system, text in zip(systems, texts, strict=True)]


def fetch_servers(configurations: Sequence[Configuration], upgrade_to: str | None) -> None:
    """Download what the candidates need, within a block of `fetching`. Raises PlanError and SetupError."""
    for configuration, upgrade in zip(configurations, _upgrade_of_each(configurations, upgrade_to), strict=True):
        fetch_missing(plan_from_tables(configuration.tables)[0], [upgrade] if upgrade else [])


def preview_text(configurations: Sequence[Configuration], request: Request) -> str:
    """Return what --dry-run prints. It needs no server, so it cannot know which events a cluster can have."""
    load = common_load(configurations, is_thorough=request.is_thorough)
    events = ", ".join(request.only) or "all that the cluster can have"
    lines = [f"Load: {_load_text(load)}", f"Events: {events}"]
    if request.application is not None:
        tried = [name for name in FOR_PROGRAMS if not request.only or name in request.only]
        lines.append(f"Events with your programs: {', '.join(tried) or 'none'}")
    lines += [f"Upgrade to: {request.upgrade_to}"] if request.upgrade_to else []
    lines += [] if request.gate.downtime_s is None else [f"Allowed downtime: {request.gate.downtime_s:g} s"]
    lines.append(f"Page: {_folder_of(_distinct_names(configurations), request) / PAGE}")
    return "\n\n".join([*map(configuration_text, configurations), "\n".join(lines)])


def preview_json(configurations: Sequence[Configuration], request: Request) -> dict[str, Any]:
    """Return what --dry-run --json prints."""
    return {
        "dry_run": True,
        "candidates": [*map(configuration_json, configurations)],
        "load": _load_text(common_load(configurations, is_thorough=request.is_thorough)),
        "only": list(request.only),
        "upgrade_to": request.upgrade_to,
        "downtime_s": request.gate.downtime_s,
        "page": str(_folder_of(_distinct_names(configurations), request) / PAGE),
    }


def _folder_of(names: Sequence[str], request: Request) -> Path:
    return request.out / f"assess-{'-'.join(names)}"[:100]


def carry_out_assessment(
    configurations: Sequence[Configuration], request: Request, show: Show, on_progress: OnProgress | None = None
) -> Assessment:
    """Carry out the runs that an earlier, interrupted call has left, and write the page. With `on_progress`, rows
    go there instead of to `show`. Raises PlanError and SetupError."""
    names, load = _distinct_names(configurations), common_load(configurations, is_thorough=request.is_thorough)
    folder = _folder_of(names, request)
    is_local = request.execution.scheduler is None
    upgrades = _upgrade_of_each(configurations, request.upgrade_to)
    candidates = [
        CandidateRuns(configuration, name, load, folder / name, request.gate, is_local=is_local, upgrade_to=to)
        for configuration, name, to in zip(configurations, names, upgrades, strict=True)
    ]
    omitted = _select_events(candidates, request)
    programs = _program_runs(candidates, folder, request)
    cpus = machine_load().cpus if request.execution.is_admitted else math.inf
    with_latency = request.with_advice and request.with_latency
    method = Method(
        with_advice=request.with_advice,
        with_latency_runs=with_latency and request.is_thorough,
        is_thorough=request.is_thorough,
        cpus=cpus,
        with_skipped_procedures=request.is_thorough or bool(request.only),
    )
    for candidate in candidates:
        candidate.prepare(method)
        _announce(candidate, show, with_events=on_progress is None)
    with TableRuns(
        folder / ASSESSMENT_RUNS, "assessment", request.out, request.execution, show, _examination(candidates)
    ) as runs:
        for candidate in candidates:
            candidate.resume(runs)
        _try_programs(programs.values(), show)
        at_once = min(runs.jobs, *(runs_at_once(each.users, cpus) for each in candidates))
        agenda = AssessmentAgenda(candidates, runs, at_once, on_progress)
        runs.carry_out(agenda, agenda.plan_of, describe=None if on_progress else partial(_described, agenda))
        compared = [each for each in candidates if each.advice.steps or len(candidates) > 1]
        for candidate in compared if with_latency else ():
            if request.is_thorough:
                _measure_latency(candidate, runs, agenda)
            else:
                _take_latency(candidate, runs)
        runs.finish()
    results = tuple(
        with_patches(each.result(runs), folder / each.name if candidates[1:] else folder) for each in candidates
    )
    results = tuple(programs[each.name].added_to(each) if programs else each for each in results)
    assessment = Assessment(
        results, _load_text(load), request.gate.downtime_s, request.command, runs.interrupted, folder, None, omitted
    )
    return replace(assessment, page=write_page(assessment, folder / PAGE))


def _program_runs(candidates: Sequence[CandidateRuns], folder: Path, request: Request) -> dict[str, ProgramRuns]:
    """Return the runs with the user's programs by the names of the candidates. Raises PlanError."""
    if request.application is None:
        return {}
    return {
        each.name: ProgramRuns(each, request.application, folder / each.name / "programs", request.gate)
        for each in candidates
    }


def _try_programs(programs: Iterable[ProgramRuns], show: Show) -> None:
    """They come before the lab's own runs, so that a mistake in their options shows at once."""
    for runs in programs:
        show.line(f"{runs.name}: your programs go through {many(len(runs.events), 'event')}, one after the other")
        for event, row in runs.carry_out():
            show.line(f"{event.name} with your programs: {programs_line(row)}")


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
        named = (event for event in candidate.events if event.name in request.only)
        candidate.events = [event.as_named() for event in named]
    return tuple(name for name in known if request.only and name not in request.only)


def _announce(candidate: CandidateRuns, show: Show, *, with_events: bool) -> None:
    """Say what will be run with the user's rights, and which events cannot be tried."""
    checked = candidate.users.checked
    for sentence in (*render_foreign_programs(checked.plan), *checked.about_services):
        show.line(sentence)
    if not with_events:
        return
    cells = [each.cell for each in candidate.cells(candidate.users)]
    for cell in (cell for cell in cells if cell.obstacle):
        show.line(f"{candidate.name}: {cell.scenario} is not tried: {cell.obstacle}")
    tried = ", ".join(cell.scenario for cell in cells if not cell.obstacle) or "no event"
    show.line(f"{candidate.name}: {checked.topology.size_text()}; trying {tried}")


def _examination(candidates: Sequence[CandidateRuns]) -> Examination:
    events = [event for each in candidates for event in each.events]
    events += [event.without_procedure for event in events if event.without_procedure]
    evidence = {event.name: event.evidence for event in events}
    return Examination(evidence, {one.event.name: one.own_ids for each in candidates for one in each.shared})


def _described(agenda: AssessmentAgenda, cell: Cell, outcome: Outcome) -> str:
    candidate, event_cell = agenda.owner_of(cell)
    return f"{cell.configuration}: {render_row(candidate.row(event_cell, outcome))}"


def _take_latency(candidate: CandidateRuns, runs: TableRuns) -> None:
    """Take the latencies of a candidate from the runs of its events."""
    users = candidate.outcomes_of(candidate.users, runs)
    candidate.latency = latency_in(users)
    for goal, variant in candidate.advice.steps.items():
        candidate.step_costs[goal] = latency_cost_in(users, candidate.outcomes_of(variant, runs), runs.machine)


def _measure_latency(candidate: CandidateRuns, runs: TableRuns, agenda: AssessmentAgenda) -> None:
    """Measure the latencies of a candidate in runs without faults."""
    if (advised := candidate.advice.advised) is None:
        candidate.latency = measure_latency(runs, candidate.name, candidate.users.calm_plan)
        return

    def next_plan(is_advised: bool, seed: int) -> Plan:
        agenda.report()
        candidate.latency_runs += 1
        return (advised if is_advised else candidate.users).calm_plan(seed)

    cost = measure_latency_cost(runs, candidate.cells(advised)[0].cell.configuration, next_plan)
    candidate.step_costs = {goal: cost for goal, variant in candidate.advice.steps.items() if variant is advised}
    candidate.latency = tuple(each.first for each in cost.differences)
