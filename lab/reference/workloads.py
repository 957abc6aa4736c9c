"""The tables of the workloads: what each does, on which systems it runs, and the classes for writing one."""

from collections import ChainMap
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from lab.plans.plan import GRPC, POP, ROCKETMQ, ClusterTable, Load, Plan
from lab.plans.system_names import OWN_NODES, SHIPPED_SYSTEMS
from lab.reference.system_files import class_tables
from lab.reference.table import Table, code, codes
from lab.systems.registry import tested_product
from lab.workload_catalogue.calls import CALLS
from lab.workload_catalogue.declaration import Workload
from lab.workload_catalogue.lookup import WORKLOADS
from lab.workloads import api

_PLAN_OF_COLUMN: Final[Mapping[str, Plan]] = {
    "RocketMQ, classic protocol": Plan(cluster=ClusterTable(system=ROCKETMQ)),
    "RocketMQ, gRPC": Plan(cluster=ClusterTable(system=ROCKETMQ), load=Load(client=GRPC)),
    "own nodes, POP": Plan(cluster=ClusterTable(system=OWN_NODES), load=Load(consume=POP)),
    **{system: Plan(cluster=ClusterTable(system=system, mode="")) for system in SHIPPED_SYSTEMS},
}


def tables() -> Iterator[Table]:
    """Yield the table of the declarations, that of the workloads by system, and those of `brokerlab.workload`."""
    own_by_system = [dict(tested_product(plan).own_workloads(plan)) for plan in _PLAN_OF_COLUMN.values()]
    yield _description_table(ChainMap(*own_by_system))
    yield _support_table(own_by_system)
    protocols = {"Workload": api.Workload, "Process": api.Process, "Client": api.Client}
    yield from class_tables(protocols, (api.Operation, api.Pause, api.Outcome), (api.Rejected, api.NotApplied))


def _description_table(own_workloads: Mapping[str, str]) -> Table:
    """Return the table that describes each workload: the built-in ones, the systems' own (given as descriptions by
    name), and a user's workload file."""
    rows = [(code(workload.name), workload.says, codes(workload.checks)) for workload in WORKLOADS.values()]
    for name, description in sorted(own_workloads.items()):
        rows.append((code(name), description, codes(CALLS.checks)))
    rows.append((code(CALLS.name), CALLS.says, codes(CALLS.checks)))
    return Table("What the clients do", ("`load.workload`", "clients", "additional checks"), rows)


def _support_table(own_by_system: Sequence[Mapping[str, str]]) -> Table:
    """Return the table of which workload runs on which system. `own_by_system` has each system's own workloads."""
    rows = [_row(workload) for workload in WORKLOADS.values()]
    own_names = {name for own in own_by_system for name in own}
    for name in sorted(own_names):
        cells = ["yes" if name in own else "no" for own in own_by_system]
        rows.append([code(name), *cells])
    takes_files = ["yes" if tested_product(plan).takes_own_workloads else "no" for plan in _PLAN_OF_COLUMN.values()]
    rows.append([code(CALLS.name), *takes_files])
    return Table("Workloads by system", ("workload", *_PLAN_OF_COLUMN), rows)


def _row(workload: Workload) -> list[str]:
    """Return a workload's name, and for each column whether it runs there with the default settings."""
    cells = [code(workload.name)]
    for plan in _PLAN_OF_COLUMN.values():
        unmet = tested_product(plan).unmet_needs(plan)
        cells.append("yes" if unmet.keys().isdisjoint(workload.needs) else "no")
    return cells
