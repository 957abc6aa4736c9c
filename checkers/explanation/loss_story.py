"""What each known cause of a loss returns."""

from __future__ import annotations

from dataclasses import dataclass, field

from checkers.explanation.loss_evidence import Loss
from checkers.facts.fault_windows import Window
from checkers.remedy import Remedy


@dataclass(frozen=True, slots=True)
class LossExplanation:
    """How messages were lost, in sentences, the settings (`change`) that would have kept them, and the `faults` that
    the sentences blame. `reason` says without a subject why the messages were acknowledged too early."""

    cause: str
    story: tuple[str, ...]
    change: Remedy = field(default_factory=Remedy)
    faults: tuple[Window, ...] = ()
    reason: str = ""
    afterword: tuple[str, ...] = ()

    def sentences(self, loss: Loss, *, with_reason: bool = True) -> tuple[str, ...]:
        """Return all sentences about a loss."""
        reason = [f"{loss.acknowledger or 'The cluster'} {self.reason}."] if self.reason and with_reason else []
        return (*self.story, *reason, *self.afterword)
