"""Keeps a copy of a user's system file with its run."""

from pathlib import Path
from typing import Final

from msgspec.structs import replace

from lab.cluster.privileges.permissions import READABLE
from lab.plans.plan import Plan
from lab.recording.rundir import RunDir, readable
from lab.systems import product_of

SYSTEM_FOLDER: Final = "system"


def with_copied_system_file(plan: Plan, folder: RunDir) -> Plan:
    """Copy a user's system file into the run's folder, and return the plan that names the copy, so that the run can be
    repeated after the original has changed. Any other plan is returned as it is."""
    if (content := product_of(plan).kept_file(plan)) is None:
        return plan
    copy = Path(SYSTEM_FOLDER, Path(plan.cluster.system).name)
    (folder.path / SYSTEM_FOLDER).mkdir(READABLE, exist_ok=True)
    with open(folder.path / copy, "wb", opener=readable) as out:
        out.write(content)
    return replace(plan, cluster=replace(plan.cluster, system=str(copy)))
