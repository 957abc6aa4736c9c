"""Computes from a test plan the properties in each RocketMQ node's file, and the values in force with the defaults.

Pure.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from lab.plan.plan import ROCKETMQ, Plan, names_folder
from lab.plan.settings.assignments import Origins, assignments_in
from lab.plan.settings.declared import Declarations, Scope
from lab.plan.settings.resolved import Context, Resolved
from lab.plan.topology import NAMESRV, PROXY
from lab.systems.interface.plan_settings import context_of, setting_tables
from lab.systems.rocketmq.built_in import own_settings
from lab.systems.rocketmq.settings import DECLARED

MASTER: Final = "master"
SLAVE: Final = "slave"


def roles_of(sizes: Sequence[int], name_servers: int, proxies: int = 0) -> dict[str, int]:
    """Return the number of nodes for each table of a plan, given the size of each group. Controllers run in the name
    servers. Where groups choose their masters, a plan has no [master] and [slave], so both roles are alike."""
    return {MASTER: len(sizes), SLAVE: sum(sizes) - len(sizes), NAMESRV: name_servers, PROXY: proxies}


def declared_for(plan: Plan) -> Declarations:
    """Return the settings of Apache's releases or of our own nodes, whichever a plan has."""
    return DECLARED if plan.cluster.system == ROCKETMQ else own_settings.DECLARED


def resolved(plan: Plan, origins: Origins | None = None) -> Resolved:
    """Return the settings of a plan for Apache's release or for our own nodes."""
    cluster = plan.cluster
    version = plan.versions.get(ROCKETMQ, cluster.version)
    if version and names_folder(version):  # the digits in a path are no version
        version = ""
    context = context_of(plan, version, roles_of(cluster.nodes, cluster.namesrvs, cluster.proxies))
    # Its roles have their own tables, such as [master]. So role.master.KEY is an unknown key, and is refused.
    return Resolved(declared_for(plan), assignments_in(setting_tables(plan), origins, roles=()), context)


def settings_of(plan: Plan, *, master: bool) -> dict[str, str]:
    """Return what the file of a master or slave gets from the plan and from the lab's deviations."""
    return resolved(plan).table(Scope.SERVER, MASTER if master else SLAVE)


def name_server_settings(plan: Plan) -> dict[str, str]:
    """Return what the file of a name server gets from the plan. The table [broker] is not for name servers."""
    return {one.key: one.text for one in resolved(plan).assignments if one.role == NAMESRV}


def values_of(plan: Plan) -> dict[str, str]:
    """Return the values in force on a plan's masters, defaults included, and the declared ones of its name servers."""
    return _in_force(resolved(plan))


def with_defaults(settings: Mapping[str, str], release: tuple[int, ...] = ()) -> dict[str, str]:
    """Return the values in force on a broker of Apache's that has these settings, and that the lab does not configure.
    Without a release, the defaults are those of 5.x."""
    context = Context(version=release, configures_servers=False)
    return _in_force(Resolved(DECLARED, assignments_in({"broker": settings}), context))


def seconds_of(values: Mapping[str, str], key: str) -> float:
    """Return a declared time in seconds. For a value that is no number, RocketMQ takes the default."""
    text = values.get(key, "").removeprefix("+")
    return int(text if text.isdecimal() else with_defaults({})[key]) / 1000


def _in_force(settings: Resolved) -> dict[str, str]:
    values = settings.table(Scope.SERVER)
    for setting in settings.declared:
        is_of_servers = settings.declared.scope_of(setting.name) is Scope.SERVER
        if is_of_servers and (value := settings.in_force(setting.name)) is not None:
            values[setting.name] = value.text
    return values
