"""What the drain does to the nodes of a cluster and records of them, if the last of several is wrong."""

import asyncio
import itertools
from unittest import mock

import pytest

from checkers.facts.faults.operator_actions import Action
from checkers.facts.faults.restarts import Hang, HangSign
from lab.stages.draining.drain_phase import ShownSteps
from lab.stages.draining.drain_target import DrainTarget
from lab.systems.interface.contract import View
from nemesis.fault import Verified
from nemesis.world import InjectorError, NodeState, ProofTimeouts
from tests.unit.nemesis.fake_world import SERVERS, FakeProcesses
from tests.unit.nodes.failover_support import run_virtually

LAST = SERVERS[-1]


@pytest.fixture
def cluster():
    """A cluster whose clock advances by a second whenever it is read."""
    processes = FakeProcesses()
    cluster = mock.Mock(supervisor=processes, is_supervised=lambda node: False)
    cluster.restarts.is_supervised = lambda node: cluster.is_supervised(node)
    cluster.clock.monotonic = itertools.count(100).__next__
    cluster.system.declaration.patience = ProofTimeouts(start_s=5)
    cluster.topology = mock.Mock(helpers=(), nodes=SERVERS)
    cluster.roles = mock.Mock(left=(), excluded=tuple)
    cluster.running_nodes = lambda: [node for node in SERVERS if processes.state(node) is NodeState.RUNNING]
    cluster.operator = mock.AsyncMock(unreplaced={})
    cluster.operator.replace_destroyed.return_value = cluster.operator.demote_strays.return_value = []
    cluster.restarts.is_recovering.return_value = cluster.restarts.has_crashed.return_value = False
    cluster.restarts.report_failed_start.return_value = "its start failed"
    return cluster


def revived(cluster):
    return run_virtually(DrainTarget(cluster, None, None).revive())


@pytest.mark.parametrize(
    ("proofs", "rules", "result"),
    [
        ([], [], (True, "no fault was still open")),
        ([True], [], (True, "1 fault was still open, and healed")),
        ([True, True], [], (True, "2 faults were still open, and healed")),
        ([True, False, "unsupported"], [], (False, "1 (kill) is not proven healed; 2 (kill) is not proven healed")),
        ([True], ["x", "y"], (False, "filter rule x; filter rule y")),
    ],
)
def test_all_healings_must_be_proven_and_leave_no_rule(cluster, proofs, rules, result):
    records = [mock.Mock(id=number, kind="kill", verified=Verified(proof)) for number, proof in enumerate(proofs)]
    cluster.network.baseline = mock.AsyncMock(return_value=rules)
    schedule = mock.Mock(heal_all=mock.AsyncMock(return_value=records))
    assert asyncio.run(DrainTarget(cluster, schedule, None).heal_all()) == result


@pytest.mark.parametrize(
    ("state", "refusals", "result"),
    [
        (NodeState.RUNNING, 4, (True, "everything runs")),
        (NodeState.RUNNING, 5, (False, f"{LAST} does not answer")),
        (NodeState.PAUSED, 0, (True, f"resumed {LAST}")),
        (NodeState.DEAD, 0, (True, f"started {LAST}")),
        (NodeState.DEAD, 99, (False, f"{LAST} does not answer: its start failed; started {LAST}")),
    ],
)
def test_every_node_must_run_and_answer_in_time(cluster, state, refusals, result):
    cluster.supervisor.states[LAST] = state
    cluster.supervisor.starting[LAST] = refusals
    assert revived(cluster) == result


def test_helpers_and_removed_nodes_stay_down(cluster):
    cluster.supervisor.states |= dict.fromkeys(SERVERS[-2:], NodeState.DEAD)
    cluster.topology.helpers = (SERVERS[-2],)
    cluster.roles = mock.Mock(left=(LAST,), excluded=lambda: (LAST,))
    assert revived(cluster) == (True, f"{LAST} was removed, so it is not restarted")


@pytest.mark.parametrize("start", [InjectorError("no space"), "started, and ended at once"])
def test_a_node_that_stays_dead_breaks_the_rule(cluster, start):
    cluster.supervisor.states[LAST] = NodeState.DEAD
    cluster.supervisor.start = mock.AsyncMock(side_effect=[start])
    assert revived(cluster)[0] is False


@pytest.mark.parametrize(("answer", "dies_at", "is_kept"), [(None, 2, False), (None, 9, True), ("a view", 2, True)])
def test_a_node_is_watched_until_it_has_recovered_from_its_crash(cluster, answer, dies_at, is_kept):
    questions = itertools.count(1)

    async def ask(node):
        if next(questions) == dies_at:
            cluster.supervisor.states[node] = NodeState.DEAD
        return answer

    cluster.restarts.is_recovering = LAST.__eq__
    cluster.roles.ask = ask
    assert revived(cluster)[0] is is_kept


@pytest.mark.parametrize("deaf", [[], [LAST]])
def test_a_restart_after_hangs_is_recorded_and_needs_every_node_back(cluster, deaf):
    cluster.supervisor.deaf = deaf
    cluster.topology.nodes = SERVERS[1:]
    journal = mock.Mock()
    hangs = [Hang(group=group, sign=HangSign.NOT_READY, waited_s=1) for group in "ab"]
    is_kept, detail = run_virtually(DrainTarget(cluster, None, journal).restart_after(hangs))
    assert (is_kept, detail[:4]) == (not deaf, "a, b")
    assert [call.args[0] for call in journal.note.call_args_list] == ["hang", "hang", "operator-restart"]
    assert list(cluster.supervisor.incarnations.values()) == [1, 2, 2, 2, 2, 2]
    assert cluster.restarts.report_failed_start.call_args_list == [mock.call(node, "", is_final=False) for node in deaf]


@pytest.mark.parametrize(
    ("is_own_group", "turn", "problem", "file"),
    [(True, 1, "", LAST), (True, 2, "it broke off", f"{LAST}.2"), (False, 1, "", f"{LAST}.p")],
)
def test_each_dump_has_its_own_file_and_says_whether_it_is_complete(
    cluster, tmp_path, is_own_group, turn, problem, file
):
    group = cluster.topology.group_of(LAST) if is_own_group else mock.Mock()
    group.name = "p"
    cluster.folder.replicas = tmp_path
    dump = mock.Mock(begin=3, end=9, records=2, terms=[(1, 3), (2, 5)], problem=problem)
    cluster.system.abilities.replicas.dump = mock.AsyncMock(return_value=dump)
    journal = mock.Mock()
    is_read, detail = asyncio.run(DrainTarget(cluster, None, journal).dump(group, View(LAST, True, True), [], turn))
    event = journal.note.call_args.args[1]
    assert is_read is event["complete"] is (not problem)
    assert (event["file"], event["begin"], event["end"], event["epochs"]) == (
        f"replicas/{file}.jsonl.zst",
        3,
        9,
        [[1, 3], [2, 5]],
    )
    assert detail.split(", then ") == [f"{LAST}: 2 records from 3 to 9", *filter(None, [problem])]


def test_a_node_without_the_topic_has_an_empty_dump_even_if_the_system_has_none(cluster, tmp_path):
    cluster.folder.replicas = tmp_path
    cluster.system.abilities.replicas = None
    journal = mock.Mock()
    for lacks_topic in (False, True):
        view = View(LAST, True, True, lacks_topic=lacks_topic)
        assert asyncio.run(DrainTarget(cluster, None, journal).dump(cluster.topology.group_of(LAST), view, [], 1))[0]
    (call,) = journal.note.call_args_list
    assert call.args[1].items() >= {"topic_missing": True, "complete": True, "end": 0}.items()


@pytest.mark.parametrize(
    ("scope", "ok", "is_shown"),
    [("*", True, False), ("*", False, True), ("t/g/0", True, False), ("t/g/0", False, True)],
)
def test_every_step_is_recorded_and_only_failures_are_shown(scope, ok, is_shown):
    steps = ShownSteps(mock.Mock(), mock.Mock())
    steps.step("D6", scope, ok, "detail", ())
    steps.record.step.assert_called_once_with("D6", scope, ok, "detail", ())
    assert steps.show.line.called is is_shown


@pytest.mark.parametrize("is_supervised", [False, True])
def test_revive_records_a_start_as_an_operators_action_unless_a_supervisor_would_make_it(cluster, is_supervised):
    cluster.supervisor.states[LAST] = NodeState.DEAD
    cluster.is_supervised = lambda node: is_supervised
    assert revived(cluster)[0]
    assert cluster.record_action.call_args_list == (
        [] if is_supervised else [mock.call(Action.STARTED_AFTER_LOAD, LAST)]
    )
