"""An assessment with --downtime takes enough samples of the model's outages, and the longest one decides."""

from dataclasses import replace

import pytest

from tests.assessments import row_with
from tests.model.assessed_programs import SOUND, assessed_with
from tests.model.assessment import Order, assessed
from tests.model.assessment_truth import wrong_statements_of_assessment
from tests.model.scenario import STANDSTILL, Defect


@pytest.mark.parametrize(("later_defects", "verdict"), [((), "valid"), ((Defect(STANDSTILL, 1.0, 12.0),), "invalid")])
@pytest.mark.slow
def test_a_stall_that_only_a_later_sample_has_exceeds_the_limit(tmp_path, later_defects, verdict):
    order = Order(SOUND, ("kill-leader",), downtime_s=8.0, later_defects=later_defects)
    assessment, runs = assessed(order, tmp_path)
    assert ([*wrong_statements_of_assessment(order, assessment, runs)], assessment.verdict) == ([], verdict)
    assert assessment.rows[0].measured.downtime_samples > 1


@pytest.mark.slow
def test_further_samples_share_a_run_and_wrong_numbers_of_them_are_noticed(tmp_path):
    order = Order(SOUND, ("kill-leader",), downtime_s=8.0, first_defects=(Defect(STANDSTILL, 5.0, 6.0),))
    assessment, runs = assessed(order, tmp_path)
    (candidate,) = assessment.candidates
    (row,) = assessment.rows

    def noticed(samples):
        rows = (row_with(row, sampled_down_s=(1.0,) * samples),)
        planted = replace(assessment, candidates=(replace(candidate, rows=rows),))
        return {kind for kind, _ in wrong_statements_of_assessment(order, planted, runs)}

    assert ([run.times for run in runs], row.measured.downtime_samples, row.gate) == ([1, 4], 5, "valid"), (
        row.measured.sampled_down_s
    )
    assert [noticed(samples) for samples in (1, 5, 6)] == [{"too few samples"}, set(), {"invented samples"}]


@pytest.mark.slow
def test_the_programs_pass_the_limit_only_with_two_samples(tmp_path):
    assessment, _ = assessed_with(tmp_path, ("kill-leader",), downtime=60.0)
    assert (assessment.rows[0].programs.downtime_samples, assessment.verdict) == (2, "valid")
