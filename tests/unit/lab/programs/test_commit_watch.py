"""What the brokers' states show of a commit by a consumer that was paused."""

import pytest

from checkers.programs.observations import GroupState, PendingSpan
from lab.programs.commit_watch import Commit, CommitWatch
from lab.programs.kill_at_work import work_steps


def offsets(*committed):
    ranges = tuple(PendingSpan(str(partition), first) for partition, first in enumerate(committed))
    return [GroupState(group="billing", held=None, unacknowledged=50, ranges=ranges)]


def backlog(count):
    return [GroupState(group="billing", held=None, unacknowledged=count)]


@pytest.mark.parametrize(
    ("at_pause", "at_resumption", "later", "expected"),
    [
        (offsets(3, 4), offsets(3, 4), offsets(3, 4), Commit.NONE),
        (offsets(3, 4), offsets(3, 4), offsets(9, 4), Commit.CERTAIN),
        (offsets(3, 4), offsets(3, 7), offsets(3, 9), Commit.NONE),  # another consumer has the second partition
        (offsets(3, 4), offsets(3, 7), offsets(5, 9), Commit.CERTAIN),
        ([], [], offsets(0, 0), Commit.NONE),
        ([], [], offsets(3, 4), Commit.LIKELY),  # its first commit, or the first answer of the brokers
        (backlog(10), backlog(60), backlog(61), Commit.NONE),
        (backlog(10), backlog(60), backlog(55), Commit.LIKELY),  # a delay may have ended instead
        (backlog(10), backlog(60), offsets(3, 4), Commit.LIKELY),
        (offsets(3, 4), offsets(3, 4), [], Commit.NONE),
        (offsets(3), offsets(3), offsets(), Commit.LIKELY),  # these brokers list only queues with pending messages
        (offsets(), offsets(), offsets(7), Commit.NONE),
    ],
)
def test_only_an_advanced_position_that_stood_in_the_pause_is_a_certain_commit(
    at_pause, at_resumption, later, expected
):
    watch = CommitWatch(at_pause)
    watch.end_pause(at_resumption)
    assert watch.commit(later) is expected


def test_each_commit_counts_once_also_across_a_missing_answer():
    watch = CommitWatch(offsets(3))
    seen = [watch.commit(groups) for groups in (offsets(5), offsets(5), [], offsets(5), [], offsets(6))]
    assert seen == [Commit.CERTAIN, Commit.NONE, Commit.NONE, Commit.NONE, Commit.NONE, Commit.CERTAIN]


def test_only_the_consumers_own_queues_count_for_its_positions():
    watch = CommitWatch(offsets(3, 4, 5))
    watch.end_pause(offsets(3, 4, 9))
    watch.commit(offsets(5, 5, 20))
    assert watch.positions_since(offsets(3, 4, 9)) == 3
    assert watch.positions_since(backlog(10)) == 0


@pytest.mark.parametrize(("lines", "steps"), [(0, [2]), (5, [2, 2, 2]), (40, [2, 2, 4, 8, 16, 8])])
def test_the_work_after_a_pause_begins_with_short_steps(lines, steps):
    assert list(work_steps(lines)) == steps
