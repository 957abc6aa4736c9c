"""The status line that a user sees while a run goes on."""

from lab.load.workers.messages import Progress
from lab.plan.topology import Group
from lab.stages.loading.progress_line import ProgressLine, leaders_of
from lab.systems.interface.contract import View

S = 1_000_000_000


def progress_of(ok=0, fail=0, info=0, weak=0):
    return Progress("client-1", ok, fail, info, weak, polled=9, skipped=0, first_ack_ns=None)


def status_of(node, *, master, epoch):
    return {node[0]: View(node, master, True, term=epoch)}


def test_a_quiet_moment():
    line = ProgressLine(30 * S)
    assert line.render(10 * S, [progress_of(2000), progress_of(1000)], ["broker-a-1"], []) == (
        "20 s left · 300 sends/s · 3,000 acknowledged · broker-a-1 leads"
    )


def test_a_fault_and_what_became_of_sends():
    line = ProgressLine(30 * S)
    line.render(10 * S, [progress_of(3000)], [], [])
    line.render(12 * S, [progress_of(3000)], [], [])
    text = line.render(
        14 * S, [progress_of(3110, fail=4, info=86, weak=10)], [], ["kill of the leader", "pause of a slave"]
    )
    assert text == (
        "16 s left · 100 sends/s · 3,100 acknowledged · now kill of the leader and pause of a slave · no leader"
        " · 10 with a weaker answer · 86 unanswered · 4 refused"
    )


def test_the_newest_master_that_runs_leads():
    groups = [Group("a", ("a-0", "a-1"), ("a-2",)), Group("b", ("b-0",), ())]
    last = {
        "a-0": status_of("a-0", master=True, epoch=1),
        "a-1": status_of("a-1", master=True, epoch=2),
        "a-2": status_of("a-2", master=True, epoch=3),
        "b-0": status_of("b-0", master=False, epoch=3),
    }
    assert leaders_of(groups, last, ["a-0", "a-1", "b-0"]) == ["a-1"]


def test_leaders_that_only_a_system_file_names_are_a_claim():
    line = ProgressLine(30 * S, "primary", is_claimed=True)
    assert line.render(S, [], ["a", "b", "c"], []).endswith(" · a, b and c claim to lead")
    assert line.render(2 * S, [], [], []).endswith(" · no primary")


def test_the_time_limit_and_the_rate_count_anew_after_the_aging():
    line = ProgressLine(30 * S)
    line.is_aging = True
    assert line.render(40 * S, [Progress("c", 400, 0, 0, 0, 0, 0, None)], [], []).startswith("10 sends/s")
    line.is_aging = False
    line.render(0, [Progress("c", 410, 0, 0, 0, 0, 0, None)], [], [])
    assert line.render(S, [Progress("c", 420, 0, 0, 0, 0, 0, None)], [], []).startswith("29 s left · 10 sends/s")
