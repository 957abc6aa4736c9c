"""Builds the test plan of `lab try` from a plan file, broker configuration files or options, and adds default faults.

A plan that has faults keeps its own.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import click

from checkers.declarations.remedy import MODE, Remedy
from lab.advice.assessment.cluster_variant import BY_HAND, Variant
from lab.advice.discovery.applied_options import mistake_source
from lab.advice.discovery.misread_lines import misread_report
from lab.advice.discovery.reading import read_configuration
from lab.advice.events.catalogue import EVENTS
from lab.apps.background.cluster_arguments import with_proxy
from lab.apps.background.default_faults import may_programs_remove
from lab.apps.background.trial import Application, checked_trial
from lab.apps.fault_steps.faults import Step, duration
from lab.apps.fault_steps.program_steps import (
    KILL_CONSUMER,
    LAGGING_FOLLOWERS,
    default_faults,
    status_faults,
    time_limit_of,
)
from lab.apps.fault_steps.target import NotApplicableError, Target
from lab.apps.fault_steps.timers import time_limit_for
from lab.apps.program_faults.fault_names import FURTHER_FAILOVER
from lab.apps.programs.plan_demands import unjudged_demand_lines
from lab.apps.programs.untried import Obstruction, StatusPlan, TrialScope
from lab.cli.options.plan_with_options import tables_to_run
from lab.errors import PlanError
from lab.plan.duration import Duration
from lab.plan.fault_pace import least_count
from lab.plan.mistakes import ParsedToml
from lab.plan.plan import Plan
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.planfile import plan_tables, stands_for_default_plan
from lab.plan.schedules.faults import fault_schedule
from lab.plan.topology import has_effect
from lab.stages.checking.checked_plan import CheckedPlan
from lab.stages.checking.options import RunOptions, apply_options
from lab.stages.checking.remedied import with_changes
from lab.systems.driver import RELEASE_TIME_LIMIT
from lab.systems.registry import driver_of
from nemesis.effects import Effect

DEFAULT: Final = "default"
"""The value of --event that replaces the faults of a plan by the default ones."""


def planned_trial(
    path: Path | None, options: RunOptions, application: Application, event: str | None = None
) -> tuple[dict[str, Any], ParsedToml, TrialScope]:
    """Return the tables of the plan, their source, and what its faults can expose. The faults of an ``event`` replace
    those of the plan. Raises PlanError and SetupError."""
    if event and options.nemesis:
        raise PlanError("--event and --nemesis both choose the faults; give one of them")
    if path is not None and _names_users_files(path):
        tables, source = _tables_of_files(path, options, application.topic)
    else:
        tables, source = tables_to_run(path, options)
        if event or (path is None and not options.nemesis):  # those of `lab run` cut off the clients, too
            tables.pop("nemesis", None)
        if event:
            tables.pop("fault", None)
    tables = _with_few_faults(with_proxy(tables))
    checked, _ = checked_trial(tables, source, application)
    if changes := _settings_for_consumers(checked.plan, application):
        tables = with_changes(tables, changes)
        checked, _ = checked_trial(tables, source, application)
    plan = checked.plan
    if lines := list(unjudged_demand_lines(plan.judge, has_consumers=application.reports_handled)):
        raise PlanError("\n".join(lines))
    if has_effect(plan, Effect.REMOVES_GROUP):
        raise PlanError(
            "remove-group stops brokers whose messages the lab must read to judge a program; "
            "leave that step out, or add --event default"
        )
    if fault_schedule(plan, plan.seed or 0):
        return tables, source, TrialScope(checked, driver_of(plan).claims(plan), Obstruction.OTHER_FAULTS)
    tables.pop("nemesis", None)  # it draws none, or only by the lab's own load
    if event not in (None, DEFAULT):
        faulted, scope = _with_event(tables, checked, application, str(event))
        return faulted, source, scope
    has_time_limit = bool(options.time_limit or source.tables.get("time_limit"))
    faulted, scope = _with_default_faults(tables, checked, application, has_time_limit=has_time_limit)
    if scope.obstruction is Obstruction.BOUNDS or any(step["id"] in FURTHER_FAILOVER for step in faulted["fault"]):
        return faulted, source, scope
    status_plan = None
    if scope.claims.weak_answer_s:
        status_plan = _status_plan(tables, source, application)
    elif scope.claims.to_answer_weakly and path is None and not _chooses_brokers(options):
        status_plan = _status_plan(*_tables_with(scope.claims.to_answer_weakly, options), application)
    return faulted, source, replace(scope, status_plan=status_plan)


def _with_few_faults(tables: dict[str, Any]) -> dict[str, Any]:
    """Return the tables with the least count of random faults, unless they set an interval. A longer trial then has
    longer outages, in which a program's retries run out."""
    plan, _ = plan_from_tables(tables)
    if plan.nemesis.interval is None or "nemesis.interval" in plan.written.paths:
        return tables
    return tables | {"nemesis": {**tables["nemesis"], "count": least_count(plan)}}


def _settings_for_consumers(plan: Plan, application: Application) -> dict[str, str]:
    """Consumers whose groups the user has not named may all be in one."""
    if not application.reports_handled:
        return {}
    members = max(Counter(application.groups).values(), default=len(application.consumers))
    return driver_of(plan).settings_for_consumers(plan, members)


def _tables_with(remedy: Remedy, options: RunOptions) -> tuple[dict[str, Any], ParsedToml]:
    """Return the default plan, without its faults, in the mode and with the settings of a remedy."""
    settings = (*options.settings, *(f"{key}={value}" for key, value in remedy.settings.items()))
    tables, source = tables_to_run(None, replace(options, mode=remedy.topology[MODE], settings=settings))
    tables.pop("nemesis", None)
    return with_proxy(tables), source


def _chooses_brokers(options: RunOptions) -> bool:
    """Return whether the user has asked for a verdict about particular brokers."""
    return bool(options.mode) or not all(setting.startswith("load.") for setting in options.settings)


def _status_plan(tables: Mapping[str, Any], source: ParsedToml, application: Application) -> StatusPlan | None:
    """Return the plan that tests only the send status on this cluster; None if that cannot be done there."""
    plan = checked_trial(tables, source, application)[0].plan
    procedure = driver_of(plan).claims(plan).return_procedure
    chosen, target = _with_operator(tables, plan, application, {"returns": procedure.returns} if procedure else {})
    steps = status_faults(target)
    return StatusPlan(chosen | {"fault": steps, "time_limit": time_limit_of(steps)}, source) if steps else None


def _names_users_files(path: Path) -> bool:
    return path.is_dir() or (path.is_file() and path.suffix.lower() != ".toml" and not stands_for_default_plan(path))


def _tables_of_files(path: Path, options: RunOptions, topic: str) -> tuple[dict[str, Any], ParsedToml]:
    configuration = read_configuration(
        path, system=options.system, version=options.version, settings=options.settings, topic=topic, mode=options.mode
    )
    for line in misread_report(configuration.inventory.misread_lines, path):
        click.echo(line, err=True)
    time_limit = options.time_limit or RELEASE_TIME_LIMIT
    of_faults = RunOptions(nemesis=options.nemesis, time_limit=time_limit, seed=options.seed)
    tables = with_changes(configuration.tables, configuration.inventory.for_programs)
    return apply_options(tables, of_faults), mistake_source(configuration)


def _with_event(
    tables: Mapping[str, Any], checked: CheckedPlan, application: Application, name: str
) -> tuple[dict[str, Any], TrialScope]:
    """Return the tables with the faults that programs meet in this event of an assessment."""
    tables, target = _with_operator(tables, checked.plan, application, {})
    if name == KILL_CONSUMER and application.reports_handled:  # the producer may be its own consumer
        target = replace(target, no_consumers="")
    try:
        steps = next(event for event in EVENTS if event.name == name).program_steps(target, len(application.consumers))
    except NotApplicableError as error:
        raise PlanError(f"--event {name}: {error}") from None
    time_limit = time_limit_of(steps) if name == KILL_CONSUMER else time_limit_for(steps)
    scope = TrialScope(checked, target.claims, Obstruction.OTHER_FAULTS, provokes_lag=name == LAGGING_FOLLOWERS)
    return tables | {"fault": steps, "time_limit": time_limit}, scope


def _with_default_faults(
    tables: Mapping[str, Any], checked: CheckedPlan, application: Application, *, has_time_limit: bool
) -> tuple[dict[str, Any], TrialScope]:
    """The faults last until the cluster has reacted. A time limit that the user has set shortens each of them."""
    plan = checked.plan
    procedure = driver_of(plan).claims(plan).return_procedure
    obstruction = Obstruction.OPTIONS if application.once or application.max_failed is not None else None
    obstruction = Obstruction.BOUNDS if plan.judge.bounds else obstruction
    for keys in ({"returns": procedure.returns} if procedure else {}, {}):  # only a further failover needs the first
        chosen, target = _with_operator(tables, plan, application, keys)
        steps, reason = default_faults(
            target,
            chosen["cluster"].get("returns", ""),
            len(application.consumers) or int(application.reports_handled),
            once=bool(application.once),
            obstruction=obstruction,
            has_database=bool(application.addresses.reached),
        )
        if any(step["id"] in FURTHER_FAILOVER for step in steps):
            break
    time_limit = Duration.parse(time_limit_of(steps))
    if has_time_limit:
        steps = [_shortened(step, plan.time_limit.s / 2) for step in steps]
        time_limit = max(time_limit, plan.time_limit)
    return chosen | {"fault": steps, "time_limit": str(time_limit)}, TrialScope(checked, target.claims, reason)


def _with_operator(
    tables: Mapping[str, Any], plan: Plan, application: Application, keys: Mapping[str, str]
) -> tuple[dict[str, Any], Target]:
    """Return the tables with the way in which an operator promotes, if one must and the user has not said how, and the
    facts about that cluster. ``keys`` replace some of `BY_HAND`."""
    checked = plan_tables(plan)
    target = _target_of(checked)
    cluster = dict(tables.get("cluster", {}))
    if target.needs_operator:
        cluster = {**BY_HAND, **keys, **cluster}
        target = _target_of(checked | {"cluster": checked["cluster"] | {key: cluster[key] for key in BY_HAND}})
    no_consumers = "" if application.consumers else "There is no consumer: add --consumer and --handled."
    return {**tables, "cluster": cluster}, replace(target, no_consumers=no_consumers)


def _target_of(tables: Mapping[str, Any]) -> Target:
    variant = Variant(tables)
    return replace(variant.target, consuming_removes=may_programs_remove(variant.plan))


def _shortened(step: Step, longest_s: float) -> Step:
    return step | {"for": duration(min(Duration.parse(step["for"]).s, longest_s))} if "for" in step else step
