"""The state of a cluster follows from its history, and what was not observed stays unknown."""

from pathlib import Path

import pytest

from checkers.cluster_state.from_history import cluster_history
from checkers.cluster_state.state import LEADER, ClusterState, Condition, Links, NodeState, Role, isolation_texts
from checkers.cluster_state.table import ROWS, node_table
from checkers.declarations.words import Words
from checkers.facts.facts import gather
from checkers.history.builder import load_history
from checkers.judging.judgement import judge
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.unusual import first_unusual_entries
from checkers.report.key_moment import deciding_moment
from checkers.report.unreplicated_messages import sole_copies
from tests.unit.checkers.cluster_story import ClusterStory
from tests.unit.checkers.partitioned import failover

TESTS = Path(__file__).parents[2]
S = 10**9
A0 = "broker-a-0"
A1 = "broker-a-1"
A2 = "broker-a-2"


def cluster_of(story):
    return cluster_history(gather(story.history()))


def conditions(cluster, node):
    return [state.condition for _, state in cluster.nodes[node]]


def test_a_recorded_run_from_its_cut_to_the_replacement():
    run = TESTS / "browser/run"
    facts = gather(load_history(run / "history.jsonl.zst"), run)
    cluster = cluster_history(facts)
    assert cluster.helpers == {"namesrv": ["namesrv-1", "namesrv-2"]}
    assert [cluster.at(s * S).leaders().get("broker-a") for s in (3, 10, 14, 20)] == [[A0], [A0], None, [A1]]
    assert [cluster.at(s * S).links.cuts for s in (3, 10, 20)] == [set(), {(A0, A1), (A1, A0)}, set()]
    assert conditions(cluster, A0) == [Condition.UNKNOWN, Condition.UP, Condition.DESTROYED]
    assert conditions(cluster, A2)[0] is Condition.ABSENT
    alone, until_replaced = sole_copies(facts, cluster)
    lost = len(facts.lost.lost) + len(facts.lost.vanished)
    assert (alone.node, until_replaced.node) == (A0, A1)
    assert lost - 5 <= len(alone.acknowledged) <= lost
    decided = cluster.at(deciding_moment(judge(run / "history.jsonl.zst", run), facts, cluster))
    assert (decided.nodes[A0].condition, bool(decided.links.cuts)) == (Condition.DESTROYED, True)


@pytest.mark.parametrize("name", ["valid", "invalid", "unknown"])
def test_recordings_of_the_first_release_have_leaders(name):
    facts = gather(load_history(TESTS / "released/recordings" / name / "history.jsonl.zst"))
    cluster = cluster_history(facts)
    assert any(cluster.at(time).leaders() for time in cluster.change_times())


def test_two_masters_are_rivals_and_each_holds_its_own_messages():
    story = ClusterStory().until(2.1).isolate("cut", A0).until(3.1)
    story.roles[A1] = "ASYNC_MASTER"
    story.serving["broker-a"] = A1
    facts = gather(story.until(5.1).history())
    cluster = cluster_history(facts)
    assert (cluster.at(2 * S).rivals(), cluster.at(4 * S).rivals()) == ({}, {"broker-a": [A0, A1]})
    assert [(each.node, len(each.acknowledged)) for each in sole_copies(facts, cluster)] == [(A0, 4), (A1, 8)]


def test_a_handover_between_two_questions_shows_no_rivals():
    story = ClusterStory().until(2)
    del story.roles[A0]
    story.roles[A1] = "ASYNC_MASTER"
    story.until(3).roles[A0] = "SLAVE"
    cluster = cluster_of(story.until(4))
    assert not any(cluster.at(time).rivals() for time in cluster.change_times())


def test_a_node_that_is_not_asked_is_unknown_and_one_that_is_silent_does_not_lead():
    story = ClusterStory().until(2)
    del story.roles[A0]
    story.until(10).roles[A0] = None
    cluster = cluster_of(story.until(12))
    assert [cluster.at(s * S).nodes[A0].condition for s in (1, 5, 11)] == ["up", "not observed", "no answer"]
    assert [bool(cluster.at(s * S).leaders()) for s in (1, 5, 11)] == [True, False, False]


@pytest.mark.parametrize(
    ("kind", "verified", "expected"),
    [
        ("kill", True, Condition.KILLED),
        ("pause", True, Condition.PAUSED),
        ("power", True, Condition.NO_POWER),
        ("kill", False, Condition.SILENT),
    ],
)
def test_a_proven_fault_stops_a_node_until_it_answers(kind, verified, expected):
    story = ClusterStory().until(2).fault("f", kind, targets=[A0], verified=verified)
    story.roles[A0] = None
    story.until(4).heal("f", kind).until(5).roles[A0] = "SLAVE"
    cluster = cluster_of(story.until(7))
    states = [cluster.at(int(s * S)).nodes[A0].condition for s in (3, 4.5, 6)]
    assert states == [expected, Condition.SILENT, Condition.UP]


def test_a_node_that_has_exited_and_is_never_asked_becomes_unknown():
    story = ClusterStory()
    del story.roles[A1]
    story.until(2).add("lab", "info", "node-exit", {"node": A1})
    assert conditions(cluster_of(story.until(4)), A1) == [Condition.UNKNOWN, Condition.DOWN, Condition.UNKNOWN]


def test_a_node_that_starts_again_is_not_said_to_hold_its_earlier_messages():
    story = ClusterStory().until(1.1).isolate("cut", A0).until(2.1).fault("f", "power", targets=[A0])
    story.roles[A0] = story.serving["broker-a"] = None
    facts = gather(story.until(3.1).heal("f", "power").until(5).history())
    (alone,) = sole_copies(facts, cluster_history(facts))
    assert (len(alone.acknowledged), round(alone.until / S)) == (4, 3)


@pytest.mark.parametrize(
    ("kind", "is_cut", "counts"), [("kill", False, [4]), ("pause", False, []), ("pause", True, [4])]
)
def test_a_paused_replica_may_have_the_messages_unless_it_is_cut_off(kind, is_cut, counts):
    story = ClusterStory().until(1.1).fault("f", kind, targets=[A1])
    story.roles[A1] = None
    if is_cut:
        story.isolate("cut", A1)
    facts = gather(story.until(2.1).history())
    assert [len(alone.acknowledged) for alone in sole_copies(facts, cluster_history(facts))] == counts


def test_a_cut_has_a_direction_and_an_unproven_one_is_unknown():
    story = ClusterStory().until(1).cut("out", [(A0, A1)]).until(3).heal("out")
    cluster = cluster_of(story.until(5).cut("doubt", [(A0, A1)], verified=False).until(7))
    expected = [Links(frozenset({(A0, A1)})), Links(), Links(has_unknown=True)]
    assert [cluster.at(s * S).links for s in (2, 4, 6)] == expected


def test_a_node_has_a_role_in_each_partition():
    cluster = cluster_of(failover(3).end())
    assert cluster.helpers == {"controller": ["controller-1"]}
    assert cluster.at(S).leaders() == {"partition-0": [A0], "partition-1": [A1], "partition-2": [A2]}


@pytest.mark.parametrize(
    ("cuts", "expected"),
    [
        ("ab ba ac ca", {"a": "cut off"}),
        ("ab ac", {"a": "cannot send"}),
        ("ba ca", {"a": "cannot receive"}),
        ("ab ba", {"a": "cut off from b", "b": "cut off from a"}),
        ("ab", {"a": "cannot send to b", "b": "cannot receive from a"}),
        ("xa ax xb bx xc cx", {}),
    ],
)
def test_only_the_nodes_that_a_cut_singles_out_are_marked(cuts, expected):
    assert isolation_texts(frozenset(map(tuple, cuts.split())), "abc", "x") == expected


def test_the_table_of_a_large_cluster_keeps_the_disturbed_nodes():
    nodes = {f"n{number}": NodeState(Condition.UP, (Role(f"g{number}", LEADER, 1),)) for number in range(30)}
    nodes["n29"] = NodeState(Condition.PAUSED, nodes["n29"].roles)
    lines = node_table(ClusterState(nodes), {"n29": 1200}, (), Words())
    assert len(lines) == ROWS
    assert " ".join(lines[-2].split()) == "n29 paused was leader, term 1 log end 1,200"
    assert lines[-1] == "and 22 more nodes"


def test_a_warning_is_unusual_once_and_only_if_nobody_logged_it_before_the_first_fault():
    lines = [(1, "WARN usual 1"), (6, "WARN usual 2"), (7, "WARN new 1"), (8, "WARN new 2"), (8, "INFO other")]
    entries = [LogEntry(A0, time * S, text) for time, text in lines]
    assert first_unusual_entries({A0: entries}, 5 * S, 10 * S) == [entries[2]]
