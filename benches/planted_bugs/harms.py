"""Decides whether a run of `make bench-search` has exposed a given bug, from its violations or identified defects."""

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
        """Return the evidence that a run has hit this bug, or [] if it has not.

        That is the ids in `defects` for a vendor's bug, and violations of checks for a planted one. `accepted` has the
        ids of the release's other known defects.
        """
        if run.verdict != "invalid":
            return []
        if self.defects:  # a vendor's bug
            recognized_defects = run.known_losses  # the ids of the known defects that the run shows
            return [defect for defect in recognized_defects if defect in self.defects]
        return self._expected_violations(run) if self._can_be_blamed(run, accepted) else []

    def _can_be_blamed(self, run: ExaminedRun, accepted_defects: Collection[str]) -> bool:
        """Tell whether the planted bug can be the cause of a failed run.

        The run must show none of the vendor's `accepted_defects`. If the bug `needs` a trigger, such as the loss of
        unsynced data, a fault with that effect must have verifiably happened.
        """
        if any(defect_id in accepted_defects for defect_id in run.known_losses):
            return False
        proven_fault_kinds = run.proven.keys()
        return self.needs is None or any(kind in proven_fault_kinds for kind in kinds_with(self.needs))

    def _expected_violations(self, run: ExaminedRun) -> list[str]:
        """Return those of the bug's violations that a run has, each as CHECK/FINDING."""
        found = {f"{check}/{finding}" for check, findings in run.violations.items() for finding in findings}
        return [violation for violation in self.violations if violation in found]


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
WRONG_INDEX: Final = Harm((*_MISSING_WRITES, "replicas-agree/index-mismatch"))
UNCOMMITTED_READS: Final = Harm((*_MISSING_WRITES, "no-dirty-reads/dirty-read", "no-dirty-reads/vanished-read"))
ABORTED_READS: Final = Harm(("transactions-hold/rolled-back-visible",))
FORGOTTEN_PROGRESS: Final = Harm(("consumer-offsets-kept/forgotten-acknowledgement",))
WRONG_PROGRESS: Final = Harm((*NEVER_HANDLED.violations, "consumer-offsets-kept/from-nowhere"))
