"""Marks the passwords and other secret settings of a test plan, so that the lab's output masks them."""

from msgspec.structs import replace

from checkers.text.passwords import declare_secrets
from lab.plan.plan import Plan
from lab.plan.settings.assignments import assignments_in, role_and_key
from lab.plan.settings.declared import Declarations
from lab.systems.interface.changes import changes_of
from lab.systems.interface.plan_settings import setting_tables


def secret_keys(plan: Plan, declared: Declarations) -> set[str]:
    """Return the settings that the plan or the system declares secret, as the plan and its rolls spell them."""
    keys = [assignment.key for assignment in assignments_in(setting_tables(plan))]
    keys += [role_and_key(key)[1] for _, change in changes_of(plan) for key in change.settings]
    names = {*plan.cluster.masked_settings, *(key for key in keys if declared[key].secret)}
    of_some = (*plan.role, *plan.nodes)  # ROLE.KEY and NODE.KEY
    return names | {key for key in of_some if declared[key.partition(".")[2]].secret}


def with_masked_settings(plan: Plan, declared: Declarations) -> Plan:
    """Return the plan with its `secret_keys` in ``cluster.masked_settings``, and mask them from now on. Whoever shows
    the stored run later learns them from that list."""
    names = secret_keys(plan, declared)
    declare_secrets(names)
    return replace(plan, cluster=replace(plan.cluster, masked_settings=tuple(sorted(names))))
