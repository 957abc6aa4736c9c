"""`lab run partitions` and `lab run --cuts`: tests each network partition on each cluster, and renders the table."""

import contextlib
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.declarations.claims import Claims
from checkers.declarations.remedy import Remedy
from checkers.document.blocks import Facts, Section
from checkers.text.escaping import visible_line
from checkers.text.formatting import many
from checkers.text.passwords import masked_command
from checkers.text.tables import render_columns
from lab.apps.fault_steps.faults import loss_during, with_operator
from lab.apps.fault_steps.target import Target
from lab.batch.admission import Demand
from lab.batch.attempts import plan_digest, short_digest
from lab.batch.comparison.combinations import refuse_too_many
from lab.batch.comparison.fitting import Draft
from lab.batch.partitions.cases import (
    SHORTEST_LOAD,
    Case,
    Cluster,
    chosen_cuts,
    cut_limit_s,
    run_name,
    tables_with_cut,
    untried_cuts,
    without_faults,
)
from lab.batch.partitions.matrix import run_matrix
from lab.batch.plan_demand import plan_demand
from lab.cli.batches.comparison_cells import cell_drafts, errors_of, settings_in_force
from lab.cli.batches.comparison_run import prepared_execution, published_text, subject_of
from lab.cli.options.comparison_options import ComparisonOptions
from lab.errors import ExitCode, NotSurveyedError, PlanError, SetupError
from lab.hosts.privileges.sudo_user import lab_command
from lab.plan.mistakes import ParsedToml
from lab.plan.plan import Plan
from lab.plan.planfile import without_consumers
from lab.plan.schedules.cuts import NamedCut
from lab.plan.settings.resolved import Resolved
from lab.plan.settings.sentences import shortened_timers, shown_settings
from lab.plan.topology import topology_of
from lab.show import progress_display
from lab.stages.checking.checked_plan import check_tables, plan_to_show
from lab.stages.checking.machine import refuse_lacking
from lab.stages.checking.options import RunOptions
from lab.stages.checking.reachable_gates import refuse_unreachable_gates
from lab.stages.foreign_programs import needs_own_machine, render_foreign_programs
from lab.stages.results.stored_comparisons import COMPARED
from lab.systems.interface.plan_settings import origins_in
from lab.systems.registry import driver_of
lazy from lab.advice.assessment.cluster_variant import BY_HAND
lazy from lab.advice.discovery.misread_lines import misread_report
lazy from lab.cli.batches.audit_doubt import audit_doubt
lazy from lab.cli.plan_on_files import configuration_with_files, options_for_files

_ISOLATION: Final = (
    "isolate-leader also cuts the clients off the leader; its match in `lab assess` is pause-leader. The assessment's "
    "isolate-leader leaves them connected, as split-clients does for half of them."
)


@dataclass(slots=True)
class _Column:
    """The cells of one cluster. `notes` belong to the result, and `notices` are about the programs that it runs."""

    plan: Plan
    settings: Resolved
    knows_timers: bool
    cluster: Cluster
    cases: list[Case] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    notices: list[str] = field(default_factory=list)


def run_partitions(
    path: Path | None, options: RunOptions, asked: ComparisonOptions, out: Path, *, as_json: bool, dry_run: bool
) -> tuple[ExitCode, str]:
    """Return the exit code of the worst run, and the text for stdout. Raises PlanError and SetupError."""
    if options.nemesis or options.upgrade_to:
        raise PlanError("a run of the partition matrix has no other fault; leave out --nemesis and --upgrade-to")
    seed_count = asked.seeds or 1
    options = replace(options, time_limit=options.time_limit or SHORTEST_LOAD)
    drafts, notes = cell_drafts(path, options, asked.vary, seed_count)
    execution, runs_here = prepared_execution(asked, drafts, as_json=as_json, dry_run=dry_run)
    columns = [_column(draft, asked.cuts, runs_here=runs_here, dry_run=dry_run) for draft in drafts]
    cases = [case for column in columns for case in column.cases]
    refuse_too_many(seed_count * len(cases))
    untested, limits, about_files = _about_files(path, drafts)
    notes = list(dict.fromkeys([*notes, *about_files, *(note for column in columns for note in column.notes)]))
    title = f"Partitions of {'; '.join(dict.fromkeys(subject_of(column.plan) for column in columns))}"
    notices = dict.fromkeys(notice for column in columns for notice in column.notices)
    announcement = [*notices, *notes, *limits, *untested, f"{title}: {many(seed_count * len(cases), 'run')}"]
    if dry_run:
        return ExitCode.VALID, _preview(announcement, columns, as_json=as_json)
    if execution.is_admitted and any(needs_own_machine(case.plan) for case in cases):
        execution = replace(execution, jobs=1)
    show = progress_display()
    for line in announcement:
        show.line(line)
    digest = short_digest(" ".join(case.fingerprint for case in cases))
    page = out / f"{drafts[0].plan.name}{COMPARED}{digest}.html"
    clusters, began_s = _clusters(drafts, columns), time.monotonic()
    file = page.with_suffix(".jsonl")
    result = run_matrix(cases, file, execution, show, title=title, clusters=clusters, seed_count=seed_count)
    settings = {label: cluster.settings for label, cluster in clusters.items()}
    deciding = Facts([(label or "settings", ", ".join(own)) for label, own in settings.items() if own])
    result = replace(
        result,
        command=masked_command(lab_command(*sys.argv[1:])),
        doubts=untested,
        limits=[*result.limits, *limits],
        notes=[*notes, *[_ISOLATION] * any(case.cut.name == "isolate-leader" for case in cases)],
        appendix=[Section("The settings that decide", [deciding])],
    )
    keys = {
        "took_s": round(time.monotonic() - began_s),
        "simulated": all(case.plan.simulated for case in cases),
        "settings": settings,
        "notes": [*result.limits, *notes],
    }
    return result.exit_code, published_text(result, page, keys, as_json=as_json, as_csv=asked.as_csv)


def _clusters(drafts: Sequence[Draft], columns: Sequence[_Column]) -> dict[str, Cluster]:
    """Return the cluster of each column by its label, with the settings by which it differs from the others."""
    in_force = settings_in_force([(column.plan, column.settings) for column in columns])
    clusters = {}
    for draft, column, settings in zip(drafts, columns, in_force, strict=True):
        one = draft.combination
        names = {"column": one.short_label, "heading": one.label, "name": one.name, "cluster": subject_of(column.plan)}
        described = {**names, "values": one.shown_values, "settings": settings}
        clusters[one.label] = replace(column.cluster, described=described)
    return clusters


def _about_files(path: Path | None, drafts: Sequence[Draft]) -> tuple[list[str], list[str], list[str]]:
    """Return the sentences about a user's files: the harms that no run tests, what decides whether the result holds for
    the files, and the others."""
    untested: list[str] = []
    limits: list[str] = []
    others: list[str] = []
    for options in (draft.combination.options for draft in drafts):
        if path is not None and (files := options_for_files(path, options).files) is not None:
            read = configuration_with_files(path, options)
            untested += filter(None, [audit_doubt(files, read.named)])
            limits += [*misread_report(read.inventory.misread_lines, files), *read.conditions]
            others += [*read.assumed, *read.left_out]
    return [*dict.fromkeys(untested)], [*dict.fromkeys(limits)], others


def _column(draft: Draft, words: Sequence[str], *, runs_here: bool, dry_run: bool) -> _Column:
    """Check the cluster of a draft, and its plan with each cut. Raises PlanError and SetupError."""
    tables = {"seed": 1, **without_faults(draft.tables)}
    label = draft.combination.label
    with errors_of(draft.combination):
        cluster, settings, demand, notices = _checked_cluster(tables, draft.source, runs_here=runs_here)
        claims, knows_timers = _claims(cluster, needs_timers=not dry_run)
        cuts, about_equal_cuts = chosen_cuts(words, cluster, claims)
        described = Cluster(
            untried=untried_cuts(cuts, cluster, claims),
            settings=[str(one) for one in shown_settings(settings) if one.is_deciding],
            shortened_timers=shortened_timers(settings),
            to_copy=claims.to_copy_despite_lag or claims.to_copy or Remedy(),
            with_failover=partial(_with_failover, tables, draft.source, cluster) if claims.lagging_may_lead else None,
        )
        column = _Column(
            cluster, settings, knows_timers, described, notices=[*render_foreign_programs(cluster), *notices]
        )
        column.notes += [f"{label}: {note}" if label else note for note in (*draft.notes, *about_equal_cuts)]
        if draft.source.tables.keys() & {"fault", "nemesis"}:
            column.notes.append("The cuts replace the plan's own faults.")
        programs = driver_of(cluster).programs_digest(cluster) if runs_here else ""
        for cut in cuts:
            plan = _plan_with(cut, tables_with_cut(tables, cut, cluster, claims), draft.source)
            refuse_unreachable_gates(plan)
            fingerprint = short_digest(" ".join(filter(None, (plan_digest(plan), plan_digest(cluster), programs))))
            column.cases.append(Case(cut, label, plan, fingerprint=fingerprint, demand=demand))
    return column


def _plan_with(cut: NamedCut, tables: Mapping[str, Any], source: ParsedToml) -> Plan:
    """Return the plan of a cell. A shape that the user wrote gets all checks of a run. Raises PlanError."""
    try:
        if not (cut.text or cut.signs):
            with contextlib.suppress(SetupError, NotSurveyedError):  # the check of the cluster has reported it
                check_tables(tables, source, may_start=False)
        return plan_to_show(tables, source)
    except PlanError as error:
        raise PlanError(f"--cuts {cut.name}: {error}") from None


def _with_failover(tables: Mapping[str, Any], source: ParsedToml, cluster: Plan, cut: NamedCut, group: str) -> Plan:
    """Return the plan of the event lag-then-lose-leader for a group, with a cut as the cause of the lag. The leader may
    need the cut's whole length until it acknowledges alone. Raises PlanError."""
    claims = driver_of(cluster).claims(without_consumers(cluster))
    target = Target(claims, topology_of(cluster), cluster.load.route_poll.s, group=group)
    steps = with_operator(loss_during(target, cut.fault, cut_limit_s(cut, cluster, claims)), target)
    by_hand = {"cluster": {**BY_HAND, **tables.get("cluster", {})}} if target.needs_operator else {}
    name = run_name(cluster.name, cut.name, "failover")
    return plan_to_show({**tables, **by_hand, "name": name, "fault": steps}, source)


def _checked_cluster(
    tables: Mapping[str, Any], source: ParsedToml, *, runs_here: bool
) -> tuple[Plan, Resolved, Demand, list[str]]:
    """Return the plan of a cluster without faults, its settings, what a run of it needs, and what to show before the
    start. Servers may be missing unless it `runs_here`. Raises PlanError and SetupError."""
    try:
        checked = check_tables(tables, source, may_start=runs_here)
    except SetupError as error:
        plan = plan_to_show(tables, source)
        if runs_here or driver_of(plan).survey is not None:  # only a start of its nodes tells its roles
            raise
        settings = driver_of(plan).resolved_settings(plan, origins_in(source, tables))
        return plan, settings, Demand(), f"not checked in full on this machine: {error}".splitlines()
    if runs_here:
        refuse_lacking(checked.plan)
    return checked.plan, checked.settings, plan_demand(checked), list(checked.about_services)


def _claims(cluster: Plan, *, needs_timers: bool) -> tuple[Claims, bool]:
    """Return the claims of a cluster, and whether they have its timers, for which its servers must be on this machine.
    Raises SetupError."""
    driver = driver_of(cluster)
    try:
        return driver.claims(cluster), True
    except SetupError:
        if needs_timers:
            raise
        return driver.claims_without_server(cluster, driver.resolved_settings(cluster)), False


def _preview(announcement: Sequence[str], columns: Sequence[_Column], *, as_json: bool) -> str:
    """Return the cells of a dry run, each with its fault and the longest time that this may last."""
    rows = [
        (case.cut.name, case.column, case.cut.fault, str(case.plan.fault[0].lasting) if column.knows_timers else "")
        for column in columns
        for case in column.cases
    ]
    if as_json:
        cells = [dict(zip(("cut", "column", "fault", "longest"), row, strict=True)) for row in rows]
        return msgspec.json.encode({"cells": cells}).decode()
    table = render_columns([("cut", "", "fault", "lasts at most"), *rows])
    return "\n".join(map(visible_line, [*announcement, *table]))
