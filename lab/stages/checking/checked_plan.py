"""Validates a test plan and returns a `CheckedPlan`. Only this module can make one, and no cluster starts without it.

`check_tables` checks a plan that a user wrote, and reports the line of each mistake. `check_plan` checks a plan that a
program made. `plan_of_tables` is for callers that only show, store or vary a plan: it needs neither a release nor a
seed.

This module also completes a plan for its run: the seed, the versions, and longer timeouts for distant clients.
"""

import math
import os
import platform
from collections.abc import Callable, Iterator, Mapping, Sequence
from operator import attrgetter
from typing import Any, Final, final

import msgspec
from msgspec.structs import replace

from checkers.text.escaping import printable
from lab.errors import LabBugError, NotSurveyedError, SetupError
from lab.plan.duration import Duration
from lab.plan.fault_pace import interval_remarks
from lab.plan.mistakes import Mistake, ParsedToml, independent_mistakes, refusal
from lab.plan.plan import DIGEST_KEY, LONGEST_WAIT, WORKLOAD_DIGEST_KEY, Plan
from lab.plan.plan_from_tables import plan_from_tables, times_without_unit
from lab.plan.planfile import REQUIRED_BY_CLIENTS, with_located_system
from lab.plan.settings.assignments import Layer, Origin, Origins, Slot, assignments_in
from lab.plan.settings.resolved import Resolved
from lab.plan.settings.sentences import shadowed_sentences
from lab.plan.spellings import as_meant
from lab.plan.system_names import substitution_remarks
from lab.plan.topology import (
    ROUND_TRIPS_OF_FIRST_SEND,
    Topology,
    far_clients_round_trip_s,
    topology_of,
)
from lab.stages.checking.checks import mistakes_of
from lab.stages.checking.cpu_savings import pause_caveats, with_paced_polls, with_saved_cpu
from lab.stages.checking.differing_nodes import review_of_all_nodes, with_aim
from lab.stages.checking.drawn_groups import drawn_group_caveats
from lab.stages.checking.fault_needs import with_fault_needs
from lab.stages.checking.rolls import roll_mistakes, roll_remarks
from lab.systems.interface.plan_settings import (
    added_by_lab,
    origins_in,
    setting_tables,
    stored_origins,
    with_origins,
    without_replaced,
)
from lab.systems.interface.secret_settings import with_masked_settings
from lab.systems.registry import driver_of
from lab.version import VERSION, commit
lazy from lab.stages.checking.adaptive import outside_envelope, with_adaptive_defaults
lazy from lab.stages.extensions.loading import checked_digests

NOWHERE: Final = ParsedToml("")
"""The source of plans that a program made. Their mistakes have no file and no line."""
_CHECKER: Final = object()
"""A key for the constructor of `CheckedPlan`, which only this module has."""


@final
class CheckedPlan:
    """A plan without mistakes. Its seed is drawn, its versions are noted, and its topology is known."""

    __slots__ = ("about_services", "caveats", "plan", "remarks", "seed", "settings", "topology", "without_effect")

    def __init__(
        self,
        checker: object,
        plan: Plan,
        remarks: Sequence[str],
        about_services: Sequence[str] = (),
        origins: Origins | None = None,
        caveats: Sequence[str] = (),
        without_effect: Sequence[str] = (),
    ) -> None:
        if checker is not _CHECKER or plan.seed is None:
            raise LabBugError("a CheckedPlan is made by check_plan and check_tables, which check it")
        self.plan: Final = plan
        self.topology: Final[Topology] = topology_of(plan)
        self.seed: Final[int] = plan.seed
        self.settings: Final[Resolved] = driver_of(plan).resolved_settings(plan, origins)
        """The values with which servers, topic and clients begin, each with its origin."""
        self.caveats: Final = (*caveats, *shadowed_sentences(self.settings))
        """What the plan asks for and the run does not do. They go into the history, since they limit its result."""
        self.remarks: Final = (*remarks, *self.caveats)
        """What may be asked for and is seldom meant, for whoever watches the run."""
        self.without_effect: Final = tuple(without_effect)
        """The keys of the settings that the plan gives, and that its servers ignore."""
        self.about_services: Final = tuple(about_services)
        """Of a compose file: its images with their rights, what was recognized, and what was left out."""


def check_plan(plan: Plan) -> CheckedPlan:
    """Check a plan. Raises PlanError with all its mistakes, and SetupError if the release that it names is missing."""
    return _checked(plan, (), NOWHERE, {})


def check_tables(
    tables: Mapping[str, Any],
    source: ParsedToml,
    prepare: Callable[[Plan], Plan] = lambda plan: plan,
    *,
    may_start: bool = True,
) -> CheckedPlan:
    """Check the tables of a plan, which are those of ``source`` with options laid over them. ``prepare`` may change the
    plan before it is checked. Without ``may_start``, a compose file that needs a survey raises NotSurveyedError.

    Raises PlanError with all mistakes and their lines, and SetupError if the release that the plan names is missing.
    """
    plan, unread = plan_from_tables(tables)
    return _checked(prepare(plan), unread, source, tables, may_start=may_start)


def plan_of_tables(tables: Mapping[str, Any], source: ParsedToml) -> Plan:
    """Return the plan of these tables, which are those of ``source`` with options laid over them. Raises PlanError with
    all its mistakes.

    The settings of a downloaded server are not checked, as in `refuse_mistakes`, and no system file is executed.
    """
    plan, unread = plan_from_tables(tables)
    plan = with_located_system(with_needs(plan), source)
    # With the digest that a stored plan has, the checks would take its system file for loaded, and call it.
    versions = {name: version for name, version in plan.versions.items() if name != DIGEST_KEY}
    refuse_mistakes(replace(plan, versions=versions), unread, source, tables)
    plan = _with_caveats(plan, source)
    if not plan.nodes:
        return plan
    assignments = assignments_in(setting_tables(plan), _origins(plan, source, tables))
    return with_origins(plan, Resolved(driver_of(plan).declared_settings(), assignments))


def _with_caveats(plan: Plan, source: ParsedToml) -> Plan:
    """Return the plan with the caveats of the user's files, since a replay and a run of a batch have only the plan."""
    return replace(plan, caveats=source.caveats) if source.caveats else plan


def plan_to_show(tables: Mapping[str, Any], source: ParsedToml) -> Plan:
    """Return `plan_of_tables` with its roles, and without the values that options have replaced, so that it means the
    same if it is saved. This executes a system file, but needs no server."""
    plan = plan_of_tables(tables, source)
    driver = driver_of(plan)
    plan = driver.with_roles(plan, source)
    try:
        settings = driver.resolved_settings(plan, _origins(plan, source, tables))
        return with_origins(without_replaced(plan, settings), settings)
    except SetupError, NotSurveyedError:  # a library or a survey is missing, which `check_tables` reports
        return plan


def _origins(plan: Plan, source: ParsedToml, tables: Mapping[str, Any]) -> dict[Slot, Origin]:
    """Return where the settings come from. For a value that an earlier run has taken from a file, that is the file."""
    origins = origins_in(source, tables)
    of_options = {slot: origin for slot, origin in origins.items() if origin.layer is Layer.OPTION}
    return origins | stored_origins(plan) | of_options


def _checked(
    plan: Plan, unread: Sequence[Mistake], source: ParsedToml, tables: Mapping[str, Any], *, may_start: bool = True
) -> CheckedPlan:
    driver = driver_of(plan)
    as_written = plan
    bare_times = [*times_without_unit(plan, tables)]
    plan = with_masked_settings(plan, driver.declared_settings())
    plan = with_located_system(driver.with_roles(with_needs(plan), source), source)
    added = added_by_lab(as_meant(tables), setting_tables(plan)) if tables else {}
    about_services: list[str] = []
    if driver.survey is not None:
        refuse_mistakes(plan, unread, source, tables)  # before the survey, which takes long
        plan, about_services = driver.survey(plan, source, tables, may_start=may_start)
    without_effect = refuse_mistakes(plan, unread, source, tables)
    plan, origins = with_saved_cpu(plan, added | _origins(plan, source, tables))
    settings = driver.resolved_settings(plan, origins)
    plan = with_origins(without_replaced(plan, settings), settings)
    # before `resolve`, so that a missing download hides no mistake
    review = review_of_all_nodes(plan, driver.installed_review)
    if mistakes := review.mistakes or [*roll_mistakes(plan)]:
        raise refusal(mistakes, source, tables)
    plan = driver.with_possible_load(resolve(plan))
    plan, about_distance = with_fitted_load(plan)
    if plan.nemesis.adaptive:
        if outside := [*outside_envelope(plan)]:
            raise refusal(outside, source, tables)
        plan = with_adaptive_defaults(plan)
    ignored = list(dict.fromkeys((*without_effect, *review.without_effect)))
    caveats = [f"These settings exist, but have no effect here: {', '.join(ignored)}."] if ignored else []
    plan = _with_caveats(plan, source)
    caveats += map(printable, plan.caveats)
    caveats += _replaced_defaults(with_located_system(as_written, source), plan)
    caveats += driver.remarks(plan)
    caveats += pause_caveats(plan)
    caveats += drawn_group_caveats(plan)
    remarks = roll_remarks(plan)
    remarks += about_distance
    remarks += interval_remarks(plan)
    remarks += substitution_remarks(source.system_word, plan.cluster.system, plan.cluster.version)
    remarks = [*bare_times, *_doubts(plan), *remarks]
    return CheckedPlan(_CHECKER, plan, remarks, about_services, origins, caveats, ignored)


def with_needs(plan: Plan) -> Plan:
    """Return the plan with the values that its faults and its system need for the keys that it leaves out."""
    return with_aim(driver_of(plan).with_needs(with_fault_needs(plan)))


def with_fitted_load(plan: Plan) -> tuple[Plan, list[str]]:
    """Return the plan with the routing, the polls and the timeout that fit its cluster, unless it sets them, and
    remarks on these."""
    return with_time_for_distance(with_paced_polls(driver_of(plan).with_usual_routing(plan)))


def refuse_mistakes(
    plan: Plan, unread: Sequence[Mistake] = (), source: ParsedToml = NOWHERE, tables: Mapping[str, Any] | None = None
) -> Sequence[str]:
    """Return the settings without effect. Raises PlanError with all mistakes, including those in ``unread``, which were
    found while the plan was read.

    Settings that only a downloaded server or a system file knows are not checked here, since the server may be missing
    on this machine (`Driver.installed_review`).
    """
    mistakes = [*mistakes_of(plan)]
    places = {mistake.at for mistake in mistakes}
    review = review_of_all_nodes(plan, driver_of(plan).settings_review)
    mistakes += (mistake for mistake in review.mistakes if not mistake.at or mistake.at not in places)
    if all_mistakes := [*source.mistakes, *unread, *independent_mistakes(mistakes, unread)]:
        raise refusal(all_mistakes, source, tables)
    return review.without_effect


def _replaced_defaults(as_written: Plan, plan: Plan) -> Iterator[str]:
    """Yield a caveat for each written default that was replaced because the clients cannot work with it."""
    for path in map(".".join, REQUIRED_BY_CLIENTS):
        written, used = map(attrgetter(path), (as_written, plan))
        if as_written.sets(path) and written != used:
            yield f"The clients cannot work with {path} = {written}, so the run uses {used}."


def _doubts(plan: Plan) -> Iterator[str]:
    """Yield remarks about values that are allowed but seldom intended."""
    if plan.load.operation_timeout > LONGEST_WAIT:
        yield (
            f"load.operation_timeout = {plan.load.operation_timeout}: the run may wait so long for its last answer; "
            f"milliseconds, as RocketMQ has them, are written {plan.load.operation_timeout.s:.0f}ms"
        )


# --- Gives clients in a distant zone the time that their distance takes.


def with_time_for_distance(plan: Plan) -> tuple[Plan, list[str]]:
    """Return the plan and remarks. If a first send does not fit into the default timeout, it is raised; a written
    timeout stays."""
    round_trip_s = far_clients_round_trip_s(plan)
    first_send_s = ROUND_TRIPS_OF_FIRST_SEND * round_trip_s
    timeout = plan.load.operation_timeout
    if first_send_s < timeout.s:
        return plan, []
    distance = f"a round trip of the clients takes up to {round_trip_s:g} s"
    if plan.sets("load.operation_timeout"):
        return plan, [f"{distance}, so load.operation_timeout = {timeout} may be too short to connect and send"]
    timeout = Duration.seconds(math.ceil(timeout.s + first_send_s))
    plan = replace(plan, load=replace(plan.load, operation_timeout=timeout))
    return plan, [f"{distance}, so load.operation_timeout is {timeout}"]


# --- Completes a plan for its run: draws a seed, and notes the versions that carry it out.


SEED_BITS: Final = 31  # short enough to type


def seed_of(plan: Plan) -> int:
    """Return the plan's seed, or a newly drawn one."""
    return plan.seed if plan.seed is not None else int.from_bytes(os.urandom(8), "big") >> (64 - SEED_BITS)


def resolve(plan: Plan) -> Plan:
    """Return the plan with its seed and with the versions that will carry it out.

    Raises SetupError if a server or a client that the plan names is missing, and PlanError for a mistake in a user's
    file.
    """
    plan = driver_of(plan).with_versions(plan)
    of_lab = {
        "python": platform.python_version(),
        "kernel": platform.release(),
        "brokerlab": VERSION,
        "commit": commit(),
    }
    if plan.load.has_workload_file and (workload := driver_of(plan).workload(plan)) is not None:
        of_lab[WORKLOAD_DIGEST_KEY] = workload.digest
    versions = of_lab | plan.versions
    if plan.files:
        versions |= checked_digests(plan)
    return msgspec.structs.replace(plan, seed=seed_of(plan), versions=versions)
