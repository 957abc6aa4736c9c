"""Writes the caveats that a reader needs to interpret the measurements of one failure scenario of `lab assess`."""

from collections.abc import Iterator
from typing import Final

from checkers.declarations.claims import Claims
from checkers.facts.machine.cpu_waits import processor_wait_text
from checkers.results.reasons import SentenceKind, texts_of
from checkers.results.summary import RecoveryState
from checkers.text.formatting import many
from lab.advice.assessment.event_result import REACHES_BACK, VALID
from lab.advice.assessment.trials.outcomes import (
    Faults,
    clients_that_waited,
    lasting_faults,
    longest_processor_wait,
    loss_reaches_back,
    lost_count,
    roll_handover,
)
from lab.advice.events.event import Event, Victim
from lab.advice.events.observed import Observed, ObservedFault
from lab.stages.results.outcome import Outcome
from nemesis.injectors.planned_restarts import Handover

_BOUND_IGNORED: Final = (
    "The plan's bound never_handled lets `lab run` pass with this loss. An assessment counts every loss, unless "
    "--accept names its event."
)
_HANDOVERS: Final = {
    Handover.NONE: "Leaders came last, and the lab did not move the leadership first.",
    Handover.DONE: (
        "Leaders came last, and the lab moved the leadership to another node before it stopped them. The result does "
        "not hold for a stop signal alone."
    ),
    Handover.DRAINED: "Leaders came last. The result does not hold for a plain SIGTERM.",
    Handover.IMPOSSIBLE: (
        "Masters came first, since they lead also when they return empty, and the lab created the topic again. In the "
        "other order the old messages stay on the slaves, from where only an operator can get them back."
    ),
    Handover.FAILED: "Leaders came last, after a request to hand over the leadership, which failed at least once.",
}


def row_notes(event: Event, outcome: Outcome, observed: Observed, claims: Claims) -> Iterator[str]:
    """Yield a sentence for each thing that a reader must know to interpret the figures of an event's run, such as how
    nodes were restarted, or that a stall depends on the length of the fault."""
    faults = observed.faults
    if observed.unsupported:
        yield observed.unsupported
    if outcome.verdict == VALID and lost_count(outcome):
        yield _BOUND_IGNORED
    elif outcome.verdict == VALID:
        yield from texts_of(outcome.sentences_of(SentenceKind.NO_RISK))
    if (handover := roll_handover(faults)) is not None and event.victim is not Victim.ALL_BROKERS:
        yield from _roll_notes(handover, observed)
    if killed := sum(fault.was_killed for fault in faults.values()):
        yield f"{many(killed, 'node')} did not end within the grace period, and got SIGKILL."
    if event.notes is not None and len(faults) == 1:  # a shared run with a finding has those of other events, too
        (only_fault,) = faults.values()
        yield from event.notes(only_fault, claims)
    for fault in lasting_faults(event, faults):
        yield from _fault_notes(event, fault)
        if event.victim is Victim.CONSUMER and outcome.redelivered and claims.redelivery_s:
            yield from _redelivery_notes(outcome, fault, claims.redelivery_s)
    if wait := longest_processor_wait(faults):
        yield processor_wait_text(wait)
    yield from _loss_notes(outcome, faults)


def _loss_notes(outcome: Outcome, faults: Faults) -> Iterator[str]:
    """Yield a sentence for each reason why a real failure may lose more messages than this short run did."""
    if during := sum(cause.during_fault for cause in outcome.causes if cause.outcome == "lost"):
        yield f"{during:,} of the lost messages were acknowledged after the fault began; a longer one may lose more."
    if loss_reaches_back(outcome, faults):
        yield REACHES_BACK


def _fault_notes(event: Event, fault: ObservedFault) -> Iterator[str]:
    """Yield sentences about how far the stalls of the clients depend on how long the lab let a fault last."""
    lasted = f"{fault.lasted_s:.0f} s"
    if fault.reaction.failover is False:
        yield f"No other node took over in the {lasted} that the fault lasted."
    waiting = " and ".join(clients_that_waited(event, [fault])).capitalize()
    if waiting and event.victim is Victim.CONSUMER:
        yield f"The lab started the only consumer again after {lasted}. Add the time that yours needs to return."
    elif waiting:  # consumers may have stopped long after the fault began, so its length would mislead
        after = f" after {lasted}" if fault.producers_waited else ""
        yield f"{waiting} went on only when the lab had ended the fault{after}; a longer fault stops them longer."
    if fault.producers == RecoveryState.AFTER_HEAL and fault.reaction.producers:
        yield "Sends worked again during the fault, but some failed until its end; the figure counts those."


def _redelivery_notes(outcome: Outcome, fault: ObservedFault, redelivery_s: float) -> Iterator[str]:
    """Yield sentences about the stall after the death of a consumer. `redelivery_s` is how long the broker waits until
    it gives that consumer's messages to another."""
    yield f"What a dead consumer held may wait for up to {redelivery_s:.0f} s."
    if (outcome.consumer_rto_s or (0.0,))[0] > redelivery_s + fault.lasted_s:
        yield (
            "The stall was longer than that. With several partitions, it counts until every partition is "
            "read again, and a consumer may first work off the backlog of the others."
        )


def _roll_notes(handover: Handover, observed: Observed) -> Iterator[str]:
    """Yield sentences about how a rolling restart was done, since the result holds only for that, and about the sends
    that failed during it."""
    is_drained = handover is Handover.DRAINED
    signal = "its vendor's signal for planned restarts" if is_drained else "its stop signal (usually SIGTERM)"
    if all(fault.is_patient for fault in observed.faults.values()):
        pace = f"all replicas had caught up, which takes longer with more data and load. {_HANDOVERS[handover]}"
    else:
        pace = "its port was open again, from the last node to the first and without a handover."
    yield f"The lab sent each node {signal}, and took the next one when {pace}"
    if failed_sends := observed.failed_sends:
        yield f"{many(failed_sends, 'send')} failed or got no answer in time; your producers must repeat such sends."
