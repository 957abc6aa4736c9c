"""The product of every compose file."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from lab.plans.plan import DIGEST_KEY
from lab.systems.compose.plan_checks import IMAGE_KEY, service_mistakes, with_services
from lab.systems.files.product import FileProduct

if TYPE_CHECKING:
    from collections.abc import Iterator

    from lab.infrastructure import Hosts
    from lab.plans.mistakes import Mistake, Source
    from lab.plans.plan import Plan
    from lab.plans.topology import Topology
    from lab.recording.rundir import RunDir
    from lab.systems.contract import System
    from lab.systems.product import Survey


class ComposeProduct(FileProduct):
    """A user's compose file, whose survey gives it the form of a system file."""

    def with_roles(self, plan: Plan, source: Source) -> Plan:
        return plan  # the survey finds them

    @property
    def survey(self) -> Survey:
        return with_services

    def knows_nodes(self, plan: Plan) -> bool:
        return bool(plan.cluster.services)

    def mistakes(self, plan: Plan) -> Iterator[Mistake]:
        yield from service_mistakes(plan)
        yield from super().mistakes(plan)

    def with_versions(self, plan: Plan) -> Plan:
        surveyed = {key: text for key, text in plan.versions.items() if key == DIGEST_KEY or key.startswith(IMAGE_KEY)}
        return replace(plan, versions=surveyed)

    def system(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> System:
        from lab.systems.compose.system import SystemOfServices

        return SystemOfServices(plan, topology, folder, hosts)


PRODUCT: Final = ComposeProduct()
