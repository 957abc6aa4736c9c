"""Computes the grace period after a fault: how long a replica group may take to serve again, by the broker's timers.

It includes the time that clients need to find the new route.
"""

from bisect import bisect_left
from itertools import pairwise
from typing import Final

from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.leaderships import Leadership, leaderships
from checkers.facts.service.client_absences import absent_hosts
from checkers.facts.service.serving_conditions import Span, merge_spans
from checkers.history.meta import Meta

SHORTEST_TIMEOUT_NS: Final = 1_000_000_000
"""A shorter silence is taken to end no connection and no session. Whether it caused an election is looked up."""
LONGEST_BACK_OFF_NS: Final = 120_000_000_000
"""The longest pause between two retransmissions of Linux's own TCP."""


def grace_s(meta: Meta, *, for_deliveries: bool) -> float:
    """Return the grace period after a fault, for deliveries or else for sends.

    A system that owes progress states it. For any other it is the sum of the claimed times for a recovery and for
    dropping a silent follower. A vendor's follower also learns its leader's address only when it next registers.
    """
    if meta.abilities.owes_progress:
        return meta.progress.grace_s
    claims = meta.claims
    registration_s = 0.0 if meta.abilities.steady_without_faults else meta.routing.up_s
    consumers_s = (claims.consumer_delay_s or 0.0) if for_deliveries else 0.0
    return max(meta.progress.grace_s, claims.recovery_s) + claims.lag_s + registration_s + consumers_s


def end_of_grace(facts: Facts, changed_at: int, *, for_deliveries: bool) -> int:
    """Return when the grace period after a change ends, for deliveries or else for sends."""
    grace_ns = round(grace_s(facts.history.meta, for_deliveries=for_deliveries) * 1e9)
    changed_at = _end_of_back_off(facts, changed_at)
    if for_deliveries:  # once the load has begun, consumers poll also during its pauses
        return max(changed_at, facts.idle.first_load) + grace_ns
    # Producers may learn of a change only by sending, so pauses of the load extend their grace period.
    return facts.idle.after_load(changed_at, grace_ns)


def _end_of_back_off(facts: Facts, time: int) -> int:
    """Return by when TCP has retransmitted after the cuts that were healed at `time`, and at least `time`.

    Linux's own TCP doubles its pauses, so a connection may stay silent after a cut for as long as that lasted.
    """
    if facts.history.meta.tcp != "linux":
        return time
    healed = (fault for fault in facts.faults if fault.cut and fault.heal_seen and fault.heal_begin <= time)
    ends = (cut.heal_end + min(cut.heal_end - cut.disturbs_from, LONGEST_BACK_OFF_NS) for cut in healed)
    return max([time, *ends])


def elections(facts: Facts, group: str) -> list[Leadership]:
    """Return the reported leaderships of a group that began with a new leader or a new term."""
    return [new for old, new in pairwise(leaderships(facts, group)) if (new.node, new.term) != (old.node, old.term)]


def brief_faults(facts: Facts, group: str) -> set[str]:
    """Return the ids of the pauses and cuts from which a group has nothing to recover: they were too short for a
    timeout, no election followed, and no other fault began within two timeouts."""
    begins = sorted(fault.disturbs_from for fault in facts.faults)

    def is_brief(fault: RecordedFault) -> bool:
        is_silence = fault.heal_seen and fault.has_only(Effect.FREEZES_PROCESS, Effect.CUTS_NETWORK)
        if not is_silence or fault.heal_end - fault.disturbs_from >= SHORTEST_TIMEOUT_NS:
            return False
        quiet_until = fault.disturbs_from + 2 * SHORTEST_TIMEOUT_NS
        return bisect_left(begins, quiet_until) - bisect_left(begins, fault.disturbs_from) == 1

    brief = [fault for fault in facts.faults if is_brief(fault)]
    reported = elections(facts, group) if brief else []

    def has_election(fault: RecordedFault) -> bool:
        deadline = end_of_grace(facts, fault.heal_end, for_deliveries=False)
        return any(fault.disturbs_from <= new.first and new.after <= deadline for new in reported)

    return {fault.id for fault in brief if not has_election(fault)}


def client_recoveries(facts: Facts) -> list[Span]:
    """Return the times of the faults that stop or isolate a client, each with the time for redeliveries after it."""
    redelivery_ns = round((facts.history.meta.claims.redelivery_s or 0) * 1e9)
    faults = (fault for fault in facts.faults if absent_hosts(facts.history, fault))
    return merge_spans((fault.inject_begin, fault.heal_end + redelivery_ns) for fault in faults)
