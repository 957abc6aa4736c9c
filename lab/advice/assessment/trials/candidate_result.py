"""For `lab assess`: builds one cluster's result from its runs: what each failure did, and the recommended changes."""

import os
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from checkers.declarations.remedy import MODE, ChangeKind, Remedy, combined, is_of_topology, topology_step
from checkers.text.formatting import sentence
from lab.advice.advisors import advisor_named, advisor_of
from lab.advice.assessment.cluster_variant import Changes, Variant
from lab.advice.assessment.event_result import NOT_TRIED, VALID, Row
from lab.advice.assessment.result import AdviceStep, Candidate, Change, ExpectedCost, Goal
from lab.advice.assessment.trials.advice_runs import COST_OF_COPIES, COST_OF_DISK
from lab.advice.assessment.trials.candidate_runs import CandidateRuns
from lab.advice.assessment.trials.event_cells import EventCell
from lab.advice.assessment.trials.native_lines import native_hunks
from lab.advice.assessment.trials.worsening import expected_cost, find_worsenings
from lab.advice.config_parsing.configuration import Location
from lab.advice.events.added_defects import added_defects
from lab.advice.events.claimed_advice import goal_of, stops_sends
from lab.advice.events.exposures import defects_after_advice, exposures_of
from lab.advice.events.known_defects import known_defects_of
from lab.batch.suite import TableRuns
from lab.plan.plan import Plan
from lab.plan.settings.assignments import role_and_key
from lab.plan.settings.restart_hazards import restart_warning
from lab.systems.registry import driver_of

SKIPPED: Final = "Not run with the advice; --thorough runs it."


def candidate_result(candidate: CandidateRuns, runs: TableRuns) -> Candidate:
    """Return the assessment of one cluster from all its runs that have ended: the result of each event, the advice with
    its own results, and the findings of the audit."""
    baseline = candidate.baseline
    plan = baseline.plan
    driver = driver_of(plan)
    rows = [_baseline_row(candidate, cell, runs) for cell in candidate.cells(baseline)]

    steps = [_tried_step(candidate, goal, rows, runs) for goal in candidate.advice.steps]
    all_steps = sorted((*steps, *_untried_steps(candidate, rows)), key=lambda step: [*Goal].index(step.goal))
    main_steps = [step for step in steps if step.goal is not Goal.SERVERS_ALONE]
    advised_rows = _last_advised_rows(main_steps)
    advised: Changes = {} if candidate.advice.advised is None else candidate.advice.advised.changes
    changes = [_describe_change(candidate, key, value) for key, value in advised.items()]
    modes = _compared_modes(baseline)

    result = Candidate(
        configuration=candidate.configuration,
        name=candidate.name,
        system=plan.cluster.system,
        server_system=driver.server_system(plan),
        title=_system_title(plan),
        version=driver.version(plan),
        upgrade_to=candidate.upgrade_to,
        mode=plan.cluster.mode or "",
        is_deprecated=driver.is_deprecated(plan),
        shape=", ".join(filter(None, (plan.cluster.mode, baseline.checked.topology.size_text()))),
        replicas=baseline.claims.replicas,
        groups=max(1, len(plan.cluster.nodes)),
        roles=baseline.checked.topology.role_counts,
        rows=tuple(rows),
        latency=candidate.latency,
        notes=tuple(filter(None, [*baseline.claims.caveats, *candidate.notes, candidate.advice.conflict])),
        noted_remarks=advisor_of(plan).noted_remarks(plan),
        steps=tuple(all_steps),
        changes=tuple(change for change in changes if not is_of_topology(change.setting)),
        topology=tuple(change for change in changes if is_of_topology(change.setting)),
        advised_rows=tuple(advised_rows),
        worsenings=find_worsenings(rows, advised_rows),
        latency_cost=main_steps[-1].latency_cost if main_steps else None,
        advice_needs_all_replicas=any(step.stops_sends for step in main_steps),
        exposures=exposures_of(candidate.as_given, advised, candidate.upgrade_to),
        known_defects=known_defects_of([candidate.as_given]),
        compared_modes=modes,
        added_by_modes={mode: added_defects(plan, Remedy(topology={MODE: mode})) for mode in modes},
        mode_choice=advisor_named(driver.server_system(plan)).mode_choice,
    )
    return candidate.audited.add_findings(result)


def _baseline_row(candidate: CandidateRuns, cell: EventCell, runs: TableRuns) -> Row:
    """Return the result of an event with the user's own settings. If it lost messages and advice was sought, that
    advice is attached."""
    row = candidate.final_row(cell, runs)
    search = candidate.advice.searches.get(cell.event.name)
    return replace(row, advice=None if search is None else search.advice(partial(_describe_change, candidate)))


def _tried_step(candidate: CandidateRuns, goal: Goal, baseline_rows: Sequence[Row], runs: TableRuns) -> AdviceStep:
    """Return the part of the advice for one `goal`, such as surviving a power cut: the changes that it adds, the result
    of each event with them, and what they cost. `baseline_rows` are the results with the user's own settings."""
    advice = candidate.advice
    variant = advice.steps[goal]
    previous = advice.steps.get(Goal.ONE_NODE, candidate.baseline) if goal is Goal.POWER_CUT else candidate.baseline
    added = {key: value for key, value in variant.changes.items() if previous.changes.get(key) != value}
    topology_first = sorted(added, key=lambda key: not is_of_topology(key))

    cells = zip(candidate.cells(variant), baseline_rows, strict=True)
    rows = [_advised_row(candidate, goal, cell, baseline_row, runs) for cell, baseline_row in cells]
    to_cure = [event.after(variant.changes) for event in candidate.events if event.name in advice.events_to_cure(goal)]
    unpromised = tuple(event.name for event in to_cure if not event.is_promised(variant.claims))
    return AdviceStep(
        goal=goal,
        changes=tuple(_describe_change(candidate, key, added[key]) for key in topology_first),
        rows=tuple(rows),
        worsenings=find_worsenings(baseline_rows, rows),
        latency_cost=candidate.step_costs.get(goal),
        unpromised=unpromised,
        limit=variant.claims.outlook.limit if unpromised and goal is Goal.ONE_NODE else "",
        stops_sends=variant.claims.replicas > 1 and stops_sends(variant.claims),
        needs_application=tuple(advice.required_client_settings(added)),
        defects=defects_after_advice(previous, variant, candidate.upgrade_to),
        expected_costs=tuple(_forecast_costs(candidate, previous, variant, rows)),
    )


def _advised_row(candidate: CandidateRuns, goal: Goal, cell: EventCell, baseline_row: Row, runs: TableRuns) -> Row:
    """Return the result of an event with the changes that are advised for `goal`. If the event is not among those that
    are run with them, the result is marked as skipped.

    A skipped event counts as guaranteed only if the advised settings guarantee it and the audit does not object. Also,
    its run with the user's settings (`baseline_row`) must be valid, in the same mode, and have broken no guarantee.
    """
    row = replace(candidate.final_row(cell, runs), step=goal)
    if cell.plan is None or candidate.advice.runs_event_with_step(goal, cell.event) or row.verdict != NOT_TRIED:
        return row
    baseline = candidate.baseline
    broke_promise = cell.event.is_promised(baseline.claims) and not baseline_row.judgement.is_promised
    has_same_mode = cell.variant.plan.cluster.mode == baseline.plan.cluster.mode
    baseline_agrees = baseline_row.verdict == VALID and not broke_promise and has_same_mode
    audit_objects = row.judgement.contradicted_by or (row.judgement.forecast and row.judgement.forecast.loss)
    is_promised = baseline_agrees and cell.event.is_promised(cell.variant.claims) and not audit_objects
    return replace(
        row,
        reason=SKIPPED,
        judgement=replace(row.judgement, is_promised=is_promised),
        policy=replace(row.policy, is_skipped=True),
    )


def _forecast_costs(
    candidate: CandidateRuns, before: Variant, advised: Variant, rows: Sequence[Row]
) -> Iterator[ExpectedCost]:
    """Yield each event in which advised changes are predicted to make the service worse, so that the user learns of
    costs that no run has shown.

    Only the events that usually show such costs count, and only if `rows`, the results with the changes, have no run of
    them. `before` and `advised` are the cluster without and with the changes.
    """
    tried = {row.event for row in rows if row.verdict != NOT_TRIED}
    for event in candidate.all_events:
        if event.name in (*COST_OF_DISK, *COST_OF_COPIES) and event.name not in tried:
            cost = expected_cost(event, before.claims, advised.claims)
            if cost is not None and candidate.cell(event, advised).is_applicable:
                yield cost


def _untried_steps(candidate: CandidateRuns, rows: Sequence[Row]) -> Iterator[AdviceStep]:
    """Yield the parts of the advice that could not be run, since they need an edit of the user's compose file, which
    the lab runs as it is. `rows` are the results with the user's settings, each with the advice against its loss."""
    earlier: Changes = {}
    for goal in (Goal.ONE_NODE, Goal.POWER_CUT):
        if goal in candidate.advice.steps:
            continue
        its_rows = [row for event, row in zip(candidate.events, rows, strict=True) if goal_of(event) is goal]
        changes = combined(row.advice.remedy for row in its_rows if row.advice).changes
        added = {key: value for key, value in changes.items() if key not in earlier}
        if added.keys() & candidate.baseline.claims.edits.keys():
            yield AdviceStep(goal, tuple(_describe_change(candidate, key, value) for key, value in added.items()))
            earlier = added


def _last_advised_rows(steps: Sequence[AdviceStep]) -> list[Row]:
    """Return one result for each event: the one with the most advice that it was run with. Each of the `steps` adds
    changes to the one before. An event that was run with none gets its skipped result of the last step."""
    rows_by_event = zip(*(step.rows for step in reversed(steps)), strict=True)
    return [next((row for row in rows if not row.policy.is_skipped), rows[0]) for rows in rows_by_event]


def _describe_change(candidate: CandidateRuns, setting: str, value: str) -> Change:
    """Return an advised value of a setting with all that the user needs to apply it: the present value, where it stands
    in the files, the line to write, and the vendor's view."""
    baseline = candidate.baseline
    kind = baseline.change_kind(setting)
    current = baseline.given_value(setting)
    if kind is ChangeKind.TOPOLOGY:
        has_groups = len((candidate.advice.advised or baseline).plan.cluster.nodes) > 1
        return Change(
            setting,
            value,
            current=current,
            edit=topology_step(setting, value, current, has_groups=has_groups),
            kind=kind,
            has_groups=has_groups,
            needs_of_clients=sentence(baseline.needs_of_clients(setting, value)),
        )
    return Change(
        setting,
        value,
        current=current,
        places=_setting_locations(candidate, setting),
        edit=baseline.claims.edits.get(setting, ""),
        vendor=baseline.claims.vendor_advice.get(setting, ""),
        needed_release=sentence(baseline.claims.needed_releases.get(setting, "")),
        restart_warning=sentence(restart_warning(baseline.checked.settings, {setting: value})),
        kind=kind,
        hunks=native_hunks(candidate.configuration, baseline.plan, baseline.checked.settings, setting, value),
    )


def _setting_locations(candidate: CandidateRuns, key: str) -> tuple[Location, ...]:
    """Return where the user's files have a setting: under this key, or else under any other key that names it."""
    origins = candidate.configuration.origins
    if locations := origins.get(key):
        return tuple(locations)
    name_of = candidate.baseline.checked.settings.declared.name_of
    synonyms = [other for other in origins if name_of(role_and_key(other)[1]) == name_of(key)]
    return tuple(dict.fromkeys(location for other in synonyms for location in origins[other]))


def _compared_modes(baseline: Variant) -> tuple[str, ...]:
    """Return the names of the modes (topologies of the system) that are worth comparing: that of the user's cluster,
    and then those that it could move to. Return none if no such move is known."""
    present = driver_of(baseline.plan).mode(baseline.plan)
    others = [remedy.topology[MODE] for remedy in baseline.claims.outlook.alternatives if MODE in remedy.topology]
    return tuple(dict.fromkeys((present.name, *others))) if present and others else ()


def _system_title(plan: Plan) -> str:
    """Return what people call the system of a plan, such as "Kafka". A system that is defined in a Python file, and has
    no title there, gets the name of that file."""
    driver = driver_of(plan)
    system_file = driver.system_file(plan)
    if system_file is None:
        return driver.title(plan)
    return system_file.title or os.path.basename(plan.cluster.system)
