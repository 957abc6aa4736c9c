"""The settings of RocketMQ's producer that decide whether a send turns to another broker group. Pure."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Final

from lab.plans.mistakes import Mistake
from lab.plans.plan import PINNED, Plan
from lab.plans.synonyms import nearest
from lab.settings.declared import Scope
from lab.systems.interface.versions import version_numbers
from lab.systems.rocketmq.setting_values import resolved
from lab.systems.rocketmq.settings import ATTEMPT_TIMEOUT, AVOIDS_FAILED, OF_PRODUCERS, RETRIES_WEAK

DEFAULT_RETRIES: Final = 2  # DefaultMQProducer.retryTimesWhenSendFailed
ATTEMPT_TIMEOUT_SINCE: Final = (5, 3, 3)
"""The oldest Java client that is known to have sendMsgMaxTimeoutPerRequest."""
_NO_LIMIT: Final = "-1"


@dataclass(frozen=True, slots=True)
class ProducerSettings:
    """They apply only to sends whose queue the library chooses."""

    retries_weak_answers: bool
    avoids_failed_groups: bool
    attempt_timeout_ms: int | None


def producer_settings(plan: Plan) -> ProducerSettings:
    """Return the values in force in a checked plan."""
    values = resolved(plan)
    timeout = values.get(ATTEMPT_TIMEOUT, _NO_LIMIT)
    return ProducerSettings(
        retries_weak_answers=values.has(RETRIES_WEAK, "true"),
        avoids_failed_groups=values.has(AVOIDS_FAILED, "true"),
        attempt_timeout_ms=int(timeout) if timeout.isdecimal() else None,
    )


def can_choose_queues(plan: Plan) -> bool:
    """Return whether the plan's workload can leave the choice of the queue to a producer with these settings."""
    return plan.load.declared.is_plain and not plan.load.pops


def can_limit_attempts(plan: Plan) -> bool:
    """Return whether the plan's client library has a timeout for each attempt."""
    return (version_numbers(plan.load.client_version) or ATTEMPT_TIMEOUT_SINCE) >= ATTEMPT_TIMEOUT_SINCE


def usual_producers(plan: Plan, routing: str) -> dict[str, Any]:
    """Return the keys of [load] for producers that keep the defaults of their library."""
    return {"routing": routing, "retries": DEFAULT_RETRIES} if can_choose_queues(plan) else {}


def producer_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield mistakes about load.routing and the settings of [client]."""
    if plan.load.routing != PINNED and not can_choose_queues(plan):
        text = "load.routing is for workload queue with pull or push consumers; leave it out"
        yield Mistake(text, ("load", "routing"), (("load", "workload"),))
    values = resolved(plan)
    for given in values.assignments:
        if values.declared.scope_of(given.key) is Scope.CLIENT and (why := _refusal(plan, given.key, given.text)):
            yield Mistake(f"{given.key}: {why}", given.slot or ())


def _refusal(plan: Plan, key: str, value: str) -> str:
    names = [setting.name for setting in OF_PRODUCERS]
    if key not in names:
        return f"the lab's producers have no such setting{nearest(key, names)}"
    if key != ATTEMPT_TIMEOUT:
        return "" if value in ("true", "false") else "write true or false"
    if value == _NO_LIMIT:
        return ""
    if not (value.isdecimal() and 0 < float(value) < 2**31):
        return f"write a number of milliseconds, or {_NO_LIMIT} for no limit"
    return "" if can_limit_attempts(plan) else f"the Java client {plan.load.client_version} lacks it; take a newer one"
