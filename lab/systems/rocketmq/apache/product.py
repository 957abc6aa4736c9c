"""The releases of Apache RocketMQ as a product."""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from lab.errors import PlanError, SetupError
from lab.plans.mistakes import Mistake
from lab.plans.plan import ROCKETMQ, Plan
from lab.systems.product import Review
from lab.systems.rocketmq.apache.release import release_of
from lab.systems.rocketmq.product import RocketMQProduct


class ApacheRocketMQ(RocketMQProduct):
    """A downloaded or unpacked release, whose classes tell which settings it has."""

    def mistakes(self, plan: Plan) -> Iterator[Mistake]:
        return super().mistakes(self._with_release(plan))

    def installed_review(self, plan: Plan) -> Review:
        from lab.systems.rocketmq.plan_checks.properties import setting_mistakes

        return Review(*setting_mistakes(self._with_release(plan)))

    def _release_versions(self, plan: Plan) -> dict[str, str]:
        return {ROCKETMQ: release_of(plan).version}

    def _with_release(self, plan: Plan) -> Plan:
        """Return the plan with the version of its release, if that is installed: the defaults of some settings depend
        on it."""
        try:
            return replace(plan, versions=plan.versions | self._release_versions(plan))
        except (PlanError, SetupError):  # the run will not start without it, and `with_versions` reports why
            return plan


PRODUCT: Final = ApacheRocketMQ()
