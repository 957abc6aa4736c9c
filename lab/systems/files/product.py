"""The product of every system that a system file describes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from lab.systems.product import Product

if TYPE_CHECKING:
    from lab.generator.envelope import Promised
    from lab.infrastructure import Hosts
    from lab.plans.plan import Plan
    from lab.plans.topology import Topology
    from lab.recording.rundir import RunDir
    from lab.systems.contract import System


class FileProduct(Product):
    """A user's system file, which is executed to answer."""

    def claims(self, plan: Plan) -> Promised:
        from lab.systems.files.description import promised

        return promised(plan)

    def system(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> System:
        from lab.systems.files.adapter import SystemOfFile

        return SystemOfFile(plan, topology, folder, hosts)


PRODUCT: Final = FileProduct()
