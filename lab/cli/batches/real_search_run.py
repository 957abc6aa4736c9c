"""Carries out `lab search` on real servers."""

import dataclasses
import shlex
from collections.abc import Collection, Mapping
from contextlib import ExitStack
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace

from checkers.text.formatting import listed, many
from checkers.text.passwords import masked_command, secrets_in
from lab.batch.admission import Demand
from lab.batch.attempts import plan_digest, short_digest
from lab.batch.executors import DaskExecutor, LocalExecutor, run_on_worker
from lab.batch.plan_demand import plan_demand
from lab.batch.portable_plans import own_files
from lab.batch.real_search.coverage import Scope
from lab.batch.real_search.examined_run import examine
from lab.batch.real_search.failovers import change_for_failover, has_failover, render_no_failover
from lab.batch.real_search.file_coverage import CrashSeeds
from lab.batch.real_search.known_defects import acceptance_remarks, accepted_defects, with_avoidances
from lab.batch.real_search.loads import LoadMaker, with_named_consumers, without_named_situations
from lab.batch.real_search.result import RealSearchResult, Subject, result_of, settings_of
from lab.batch.real_search.result_files import write_result
from lab.batch.real_search.result_text import render_spared, render_subject, spared_by
from lab.batch.real_search.run_choice import RunChooser
from lab.batch.real_search.search import Draw, Limits, Search
from lab.batch.real_search.search_runs import Choice, DrawnRun, SearchRun, examine_keeping_report, remove_other_runs
from lab.batch.result_file import ResultFile
from lab.batch.suite import MOST_ADMITTED
from lab.errors import PlanError, SetupError
from lab.interrupts import interrupts_ignored
from lab.plan.mistakes import ParsedToml
from lab.plan.plan import Nemesis, Plan, names_folder
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.planfile import plan_tables, with_routing_kept
from lab.plan.schedules.crash_plans import crashing_kind
from lab.plan.schedules.search_plans import narrowed
from lab.plan.schedules.tolerated_faults import Envelope
from lab.plan.system_names import is_compose_file
from lab.recording.rundir import SEARCH
from lab.show import Show
from lab.stages.checking.checked_plan import CheckedPlan, check_plan, check_tables
from lab.stages.checking.cpu_savings import cpu_savings
from lab.stages.checking.machine import refuse_lacking
from lab.stages.foreign_programs import render_before_batch
from lab.stages.results.index_page import write_index
from lab.systems import envelope_of
from lab.systems.downloads.downloading import OWN_VERSION
from lab.systems.registry import driver_of

RUNS: Final = "runs"
"""Subfolder of a search for the runs that it keeps."""
AS_WRITTEN: Final = "The faults are those of the plan, whatever the system promises to survive."
GOES_ON: Final = "The search has not ended."
INTERRUPTED: Final = "The search was interrupted; the same command continues it."
REFUSED: Final = "The search ended early, because several runs in a row did not start."
LEAST_CPUS: Final = 0.35
"""What a run needs at least. It restarts nodes more often than a run of an assessment, and has larger messages."""


@dataclasses.dataclass(frozen=True, slots=True, kw_only=True)
class _Setup:
    """What a search draws, and from which plan."""

    checked: CheckedPlan
    user_plan: Plan  # before the search has added anything
    envelope: Envelope
    draw: Draw
    scope: Scope
    assumed: tuple[str, ...] = ()
    situations: tuple[str, ...] = ()  # that the user has named; `checked` lacks them


def run_real_search(
    tables: Mapping[str, Any],
    source: ParsedToml,
    limits: Limits,
    out: Path,
    show: Show,
    *,
    command: str,
    as_written: bool = False,
    jobs: int | None = None,
    scheduler: str | None = None,
    fresh: bool = False,
    file_moments: CrashSeeds = CrashSeeds.SOME,
) -> RealSearchResult:
    """Search the system of these tables, and write the files of the result. Raises PlanError, SetupError.

    An interruption ends the runs that go on, and the result so far is returned.
    """
    tables = {**tables, "seed": limits.first}
    as_written = as_written or _keeps_written_schedule(tables, show)
    if as_written:
        setup = _written_setup(tables, source, file_moments)
    else:
        setup = _drawing_setup(tables, source, file_moments, is_here=scheduler is None, accepted=limits.accepted)
    checked = setup.checked.plan
    envelope = setup.envelope
    base = replace(checked, versions={})
    accepted = accepted_defects(limits.accepted, checked)
    command = masked_command(shlex.split(command))  # only a checked plan knows the secrets of a system file
    no_failover = () if as_written else _no_failover_lines(tables, source, envelope, command)
    for remark in (*no_failover, *setup.checked.remarks, *acceptance_remarks(limits.accepted, accepted)):
        show.line(remark)
    limits = dataclasses.replace(limits, accepted=tuple(defect.id for defect in accepted))
    _refuse_unseen_aging(checked)
    if scheduler is None:
        refuse_lacking(base)
    secrets = secrets_in(plan_tables(checked))
    sources = _users_sources(checked)
    subject = _subject(checked, None if as_written else envelope, command)
    subject = replace(subject, assumptions=(*subject.assumptions, *setup.assumed), no_failover=no_failover)
    first = check_plan(setup.draw(limits.first, (), ()).plan)
    demand = _demand(first) if jobs is None and scheduler is None else None
    asks_for = "" if file_moments is CrashSeeds.SOME else f" {file_moments}"
    asks_for += "".join(f" {name}" for name in (*limits.accepted, *setup.situations))
    asks_for += f" {sorted(base.written.paths)}"  # the search chooses the other keys
    asked = short_digest(f"{plan_digest(base)} {as_written}{asks_for}")
    parent = out / SEARCH / f"{base.name}-{asked}"
    versions = {**checked.versions, "programs": driver_of(checked).programs_digest(checked)}
    with ResultFile(parent / "results.jsonl", versions, SearchRun, show, fresh=fresh) as results, ExitStack() as stack:
        name = results.results[0].search if results.results else datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ")
        folder = parent / name

        def written_result(search: Search, ending: str = GOES_ON) -> RealSearchResult:
            promised = None if as_written else envelope
            runs = search.runs
            result = result_of(
                subject, promised, runs.all, search.groups, folder, runs.elapsed_s, ending, setup.scope, setup.user_plan
            )
            return write_result(result, secrets, sources)

        with _executor(scheduler, jobs, folder / RUNS) as executor:
            slots = executor.slots if demand is None else None
            for sentence in (*_announcement(subject, limits, slots), *render_before_batch(base)):
                show.line(sentence)
            if results.results:
                show.line(
                    f"continuing an earlier search after {many(len(results.results), 'run')} (--fresh starts over)"
                )
            search = Search(name, base, envelope, results, executor, limits, show, written_result, demand)
            try:
                search.try_seeds(setup.draw)
                search.prepare_findings()
                ending = REFUSED if search.runs.is_refused else ""
            except KeyboardInterrupt:
                show.line("interrupted; ending the runs that go on")
                ending = INTERRUPTED
            stack.enter_context(interrupts_ignored())  # until the result is written
        if search.runs.is_refused and not any(run.outcome.ran for run in results.results):
            results.finish()
            raise SetupError(f"no run of the search started: {results.results[-1].outcome.reason}")
        result = written_result(search, ending)
        if scheduler is None:  # a worker may still write into these folders
            kept = [run.outcome.folder for run in results.results if ending or not run.is_repetition]
            remove_other_runs(folder / RUNS, [*kept, *(found.folder for found in result.findings + result.stalls)])
            write_index(folder / RUNS)
        write_index(out)
        if not ending:
            results.finish()
    return result


def _no_failover_lines(
    tables: Mapping[str, Any], source: ParsedToml, envelope: Envelope, command: str
) -> tuple[str, ...]:
    """Return the lines with which a search begins if its settings rule out every failover."""
    if has_failover(envelope):
        return ()
    change = change_for_failover(tables, lambda changed: envelope_of(check_tables(changed, source, _as_searched).plan))
    return render_no_failover(envelope, change, command)


def _keeps_written_schedule(tables: Mapping[str, Any], show: Show) -> bool:
    """Return whether the plan schedules its faults with keys that adaptive faults cannot follow, and say what becomes
    of those keys."""
    plan, mistakes = plan_from_tables(tables)
    if mistakes:  # the check of the plan reports them
        return False
    nemesis = plan.nemesis
    written = tables.get("nemesis", {})
    keys = [key for key in ("count", "interval", "overlap", "adaptive") if key in written]
    if nemesis.adaptive:
        keys = [key for key in keys if key != "adaptive" and written[key]]
    if not keys:
        return False
    names = listed([f"nemesis.{key}" for key in keys])
    if nemesis.adaptive or not (nemesis.faults or plan.fault):
        show.line(f"ignoring {names}, since the plan leaves its faults to the search")
        return False
    show.line(f"the plan sets {names}, so the search changes only its seed, as with --as-written")
    return True


def _written_setup(tables: Mapping[str, Any], source: ParsedToml, file_moments: CrashSeeds) -> _Setup:
    """Return the setup of a search that changes only the seed. Raises PlanError and SetupError."""
    checked = check_tables(tables, source, _with_release)
    base = replace(checked.plan, versions={})
    _crash_seeds(file_moments, base, None, is_here=False)
    choice = Choice(workload=base.load.workload, has_consumers=base.load.consumes, situations=base.nemesis.situations)
    return _Setup(
        checked=checked,
        user_plan=checked.plan,
        envelope=envelope_of(checked.plan),
        draw=lambda seed, _runs, _running: DrawnRun(replace(base, seed=seed), choice),
        scope=Scope(workloads={base.load.workload: ""}),
    )


def _drawing_setup(
    tables: Mapping[str, Any],
    source: ParsedToml,
    file_moments: CrashSeeds,
    *,
    is_here: bool,
    accepted: Collection[str] = (),
) -> _Setup:
    """Return the setup of a search that draws faults and loads; ``is_here`` if its runs take place on this machine.
    ``accepted`` has the values of --accept. Raises PlanError and SetupError."""
    assumed: list[str] = []

    def check(changed: Mapping[str, Any]) -> CheckedPlan:
        checked = check_tables(changed, source, _as_searched)
        savings = cpu_savings(checked.plan, checked.settings)
        assumed.extend(savings.assumed)
        return check_tables(savings.apply(changed), source, _as_searched) if savings.has_changes else checked

    def envelope(plan: Plan) -> Envelope:
        return _possible_here(envelope_of(plan), plan) if is_here else envelope_of(plan)

    tables, situations = without_named_situations(with_named_consumers(tables))
    user_plan = check_tables(tables, source, _as_searched).plan
    checked = check(tables)
    if accepted and not is_compose_file(checked.plan.cluster.system):  # that runs as it is
        tables, avoided = with_avoidances(tables, accepted_defects(accepted, checked.plan), envelope(checked.plan))
        assumed += avoided
        checked = check(tables)
    loads = LoadMaker(check, envelope).loads(tables, checked)
    crash_seeds, remarks = _crash_seeds(file_moments, loads.plain.base, loads.plain.envelope, is_here=is_here)
    chooser = RunChooser(loads, crash_seeds, checked.seed, situations)
    for name in situations:
        if reason := chooser.scope.situations[name]:
            raise PlanError(f"nemesis.situations: the situation {name} cannot be tested: {reason}")
    return _Setup(
        checked=checked,
        user_plan=user_plan,
        envelope=loads.plain.envelope,
        draw=chooser.next_run,
        scope=chooser.scope,
        situations=situations,
        assumed=(*dict.fromkeys(assumed), *loads.assumed, *remarks),
    )


def _as_searched(plan: Plan) -> Plan:
    """Return the plan from which a search draws workloads and faults, all of which work with pinned sends."""
    return _with_release(with_routing_kept(narrowed(plan)))


def _with_release(plan: Plan) -> Plan:
    """Return the plan with the default release if it names none, since a finding must name its release."""
    download = driver_of(plan).download()
    if plan.cluster.version or download is None:
        return plan
    return replace(plan, cluster=replace(plan.cluster, version=download.default_version))


def _refuse_unseen_aging(plan: Plan) -> None:
    signs = driver_of(plan).aging_signs(plan) if plan.load.sends_messages else {}
    if (milestone := plan.aging.until) and milestone not in signs:
        choice = f"try {' or '.join(signs)}" if signs else "aging.messages works with every system"
        raise PlanError(f"aging: the lab cannot see a {milestone} in the stores of this cluster; {choice}")


def _demand(checked: CheckedPlan) -> Demand:
    usual = plan_demand(checked)
    return dataclasses.replace(usual, cpus=max(usual.cpus, LEAST_CPUS), least_cpus=max(usual.least_cpus, LEAST_CPUS))


def _users_sources(plan: Plan) -> dict[str, bytes]:
    """Return the content of the user's own Python files by their names."""
    return {file.name: file.read_bytes() for file in own_files(plan)}


def _possible_here(envelope: Envelope, base: Plan) -> Envelope:
    """Return the envelope without the kinds of faults that this machine cannot make, as power cuts without root."""
    lacking = {}
    for kind in envelope.kinds:
        try:
            refuse_lacking(replace(base, fault=(), nemesis=Nemesis(faults=(kind,), adaptive=True)))
        except SetupError:
            lacking[kind] = "this machine cannot make them (`lab doctor` says why)"
    reach = {kind: nodes for kind, nodes in envelope.reach.items() if kind not in lacking}
    return dataclasses.replace(envelope, reach=reach, left_out={**envelope.left_out, **lacking})


def _crash_seeds(
    wanted: CrashSeeds, base: Plan, envelope: Envelope | None, *, is_here: bool
) -> tuple[CrashSeeds, tuple[str, ...]]:
    """Return which seeds crash nodes at file operations, and a sentence for the assumptions if none can. `envelope` is
    None if the plan runs as written. Raises PlanError if all seeds are to, and none can."""
    if wanted is CrashSeeds.NONE:
        return wanted, ()
    if envelope is None or base.nemesis.faults:
        if wanted is CrashSeeds.ALL:
            raise PlanError(f"--file-moments {wanted} draws the faults itself; leave out those that are named")
        return CrashSeeds.NONE, ()
    if not (reason := _why_no_file_moments(base, envelope, is_here=is_here)):
        return wanted, ()
    if wanted is CrashSeeds.ALL:
        raise PlanError(f"--file-moments {wanted} cannot work in this search: {reason}")
    return CrashSeeds.NONE, (f"Crashes at file operations are not tried: {reason}.",)


def _why_no_file_moments(base: Plan, envelope: Envelope, *, is_here: bool) -> str:
    """Return why no node of a search can be crashed at a file operation; empty if one can."""
    if is_compose_file(base.cluster.system):
        return "containers cannot be held at one"
    if not crashing_kind(envelope, 0):
        return "the system promises to survive no crash"
    try:
        if is_here:
            refuse_lacking(replace(base, cluster=replace(base.cluster, file_moments=True)))
    except SetupError:
        return "this machine cannot hold a node at one (`lab doctor` says why)"
    return ""


def _subject(checked: Plan, envelope: Envelope | None, command: str) -> Subject:
    cluster = checked.cluster
    driver = driver_of(checked)
    name = driver.title(checked)
    has_releases = driver.download() is not None
    is_own_build = has_releases and (names_folder(cluster.version) or OWN_VERSION.search(cluster.version) is not None)
    return Subject(
        system=" ".join(filter(None, (name, cluster.version, cluster.mode and f"in mode {cluster.mode}"))),
        nodes=sum(cluster.nodes),
        settings=settings_of(checked),
        assumptions=(AS_WRITTEN,) if envelope is None else envelope.assumptions,
        inapplicable=() if envelope is None else envelope.inapplicable,
        spared="" if envelope is None else spared_by(envelope),
        versions=checked.versions,
        command=command,
        fetch=f"lab fetch {cluster.system} {cluster.version}" if has_releases and not is_own_build else "",
        is_own_build=is_own_build,
        system_file=Path(cluster.system).name if Path(cluster.system).is_absolute() else "",
        workload_file=Path(checked.load.workload).name if checked.load.has_workload_file else "",
        sends_messages=checked.load.sends_messages,
    )


def _executor(scheduler: str | None, jobs: int | None, out: Path) -> DaskExecutor | LocalExecutor:
    if scheduler:
        return DaskExecutor(scheduler, out, partial(run_on_worker, examine=examine), reports="reports")
    return LocalExecutor(jobs or MOST_ADMITTED, out.absolute(), partial(examine_keeping_report, out.parent))


def _announcement(subject: Subject, limits: Limits, slots: int | None) -> tuple[str, str]:
    """Return the sentences that say what the search will do, and how long it may take."""
    ends = [
        *([f"after {limits.within.words}"] if limits.within is not None else []),
        *([f"after {many(limits.seeds, 'seed')}"] if limits.seeds else []),
        *([] if limits.keep_going else ["after the first finding"]),
    ]
    repeated = f"repeated {many(limits.repeats, 'time')}" if limits.repeats else "not repeated"
    shrunk = f"shrunk for up to {limits.shrink_within.words}" if limits.shrink_within.ns else "not shrunk"
    clusters = "as many clusters as fit" if slots is None else many(slots, "cluster")
    return (
        f"searching {render_subject(subject)} from seed {limits.first}, {clusters} at a time" + render_spared(subject),
        f"no new seed starts {' or '.join(ends)}; findings are then {shrunk} and {repeated}",
    )
