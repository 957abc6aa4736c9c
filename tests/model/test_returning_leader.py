"""The event old-master-returns against a model broker whose operator promotes."""

from dataclasses import replace
from math import inf

import pytest

from lab.advice.assessment.event_result import Result
from tests.model.assessment import Order, assessed
from tests.model.assessment_truth import wrong_statements_of_assessment
from tests.model.power_cut import POWER_CUT
from tests.model.scenario import KEEPS_TAIL, Defect

SHAPE = replace(POWER_CUT.shape, replicas=2, consumers=2, readers=0, needs_operator=True)
PAIR = replace(POWER_CUT, faults=(), shape=SHAPE, sends=200).with_settings({"sync": "true", "copies": "majority"})


def row_and_runs(scenario, folder):
    order = Order(scenario, ("old-master-returns",))
    assessment, runs = assessed(order, folder)
    assert [*wrong_statements_of_assessment(order, assessment, runs)] == []
    return assessment.rows[0], runs


def test_a_former_leader_that_drops_its_tail_loses_nothing(tmp_path):
    row, runs = row_and_runs(PAIR, tmp_path)
    assert (row.result, row.without_procedure) == (Result.PROMISED, None)
    record = runs[0].truth.record
    assert [hit.hosts for hit in record.hits if hit.kind == "kill"][:2] == [{"broker-a-0"}, {"broker-a-1"}]
    assert any(message.taken and not message.acknowledged_s for message in record.messages.values()), "it had a tail"
    assert row.measured.evidence.count > 0


@pytest.mark.slow
def test_one_that_keeps_its_tail_loses_messages_and_gets_no_run_with_advice(tmp_path):
    row, runs = row_and_runs(replace(PAIR, defects=(Defect(KEEPS_TAIL, 0.0, inf),)), tmp_path)
    assert (row.result, row.gate, len(runs)) == (Result.LOSS, "invalid", 1)
    assert row.advice.is_unavoidable


@pytest.mark.slow
def test_a_cluster_that_elects_cannot_have_the_event(tmp_path):
    row, runs = row_and_runs(replace(PAIR, shape=replace(SHAPE, replicas=3, needs_operator=False)), tmp_path)
    assert (row.result, runs) == (Result.NOT_APPLICABLE, [])
