"""What the lab knows of a system before a cluster exists. `lab.systems.registry` finds the product of a plan."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from lab.generator.envelope import Promised
    from lab.infrastructure import Hosts
    from lab.plans.plan import Plan
    from lab.plans.topology import Topology
    from lab.recording.rundir import RunDir
    from lab.systems.contract import System


class Product(Protocol):
    """One system that plans can name. An instance has no state, and imports what a method needs when it is called.

    Products inherit from this class, so a new member with a default needs no change in those that lack the feature.
    """

    def claims(self, plan: Plan) -> Promised:
        """Return what the system promises with the settings of a checked plan."""

    def system(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> System:
        """Return the system of a checked plan, whose nodes are not started yet."""
