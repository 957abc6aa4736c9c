"""A long history does not make a check unknown."""

from itertools import count
from types import SimpleNamespace

from checkers import check_budget
from checkers.linearizability.decision import Budget, grown_budget
from checkers.results.verdict import Record, Validity


def test_a_check_that_took_an_hour_and_ten_gigabytes_keeps_its_result(monkeypatch):
    monkeypatch.setattr(check_budget, "perf_counter_ns", count(step=3600 * 10**9).__next__)
    monkeypatch.setattr(check_budget, "_peak_mb", count(step=10_000).__next__)
    valid = Record("C1", "", Validity.VALID)
    facts = SimpleNamespace(history=())
    record = check_budget.record_within_budget("C1", "", lambda _: valid, facts, check_budget.DEFAULT_BUDGET)
    assert (record.valid, record.cost.peak_mb) == (Validity.VALID, 10_000)


def test_the_limits_of_a_search_grow_in_proportion_and_never_shrink():
    budget = Budget(wall_ms=None, memory_mb=500, nodes=1000)
    assert grown_budget(budget, 10) == budget
    assert grown_budget(budget, 1_000_000) == Budget(wall_ms=None, memory_mb=5000, nodes=10_000)
