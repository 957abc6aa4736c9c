"""The event pause-consumer against the model broker: duplicates pass, and a loss does not."""

from dataclasses import replace

import pytest

from lab.advice.assessment.event_result import Result
from tests.model.assessment import Order, assessed
from tests.model.assessment_truth import wrong_statements_of_assessment
from tests.model.power_cut import POWER_CUT
from tests.model.scenario import SKIP, Defect

SOUND = replace(POWER_CUT, faults=(), shape=replace(POWER_CUT.shape, consumers=2, readers=0))


def row_and_record(scenario, folder):
    order = Order(scenario, ("pause-consumer",))
    assessment, runs = assessed(order, folder)
    assert [*wrong_statements_of_assessment(order, assessment, runs)] == []
    return assessment.rows[0], runs[0].truth.record


def test_a_sound_broker_passes_with_the_duplicates_of_the_freeze(tmp_path):
    row, record = row_and_record(SOUND, tmp_path)
    assert row.result is Result.PROMISED
    assert row.measured.redelivered == row.measured.evidence.count == record.taken_over > 0


@pytest.mark.slow
def test_a_broker_that_skips_messages_during_the_freeze_fails(tmp_path):
    row, _ = row_and_record(replace(SOUND, defects=(Defect(SKIP, 3.0, 2.0, every=5),)), tmp_path)
    assert (row.result, row.gate) == (Result.LOSS, "invalid")


@pytest.mark.slow
def test_a_freeze_in_which_nothing_is_taken_over_is_not_green(tmp_path):
    row, record = row_and_record(SOUND.with_settings({"acknowledge": "early"}), tmp_path)
    assert (row.result, record.taken_over) == (Result.UNDECIDED, 0)
