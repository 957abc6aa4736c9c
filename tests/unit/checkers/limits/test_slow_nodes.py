"""When a node counts as slower than its peers, or as slowing down, by the times of its answers to the lab."""

import numpy as np
import pytest

from checkers.checks.performance import nodes_stay_steady
from checkers.checks.performance.response_times import FOLLOWING, LEADING, ROUTES_LAB, SENT, ResponseTimes
from tests.unit.checkers.limits.parts import facts_of, ns
from tests.unit.checkers.raft import A, B, C


def times(node, kind, first_ms, last_ms=None, count=64):
    asked = np.linspace(ns(1), ns(9), count).astype(np.int64)
    took = np.linspace(first_ms, last_ms or first_ms, count) * 1e6
    return ResponseTimes(node, kind, asked, asked + took.round().astype(np.int64), np.full(count, -1))


@pytest.fixture
def blamed(monkeypatch):
    """Return the nodes with one kind of finding, and its severity. C waits `wait_ms` for a CPU in each turn."""

    def judge(finding, all_times, wait_ms=0, cpu_s=1, **meta):
        operations = np.linspace(0, ns(9), 10_000 if finding == "latency-growth" else 99).astype(np.int64)
        monkeypatch.setattr(nodes_stay_steady, "response_times", lambda facts, calm: all_times)
        monkeypatch.setattr(nodes_stay_steady, "operations", lambda facts: operations)
        phrases = [f"lab node-samples node={node} t=[0,{ns(5)}] cpu_s=[0,1]" for node in (A, B)]
        phrases.append(
            f"lab node-samples node={C} t=[0,{ns(5)}] cpu_s=[0,{cpu_s}] turns=[0,1] delayed_ns=[0,{wait_ms * 1e6}]"
        )
        record = nodes_stay_steady.check_nodes_steady(facts_of(f"at 9 s; {'; '.join(phrases)}", **meta))
        return {anomaly.scope: anomaly.severity.value for anomaly in record.anomalies if anomaly.type == finding}

    return judge


@pytest.mark.parametrize(
    ("usual", "own", "is_slower"),
    [
        (2, 8, True),
        (2, 7.9, False),
        (1, 6, True),
        (1, 5.9, False),
        (0.5, 4, True),
        (0.5, 3.9, False),
        (0.25, 2.25, True),
        (0.25, 2.2, False),
    ],
)
def test_a_peer_is_slower_at_four_times_and_5_ms_or_eight_times_and_2_ms(blamed, usual, own, is_slower):
    assert list(blamed("slower", [times(B, SENT, usual), times(C, SENT, own, count=30)])) == [C] * is_slower


@pytest.mark.parametrize(("usual", "own", "is_slower"), [(4, 32, True), (4, 31, False), (1, 21, True), (1, 20, False)])
def test_another_role_is_compared_with_wider_margins(blamed, usual, own, is_slower):
    followers = [times(A, LEADING, usual), times(B, FOLLOWING, own), times(C, FOLLOWING, own)]
    assert list(blamed("slower", followers)) == [B, C] * is_slower
    assert list(blamed("slower", [times(B, FOLLOWING, usual), times(C, LEADING, own)])) == [C] * is_slower


@pytest.mark.parametrize(
    ("role", "wait_ms", "cpu_s", "severity"),
    [
        (FOLLOWING, 3.1, 1.4, "note"),
        (FOLLOWING, 2.9, 1, "violation"),
        (FOLLOWING, 3.1, 1.6, "violation"),
        (LEADING, 1.6, 9, "note"),
        (LEADING, 1.4, 1, "violation"),
    ],
)
def test_waits_for_a_cpu_excuse_a_node_that_computes_no_more_than_its_peers(blamed, role, wait_ms, cpu_s, severity):
    assert blamed("slower", [times(B, FOLLOWING, 1), times(C, role, 31)], wait_ms, cpu_s) == {C: severity}


@pytest.mark.parametrize(("kind", "is_compared"), [(SENT, False), (FOLLOWING, True), (ROUTES_LAB, True)])
def test_between_sites_only_the_questions_of_the_lab_are_compared(blamed, kind, is_compared):
    assert list(blamed("slower", [times(B, kind, 1), times(C, kind, 50)], apart=True)) == [C] * is_compared


@pytest.mark.parametrize(
    ("own", "others", "is_growth"),
    [
        ((1, 9), [], True),
        ((1, 5), [], False),
        ((10, 19), [], False),
        ((1, 5), [times(A, ROUTES_LAB, 1)], True),
        ((1, 5), [times(A, SENT, 1)], False),
        ((1, 9), [times(A, ROUTES_LAB, 0.1, 0.9)], False),
        ((10, 19), [times(A, ROUTES_LAB, 0.9, 0.3)], False),
    ],
)
def test_answers_slow_down_if_they_double_against_those_of_other_roles(blamed, own, others, is_growth):
    assert list(blamed("latency-growth", [*others, times(C, SENT, *own)])) == [C] * is_growth
