"""The main flow of `lab assess`: runs the failure scenarios on each cluster, and searches for safer settings."""

import contextlib
import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from checkers.text.formatting import many
from lab.advice.assessment.chosen_candidates import (
    fetch_servers,
    read_candidates,
    upgrade_versions,
)
from lab.advice.assessment.chosen_load import apply_load_options
from lab.advice.assessment.chosen_programs import parse_application
from lab.advice.assessment.cluster_variant import common_load
from lab.advice.assessment.event_choice import refuse_unknown_events
from lab.advice.assessment.folders import assessment_folder, make_newest, newest_link
from lab.advice.assessment.lab_conditions import with_lab_conditions
from lab.advice.assessment.patching import write_advice_patches
from lab.advice.assessment.progress import OnProgress
from lab.advice.assessment.rendering import PAGE, render_row, write_page
from lab.advice.assessment.rendering.programs import programs_line
from lab.advice.assessment.request import (
    Request,
    candidate_names,
    event_names,
    load_text,
)
from lab.advice.assessment.result import Assessment
from lab.advice.assessment.trials.agenda import AssessmentAgenda
from lab.advice.assessment.trials.candidate_result import candidate_result
from lab.advice.assessment.trials.candidate_runs import CandidateRuns, Gate, RunOptions
from lab.advice.assessment.trials.costs import runs_at_once
from lab.advice.assessment.trials.examination import Examination
from lab.advice.assessment.trials.latency_cost import (
    estimate_latency,
    estimate_latency_cost,
    measure_latency,
    measure_latency_cost,
)
from lab.advice.assessment.trials.program_runs import ProgramRuns
from lab.advice.config_parsing.configuration import Configuration
from lab.batch.machine_load import machine_load
from lab.batch.suite import Execution, TableRuns
from lab.batch.suite_cells import Cell
from lab.plan.plan import Plan
from lab.plan.workload_catalogue import DEFAULT_WORKLOAD
from lab.show import Show, Silent
from lab.stages.foreign_programs import render_foreign_programs
from lab.stages.results.index_page import write_index
from lab.stages.results.outcome import Outcome
from lab.stages.results.run_folders import ASSESSMENT_RUNS
from lab.systems.fetching import fetching, may_fetch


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
    workload: str | None = None,
    request: str | None = None,
    reach: int | Iterable[int] = (),
    aliases: str | Iterable[str] = (),
) -> Assessment:
    """Run failure events on the clusters that `sources` describe, and return what each survives and what to change.

    The arguments are those of `lab assess`; `downtime` and `resume_within` are in seconds.

    The result is true if the gate is passed. Raises PlanError for a mistake in the files or the arguments, and
    SetupError if a server cannot be had. After Ctrl-C the same call continues the assessment.
    """
    application = parse_application(
        producer,
        consumer,
        acknowledged=acknowledged,
        handled=handled,
        key=key,
        topic=topic,
        restart=restart,
        resume_s=resume_within,
        request=request,
        reach=reach,
        aliases=aliases,
    )
    assignments = [f"{name}={value}" for name, value in (settings or {}).items()]
    read_configurations = partial(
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
        has_programs=application is not None,
    )
    with contextlib.nullcontext() if offline else fetching(Silent()):
        if may_fetch():
            fetch_servers(read_configurations(), upgrade_to)
        # read again, since a downloaded server tells which of the settings it knows
        configurations = apply_load_options(read_configurations(), rate, size, workload)
    asked = Request(
        only=event_names(only),
        gate=Gate(downtime, event_names(accept)),
        with_advice=advice,
        with_latency=latency,
        execution=Execution(jobs, scheduler, fresh),
        out=Path(out),
        upgrade_to=upgrade_to,
        is_thorough=thorough,
        application=application,
    )
    assessment = carry_out_assessment(configurations, asked, Silent())
    if assessment.is_interrupted:
        raise KeyboardInterrupt
    return assessment


def carry_out_assessment(
    configurations: Sequence[Configuration], request: Request, show: Show, on_progress: OnProgress | None = None
) -> Assessment:
    """Run the events on each cluster, search for advice, write the page and the patches, and return the result.

    The runs of an earlier, interrupted call are not repeated; any other call gets a new folder. With `on_progress`, the
    result of each event goes there instead of to `show`. Raises PlanError and SetupError.
    """
    names = candidate_names(configurations)
    load = common_load(configurations, is_thorough=request.is_thorough)
    link = newest_link(names, request.out)
    folder = assessment_folder(link, request.batch, fresh=request.execution.fresh)
    has_limit = request.gate.downtime_s is not None
    configurations = [with_lab_conditions(each, has_downtime_limit=has_limit) for each in configurations]
    is_local = request.execution.scheduler is None
    upgrades = upgrade_versions(configurations, request.upgrade_to)
    candidates = [
        CandidateRuns(configuration, name, load, folder / name, request.gate, is_local=is_local, upgrade_to=upgrade)
        for configuration, name, upgrade in zip(configurations, names, upgrades, strict=True)
    ]
    omitted_events = _select_events(candidates, request)
    program_runs = _program_runs(candidates, folder, request)
    runs = _carry_out_runs(candidates, program_runs.values(), folder, link, request, show, on_progress)

    results = []
    for candidate in candidates:
        patch_folder = folder / candidate.name if len(candidates) > 1 else folder
        result = write_advice_patches(candidate_result(candidate, runs), patch_folder)
        results.append(program_runs[candidate.name].add_results(result) if program_runs else result)
    assessment = Assessment(
        candidates=tuple(results),
        load=load_text(load),
        workload=load.get("workload", DEFAULT_WORKLOAD),
        downtime_s=request.gate.downtime_s,
        command=request.command,
        is_interrupted=runs.interrupted,
        folder=folder,
        omitted_events=omitted_events,
    )
    page = write_page(assessment, folder / PAGE)
    write_index(request.out)
    return replace(assessment, page=page)


def _carry_out_runs(
    candidates: Sequence[CandidateRuns],
    program_runs: Iterable[ProgramRuns],
    folder: Path,
    link: Path,
    request: Request,
    show: Show,
    on_progress: OnProgress | None,
) -> TableRuns:
    """Carry out all runs of an assessment and return them: first those with the user's programs, then the events with
    and without the advice, then those for the latency. After Ctrl-C, return the runs that have ended.

    They are recorded in `folder`, to which `link` points from then on.
    """
    cpus = machine_load().cpus if request.execution.is_admitted else math.inf
    with_latency = request.with_advice and request.with_latency
    options = RunOptions(
        with_advice=request.with_advice,
        with_latency_runs=with_latency and request.is_thorough,
        is_thorough=request.is_thorough,
        cpus=cpus,
    )
    for candidate in candidates:
        candidate.prepare(options)
        _announce(candidate, show, with_events=on_progress is None)

    examination = _examination(candidates)
    with TableRuns(folder / ASSESSMENT_RUNS, request.batch, request.out, request.execution, show, examination) as runs:
        make_newest(folder, link)
        for candidate in candidates:
            candidate.resume(runs)
        _try_programs(program_runs, show)
        at_once = min(runs.jobs, *(runs_at_once(candidate.baseline, cpus) for candidate in candidates))
        agenda = AssessmentAgenda(candidates, runs, at_once, on_progress)
        runs.carry_out(agenda, agenda.cell_plan, describe=None if on_progress else partial(_progress_line, agenda))
        if with_latency:
            _record_latencies(candidates, runs, agenda, is_thorough=request.is_thorough)
        runs.finish()
    return runs


def _program_runs(candidates: Sequence[CandidateRuns], folder: Path, request: Request) -> dict[str, ProgramRuns]:
    """Return, by cluster name, an object that runs the user's own producer and consumers through the failure events on
    that cluster. It is empty if the user has named no such programs. Raises PlanError."""
    if request.application is None:
        return {}
    return {
        candidate.name: ProgramRuns(candidate, request.application, folder / candidate.name / "programs", request.gate)
        for candidate in candidates
    }


def _try_programs(programs: Iterable[ProgramRuns], show: Show) -> None:
    """Run the user's own programs through their events, and print each result.

    Call it before the lab's own runs, so that a mistake in the options of the programs shows at once.
    """
    for runs in programs:
        show.line(f"{runs.name}: your programs go through {many(len(runs.events), 'event')}, one after the other")
        for event, row in runs.carry_out():
            show.line(f"{event.name} with your programs: {programs_line(row)}")


def _select_events(candidates: Sequence[CandidateRuns], request: Request) -> tuple[str, ...]:
    """Remove from each cluster the failure events that --only does not name, and return the names of those removed.

    Raises PlanError if --only or --accept names an event that no cluster has.
    """
    known = list(dict.fromkeys(event.name for candidate in candidates for event in candidate.events))
    refuse_unknown_events(known, request.only, request.gate.accepted)
    if not request.only:
        return ()
    for candidate in candidates:
        candidate.events = [event.as_named() for event in candidate.events if event.name in request.only]
    return tuple(name for name in known if name not in request.only)


def _announce(candidate: CandidateRuns, show: Show, *, with_events: bool) -> None:
    """Print, before the runs on a cluster begin, which programs will be run with the user's rights.

    With `with_events`, also print which failure events will be tried on it, and why the others cannot be.
    """
    checked = candidate.baseline.checked
    for sentence in (*render_foreign_programs(checked.plan), *checked.about_services):
        show.line(sentence)
    if not with_events:
        return
    cells = [event_cell.cell for event_cell in candidate.cells(candidate.baseline)]
    for cell in (cell for cell in cells if cell.obstacle):
        show.line(f"{candidate.name}: {cell.scenario} is not tried: {cell.obstacle}")
    tried = ", ".join(cell.scenario for cell in cells if not cell.obstacle) or "no event"
    show.line(f"{candidate.name}: {checked.topology.size_text()}; trying {tried}")


def _examination(candidates: Sequence[CandidateRuns]) -> Examination:
    """Return the function that is called after each run to check that its failure event has really put messages at
    risk. It gets the evidence that each event requires, and the events that follow each other within one run."""
    events = [event for candidate in candidates for event in candidate.events]
    events += [event.without_procedure for event in events if event.without_procedure]
    shared_clusters = [cluster for candidate in candidates for cluster in candidate.shared]
    return Examination(
        evidence={event.name: event.evidence for event in events},
        shared={cluster.event.name: cluster.own_ids for cluster in shared_clusters},
    )


def _progress_line(agenda: AssessmentAgenda, cell: Cell, outcome: Outcome) -> str:
    """Return the line that is printed when a run has ended: the cluster, the event and its result."""
    candidate, event_cell = agenda.look_up(cell)
    return f"{cell.configuration}: {render_row(candidate.single_run_row(event_cell, outcome))}"


def _record_latencies(
    candidates: Sequence[CandidateRuns], runs: TableRuns, agenda: AssessmentAgenda, *, is_thorough: bool
) -> None:
    """Store the send latency in each of the `candidates`, the assessed clusters.

    A single cluster without advice is skipped, since there is nothing to compare its latency with. With `is_thorough`
    the latency is measured in further runs, and else taken from the runs that have ended.
    """
    for candidate in candidates:
        if not candidate.advice.steps and len(candidates) == 1:
            continue
        if is_thorough:
            _measure_latency(candidate, runs, agenda)
        else:
            _record_latency_from_event_runs(candidate, runs)


def _record_latency_from_event_runs(candidate: CandidateRuns, runs: TableRuns) -> None:
    """Store in the candidate its send latency, and what each step of the advice adds to it. The figures are from the
    sends before the faults in the runs of the events, so no further run is needed."""
    baseline_outcomes = candidate.latency_outcomes(candidate.baseline, runs)
    candidate.latency = estimate_latency(baseline_outcomes)
    for goal, variant in candidate.advice.steps.items():
        advised_outcomes = candidate.latency_outcomes(variant, runs)
        candidate.step_costs[goal] = estimate_latency_cost(baseline_outcomes, advised_outcomes, runs.machine)


def _measure_latency(candidate: CandidateRuns, runs: TableRuns, agenda: AssessmentAgenda) -> None:
    """Measure the send latency of a candidate in runs without faults, and store it in the candidate. If there is
    advice, runs with and without it alternate, and its cost is stored, too."""
    if (advised := candidate.advice.advised) is None:
        candidate.latency = measure_latency(runs, candidate.name, candidate.baseline.latency_plan)
        return

    def next_plan(is_advised: bool, seed: int) -> Plan:
        """Return the plan of the next latency run, and count that run for the progress."""
        agenda.report()
        candidate.latency_runs += 1
        return (advised if is_advised else candidate.baseline).latency_plan(seed)

    cost = measure_latency_cost(runs, candidate.cells(advised)[0].cell.configuration, next_plan)
    candidate.step_costs = {goal: cost for goal, variant in candidate.advice.steps.items() if variant is advised}
    candidate.latency = tuple(difference.first for difference in cost.differences)
