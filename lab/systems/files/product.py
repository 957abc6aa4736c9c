"""The product of every system that a system file describes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from lab.plans.plan import DIGEST_KEY
from lab.systems.product import Product, Review

if TYPE_CHECKING:
    from collections.abc import Iterator

    from lab.generator.envelope import Promised
    from lab.infrastructure import Hosts
    from lab.plans.mistakes import Mistake, Source
    from lab.plans.plan import Plan
    from lab.plans.topology import Topology
    from lab.recording.rundir import RunDir
    from lab.systems.contract import System


class FileProduct(Product):
    """A user's system file, which is executed to answer."""

    def with_roles(self, plan: Plan, source: Source) -> Plan:
        from lab.systems.files.plan_checks import with_declared_roles

        return with_declared_roles(plan, source)

    def knows_nodes(self, plan: Plan) -> bool:
        return DIGEST_KEY in plan.versions  # only the file knows the names of its roles

    def mistakes(self, plan: Plan) -> Iterator[Mistake]:
        from lab.systems.files.plan_checks import rocketmq_only_keys

        return rocketmq_only_keys(plan)

    def installed_review(self, plan: Plan) -> Review:
        from lab.systems.files.plan_checks import system_file_mistakes

        return Review([*system_file_mistakes(plan)])

    def with_versions(self, plan: Plan) -> Plan:
        from lab.systems.files.system_file import digest_of, path_of, source_of

        return replace(plan, versions={DIGEST_KEY: digest_of(source_of(path_of(plan)))})

    def with_possible_load(self, plan: Plan) -> Plan:
        from lab.systems.files.plan_checks import with_possible_readers

        return with_possible_readers(plan)

    def claims(self, plan: Plan) -> Promised:
        from lab.systems.files.description import promised

        return promised(plan)

    def system(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> System:
        from lab.systems.files.adapter import SystemOfFile

        return SystemOfFile(plan, topology, folder, hosts)


PRODUCT: Final = FileProduct()
