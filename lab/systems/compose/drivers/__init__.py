"""Lists the compose drivers: each recognizes one broker product in a user's Docker Compose file, and tests it there."""

from lab.plan.system_names import ENTRIES
from lab.systems.compose.drivers.interface import ComposeDriver
from lab.systems.registry import driver_named


def shipped_compose_drivers() -> dict[str, ComposeDriver]:
    """Return the compose driver of each product that has one, in the order in which a port is offered to them. Only
    their `survey` and their `system` need a client library."""
    return {name: driver for name in ENTRIES if (driver := driver_named(name).compose_driver())}
