"""Traces an outage or a wrong route back from when a check noticed it to the last moment at which all was well.

This module also decides the order in which a result lists several such failures.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.checks.service.never_recovered import NEVER_RECOVERED
from checkers.declarations.check_names import CheckCode
from checkers.declarations.drain_rules import DrainRule
from checkers.facts.drain import group_scopes
from checkers.facts.facts import Facts
from checkers.facts.leaders.takeovers import log_end, takeovers
from checkers.facts.observations import Route, Status
from checkers.facts.queues.group_deliveries import deliveries_to
from checkers.history.columns import OK, Int, Mask
from checkers.results.verdict import Anomaly, Interruption

STEP_NS: Final = 2_000_000_000
"""A follower is in step if it has what its leader had so long ago."""


@dataclass(frozen=True, slots=True)
class HarmPeriod:
    """A harm lasted from `begin` until at least `end`. `clause` says what began. `well_until` is the last observation
    without the harm, if that is known and is not the beginning itself."""

    clause: str
    begin: int
    end: int
    well_until: int | None = None
    interruption: Interruption | None = None
    is_of_route: bool = False  # which is that of a whole topic


def period_of(facts: Facts, violation: Anomaly, group: str) -> HarmPeriod | None:
    """Return the period of an outage, of a group that never recovered or of a wrong route; None for other findings."""
    if (stop := violation.interruption) is not None:
        subject = "The stall" if violation.type == "stall" else "The outage"
        clause = f"{subject} of the consumers began" if stop.is_of_consumers else f"{subject} began"
        begin = _waiting_since(facts, stop, group) if stop.consumer_group else stop.begin
        return HarmPeriod(clause, begin, stop.end, interruption=stop)
    if violation.type == NEVER_RECOVERED:
        facts = facts.before_restart or facts
        return lasting_outage(facts, group) or _lasting_disagreement(facts, group)
    routes = [route for route in facts.observed.routes if route.index in violation.ops]
    periods = [_period_of_route(facts, route, group, violation.fault) for route in routes]
    return max(periods, key=lambda period: period.begin, default=None)


def sends_to(facts: Facts, group: str) -> Mask:
    """Mark the sends to a group, or to any if it is empty, and those that found no queue."""
    queues = [queue for queue in range(len(facts.history.queues)) if not group or facts.group_of(queue) == group]
    return np.isin(facts.send_queue, [-1, *queues])


def _waiting_since(facts: Facts, stall: Interruption, group: str) -> int:
    """Return when a stall of consumers began. Its check overlooks the messages that a limit removed meanwhile."""
    sends = facts.history.sends
    time = facts.history.events.time
    is_stalled = sends_to(facts, group)
    if stall.queue:
        is_stalled &= facts.send_queue == facts.history.queue_numbers.get(stall.queue, -1)
    deliveries = deliveries_to(facts.history, stall.consumer_group)
    delivered_at = time[deliveries.event[np.isin(deliveries.value, sends.value[is_stalled])]]
    last_delivery = delivered_at[delivered_at <= stall.begin].max(initial=-1)
    stalled_removed = facts.lost.removed[is_stalled[facts.lost.removed]]
    removed_acks = time[sends.returned[stalled_removed]]
    return int(removed_acks[removed_acks > last_delivery].min(initial=stall.begin))


def _failures_begin(facts: Facts, group: str, time: int) -> int | None:
    """Return when the first send began of those that failed in a row until a time; None if the last one did not."""
    sends = facts.history.sends
    begun: Int = facts.history.events.time[sends.invoked]
    earlier = sends_to(facts, group) & (begun <= time)
    last_served = begun[earlier & (sends.type == OK) & ~facts.weak].max(initial=-1)
    failed = begun[earlier & (begun > last_served)]
    return int(failed.min()) if len(failed) else None


def lasting_outage(facts: Facts, group: str) -> HarmPeriod | None:
    """Return the period after the last send that a group acknowledged; None if no later one was tried."""
    end = facts.restart.hangs[0].time if facts.restart else facts.span.end
    begin = _failures_begin(facts, group, end)
    return None if begin is None else HarmPeriod("The lasting outage began", begin, end)


def _lasting_disagreement(facts: Facts, group: str) -> HarmPeriod | None:
    """Return the period in which a replica never got in step again. If sends were failing when that began, all was well
    only before them."""
    end = facts.drain.time(DrainRule.READY, group_scopes(group))
    statuses = [one for one in facts.observed.of_group(group) if one.time <= end]
    out_of_step = _out_of_step_since([one for one in statuses if one.node not in facts.drain.excluded])
    if not out_of_step:
        return None
    node, since = min(out_of_step.items(), key=lambda pair: pair[1])
    failing_since = _failures_begin(facts, group, since - STEP_NS)
    if failing_since is not None and failing_since < since - 2 * STEP_NS:
        return HarmPeriod(f"{node} never caught up after an outage that began", failing_since, since)
    return HarmPeriod(f"{node} fell out of step for good", since, since)


def _out_of_step_since(statuses: Sequence[Status]) -> dict[str, int]:
    """Return for each node that neither leads nor follows the leader in its last status since when that is so."""
    since: dict[str, int] = {}
    of_leader: list[Status] = []
    old_enough = 0  # the number of the leader's answers that every follower must have reached
    for status in statuses:
        if status.leads and (not of_leader or (status.term or 0) >= (of_leader[-1].term or 0)):
            of_leader.append(status)
        while old_enough < len(of_leader) and of_leader[old_enough].time + STEP_NS <= status.asked_at:
            old_enough += 1
        due = of_leader[old_enough - 1] if old_enough else None
        if status.answered and status.ready and (due is None or _has_reached(status, due)):
            since.pop(status.node, None)
        else:
            since.setdefault(status.node, status.asked_at)
    return since


def _has_reached(status: Status, leading: Status) -> bool:
    if status.leads:
        return (status.term or 0) >= (leading.term or 0)
    has_term = status.term is None or status.term >= (leading.term or 0)
    return has_term and (log_end(status) or 0) >= (log_end(leading) or 0)


def _period_of_route(facts: Facts, wrong: Route, group: str, fault_id: str | None) -> HarmPeriod:
    """Return the period in which a name server gave the same wrong answer. That answer may have been right until the
    last takeover, or until the fault that the finding names."""
    asker = (wrong.name_server, wrong.source, wrong.topic)
    alike = [one for one in facts.observed.routes if one.answered and (one.name_server, one.source, one.topic) == asker]
    differing = [one for one in alike if _gist(one, group) != _gist(wrong, group)]
    before = max((one.time for one in differing if one.time < wrong.time), default=None)
    begin = min(one.time for one in alike if before is None or one.time > before)
    end = min((one.time for one in differing if one.time > wrong.time), default=alike[-1].time)
    changes = [takeover.time for takeover in takeovers(facts, group) if takeover.time <= wrong.time]
    changes += [fault.inject_end for fault in facts.faults if fault.id == fault_id]
    changed = max(changes, default=0)
    clause = f"The wrong answers of {wrong.name_server} for {wrong.topic} began"
    well_until = before if changed < (before or 0) else None
    return HarmPeriod(clause, max(begin, changed), end, well_until, is_of_route=True)


def _gist(route: Route, group: str) -> tuple[str | None, int | None]:
    listing = route.groups.get(group)
    return (None, None) if listing is None or listing.leader is None else (listing.leader, listing.queues)


# --- The order in which a result tells several harms.

_WORST_FIRST: Final = (
    CheckCode.HISTORY_SOUND,  # these two put all others in doubt
    CheckCode.FAULTS_PROVEN,
    CheckCode.ACKNOWLEDGED_SURVIVE,
    CheckCode.INVARIANTS_HOLD,
    CheckCode.SET_KEEPS_ELEMENTS,
    CheckCode.SET_ELEMENTS_STAY,
    CheckCode.REPLICAS_AGREE,
    CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD,
    CheckCode.TRANSACTIONS_HOLD,
    CheckCode.HELD_MESSAGES_RELEASED,
    CheckCode.ONE_LEADER_PER_TERM,
    CheckCode.POSITIONS_GO_FORWARD,
    CheckCode.DELIVERY,
    CheckCode.PROCESSES_HEALTHY,
    CheckCode.PROGRESS_WITH_QUORUM,
)


def harm_rank(check: str) -> int:
    """Return a key that sorts the codes of checks: lost or diverged data first, then outages, then all others."""
    return _WORST_FIRST.index(check) if check in _WORST_FIRST else len(_WORST_FIRST)
