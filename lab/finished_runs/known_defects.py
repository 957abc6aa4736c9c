"""Names the known defects of a run's system that the evidence of its losses matches."""

import re
from collections.abc import Sequence
from typing import Final

from checkers.history.meta import Meta
from checkers.node_logs.traces import DAMAGE_OUTCOMES, LossTrace, Recognized, Recognizer
from lab.plans.system_names import ENTRIES
from lab.systems.downloads.users_servers import OWN_VERSION
from lab.systems.interface.known_loss_texts import category_noun, naming_sentences
from lab.systems.registry import known_losses_of

_VERSION: Final = re.compile(r"\d+(?:\.\d+)+")


def recognizer_for(meta: Meta) -> Recognizer:
    """Return the function that compares a loss with the defects of the system and the version that a history names.

    The version only rules defects out; a defect is named for its evidence alone. That of the user's own build rules
    out none, since a patch may have brought one back. Nothing of the run is executed, and a system is loaded only when
    there is a loss.
    """
    name, _, build = meta.system.lower().partition(" ")
    found = _VERSION.search(build)
    version = found[0] if found and not OWN_VERSION.search(build) else ""

    def recognize(trace: LossTrace) -> Sequence[Recognized]:
        losses = () if meta.flaws else known_losses_of(name)
        possible = (loss for loss in losses if version in loss.affects and loss.fits_mode(meta.mode))
        possible = (loss for loss in possible if loss.damages or trace.outcome not in DAMAGE_OUTCOMES)
        matches = ((loss, loss.evidence(trace)) for loss in possible if loss.evidence is not None)
        return [
            Recognized(
                loss.id, naming_sentences(loss), lines, loss.loses_messages, loss.shifts_positions, loss.removes_topic
            )
            for loss, lines in matches
            if lines is not None
        ]

    return recognize


def category_noun_of(ids: Sequence[str]) -> str:
    """Return what results call the entries that a verdict has named, such as "defect" or "pitfalls"."""
    return category_noun([loss for system in ENTRIES for loss in known_losses_of(system) if loss.id in ids])
