"""The part of RocketMQ's plug-in for `lab audit` and `lab assess` that Apache's and the built-in broker share."""

from typing import Any, Final

from msgspec.structs import replace

from checkers.declarations.claims import Claims
from lab.advice.advisors import Advisor
from lab.advice.brokers.rocketmq.loss_bounds import outlook_of
from lab.plan.plan import LIBRARY, Plan
from lab.plan.settings.resolved import Resolved
from lab.systems.registry import driver_of
from lab.systems.rocketmq.producer_settings import usual_producers

POP_BUSY_SHARE: Final = 0.9
"""Each of two consumers works for this share of the time, so that it nearly always holds a message."""


class RocketMQAdvisor(Advisor):
    """For servers that speak RocketMQ's protocol and take its properties."""

    usual_routing = LIBRARY
    """How the client that comes with these servers routes its sends."""

    def usual_load(self, plan: Plan) -> dict[str, Any]:
        return usual_producers(plan, self.usual_routing)

    def takeover_load(self, plan: Plan) -> dict[str, Any]:
        """The lab's pull consumers have fixed queues. Push consumers commit only every few seconds, so a freeze need
        not find them at work."""
        if plan.load.pops:
            return {"handling": f"{1000 * POP_BUSY_SHARE * 2 / plan.load.rate:.3f}ms"}
        return {"consume": "push", "handling": "0ms"}

    def _claims_of_equal_nodes(self, plan: Plan, values: Resolved) -> Claims:
        claims = driver_of(plan).claims_without_server(plan, values)
        return replace(claims, outlook=outlook_of(plan, values, claims))


ADVISOR: Final = RocketMQAdvisor()
