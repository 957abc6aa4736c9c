"""Estimates how much a cluster's timers make downtime vary, and staggers the fault in repeated runs to cover that."""

import math
from collections.abc import Sequence
from typing import Final

from lab.apps.fault_steps.faults import Step, duration
from lab.apps.fault_steps.target import Target
from lab.plan.duration import Duration
from lab.plan.plan import MIN_TIME_LIMIT

MOST_SAMPLES: Final = 5
SHORTEST_PERIOD_S: Final = 5
LONGEST_PERIOD_S: Final = 30
"""The samples of a downtime are spread over the longest timer of the cluster, within these bounds."""


def timer_spread_s(target: Target) -> float:
    """Return by how many seconds the producers' downtime may differ between two runs with equal settings: the cluster's
    election or recovery time, plus the clients' interval for refreshing routes.

    A fault may hit just before a timer runs out, or just after it has begun again.
    """
    return max(target.claims.election_s, target.claims.recovery_s) + _route_poll_s(target)


def phase_delay_s(target: Target, sample: int) -> float:
    """Return by how many seconds to delay the fault of a repeated run, so that the runs meet the cluster's timers in
    different phases.

    The first sample has the number 0, and does not wait. The delays divide the longest timer evenly. The added second
    divides a heartbeat of one second, too.
    """
    longest_timer_s = math.ceil(max(target.claims.election_s, _route_poll_s(target)))
    period_s = min(max(longest_timer_s, SHORTEST_PERIOD_S), LONGEST_PERIOD_S)
    return (period_s + 1) * (sample % MOST_SAMPLES) / MOST_SAMPLES


def delayed_steps(steps: Sequence[Step], delay_s: float) -> list[Step]:
    """Return the faults of an event with the first one delayed by `delay_s`. The others count from it."""
    first, *further = steps
    return [first | {"at": f"{1000 * delay_s:.0f}ms"}, *further] if delay_s else [*steps]


def time_limit_for(steps: Sequence[Step]) -> str:
    """Return the `time_limit` for a plan with these faults, as text.

    It is `MIN_TIME_LIMIT`, unless the first fault is delayed or a later one has a long delay. Then the delays and the
    fixed durations are added, since each fault must begin within the limit.
    """
    delays = [step.get("at", "0s") for step in steps]
    are_due_in_time = all(Duration.parse(delay) < MIN_TIME_LIMIT for delay in delays)
    if not steps or (are_due_in_time and not Duration.parse(delays[0]).ns):
        return str(MIN_TIME_LIMIT)
    fixed_lengths = [step["for"] for step in steps[:-1] if "for" in step and "until" not in step]
    return duration(MIN_TIME_LIMIT.s + sum(Duration.parse(time).s for time in (*delays, *fixed_lengths)))


def _route_poll_s(target: Target) -> float:
    """Return the interval at which clients ask for routes; 0 in a system without name servers."""
    return target.route_poll_s if target.claims.abilities.has_name_servers else 0.0
