"""Maps the broker that a test plan names, such as "kafka" or a file's path, to its `Driver`, and imports only that.

`lab.plan.system_names` lists the names.
"""

import contextlib
from collections.abc import Iterable, Sequence
from functools import cache
from importlib import import_module

from lab.plan.system_names import ENTRIES, OWN_NODES, SHIPPED_SYSTEMS, is_compose_file, is_system_file, system_named
lazy from checkers.node_logs.traces import LossTrace, Recognized
lazy from lab.plan.plan import Plan
lazy from lab.systems.driver import Driver
lazy from lab.systems.interface.known_losses import KnownLoss


def driver_of(plan: Plan) -> Driver:
    """Return the driver of the system that a plan tests."""
    return driver_named(plan.cluster.system)


@cache
def driver_named(system: str) -> Driver:
    """Return the driver for a value of ``cluster.system``: a name, or the path of a system file or a compose file.

    An unknown name gets the default driver, so that the other mistakes of its plan are found together with that one.
    No cluster starts from such a plan.
    """
    if is_compose_file(system):
        module = "compose.driver"
    elif is_system_file(system):
        module = "system_files.driver"
    else:
        module = ENTRIES.get(system_named(system), ENTRIES[OWN_NODES]).module
    driver: Driver = import_module(f"lab.systems.{module}").DRIVER
    return driver


def import_shipped_system(system: str) -> None:
    """Import the system file of a shipped system with its client library, for runs that are forked later. Any other
    value of ``cluster.system`` loads nothing."""
    if system in SHIPPED_SYSTEMS:
        with contextlib.suppress(ImportError):  # a run says how to install the library
            import_module(f"lab.systems.{system}.system")


def known_losses_of(name: str) -> Sequence[KnownLoss]:
    """Return the known losses of the listed system with this name; none for any other text, so that a name from a
    history never loads a file."""
    return driver_named(name).known_losses() if _is_vendors(name) else ()


def delays_after_election(name: str, trace: LossTrace) -> Iterable[Recognized]:
    """Return what the listed system with this name recognizes in a `DELAYED` trace; nothing for any other text."""
    return driver_named(name).delays_after_election(trace) if _is_vendors(name) else ()


def _is_vendors(name: str) -> bool:
    return name in ENTRIES and name != OWN_NODES  # our nodes have no known defects, and loading a driver takes time
