"""Builds the test plan that reproduces a known broker bug, from the `lab run` arguments that are listed for the bug."""

import contextlib
import functools
import hashlib
import shlex
from dataclasses import dataclass, fields, replace
from typing import Any

import msgspec

from lab.batch.admission import Demand
from lab.batch.plan_demand import plan_demand
from lab.cli.batches.defect_runs.builds import Build
from lab.cli.options.plan_with_options import tables_to_run
from lab.cli.run_commands import run
from lab.errors import PlanError, SetupError
from lab.plan.mistakes import ParsedToml
from lab.plan.plan import Plan
from lab.plan.planfile import write_plan
from lab.stages.checking.checked_plan import check_plan, check_tables, plan_of_tables
from lab.stages.checking.cpu_savings import cpu_savings
from lab.stages.checking.options import RunOptions
from lab.systems.fetching import fetch_missing
from lab.systems.interface.changes import changes_of
from lab.systems.interface.known_losses import KnownLoss
from lab.systems.registry import driver_of


@dataclass(frozen=True, slots=True)
class Replacement:
    """A version that takes the place of the defective release in a plan."""

    version: str
    defective_releases: tuple[str, ...]


@dataclass(frozen=True)
class PreparedRun:
    """What `lab run` does with some arguments, without the features of the servers that its load does not use."""

    arguments: str
    fingerprint: str  # equal for equal plans and releases, whatever arguments have led to them
    has_timer_slack: bool = False  # the servers' timers may fire late, which saves CPU time
    replacement: Replacement | None = None

    def fetch(self) -> None:
        """Download what the run needs, if downloads are allowed. `plan` reports a failure."""
        with contextlib.suppress(PlanError, SetupError):
            fetch_missing(plan_of_tables(*_tables_of(self.arguments, self.replacement)))

    @functools.cached_property
    def plan(self) -> Plan:
        """The checked plan, whose seed is not drawn yet. Raises PlanError, also if a server is missing."""
        try:
            tables, source = _tables_of(self.arguments, self.replacement)
            fetch_missing(plan_of_tables(tables, source))
            checked = check_tables(tables, source)
        except SetupError as error:
            raise PlanError(str(error)) from None
        is_upgraded = any(change.version for _, change in changes_of(checked.plan))
        savings = cpu_savings(checked.plan, checked.settings, is_upgraded=is_upgraded)
        savings = replace(savings, load_keys={}, cluster_keys=savings.cluster_keys if self.has_timer_slack else {})
        return plan_of_tables(savings.apply(tables), source)

    @functools.cached_property
    def demand(self) -> Demand:
        """What the run is expected to need of the machine."""
        try:
            return plan_demand(check_plan(self.plan))
        except PlanError, SetupError:
            return Demand()


def run_on_build(defect: KnownLoss, build: Build) -> PreparedRun:
    """Return the run of a defect's plan on a build. It has no timer slack, which could hide a race."""
    replacement = Replacement(build.version, defect.seen_in) if build.version else None
    return prepared_run(defect.run, saves_cpu=False, replacement=replacement)


@functools.cache
def prepared_run(arguments: str, *, saves_cpu: bool, replacement: Replacement | None = None) -> PreparedRun:
    """Return the run that these arguments of `lab run` describe, without starting or downloading anything.

    With `saves_cpu` the servers' timers may fire late (timer slack), if the system defines such a slack and the plan
    sets none.
    """
    try:
        plan = plan_of_tables(*_tables_of(arguments, replacement))
    except PlanError:  # `PreparedRun.plan` raises it again, so that the other defects still get their runs
        return PreparedRun(arguments, _digest(arguments), replacement=replacement)
    driver = driver_of(plan)
    has_timer_slack = saves_cpu and driver.timer_slack is not None and plan.cluster.timer_slack is None
    without_description = write_plan(msgspec.structs.replace(plan, text=""))
    fingerprint = _digest(f"{has_timer_slack} {driver.version(plan)} {without_description}")
    return PreparedRun(arguments, fingerprint, has_timer_slack, replacement)


def _tables_of(arguments: str, replacement: Replacement | None) -> tuple[dict[str, Any], ParsedToml]:
    """Parse the arguments of `lab run`, and return the TOML tables of the resulting plan and where they come from.

    If the plan upgrades its cluster to the defective release, the replacement becomes the target of that upgrade.
    Otherwise the cluster starts with it.
    """
    given = run.make_context("run", shlex.split(arguments)).params
    options = RunOptions(**{field.name: given[field.name] for field in fields(RunOptions) if field.name in given})
    tables, source = tables_to_run(given["plan"], options)
    if replacement is None:
        return tables, source
    faults = list(tables.get("fault", ()))
    for index, fault in enumerate(faults):
        for release in replacement.defective_releases:
            if f"version={release}" in fault["kind"].split(","):
                kind = fault["kind"].replace(f"version={release}", f"version={replacement.version}")
                faults[index] = {**fault, "kind": kind}
                return {**tables, "fault": faults}, source
    return tables_to_run(given["plan"], replace(options, version=replacement.version))


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]
