"""brokerlab's own nodes as a product."""

from collections.abc import Iterator
from typing import Final

from lab.plans.mistakes import SYSTEM, Mistake
from lab.plans.plan import Plan
from lab.systems.product import Review
from lab.systems.rocketmq.product import RocketMQProduct


class OwnNodes(RocketMQProduct):
    """They are part of the lab, so they need no download, and their own loader checks their settings."""

    can_be_simulated = True
    elects_quickly = True

    def title(self, plan: Plan) -> str:
        return "brokerlab's own nodes"

    def version(self, plan: Plan) -> str:
        from lab.version import VERSION  # under this system's name, a plan has the version of the interpreter

        return VERSION

    def mistakes(self, plan: Plan) -> Iterator[Mistake]:
        if plan.cluster.version:
            mistake = f"cluster.version = {plan.cluster.version!r} is of system rocketmq: --system rocketmq"
            yield Mistake(mistake, ("cluster", "version"), (SYSTEM,))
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
