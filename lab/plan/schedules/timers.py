"""Decides which runs of `lab search` shorten the timeouts for silent followers and consumers. Pure.

It also computes how long a fault must last for these timeouts to expire.
"""

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from checkers.declarations.claims import Claims
from lab.plan.plan import Plan
from lab.plan.schedules.tolerated_faults import Envelope, Reach, family_of

LONGEST_TIMER_S: Final = 120
"""No fault waits for a longer timer."""
REACTION_S: Final = 3.0
"""After a timer has fired, the clients get this time to see its effect."""


def follower_timeout_s(claims: Claims) -> float:
    """Return how long a follower must be silent until clients see its leader go on without it; 0 if the system names
    no such timer, or if it is too long."""
    is_in_reach = bool(claims.to_drop_followers_sooner) and 0 < claims.lag_s <= LONGEST_TIMER_S
    return claims.lag_s + REACTION_S if is_in_reach else 0.0


def consumer_timeout_s(claims: Claims) -> float:
    """Return how long a consumer must be silent until another one works on its partitions; 0 if the load's consumers
    own none, or if their session is too long."""
    session_s = claims.redelivery_s or 0.0
    return session_s + REACTION_S if claims.assigns_partitions and 0 < session_s <= LONGEST_TIMER_S else 0.0


def topics_copied_s(claims: Claims) -> float:
    """Return how long after its return an emptied node must not take over by itself, since it may lack the topics. That
    is two periods of their copying, of which one is for the node's start; 0 if they come with the log."""
    return 2 * claims.topic_copy_s if claims.fails_over else 0.0


def with_short_timers(plan: Plan, settings: Mapping[str, str], envelope: Envelope) -> Plan:
    """Return the plan with these settings, by which leaders drop silent followers within seconds.

    A plan whose faults may destroy a copy stays as it is. On a busy machine, a short timer could make that copy the
    only one in sync, and the search would have caused the loss.
    """
    if any(envelope.reach.get(family_of(fault)) is Reach.ONE for fault in plan.nemesis.faults):
        return plan
    return replace(plan, broker={**plan.broker, **settings})
