"""Validates a test plan's workload, such as a register or a lock, against the Python file that defines it.

It also chooses a default workload for a system that cannot send messages.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from lab.plan.mistakes import Mistake
from lab.plan.plan import Plan
from lab.plan.synonyms import nearest
from lab.plan.workload_catalogue import DEFAULT_CLIENTS, WORKLOADS
from lab.plan.workload_needs import WORKLOAD
from lab.systems.system_files.system_file import SystemFile


def with_default_workload(plan: Plan, file: SystemFile) -> Plan:
    """Return the plan with a default workload for a system that cannot send messages, such as a key-value store.

    This applies if the system's driver (``file``) defines exactly one workload, and the plan asks for plain messages.
    """
    can_send_messages = file.has("client")
    if can_send_messages or not plan.load.declared.is_plain or len(file.workloads) != 1:
        return plan
    (name,) = file.workloads
    plan = replace(plan, load=replace(plan.load, workload=name))
    return plan.with_absent("load", clients=DEFAULT_CLIENTS)  # more clients are slow to check


def workload_mistakes(plan: Plan, file: SystemFile) -> Iterator[Mistake]:
    """Yield a mistake if the system lacks the plan's workload, or the plan has too few clients for it. Raises PlanError
    for a mistake in the workload itself."""
    name = plan.load.workload
    if plan.load.sends_messages:
        yield from _built_in_workload_mistakes(name, file)
        return
    workload = file.workload(plan)
    if workload is None:
        known = [*file.workloads, *(WORKLOADS if file.has("client") else ["FILE.py"])]
        yield Mistake(f"load.workload: {file.name} has no workload {name!r}{nearest(name, known)}", WORKLOAD)
        return
    needed = plan.cluster.replicas * (2 if workload.reads else 1)
    if plan.load.clients < needed:
        each = "a client that writes and one that only reads" if workload.reads else "a client"
        text = f"load.clients = {plan.load.clients}: each node needs {each}, so write {needed} or more"
        yield Mistake(text, ("load", "clients"))


def _built_in_workload_mistakes(name: str, file: SystemFile) -> Iterator[Mistake]:
    """Yield a mistake if a system file reuses the name of this built-in workload, or has no client for its messages."""
    if name in file.workloads:
        place = file.attribute_place("workloads")
        yield Mistake(f"{place}: {name!r} is the name of a built-in workload; choose another one", WORKLOAD)
    elif not file.has("client"):
        choices = " or ".join([*file.workloads, "FILE.py"])
        lack = f"{file.name}: class System lacks the method client(self, nodes)"
        yield Mistake(f"{lack}, which workload {name} needs; or use --workload {choices}", WORKLOAD)
