"""Latencies, failed sends and downtimes agree with the model's record, and say what they depend on."""

from dataclasses import replace

import pytest

from checkers.checks.performance.latency import quantile_row
from checkers.results.result_warnings import WarningKind
from tests.model.answer import answer_about
from tests.model.power_cut import POWER_CUT
from tests.model.scenario import Fault
from tests.model.timing import timing_of
from tests.model.virtual_run import recorded_run


@pytest.mark.parametrize(
    "seed", [*range(8), *(pytest.param(seed, marks=pytest.mark.thorough) for seed in range(8, 200))]
)
def test_the_figures_are_right(seed):
    assert not timing_of(seed).wrong


def test_a_lab_that_leaves_out_timeouts_is_caught(monkeypatch):
    monkeypatch.setattr(
        "checkers.checks.performance.latency.lower_bound_row",
        lambda quantity, phase, took, is_open: quantile_row(quantity, phase, took[~is_open]) | {"above": []},
    )
    assert any("latency" in dict(timing_of(seed).wrong) for seed in range(8))


@pytest.mark.parametrize(
    ("needs_operator", "steps", "kinds"),
    [
        (False, (), set()),
        (True, (), {WarningKind.NO_FAILOVER, WarningKind.FAULT_LENGTH}),
        (True, (Fault("promote:follower", 4.0, 0),), {WarningKind.OPERATOR}),
    ],
)
def test_a_downtime_says_what_ended_it(needs_operator, steps, kinds, tmp_path):
    shape = replace(POWER_CUT.shape, replicas=3, needs_operator=needs_operator)
    run, _ = recorded_run(replace(POWER_CUT, shape=shape, faults=(Fault("kill:leader", 2.0, 5.0), *steps)), tmp_path)
    found = {warning.kind for warning in answer_about(run).summary.remarks}
    assert found & {WarningKind.NO_FAILOVER, WarningKind.FAULT_LENGTH, WarningKind.OPERATOR} == kinds
