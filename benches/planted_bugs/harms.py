"""Decides from the typed values of a run whether it shows the harm of a certain bug."""

from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec

from checkers.check_names import name_of
from lab.batch.real_search.examined_run import ExaminedRun
from lab.recording.rundir import RunDir
from nemesis.effects import Effect
from nemesis.vocabulary import kinds_with

LOST: Final = "acknowledged-survive/lost"


class _Anomaly(msgspec.Struct):
    type: str
    severity: str


class _Record(msgspec.Struct):
    checker: str
    valid: bool | str
    anomalies: tuple[_Anomaly, ...] = ()


class _Verdict(msgspec.Struct):
    records: tuple[_Record, ...]


def violations_of(run: ExaminedRun) -> set[str]:
    """Return what the failed checks of a run have found, each as CHECK/FINDING.

    A search keeps only a few folders of runs that fail alike. Of a further run, only its worst failure is known.
    """
    if run.symptom is None:
        return set()
    if run.folder is None or not RunDir(Path(run.folder)).verdict.exists():
        return {LOST if run.lost else f"{run.symptom.check}/{run.symptom.anomaly}"}
    verdict = msgspec.json.decode(RunDir(Path(run.folder)).verdict.read_bytes(), type=_Verdict)
    violations = set()
    for record in verdict.records:
        if record.valid is False:
            check = name_of(record.checker)
            violations |= {f"{check}/{one.type}" for one in record.anomalies if one.severity == "violation"}
    return violations


@dataclass(frozen=True, slots=True)
class Harm:
    """What a run must show: one of `violations` for a planted bug, or one of the known `defects`."""

    violations: tuple[str, ...] = ()
    needs: Effect | None = None  # without a proven fault that has this effect, the bug cannot be the cause
    defects: tuple[str, ...] = ()

    def shown_by(self, run: ExaminedRun, accepted: Collection[str]) -> list[str]:
        """Return the violations or defects by which a run shows this harm; none if it does not count.

        A run that matches an accepted defect never counts for a planted bug, since either may have caused its failure.
        """
        if run.verdict != "invalid":
            return []
        if self.defects:
            return [defect for defect in run.known_losses if defect in self.defects]
        if any(defect in accepted for defect in run.known_losses):
            return []
        if self.needs is not None and run.proven.keys().isdisjoint(kinds_with(self.needs)):
            return []
        violations = violations_of(run)
        return [violation for violation in self.violations if violation in violations]


_MISSING_WRITES: Final = (
    LOST,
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
