"""What the lab did as an operator during an event, and which losses are due to that."""

from collections.abc import Mapping
from typing import Final

from checkers.claims import Claims
from checkers.text.formatting import many
from lab.events.faults import OPERATOR
from lab.events.observed import ObservedFault
from lab.finished_runs.outcome import Outcome
from nemesis.catalogue import effects_of
from nemesis.effects import Effect

_OF_PROMOTION: Final = ("taken-over", "position-reused")


def promoted_in(faults: Mapping[str, ObservedFault]) -> tuple[str, ...]:
    """Return the nodes that the lab has promoted."""
    return faults[OPERATOR].targets if OPERATOR in faults else ()


def lost_by_promotion(outcome: Outcome, faults: Mapping[str, ObservedFault], claims: Claims) -> int:
    """Return how many messages the promoted node lacked, and the old leader would still have had on its return.
    With them count the new messages at their offsets, which consumers skip."""
    if not promoted_in(faults) or any(_may_damage_store(fault, claims) for fault in faults.values()):
        return 0
    return sum(cause.messages for cause in outcome.causes if cause.name in _OF_PROMOTION)


def _may_damage_store(fault: ObservedFault, claims: Claims) -> bool:
    effects = effects_of(fault.kind)
    return (
        effects.has(Effect.LOSES_STORE, Effect.CORRUPTS_STORE, Effect.FAILS_DISK)
        or (effects.has(Effect.LOSES_UNSYNCED) and not (claims.leader_synced or claims.synced))
        or (effects.has(Effect.ENDS_PROCESS) and not claims.written)
    )


def operator_text(faults: Mapping[str, ObservedFault], claims: Claims, operated: Mapping[str, str], lost: int) -> str:
    """Return sentences about the operator's steps; empty if there were none. `operated` has those of the event by the
    kind of a fault, and `lost` is from `lost_by_promotion`."""
    kinds = [fault.kind for fault in faults.values() if fault.targets]
    sentences = [text for kind, text in operated.items() if kind in kinds]
    if promoted := promoted_in(faults):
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
