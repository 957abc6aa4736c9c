"""Small queries on one run's result for `lab assess`: how many messages it has lost, and how its faults went."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from checkers.explanation.consumer_explanations import BY_LIMIT
from lab.advice.assessment.event_result import CONSUMERS, INVALID, PRODUCERS, UNKNOWN
from lab.advice.events.event import Event
from lab.advice.events.observed import ObservedFault, observed_in
from lab.advice.findings.forecast import Failure
from lab.apps.fault_steps.faults import OPERATOR
from lab.stages.results.outcome import Outcome
from nemesis.injectors.planned_restarts import Handover

NEARLY_ALL: Final = 0.9
Faults = Mapping[str, ObservedFault]


def lost_count(outcome: Outcome) -> int:
    """Return how many acknowledged messages a run has lost: they are gone, or consumers never handled them."""
    return (proven_missing_count(outcome) or 0) + (outcome.never_handled or 0)


def proven_missing_count(outcome: Outcome) -> int | None:
    """Return how many acknowledged messages are proven to be gone from the brokers; None if that is not known.

    Missing messages make a run invalid. If its verdict is unknown nevertheless, its recorded history is broken, and
    proves nothing.
    """
    return None if outcome.lost and outcome.verdict == UNKNOWN else outcome.lost


def removed_by_limit(outcome: Outcome) -> int:
    """Return how many messages a limit of the topic has removed before a consumer handled them, or may have."""
    return sum(cause.messages for cause in outcome.causes if cause.name in BY_LIMIT)


def may_hide_loss(outcome: Outcome) -> bool:
    """Return whether a run may have lost messages unnoticed, because the check for them was undecided. That can be so
    even in an invalid run, in which another check has failed."""
    return bool(outcome.undecided) or "acknowledged-survive" in outcome.undecided_checks


def is_fully_decided(outcome: Outcome) -> bool:
    """Return whether a run has counted its losses, and each of its checks has either passed or failed."""
    return not (outcome.verdict == UNKNOWN or outcome.lost is None or outcome.undecided or outcome.undecided_checks)


def never_recovered(outcome: Outcome) -> bool:
    """Return whether the cluster did not serve again, although every fault was healed."""
    return outcome.verdict == INVALID and observed_in(outcome).never_recovered


def needs_advice(outcome: Outcome) -> bool:
    """Return whether a run calls for changed settings: it has lost messages, or its cluster never recovered, so that
    none of its messages can be read."""
    return bool(lost_count(outcome)) or never_recovered(outcome)


def longest_processor_wait(faults: Faults) -> Mapping[str, Any]:
    """Return the record of the longest time for which a node waited for a CPU during these faults, with its seconds
    under "s"; empty if none waited."""
    waits = (fault.processor_wait or {} for fault in faults.values())
    return max(waits, key=lambda wait: wait.get("s", 0.0), default={})


def clients_that_waited(event: Event, faults: Sequence[ObservedFault]) -> tuple[str, ...]:
    """Return those of `PRODUCERS` and `CONSUMERS` that were not seen to be served again before one of these faults was
    healed."""
    if Failure.QUICK_RESTART in event.failures:  # its healing is a part of the event, and gives no time for a failover
        return ()
    waited = {
        PRODUCERS: any(fault.producers_waited for fault in faults),
        CONSUMERS: any(fault.consumers_waited for fault in faults),
    }
    return tuple(who for who, has_waited in waited.items() if has_waited)


def roll_handover(faults: Faults) -> Handover | None:
    """Return whether the lab moved the leadership before it stopped leaders in a rolling restart; None without such a
    restart. If that differed between nodes, a failure takes precedence."""
    handovers = {fault.handover for fault in faults.values() if fault.roll}
    by_precedence = (Handover.IMPOSSIBLE, Handover.FAILED, Handover.DONE, Handover.DRAINED, Handover.NONE)
    return next((handover for handover in by_precedence if handover in handovers), None)


def lasting_faults(event: Event, faults: Faults) -> list[ObservedFault]:
    """Return the faults of an event that last until the lab heals them. That leaves out preparations, the operator's
    step, and the steps of rolling restarts, which end by themselves."""
    return [fault for name, fault in faults.items() if name not in (*event.preparations, OPERATOR) and not fault.roll]


def loss_reaches_back(outcome: Outcome, faults: Faults) -> bool:
    """Return whether a run has lost nearly all messages that were acknowledged before its fault. A cluster that has run
    for longer may then lose older ones, too."""
    acknowledged_before = max((fault.before.acknowledged for fault in faults.values() if fault.before), default=0)
    lost_from_before = sum(cause.messages - cause.during_fault for cause in outcome.causes if cause.age_s)
    return acknowledged_before > 0 and lost_from_before >= NEARLY_ALL * acknowledged_before
