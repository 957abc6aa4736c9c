"""Two commits predict a consumer's timer, and the search narrows down its next commit."""

import pytest

from lab.programs.commit_timer import CommitTimer, Span, possible_timers


@pytest.mark.parametrize(
    ("second_s", "interval_s"), [(15.04, 5), (12.46, 2.5), (10.27, 0.25), (13.37, 3.4), (70.03, 60)]
)
def test_the_interval_is_the_roundest_that_fits_both_commits(second_s, interval_s):
    restarting, fixed, *shorter, unrounded = possible_timers(Span(9.97, 10.03), Span(second_s - 0.03, second_s + 0.03))
    assert (restarting.interval_s, fixed.interval_s) == pytest.approx((interval_s, interval_s))
    assert (unrounded.interval_s, unrounded.early_s, unrounded.late_s) == pytest.approx((second_s - 10, 0.06, 0.06))
    assert (restarting.has_fixed_rate, fixed.has_fixed_rate) == (False, True)
    assert all(timer.interval_s < interval_s for timer in shorter)


@pytest.mark.parametrize(("fired_s", "restarted_s", "fixed_s"), [(10, 15, 15), (16, 21, 20), (19.98, 24.98, 25)])
def test_only_a_timer_without_a_fixed_rate_is_shifted_by_a_late_commit(fired_s, restarted_s, fixed_s):
    assert CommitTimer(5, 10, 0.05).due_after(fired_s) == pytest.approx(restarted_s)
    assert CommitTimer(5, 10, 0.05, has_fixed_rate=True).due_after(fired_s) == pytest.approx(fixed_s)


@pytest.mark.parametrize(
    ("fired_s", "now_s", "end_s"), [(10, 11, 15.5), (12, 13, 17.5), (14.4, 15, 20.5), (10, 17, 17), (10, 19.9, 20.5)]
)
def test_a_pause_ends_after_the_timer_is_due_and_away_from_a_fixed_rate(fired_s, now_s, end_s):
    assert CommitTimer(5, 10).overdue_after(fired_s, now_s) == pytest.approx(end_s)


def offsets_until_met(timer, commit_s, step_s=0.01):
    """Return the offsets that the search tries, and whether the last is at most a step after the commit."""
    before_s = after_s = None
    tried = []
    while (offset_s := timer.next_offset(before_s, after_s, step_s)) is not None and len(tried) < 20:
        tried.append(offset_s)
        if offset_s < commit_s:
            before_s = offset_s
        elif before_s is not None and offset_s <= before_s + step_s:
            return tried, True
        else:
            after_s = offset_s
    return tried, False


@pytest.mark.parametrize("commit_ms", range(-95, 100, 10))
def test_the_search_meets_every_commit_within_the_error(commit_ms):
    tried, is_met = offsets_until_met(CommitTimer(5, 10, 0.1, 0.1), commit_ms / 1000)
    assert is_met
    assert len(tried) <= 9


@pytest.mark.parametrize(("commit_s", "freezes", "is_met"), [(0, 2, True), (0.01, 3, True), (-0.5, 1, False)])
def test_an_exact_or_a_wrong_prediction_takes_few_freezes(commit_s, freezes, is_met):
    tried, has_met = offsets_until_met(CommitTimer(5, 10, late_s=0.1), commit_s)
    assert (len(tried), has_met) == (freezes, is_met)


def test_the_search_ends_after_the_latest_time_of_its_timer():
    tried, is_met = offsets_until_met(CommitTimer(5, 10, late_s=0.1), 0.5)
    assert (is_met, tried[-2] < 0.1 <= tried[-1]) == (False, True)
