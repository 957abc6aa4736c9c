"""Decides whether a run fails in the same way as a stored one, for `lab shrink` and `lab bisect`."""

import shlex
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from checkers.declarations.check_names import CheckCode, name_of
from checkers.results.figure_names import KNOWN_DEFECT, UNKNOWN
from checkers.text.formatting import listed
from lab.errors import PlanError
from lab.recording.rundir import RunDir
from lab.stages.results.outcome import SURVIVAL, Outcome, read_outcome

OUTAGE_CHECKS: Final = (CheckCode.RECOVERY_TIME, CheckCode.PROGRESS_WITH_QUORUM, CheckCode.LATENCY)
"""The checks of how soon a cluster serves. They say nothing about its data."""
HEALTH: Final = CheckCode.PROCESSES_HEALTHY


class Ending(StrEnum):
    """Whether a run showed the failure that a search tries to reproduce."""

    FAILS = "fails"
    PASSES = "passes"
    OTHERWISE = "neither"
    """Some fault did not happen, the checks could not decide, or they failed for another reason."""


@dataclass(frozen=True, slots=True)
class Failure:
    """How a run failed: the codes of its checks, the ids of the known defects that its evidence matched, the names
    of the proven causes of its missing messages, and its findings after crashes."""

    checks: frozenset[str]
    defects: frozenset[str] = frozenset()
    causes: frozenset[str] = frozenset()
    after_crashes: frozenset[str] = frozenset()

    def ending(self, outcome: Outcome) -> Ending:
        """Classify a run. It passes if its faults happened and `checks` are valid, even if its verdict is unknown."""
        verdicts = {outcome.check(check).word for check in self.checks}
        if "invalid" in verdicts:
            return Ending.FAILS if self._has_same_reason(outcome) else Ending.OTHERWISE
        are_faults_proven = outcome.check(CheckCode.FAULTS_PROVEN).valid is True  # also if the plan has none
        return Ending.PASSES if are_faults_proven and verdicts <= {"valid"} else Ending.OTHERWISE

    def _has_same_reason(self, outcome: Outcome) -> bool:
        """A known defect must show again. So must a finding after a crash, unless messages were lost. Otherwise only
        proven causes that all differ tell two failures apart."""
        if self.defects:
            return not self.defects.isdisjoint(outcome.known_losses)
        if self.after_crashes and HEALTH in self.checks:
            return not self.after_crashes.isdisjoint(_findings_after_crashes(outcome))
        causes = _proven_causes(outcome)
        return not (self.causes and causes and self.causes.isdisjoint(causes))

    @property
    def text(self) -> str:
        """The checks by their names, with the defects or else the causes."""
        checks = listed(map(name_of, sorted(self.checks)))
        reasons = listed(sorted(self.defects or self.causes or self.after_crashes))
        return f"{checks} ({reasons})" if reasons else checks


def failure_of(folder: RunDir) -> Failure:
    """Return the failure of a stored run. Raises PlanError if it has none.

    Its checks are the invalid ones, without those that report consequences: beside lost messages and beside the
    damage by a crash all others, and beside any other violation those of stalls.
    """
    try:
        outcome = read_outcome(folder.verdict)
    except OSError, ValueError:
        path = shlex.quote(str(folder.path))
        raise PlanError(f"{folder.path} has no verdict: `lab report {path}` judges it") from None
    failed = frozenset(record.checker for record in outcome.records if record.valid is False)
    if not failed:
        raise PlanError(f"{folder.path} did not fail: its verdict is {outcome.verdict}")
    after_crashes = _findings_after_crashes(outcome)
    of_crashes = failed & {HEALTH} if after_crashes else frozenset()
    checks = failed & {SURVIVAL} or of_crashes or failed.difference(OUTAGE_CHECKS) or failed
    return Failure(checks, frozenset(outcome.known_losses), _proven_causes(outcome), after_crashes)


def _findings_after_crashes(outcome: Outcome) -> frozenset[str]:
    return frozenset(report.finding for report in outcome.crashes)


def _proven_causes(outcome: Outcome) -> frozenset[str]:
    return frozenset(cause.name for cause in outcome.causes) - {UNKNOWN, KNOWN_DEFECT}
