"""Rejects a test plan if this machine lacks a kernel feature, a tool or a privilege that its faults need."""

from lab.errors import MachineError
from lab.hosts.privileges import remedies
from lab.hosts.privileges.userns import require_linux
from lab.plan.plan import Plan
from lab.plan.topology import disk_of, disks_fail, has_effect, needs_slow_links, watches_files
from nemesis.effects import Need
lazy from lab.hosts.privileges import abilities
lazy from lab.hosts.privileges.abilities import OF_NEEDS


def refuse_lacking(plan: Plan) -> None:
    """Raise MachineError, before anything starts, if this machine lacks an ability that some faults of the plan need.

    Only plans with such faults are checked, since the check takes time. Without the basic abilities no cluster starts
    at all, and the error shows that. `CheckedPlan` does not include this check, since a user may have the abilities
    only inside the cluster's own namespace.
    """
    if plan.simulated:
        return
    require_linux()
    disk = disk_of(plan)
    needs = [need for need in (Need.OWN_CLOCK, Need.RESOURCE_LIMITS) if has_effect(plan, need)]
    needs += [Need.FAILING_DISK] if disks_fail(plan) else []
    needs += [Need.WATCHED_FILES] if watches_files(plan) else []
    needs += [Need.SLOW_LINKS] if needs_slow_links(plan) else []
    if disk == "folder" and not needs:
        return
    names = [name for need, name in OF_NEEDS.items() if need in needs]
    names += [] if disk == "folder" else ["private-mounts", f"loop-{disk}"]
    if lacking := abilities.missing(*names):
        message = f"this machine cannot run the plan; it lacks {lacking} (`lab doctor` lists all)"
        if disk == "folder" or remedies.is_root():
            raise MachineError(message)
        reason = "the plan gives each node a disk of its own, as for power cuts, and that needs root"
        raise MachineError(message, reason, remedies.root_alternatives())
