"""For `lab assess`: tells what the lab did as an operator, such as promoting a follower, and what that lost."""

from collections.abc import Iterable, Mapping
from typing import Final

from checkers.declarations.claims import Claims
from checkers.text.formatting import many
from lab.advice.events.observed import ObservedFault
from lab.apps.fault_steps.faults import FIRST_PROMOTION, OPERATOR
from lab.stages.results.outcome import Outcome
from nemesis.catalogue import effects_of
from nemesis.effects import Effect

_PROMOTION_CAUSES: Final = ("taken-over", "position-reused")


def promoted_nodes(faults: Mapping[str, ObservedFault]) -> tuple[str, ...]:
    """Return the followers that the lab has made leaders during a run, as an operator would."""
    return faults[OPERATOR].targets if OPERATOR in faults else ()


def has_waited_for_promotion(faults: Mapping[str, ObservedFault]) -> bool:
    """Return whether producers or consumers were down when the lab promoted a follower. Their downtime then depends on
    how soon an operator acts."""
    spans = (span for fault in faults.values() for span in (fault.producers_span, fault.consumers_span))
    return _cover_promotion(spans, faults)


def have_producers_waited_for_promotion(faults: Mapping[str, ObservedFault]) -> bool:
    """Return the same for the producers alone. If not, the old leader still took their sends."""
    return _cover_promotion((fault.producers_span for fault in faults.values()), faults)


def _cover_promotion(outages: Iterable[tuple[float, float] | None], faults: Mapping[str, ObservedFault]) -> bool:
    promotions = (faults[name] for name in (FIRST_PROMOTION, OPERATOR) if name in faults)
    promoted_s = [promotion.span[0] for promotion in promotions if promotion.span and promotion.targets]
    return any(begin < time <= end for begin, end in filter(None, outages) for time in promoted_s)


def count_lost_by_promotion(outcome: Outcome, faults: Mapping[str, ObservedFault], claims: Claims) -> int:
    """Return how many messages were lost only because the lab promoted a follower: the old leader would still have had
    them on its return. The new messages at their offsets, which consumers skip, count too.

    It is 0 if a fault may have damaged the old leader's store.
    """
    if not promoted_nodes(faults) or any(_may_damage_store(fault, claims) for fault in faults.values()):
        return 0
    return sum(cause.messages for cause in outcome.causes if cause.name in _PROMOTION_CAUSES)


def _may_damage_store(fault: ObservedFault, claims: Claims) -> bool:
    """Return whether a fault may remove acknowledged messages from a node's store.

    That depends on `claims`, which say whether a message is written and synced before it is acknowledged: a kill loses
    what is not written, and a power cut what is not synced.
    """
    effects = effects_of(fault.kind)
    return (
        effects.has(Effect.LOSES_STORE, Effect.CORRUPTS_STORE, Effect.FAILS_DISK)
        or (effects.has(Effect.LOSES_UNSYNCED) and not (claims.leader_synced or claims.synced))
        or (effects.has(Effect.ENDS_PROCESS) and not claims.written)
    )


def operator_text(faults: Mapping[str, ObservedFault], claims: Claims, operated: Mapping[str, str], lost: int) -> str:
    """Return sentences about what the lab did as an operator during a run; empty if it did nothing.

    `operated` has a sentence for each kind of fault that needs an operator. `lost` is the number of messages that were
    lost only by the promotion of a follower.
    """
    kinds = [fault.kind for fault in faults.values() if fault.targets]
    sentences = [text for kind, text in operated.items() if kind in kinds]
    if promoted := promoted_nodes(faults):
        promotion = (
            f"No node takes over by itself, so the lab promoted {promoted[0]} after a few seconds, as an operator "
            "would. Add your operator's time to the stall."
        )
        sentences.insert(0, promotion)
        if claims.has_comparable_followers:
            sentences.insert(1, "The lab chose the follower with the longest log; another one may lack messages.")
    if lost:
        sentences.append(
            f"The loss of {many(lost, 'message')} needs this promotion: the old leader's store was intact. An operator "
            "who waits for that leader avoids the loss, at the price of a longer outage."
        )
    return " ".join(sentences)
