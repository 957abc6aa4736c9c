"""Generates the manual's tables of the workloads: what each does, on which brokers, and the classes for writing one."""

from collections import ChainMap
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from lab.load.workloads import api
from lab.plan.plan import GRPC, POP, ROCKETMQ, ClusterTable, Load, Plan
from lab.plan.system_names import OWN_NODES, SHIPPED_SYSTEMS
from lab.plan.workload_catalogue import CALLS, WORKLOADS, Workload
from lab.systems.registry import driver_of
from tools.reference.system_files import class_tables
from tools.reference.table import Table, code, codes

_PLAN_BY_SYSTEM: Final[Mapping[str, Plan]] = {
    "RocketMQ, classic protocol": Plan(cluster=ClusterTable(system=ROCKETMQ)),
    "RocketMQ, gRPC": Plan(cluster=ClusterTable(system=ROCKETMQ), load=Load(client=GRPC)),
    "built-in broker, POP": Plan(cluster=ClusterTable(system=OWN_NODES), load=Load(consume=POP)),
    **{system: Plan(cluster=ClusterTable(system=system, mode="")) for system in SHIPPED_SYSTEMS},
}


def tables() -> Iterator[Table]:
    """Yield the manual's tables about workloads: what each does, which systems support it, and the API to write one."""
    specific_by_system = _system_specific_workloads()
    yield _description_table(ChainMap(*specific_by_system))
    yield _support_table(specific_by_system)
    yield from class_tables(
        protocols={"Workload": api.Workload, "Process": api.Process, "Client": api.Client},
        values=(api.Operation, api.Pause, api.Outcome),
        exceptions=(api.Rejected, api.NotApplied),
    )


def _system_specific_workloads() -> list[dict[str, str]]:
    """Return for each system the workloads that its adapter defines, as descriptions by name."""
    return [dict(driver_of(plan).own_workloads(plan)) for plan in _PLAN_BY_SYSTEM.values()]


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
    rows = [*map(_built_in_row, WORKLOADS.values()), *_system_specific_rows(own_by_system), _user_file_row()]
    return Table("Workloads by system", ("workload", *_PLAN_BY_SYSTEM), rows)


def _system_specific_rows(workloads_by_system: Sequence[Mapping[str, str]]) -> Iterator[list[str]]:
    """Yield a row for each workload that some system defines: its name, and for each system whether it has it."""
    names = {name for workloads in workloads_by_system for name in workloads}
    for name in sorted(names):
        cells = ["yes" if name in workloads else "no" for workloads in workloads_by_system]
        yield [code(name), *cells]


def _user_file_row() -> list[str]:
    """Return the row that says for each system whether it runs a user's own workload file (`CALLS`)."""
    cells = ["yes" if driver_of(plan).takes_own_workloads else "no" for plan in _PLAN_BY_SYSTEM.values()]
    return [code(CALLS.name), *cells]


def _built_in_row(workload: Workload) -> list[str]:
    """Return a workload's name, and for each column whether it runs there with the default settings."""
    cells = [code(workload.name)]
    for plan in _PLAN_BY_SYSTEM.values():
        unmet = driver_of(plan).unmet_needs(plan)
        cells.append("yes" if unmet.keys().isdisjoint(workload.needs) else "no")
    return cells
