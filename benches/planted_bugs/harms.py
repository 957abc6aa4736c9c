"""Decides from the typed values of a run whether it shows the harm of a certain bug."""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

from lab.batch.real_search.examined_run import ExaminedRun
from nemesis.effects import Effect
from nemesis.vocabulary import kinds_with


@dataclass(frozen=True, slots=True)
class Harm:
    """What a run must show: one of `violations` for a planted bug, or one of the known `defects`."""

    violations: tuple[str, ...] = ()  # each as CHECK/FINDING
    needs: Effect | None = None  # without a proven fault that has this effect, the bug cannot be the cause
    defects: tuple[str, ...] = ()

    def shown_by(self, run: ExaminedRun, accepted: Collection[str]) -> list[str]:
        """Return the evidence that a run has hit this bug: those of the expected known `defects`, or else of the
        expected `violations`, that it has.

        Violations do not count if an `accepted` defect of the release may have caused them, or if the run had no proven
        fault with the effect that the bug `needs`.
        """
        if run.verdict != "invalid":
            return []
        if self.defects:
            return [defect for defect in run.known_losses if defect in self.defects]
        if any(defect in accepted for defect in run.known_losses):
            return []
        if self.needs is not None and run.proven.keys().isdisjoint(kinds_with(self.needs)):
            return []
        violations_of_run = []
        for check, findings in run.violations.items():
            violations_of_run += [f"{check}/{finding}" for finding in findings]
        return [violation for violation in self.violations if violation in violations_of_run]


_MISSING_WRITES: Final = (
    "acknowledged-survive/lost",
    "acknowledged-survive/vanished",
    "read-as-written/lost-write",
    "read-as-written/inconsistent-offsets",
    "replicas-agree/different-content",
    "replicas-agree/committed-divergence",
    "replicas-agree/under-replicated",
    "transactions-hold/committed-lost",
    "operations-linearizable/not-linearizable",
)
LOSS: Final = Harm(_MISSING_WRITES)
LOSS_BY_POWER_CUT: Final = Harm(_MISSING_WRITES, needs=Effect.LOSES_UNSYNCED)
DUPLICATES: Final = Harm(("acknowledged-survive/duplicated", "read-as-written/duplicate"))
NEVER_HANDLED: Final = Harm(("delivery/skipped", "delivery/unfinished"))
