"""A member of a release's DLedger group, by what its Raft port, its broker and its files say."""

import asyncio
from pathlib import Path
from typing import Any, cast
from unittest.mock import AsyncMock

import msgspec
import pytest

from lab.errors import PlanError
from lab.hosts.networking.hosts import Hosts
from lab.plan.plan import Plan
from lab.plan.planfile import build_plan
from lab.plan.topology import topology_of
from lab.recording.rundir import RunDir
from lab.stages.checking.checked_plan import refuse_mistakes
from lab.systems.rocketmq.apache import dledger_groups, system
from lab.systems.rocketmq.apache.dledger_files import LedgerFiles
from lab.systems.rocketmq.apache.dledger_groups import elections_in
from lab.systems.rocketmq.apache.release import Release
from lab.systems.rocketmq.apache.system import PATIENCE
from lab.systems.rocketmq.calls import NodeStatus
from lab.systems.rocketmq.description import description, group_value, progress, promise
from lab.systems.rocketmq.send_ok import flush_of
from lab.systems.rocketmq.setting_values import settings_of, values_of, with_defaults
from lab.systems.rocketmq.views import raft_status
from nodes.remoting.command import Command, request
from tests.unit.lab.slow_reading import WAIT_S, SlowReading
from tests.unit.lab.systems.rocketmq.dledger_log import DLedgerLog

NODE = "broker-a-1"


def plan_of(**more: Any) -> Plan:
    cluster = {"system": "rocketmq", "version": "5.3.3", "mode": "dledger", "replicas": 3}
    return build_plan({"cluster": cluster, **more}, "plan")


class FakeHosts:
    """Every node has an address."""

    def address(self, node: str) -> str:
        return f"10.0.0.{node[-1]}"


class FakeMember(dledger_groups.RocketMQWithDLedger):
    """Answers come from a table instead of a network; terms one after the other."""

    def __init__(self, plan: Plan, folder: Path, terms: list[int], leader: str | None, role: str) -> None:
        super().__init__(plan, topology_of(plan), RunDir(folder), cast(Hosts, FakeHosts()))
        self.terms = terms
        self.leader = leader
        self.role = role
        self.commit = 0
        self.peers = {f"n{number}": f"10.0.0.{number}:40911" for number in range(3)}

    async def _call(self, node: str, command: Command, timeout_s: float | None = None, **more: Any) -> Command | None:
        match command.code:
            case 51002:
                return answer(code=403, term=self.terms.pop(0))
            case 50000:
                return answer(code=200, peers=self.peers, leaderId=self.leader)
            case 26:
                return request(0, None, f"brokerRole={self.role}\nbrokerId=0\n".encode())
            case 28:
                return answer(table={"commitLogMinOffset": "0", "commitLogMaxOffset": str(self.commit)})
            case other:
                raise AssertionError(other)


def answer(**body: Any) -> Command:
    return request(0, None, msgspec.json.encode(body))


@pytest.fixture
def make_member(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """A maker of members, without a release on this machine."""
    monkeypatch.setattr(system, "release_of", lambda plan: Release(plan.cluster.version, tmp_path))

    def make(terms: list[int], leader: str | None = "n1", role: str = "SYNC_MASTER") -> tuple[FakeMember, DLedgerLog]:
        member = FakeMember(plan_of(), tmp_path, terms, leader, role)
        ledger = DLedgerLog(tmp_path / "nodes" / NODE / "store").put(1, 1, 2)
        (ledger.root / "currterm").write_text("voteLeader=n1\ncurrTerm=2\n", encoding="utf-8")
        member.commit = ledger.places[2]
        return member, ledger

    return make


def status(member: FakeMember) -> NodeStatus | None:
    return asyncio.run(member.status(NODE))


def test_a_leader_serves_once_its_broker_has_taken_up_the_role(make_member: Any) -> None:
    """Role and term by the Raft port, commit by the broker, end, queues and vote by the files."""
    member, ledger = make_member([2, 2])
    node_status = status(member)
    assert node_status is not None
    assert node_status.raft is not None
    assert (node_status.master, node_status.serving, node_status.epoch) == (True, True, (2, NODE))
    assert (node_status.raft.commit, node_status.end) == (ledger.places[2], ledger.end)
    assert node_status.queues == {"lab@0": {"min": 0, "max": 2}}
    assert (node_status.raft.vote, node_status.raft.voters) == (NODE, ("broker-a-0", "broker-a-1", "broker-a-2"))


@pytest.mark.parametrize(
    ("leader", "role", "expected"),
    [("n1", "SLAVE", ("leader", False)), ("n0", "SLAVE", ("follower", False)), (None, "SLAVE", ("candidate", False))],
)
def test_roles(make_member: Any, leader: str | None, role: str, expected: tuple[str, bool]) -> None:
    """Elected and not yet master, following, and asking for votes."""
    node_status = status(make_member([2, 2], leader, role)[0])
    assert node_status is not None
    assert node_status.raft is not None
    assert (node_status.raft.role, node_status.serving) == expected


@pytest.mark.parametrize("question", ["status", "read_log"])
def test_the_lab_goes_on_while_files_are_read(make_member: Any, monkeypatch: pytest.MonkeyPatch, question: str) -> None:
    """A member that has caught up has thousands of entries to count: all others are asked meanwhile, faults go on."""
    member, ledger = make_member([2, 2])
    slow = SlowReading()
    real = LedgerFiles.end

    def end(files: LedgerFiles, committed: int) -> int:
        slow.last()
        return real(files, committed)

    monkeypatch.setattr(LedgerFiles, "end", end)
    monkeypatch.setattr(system, "STATUS_S", WAIT_S)
    node_status = slow.beside(member.status(NODE) if question == "status" else member.read_log(NODE, 0))
    assert node_status is not None
    assert (node_status.end if question == "status" else node_status.max_offset) == ledger.end


def test_files_are_read_within_the_term(make_member: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """Planted: an election while they are read. What they tell then is not put beside the term of before."""
    member, ledger = make_member([2, 3, 3, 3])
    ends = iter([0, ledger.end])
    monkeypatch.setattr(LedgerFiles, "end", lambda files, committed: next(ends))
    node_status = status(member)
    assert node_status is not None
    assert (node_status.epoch[0], node_status.end) == (3, ledger.end)


@pytest.mark.parametrize("when", range(8))
def test_a_leader_that_serves_is_never_told_with_what_it_had_committed_before(
    make_member: Any, monkeypatch: pytest.MonkeyPatch, when: int
) -> None:
    """It takes up its role while it is asked, having committed all: positions-go-forward holds its queues against every
    promise."""
    member, ledger = make_member([2] * 8, role="SLAVE")
    call_count = 0
    real = member._call

    async def call(node: str, command: Command, timeout_s: float | None = None, **more: Any) -> Command | None:
        nonlocal call_count
        if call_count == when:
            member.commit = ledger.end
            member.role = "SYNC_MASTER"
        call_count += 1
        return cast(Command | None, await real(node, command, timeout_s, **more))

    monkeypatch.setattr(member, "_call", call)
    node_status = status(member)
    assert node_status is not None
    assert node_status.raft is not None
    assert not node_status.serving or (node_status.raft.commit, node_status.queues["lab@0"]["max"]) == (ledger.end, 3)


def test_answers_of_two_terms_are_never_put_together(make_member: Any) -> None:
    """Planted: an election falls between the questions. Asked again; a member that never settles tells nothing."""
    node_status = status(make_member([2, 3, 3, 3])[0])
    assert node_status is not None
    assert node_status.epoch[0] == 3
    assert node_status.raft is not None
    assert node_status.raft.vote is None, "the file tells the vote of an older term"
    assert node_status.raft.tells_vote


@pytest.mark.parametrize("text", [None, "voteLeader=n1\ncurr", "voteLeader=n0\ncurrTerm=3\n"])
def test_a_vote_that_is_being_written_is_not_told(make_member: Any, text: str | None) -> None:
    """Planted: the file is away for a moment, half there, or of the next term already. That is no vote for nobody."""
    member, ledger = make_member([2, 2])
    path = ledger.root / "currterm"
    path.unlink()
    if text is not None:
        path.write_text(text, encoding="utf-8")
    node_status = status(member)
    assert node_status is not None
    assert node_status.raft is not None
    assert not node_status.raft.tells_vote
    assert "vote" not in raft_status(node_status, "lab", "broker-a")


def test_a_vote_for_nobody_is_told(make_member: Any) -> None:
    """Which one-leader-per-term holds against what was told before."""
    member, ledger = make_member([2, 2])
    (ledger.root / "currterm").write_text("voteLeader=\ncurrTerm=2\n", encoding="utf-8")
    node_status = status(member)
    assert node_status is not None
    assert raft_status(node_status, "lab", "broker-a")["vote"] is None


def test_a_member_whose_term_does_not_hold_still_tells_nothing(make_member: Any) -> None:
    assert status(make_member([2, 3, 4, 5, 6, 7])[0]) is None


def test_a_broker_with_other_peers_is_unlike_its_plan(make_member: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """The mode that runs is read back, and a difference is told in words."""
    member, _ = make_member([])
    settings = settings_of(plan_of(), master=True)
    monkeypatch.setattr(member, "_settings", lambda node: settings)
    monkeypatch.setattr(member, "reported_settings", AsyncMock(return_value=with_defaults(settings)))
    monkeypatch.setattr(member, "_count_replicas", AsyncMock(return_value=3))
    assert asyncio.run(member.unlike(NODE)) == []
    del member.peers["n2"]
    differences = asyncio.run(member.unlike(NODE))
    assert len(differences) == 1
    assert "knows the peers" in differences[0]


def test_what_a_release_promises_is_told(tmp_path: Path) -> None:
    """Whatever flushDiskType says: two copies, none synced; offsets are not in the log, and it takes its time."""
    plan = plan_of(broker={"flushDiskType": "SYNC_FLUSH"})
    settings = values_of(plan)
    assert flush_of(settings, plan.cluster) == "ASYNC_FLUSH"
    assert group_value(plan, topology_of(plan).groups[0])["flush"] == "ASYNC_FLUSH"
    assert "2 of 3 brokers have the message in memory" in promise(plan, settings)
    assert progress(plan, settings)["grace_s"] > 16
    assert progress(plan, settings)["because"]
    named = cast(Any, type("Named", (), {"name": "rocketmq 5.3.3", "not_applicable": {}, "patience": PATIENCE}))
    meta = description(plan, topology_of(plan), named)
    assert (meta["offsets"], meta["start_s"]) == ({"durable": False}, 120)


@pytest.mark.parametrize(("broker", "role_and_id"), [({}, (None, None)), ({"brokerRole": "SLAVE"}, ("SLAVE", "1"))])
def test_a_member_starts_as_a_slave_only_if_the_plan_says_so(make_member, tmp_path, monkeypatch, broker, role_and_id):
    monkeypatch.setattr(system, "translated", lambda release, program, settings: settings)
    member = FakeMember(plan_of(broker=broker), tmp_path, [], None, "SYNC_MASTER")
    settings = member._settings(NODE)
    assert (settings.get("brokerRole"), settings.get("brokerId")) == role_and_id
    assert member._compared_keys(NODE).isdisjoint(("brokerRole", "brokerId"))  # an election changes both


@pytest.mark.parametrize("kind", ["add", "remove", "destroy"])
def test_members_are_those_of_the_configuration(kind: str) -> None:
    """DLedger has no way to change them; a destroyed one may come back empty."""
    target = "" if kind == "add" else "follower"
    fault = {"kind": kind, "target": target, "at": "5s"}
    plan = plan_of(fault=[fault])
    with pytest.raises(PlanError, match="keeps the members"):
        refuse_mistakes(plan)


@pytest.mark.parametrize("fault", ["kill:leader", "blackhole:leader", "pause:leader", "partition:isolate-leader"])
def test_faults_of_the_leader_are_possible(fault: str) -> None:
    kind, _, target = fault.partition(":")
    plan = plan_of(fault=[{"kind": kind, "target": target, "at": "5s", "for": "5s"}])
    refuse_mistakes(plan)


def test_elections_are_read_from_the_release_s_own_logs(tmp_path: Path) -> None:
    """Both lines' formats; lines of other members and of terms that never were are passed over."""
    (tmp_path / "broker-release.log").write_text(
        "2026-11-28 20:46:21.114 INFO io.openmessaging.storage.dledger.DLedgerLeaderElector - "
        "[n1] [ChangeRoleToCandidate] from term: 1 and currTerm: 0\n"
        "2026-11-28 20:46:21.457 INFO x - [n1][ChangeRoleToFollower] from term: 1 leaderId: n2 and currTerm: 1\n"
        "2026-11-28 20:46:22.000 INFO x - [n0] [ChangeRoleToLeader] from term: 9 and currTerm: 9\n"
        "2026-11-28 20:46:22.000 INFO x - [n1] [ChangeRoleToCandidate] from term: 0 and currTerm: -1\n"
        "garbage\n",
        encoding="utf-8",
    )
    logs = tmp_path / "home" / "logs" / "rocketmqlogs"
    logs.mkdir(parents=True)
    (logs / "broker_default.log").write_text(
        "2026-11-29 04:45:33 INFO StateMaintainer - [n1] [ChangeRoleToLeader] from term: 3 and currTerm: 3\n",
        encoding="utf-8",
    )
    group = topology_of(plan_of()).groups[0]
    assert list(elections_in(tmp_path, NODE, group)) == [
        {"node": NODE, "group": "broker-a", "event": "candidate", "term": 0},
        {"node": NODE, "group": "broker-a", "event": "follows", "term": 1, "leader": "broker-a-2"},
        {"node": NODE, "group": "broker-a", "event": "elected", "term": 3},
    ]
