"""The product of every compose file."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from lab.systems.files.product import FileProduct

if TYPE_CHECKING:
    from lab.infrastructure import Hosts
    from lab.plans.plan import Plan
    from lab.plans.topology import Topology
    from lab.recording.rundir import RunDir
    from lab.systems.contract import System


class ComposeProduct(FileProduct):
    """A user's compose file, whose survey gives it the form of a system file."""

    def system(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> System:
        from lab.systems.compose.system import SystemOfServices

        return SystemOfServices(plan, topology, folder, hosts)


PRODUCT: Final = ComposeProduct()
