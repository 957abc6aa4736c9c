"""Slows down the polls of consumers that ask many queues one by one, since nearly all their answers are empty."""

from typing import Final

from lab.plans.duration import Duration
from lab.plans.plan import Plan
from lab.systems.registry import product_of

FEW_QUEUES: Final = 4
IDLE_POLLS_PER_S: Final = 100
"""Of one consumer without a backlog."""
FULL_ANSWER: Final = 32
"""So many messages in one round may all come from one queue with a backlog."""


def with_paced_polls(plan: Plan) -> Plan:
    """Return the plan with a `poll_pause` and a `poll_batch` that fit its queues, unless it has a pause."""
    polls = product_of(plan).polls_per_round(plan)
    if polls <= FEW_QUEUES or plan.sets("load.poll_pause"):
        return plan
    pause = Duration.seconds(min(polls / IDLE_POLLS_PER_S, 0.5))  # a longer one would show as the consumers' downtime
    return plan.with_absent("load", poll_pause=pause, poll_batch=min(polls, FULL_ANSWER))
