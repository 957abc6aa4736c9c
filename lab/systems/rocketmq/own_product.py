"""brokerlab's own nodes as a product."""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

from lab.plans.mistakes import SYSTEM, Mistake
from lab.plans.plan import Plan, names_folder
from lab.settings.declared import Declarations
from lab.systems.product import Review
from lab.systems.rocketmq.own_releases import code_folder
from lab.systems.rocketmq.own_settings import DECLARED
from lab.systems.rocketmq.product import RocketMQProduct


class OwnNodes(RocketMQProduct):
    """They are part of the lab, so they need no download, and their own loader checks their settings."""

    can_be_simulated = True
    elects_quickly = True

    def title(self, plan: Plan) -> str:
        return "brokerlab's own nodes"

    def version(self, plan: Plan) -> str:
        from lab.version import VERSION  # under this system's name, a plan has the version of the interpreter

        return plan.cluster.version or VERSION

    def declared_settings(self) -> Declarations:
        return DECLARED

    def mistakes(self, plan: Plan) -> Iterator[Mistake]:
        version, place = plan.cluster.version, ("cluster", "version")
        if code_folder(version) is None and names_folder(version) and not Path(version, "lib").is_dir():
            yield Mistake(f"cluster.version = {version!r}: that folder has no package nodes of brokerlab", place)
        elif code_folder(version) is None:
            yield Mistake(f"cluster.version = {version!r} is of system rocketmq: --system rocketmq", place, (SYSTEM,))
        elif version and plan.simulated:
            yield Mistake(f"cluster.version = {version!r}: a simulated run has no other code than the lab's", place)
        yield from super().mistakes(plan)

    def settings_review(self, plan: Plan) -> Review:
        from lab.systems.rocketmq.plan_checks.properties import setting_mistakes

        return Review(*setting_mistakes(plan))

    def default_proxies(self) -> int:
        from nodes import proxy

        return int(proxy.is_installed())

    def proxy_advice(self) -> str:
        from nodes import proxy

        return super().proxy_advice() if proxy.is_installed() else proxy.INSTALL_ADVICE


PRODUCT: Final = OwnNodes()
