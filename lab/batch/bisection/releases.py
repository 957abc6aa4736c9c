"""Lists the broker releases that `lab bisect` tries, and adapts the failed run's test plan to each."""

from collections.abc import Sequence

from msgspec.structs import replace

from checkers.text.formatting import joined
from lab.batch.repeatable_plans import repeatable_plan
from lab.errors import PlanError, SetupError
from lab.plan.plan import Plan
from lab.plan.spellings import plain_version
from lab.recording.rundir import RunDir
from lab.stages.results.settings import stored_plan
from lab.stages.results.unplanned import refuse_unplanned
from lab.systems.downloads.downloading import VERSION
from lab.systems.fetching import published_releases
from lab.systems.interface.changes import changes_of
from lab.systems.interface.versions import version_numbers
from lab.systems.registry import driver_of


def plan_to_bisect(folder: RunDir) -> Plan:
    """Return the plan that repeats a stored run, with its seed and the version of its servers. Raises PlanError if
    other releases cannot take their place."""
    refuse_unplanned(folder)
    plan = stored_plan(folder)
    if (download := driver_of(plan).download()) is None:
        title = driver_of(plan).title(plan)
        raise PlanError(f"the run has tested {title}; only a system that `lab fetch` brings has releases to try")
    if any(change.version for _, change in changes_of(plan)):
        raise PlanError("the run changes the version of its servers, so no single release is to blame for its failure")
    version = plan.cluster.version or download.default_version
    release = driver_of(plan).version(plan) or version  # a folder does not tell it
    if plan.nemesis.adaptive:
        plan = repeatable_plan(folder, plan)
    return replace(with_release(plan, version), versions={plan.cluster.system: release})


def with_release(plan: Plan, release: str) -> Plan:
    """Return the plan for another release."""
    return replace(plan, cluster=replace(plan.cluster, version=release), versions={})


def releases_to_try(plan: Plan, good: str, named: Sequence[str] = ()) -> list[str]:
    """Return the versions from the `good` release to that of a `plan_to_bisect`, which may be the user's own build.

    Those in between are the `named` ones, or else the registry's. Raises PlanError and SetupError.
    """
    failed = driver_of(plan).version(plan)
    good = _as_in_plans(good, failed)
    first = version_numbers(good)
    last = version_numbers(failed)
    if first > last or good == plan.cluster.version:
        raise PlanError(f"--good {good} is not older than {failed}, on which the run failed")
    known = [_as_in_plans(release, failed) for release in named] or _published(plan.cluster.system, good, failed)
    between = {release for release in known if first < version_numbers(release) <= last} - {plan.cluster.version}
    return [good, *sorted(between, key=version_numbers), plan.cluster.version]


def _published(system: str, good: str, failed: str) -> list[str]:
    try:
        releases = published_releases(system, failed)
    except SetupError as error:
        raise SetupError(f"{error}\n--releases names them by hand") from None
    if good not in releases:
        older = [release for release in releases if version_numbers(release) < version_numbers(good)]
        nearest = joined([*older[-2:], *releases[len(older) : len(older) + 2]]) or "none"
        raise PlanError(f"--good {good} is not among the registry's releases; the nearest are {nearest}")
    return releases


def _as_in_plans(text: str, like: str) -> str:
    """Return a release that the user has typed, with the name of the server if `like` has one, as redis-7.2.11 has."""
    name, dash, _ = like.partition("-")
    prefix = name + dash if name.isalpha() else ""
    release = plain_version(text.strip().removeprefix(prefix))
    if not VERSION.fullmatch(release):
        raise PlanError(f"{text!r} is not a release: write its numbers with dots between them")
    return prefix + release
