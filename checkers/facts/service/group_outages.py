"""Finds the replica groups that were down while others served, or that refused sends until the end of the run.

Producers that retry at another group notice nothing of such an outage, while ordered sends to that group stop.
"""

from collections.abc import Mapping
from typing import Any, Final

import msgspec
import numpy as np

from checkers.declarations.drain_rules import DrainRule
from checkers.facts.facts import Facts
from checkers.history.columns import DRAIN, FAIL, OK


class GroupOutage(msgspec.Struct, frozen=True):
    """The longest time during a fault in which one group acknowledged nothing, while others did."""

    group: str
    seconds: float
    acknowledged_by_others: int
    until_healed: bool
    since_s: float = 0.0  # from the beginning of the run; 0 in older verdicts


def avoided_group_outages(rto: Mapping[str, Any]) -> list[GroupOutage]:
    """Return the outages of single broker groups during which producers switched to other groups.

    That is assumed if a group was down for over twice as long as the producers. `rto` is the verdict's record of one
    fault, and its field "rto" is the producers' downtime.
    """
    outages = msgspec.convert(rto.get("groups_down", ()), list[GroupOutage])
    if not outages:
        return []
    producer_downtime_s = rto["rto"][0]  # the lower of two bounds
    return [outage for outage in outages if outage.seconds > 2 * producer_downtime_s]


# --- Finds the groups that refused to serve until a run ended, for which more time is not known to help.


LASTING_NS: Final = 5_000_000_000
"""For a shorter time, a ready group may refuse requests only because its clients still have an old route."""


def groups_without_service(facts: Facts) -> list[str]:
    """Return the groups that were healed and ready, and yet kept refusing the end markers of the drain."""
    queues = (queue for queue in facts.drain.doubts if DrainRule.END_MARKER in facts.drain.broken_rules(queue))
    return list(dict.fromkeys(facts.group_of(queue) for queue in queues if lasting_refusal(facts, queue)))


def lasting_refusal(facts: Facts, queue: int) -> str:
    """Return the error with which a healed and ready group kept refusing a queue's end marker, or else its final read.

    It is empty if the attempts timed out, made progress, or were given little time.
    """
    history = facts.history
    broken = facts.drain.broken_rules(queue)
    if DrainRule.HEALED in broken or DrainRule.READY in broken:
        return ""
    sends, reads = history.sends, history.reads
    if DrainRule.END_MARKER in broken:
        rows = np.flatnonzero((sends.sentinel == 1) & ((sends.queue == queue) | (sends.queue < 0)))
        types, invoked = sends.type[rows], sends.invoked[rows]
        errors = [history.errors[number] for number in sends.error[rows][types == FAIL].tolist() if number >= 0]
    else:
        rows = np.flatnonzero((reads.kind == DRAIN) & (reads.queue == queue))
        types, invoked, errors = reads.type[rows], reads.invoked[rows], []
    refused_at = history.events.time[invoked[types == FAIL]]
    if (types == OK).any() or 2 * len(refused_at) <= len(rows) or np.ptp(refused_at) < LASTING_NS:
        return ""
    return errors[-1] if errors else "an error"
