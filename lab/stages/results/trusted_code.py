"""Loads a user's own checkers and model, but only from files that the user has just named.

A run's folder only names such code, since the folder may come from others.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from lab.plan.plan import Plan
from lab.plan.user_files import check_files
from lab.systems import driver_of
lazy from lab.stages.extensions.checks import checks_in
lazy from lab.stages.extensions.loading import files_of, loaded_files

if TYPE_CHECKING:
    from checkers.export.user_checks import UserCheck


@dataclass(frozen=True, slots=True)
class TrustedCode:
    """The user's `checks` by the names of their files, and the user's `model` of the workload. A run that needs more
    than these is unknown at best."""

    checks: Mapping[str, UserCheck] = field(default_factory=dict)
    model: Any = None


NO_CODE: Final = TrustedCode()


def code_of_plan(plan: Plan) -> TrustedCode:
    """Execute a plan's files, and return their checks and model. Call it only for a plan that the user has just run.
    Raises PlanError."""
    workload = None if plan.load.sends_messages else driver_of(plan).workload(plan)
    model = None if workload is None else workload.own_model
    if not check_files(plan):
        return TrustedCode(model=model)
    files = files_of(plan)
    return TrustedCode(checks_in(files[name] for name in check_files(plan)), model)


def code_in_files(paths: Sequence[str], model: Any) -> TrustedCode:
    """Execute the files that --checker names, and return their checks with `model`. Raises PlanError."""
    return TrustedCode(checks_in(loaded_files(paths, digests={}).values()), model)
