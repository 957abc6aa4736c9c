"""Without --verbose, an assessment states its advice and each cause once, and keeps every warning."""

from dataclasses import replace
from pathlib import Path

import pytest

from checkers.results.summary import Cause
from lab.advice.assessment.advised_changes import Advice
from lab.advice.assessment.rendering import render_text
from lab.advice.assessment.result import AdviceStep, Exposure, Goal
from lab.advice.config_parsing.editing import ManualStep, StepKind
from lab.advice.patches.patch import Patch
from lab.systems.registry import driver_named
from tests.assessments import FLUSH, LOSING, UNSYNCED, assessment, candidate, cured, row_with

(FULL_DISK,) = (loss for loss in driver_named("rocketmq").known_losses() if loss.id == "full-disk")
DEFECTS = (Exposure(FULL_DISK, ()),)
WARNING = ManualStep(StepKind.PREREQUISITE, "A restart empties the store.")
PATCH = Patch("To apply", Path("a.patch"), "git apply a.patch", (str(FLUSH),), steps=(WARNING,))
STEP = AdviceStep(Goal.POWER_CUT, (FLUSH,), rows=(cured(UNSYNCED),), patch=PATCH)


def screen(*rows, step=STEP, verbose=False, **more):
    cluster = candidate(UNSYNCED, *rows, steps=(step,), changes=step.changes, advised_rows=step.rows, **more)
    return " ".join(render_text(assessment(cluster), verbose=verbose).split())


@pytest.mark.parametrize("patch", [PATCH, Patch("Nothing to edit"), None])
def test_a_change_stands_once_below_the_summary(patch):
    assert screen(step=replace(STEP, patch=patch)).partition("What to change:")[2].count(str(FLUSH)) == 1


@pytest.mark.parametrize("goal", Goal)
def test_the_warnings_of_a_step_remain(goal):
    still_losing = row_with(UNSYNCED, lost=7)
    step = replace(STEP, goal=goal, rows=(still_losing,), unpromised=("power-all",), limit="A limit.", defects=DEFECTS)
    text = screen(step=step)
    for warning in (WARNING.text, PATCH.command, "7 instead of 1,630", step.limit, FLUSH.vendor, FULL_DISK.id):
        assert warning in text


@pytest.mark.parametrize("is_unavoidable", [True, False])
def test_a_loss_without_advice_has_its_cause_once(is_unavoidable):
    text = screen(replace(LOSING, advice=Advice(text="It was not tried.", is_unavoidable=is_unavoidable)))
    assert text.count(LOSING.reason) == 1
    assert ("No known setting helps" if is_unavoidable else "It was not tried.") in text


def test_a_known_defect_is_shortened_only_if_the_causes_explain_every_message():
    row = row_with(
        LOSING, known_losses=(FULL_DISK.id,), causes=(Cause("past-the-index", "lost", LOSING.measured.lost),)
    )
    brief = screen(row, known_defects=DEFECTS)
    assert FULL_DISK.mitigation in brief
    assert row.reason not in brief
    assert row.reason in screen(row)
    assert row.reason in screen(row, known_defects=DEFECTS, verbose=True)
    assert row.reason in screen(row_with(row, lost=row.measured.lost + 1), known_defects=DEFECTS)


def test_a_cause_of_several_events_stands_once_and_no_cell_has_a_symbol():
    waiting = row_with(UNSYNCED, event="power-leader", waited_for_healing=("consumers",), producers_down_s=(0.0, 0.2))
    text = screen(waiting)
    assert text.count(UNSYNCED.reason) == 1
    assert f"power-all, power-leader: {UNSYNCED.reason}" in text
    assert "In power-leader, the downtime includes the time until the lab ended the fault." in text
    assert not set("✓✗†*≤~") & set(text.partition("Risk:")[0])
