"""Tests proposed fixes of known broker defects: runs each defect's plan on the release, then on a build with the fix.

The plan runs on the release until the defect shows.
"""

import shlex
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from benches.planted_bugs.builds import fixed_version
from lab.batch.suite import Execution
from lab.cli.batches.defect_runs.agenda import results_of
from lab.cli.batches.defect_runs.defects import selected_defects, systems_of
from lab.cli.batches.defect_runs.results import DefectResult
from lab.errors import PlanError
from lab.show import Show
from lab.systems.fetching import fetching
from lab.systems.interface.known_losses import KnownLoss
from lab.systems.interface.reproductions import Control, ControlKind


def defects_with_fixes(only: Sequence[str]) -> list[KnownLoss]:
    """Return the defects with a fix among those that `only` names by id or system. Raises PlanError without any."""
    if defects := [defect for defect in selected_defects(only) if defect.fix is not None]:
        return defects
    ids = ", ".join(defect.id for defect in defects_with_fixes(()))
    raise PlanError(f"--only {', '.join(only)}: only these defects have a fix: {ids}")


def with_fix_as_control(defect: KnownLoss) -> KnownLoss:
    """Build the release with a defect's fix, and return the defect with that build as its control. Raises
    SetupError."""
    assert defect.fix is not None
    (system,) = systems_of([defect])
    build = fixed_version(system, defect.fix.release, defect.id)
    return replace(defect, control=Control(ControlKind.RELEASE, shlex.join(["--version", build])))


def fix_results(defects: Sequence[KnownLoss], out: Path, show: Show) -> list[DefectResult]:
    """Run these defects as `make track-record` does, with their fixes as the controls. Raises LabError."""
    with fetching(show):
        fixed = [with_fix_as_control(defect) for defect in defects]
        return results_of(fixed, out, Execution(jobs=None), show, is_whole_table=True)
