"""Computes the time limits of a run's final read: the plan's, longer for a slow broker, shorter for a failed run."""

import math
from typing import Final

import msgspec

from lab.plan.duration import Duration
from lab.plan.plan import Drain as Bounds
from lab.systems.interface.contract import Declaration

LAST_TRY_TIMEOUT: Final = Duration.seconds(5)
"""How long the lab still tries to use a group that did not become Ready, or to read a topic that no replica has."""
MIN_RECOVERY_WAIT_S: Final = 10.0
"""The least time that a group gets to recover without load, even if its limit has expired under load."""
BRIEF_LIMIT_SHARE: Final = 0.25  # of the usual time for a recovery, which is longer for nodes that start slowly


def drain_bounds(planned: Bounds, system: Declaration) -> Bounds:
    """Return the time limits for a run's final recovery and read (drain), extended if the system recovers slowly."""
    recover_within = max(planned.recover_within, Duration.seconds(math.ceil(system.recover_s)))
    return msgspec.structs.replace(planned, recover_within=recover_within)


def brief_bounds(bounds: Bounds, election_s: float) -> Bounds:
    """Return shortened time limits for the last phase of a run that is already known to be invalid. They still allow
    for one election, since only a final read shows the size of the loss and its cause."""
    limit = _brief_limit(bounds.recover_within, election_s)
    return msgspec.structs.replace(
        bounds,
        recover_within=min(bounds.recover_within, limit),
        # A few seconds; the verdict is certain without consumers.
        consume_within=min(bounds.consume_within, LAST_TRY_TIMEOUT),
        budget=min(bounds.budget, limit),  # the time for the final read
    )


def _brief_limit(usual_limit: Duration, election_s: float) -> Duration:
    """Return the shortened time limit for a run that has already failed. It still allows for one election."""
    return Duration.seconds(math.ceil(max(MIN_RECOVERY_WAIT_S, election_s, BRIEF_LIMIT_SHARE * usual_limit.s)))
