"""Decides whether one test run has reproduced a known broker bug, is free of it, or proves nothing."""

from collections.abc import Collection
from typing import Final

from checkers.declarations.check_names import CheckCode, name_of
from checkers.results.figure_names import KNOWN_DEFECT
from lab.batch.bisection.release_runs import omission_of
from lab.batch.same_failure import Ending
from lab.batch.suite_cells import INVALID, VALID
from lab.plan.judge_table import LOST
from lab.stages.results.known_defects import bounds_of_figure, has_symptom, is_logged
from lab.stages.results.outcome import SURVIVAL, Outcome
from lab.systems.interface.known_losses import KnownLoss
from lab.systems.interface.reproductions import ControlKind, Symptom

_PROOFS: Final = (CheckCode.HISTORY_SOUND, CheckCode.FAULTS_PROVEN)
_BOUND_EXCEEDED: Final = "rto-exceeded"
"""The finding of a plan that states its defect's long downtime as a bound."""


def ending_of_try(defect: KnownLoss, outcome: Outcome) -> Ending:
    """Return whether a run of a defect's plan showed the defect (FAILS), is provably free of it (PASSES), or proves
    nothing (OTHERWISE).

    To show it, the run must have the defect's symptom, and its verdict must name the defect. A defect that defines only
    a symptom, or only the evidence for being named, needs only that.
    """
    if not _is_decided(outcome):
        return Ending.OTHERWISE
    is_named = defect.id in outcome.known_losses
    if defect.symptom is None:
        has_shown = is_named
    else:
        has_shown = has_symptom(outcome, defect.symptom) and (is_named or defect.evidence is None)
    if has_shown:
        return Ending.FAILS
    return Ending.PASSES if _is_free_of(defect.symptom, outcome, ()) else Ending.OTHERWISE


def ending_on_build(defect: KnownLoss, outcome: Outcome) -> Ending:
    """Return the same as `ending_of_try` for `lab defects`, which runs no control.

    A symptom therefore counts only if the faults were proven. A verdict that names the defect has its evidence, and
    needs no proof of the later faults, which the defect itself may have prevented.
    """
    if defect.id not in outcome.known_losses and outcome.check(CheckCode.FAULTS_PROVEN).word != VALID:
        return Ending.OTHERWISE
    return ending_of_try(defect, outcome)


def other_failures(defect: KnownLoss, outcome: Outcome, accepted: Collection[str]) -> list[str]:
    """Return the other defects and the failed checks of a run that neither `defect` nor the `accepted` ids explain.

    No verdict names a defect that has only a symptom. Such a defect explains that symptom, but a loss only
    if all of it has the symptom's cause: any other bug could have lost the messages as well.
    """
    tolerated = {defect.id, defect.same_as, *accepted}
    symptom = defect.symptom
    if defect.evidence is None and symptom is not None and has_symptom(outcome, symptom):
        if not symptom.fails_check:
            tolerated.update([_BOUND_EXCEEDED] if symptom.figure else [])
        elif symptom.check != SURVIVAL:
            finding = symptom.after_crash or symptom.figure
            tolerated.add(finding if finding in outcome.other_failures else name_of(symptom.check))
        elif {cause.name for cause in outcome.causes} == {symptom.cause}:
            tolerated.add(LOST if LOST in outcome.other_failures else name_of(SURVIVAL))
    return list(outcome.failures_beside(tolerated))


def ending_of_control(defect: KnownLoss, outcome: Outcome) -> Ending:
    """Return whether a control run, which must not show the defect, showed it (FAILS), is provably free of it (PASSES),
    or proves nothing (OTHERWISE).

    No verdict names a defect in a release that is known to lack it. So a missing name never lets a control pass, and on
    another release the symptom alone makes it fail.
    """
    if not _is_decided(outcome):
        return Ending.OTHERWISE
    control = defect.effective_control
    symptom = defect.symptom
    if defect.id in outcome.known_losses:
        return Ending.FAILS
    symptom_decides = defect.evidence is None or control.kind is ControlKind.RELEASE
    if symptom is not None and symptom_decides and has_symptom(outcome, symptom):
        is_any_loss = symptom.check == SURVIVAL and not (symptom.cause or symptom.logged)
        if not (is_any_loss and _are_losses_tolerated(outcome, control.tolerates)):
            return Ending.FAILS
    return Ending.PASSES if _is_free_of(symptom, outcome, control.tolerates) else Ending.OTHERWISE


def _is_decided(outcome: Outcome) -> bool:
    """Return whether a run was not interrupted, and its verdict is valid or invalid."""
    return outcome.verdict in (VALID, INVALID) and not outcome.interrupted


def _is_free_of(symptom: Symptom | None, outcome: Outcome, tolerated: Collection[str]) -> bool:
    """Return whether a run proves that it lacks a symptom: all its faults happened, and the check has decided."""
    if omission_of(outcome) or any(outcome.check(proof).word != VALID for proof in _PROOFS):
        return False
    if symptom is None or (symptom.check == SURVIVAL and symptom.fails_check):
        is_valid = (outcome.verdict if symptom is None else outcome.check(SURVIVAL).word) == VALID
        lacks_messages = outcome.lost or outcome.undecided or outcome.never_handled
        return _are_losses_tolerated(outcome, tolerated) if lacks_messages else is_valid
    if outcome.check(symptom.check).word != VALID:
        return False
    if symptom.fails_check:
        return True
    is_below = bool(symptom.figure) and bounds_of_figure(outcome, symptom)[1] <= symptom.above
    return is_below or (bool(symptom.logged) and is_logged(outcome.folder, symptom.logged) is False)


def _are_losses_tolerated(outcome: Outcome, tolerated: Collection[str]) -> bool:
    """Return whether a run has lost messages, and each of its causes and known defects is among the `tolerated` ones.
    It is False if any message is undecided."""
    causes = {cause.name for cause in outcome.causes}
    reasons = (causes - {KNOWN_DEFECT}) | set(outcome.known_losses)
    return bool(causes and reasons) and reasons <= set(tolerated) and not outcome.undecided
