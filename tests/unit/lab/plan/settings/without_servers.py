"""The nodes, configuration files and promises of a plan for a system file, without any server."""

from dataclasses import asdict

from lab.plan.topology import topology_of
from lab.stages.checking.checked_plan import NOWHERE, plan_of_tables
from lab.systems.registry import driver_of
from lab.systems.system_files.programs import node_of
from lab.systems.system_files.system_file import system_file_of


def plan_of(tables):
    plan = plan_of_tables(tables, NOWHERE)
    return driver_of(plan).with_roles(plan, NOWHERE)


def configured_node(plan, folder, name="broker-a-0"):
    """Return a node whose configuration the system file has written into a new subfolder."""
    file = system_file_of(plan)
    names = list(topology_of(plan).nodes)
    (own := folder / f"node-{len(list(folder.iterdir()))}").mkdir()
    node = node_of(file, plan, name, lambda node: f"192.0.2.{names.index(node) + 1}", own)
    file.system.program(node)
    return node


def promised(plan):
    """Return the fields of the plan's promise, with its advice under the names of the settings."""
    file = system_file_of(plan)
    fields = asdict(file.promise(plan))
    for name, table in fields.items():
        if isinstance(table, dict):
            fields[name] = {file.declared.name_of(key): value for key, value in table.items()}
    return fields
