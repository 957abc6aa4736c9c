"""A proof fails if a single observation of a single target contradicts it, while all others confirm it."""

import asyncio
import inspect
from dataclasses import dataclass, replace
from unittest import mock

import pytest

from nemesis.catalogue import parse
from nemesis.fault import FaultError, FaultRun, Verified
from nemesis.injectors.planned_restarts import Change, Reported
from nemesis.network.hold import ALL_CUT, NOT_ABANDONED
from nemesis.restarts.restart import Restart
from nemesis.world import (
    ABSENT,
    READ_ONLY,
    WRITABLE,
    Canaries,
    Configuration,
    DiskProbe,
    InjectorError,
    LimitProbe,
    NodeState,
    PortState,
    Role,
)
from tests.unit.nemesis.fake_world import FakeWorld

FIRST = "broker-a-0"
LAST = "broker-b-1"
ONE_TARGET = pytest.mark.parametrize("node", [FIRST, LAST])


def falsify(world, observation, subject, answer):
    """Let an observation, such as `processes.port`, give `answer` about one subject and the truth about all others."""
    lever_name, method = observation.split(".")
    injector = getattr(world, lever_name)
    truthful = getattr(injector, method)

    def observe(asked, *more):
        return answer if asked == subject else truthful(asked, *more)

    async def observe_later(asked, *more):
        return answer if asked == subject else await truthful(asked, *more)

    setattr(injector, method, observe_later if inspect.iscoroutinefunction(truthful) else observe)


def holds(proof):
    return asyncio.run(proof).verified is Verified.TRUE


def injected(world, spec, fault_id="f1"):
    fault = parse(spec).fault() if isinstance(spec, str) else spec
    asyncio.run(fault.inject(world, fault_id))
    assert holds(fault.prove_injected(world))
    return fault


def healed(world, spec):
    fault = injected(world, spec)
    asyncio.run(fault.heal(world))
    assert holds(fault.prove_healed(world))
    return fault


@ONE_TARGET
@pytest.mark.parametrize(
    ("spec", "observation", "answer"),
    [
        ("kill:all", "processes.port", PortState.ANSWERS),
        ("kill:all", "processes.port", PortState.SILENT),
        ("kill:all", "processes.state", NodeState.RUNNING),
        ("kill:all,signal=TERM", "processes.ending", "SIGKILL"),
        ("kill:all,signal=TERM", "processes.port", PortState.ANSWERS),
        ("destroy:all", "processes.store_gone", False),
        ("destroy:all", "processes.port", PortState.ANSWERS),
        ("pause:all", "processes.stopped", False),
        ("pause:all", "processes.port", PortState.ANSWERS),
        ("power:all", "processes.state", NodeState.RUNNING),
        ("power:all", "disks.canaries", Canaries(synced=False, unsynced=False)),
        ("power:all", "disks.canaries", Canaries(synced=True, unsynced=True)),
        ("power:all,tail=torn", "disks.canaries", Canaries(synced=True, unsynced=False, unsynced_bytes=0)),
        ("power:all,tail=torn", "disks.canaries", Canaries(synced=True, unsynced=True, unsynced_bytes=9)),
        ("corrupt:all", "corruption.damaged", False),
        ("clock:all", "clocks.told", None),
        ("clock:all", "clocks.told", 0.0),
        ("disk:all,how=hung", "failing.look", DiskProbe(True)),
        ("disk:all,how=slow", "failing.look", DiskProbe(True, took_ms=1)),
        ("disk:all,how=slow", "failing.look", DiskProbe(True, "EIO", "sync", took_ms=1e6)),
        ("disk:all,how=fail-syncs", "failing.look", DiskProbe(True, "EIO", "write")),
        ("disk:all,how=fail-syncs", "failing.look", DiskProbe(True, "ENOSPC", "sync")),
        ("disk:all,how=fail-syncs", "failing.look", DiskProbe(False, "EIO", "sync")),
        ("disk:all,how=full-no-fuse", "failing.look", DiskProbe(True, "ENOSPC", "write", refuses_mapped_write=False)),
        ("starve:all,cpu=20%", "limits.look", LimitProbe(0.4, 0.2, None)),
        ("starve:all,cpu=20%", "limits.look", LimitProbe(0.2, None, None)),
        ("starve:all,cpu=20%,memory=64MB", "limits.look", LimitProbe(0.2, 0.2, None)),
        ("unplug:all", "cables.plugged", (True, True)),
    ],
)
def test_one_target_without_the_effect_refutes_an_injection(spec, observation, answer, node):
    world = FakeWorld().world
    fault = injected(world, spec)
    falsify(world, observation, node, answer)
    assert not holds(fault.prove_injected(world))


@ONE_TARGET
@pytest.mark.parametrize(
    ("spec", "observation", "answer"),
    [
        ("kill:all", "processes.port", PortState.SILENT),
        ("kill:all", "processes.incarnation", 1),
        ("destroy:all", "processes.store_gone", False),
        ("destroy:all,rejoin=yes", "processes.port", PortState.REFUSES),
        ("pause:all", "processes.port", PortState.SILENT),
        ("pause:all", "processes.pid", 7),
        ("power:all", "processes.port", PortState.REFUSES),
        ("corrupt:all", "corruption.damaged", True),
        ("corrupt:all", "processes.port", PortState.REFUSES),
        ("clock:all", "clocks.told", None),
        ("clock:all", "clocks.told", 30.0),
        ("disk:all,how=slow", "failing.look", DiskProbe(True, took_ms=1e6)),
        ("disk:all,how=full", "failing.look", DiskProbe(True, "EIO", "sync")),
        ("disk:all,how=full", "processes.port", PortState.SILENT),
        ("starve:all", "limits.look", LimitProbe(1.0, 0.2, None)),
        ("starve:all", "limits.look", LimitProbe(1.0, None, 64)),
        ("starve:all", "processes.port", PortState.SILENT),
        ("unplug:all", "cables.plugged", (False, False)),
    ],
)
def test_one_target_that_has_not_recovered_refutes_a_healing(spec, observation, answer, node):
    world = FakeWorld().world
    fault = healed(world, spec)
    falsify(world, observation, node, answer)
    assert not holds(fault.prove_healed(world))


@ONE_TARGET
def test_the_killed_process_must_be_gone_and_another_one_must_answer(node):
    world = FakeWorld().world
    pid = world.processes.pid(node)
    fault = injected(world, "kill:all")
    falsify(world, "processes.gone", pid, False)
    assert not holds(fault.prove_injected(world))
    asyncio.run(fault.heal(world))
    falsify(world, "processes.pid", node, pid)
    assert not holds(fault.prove_healed(world))


@pytest.mark.parametrize("spec", ["power:all", "unplug:all", "partition:isolate-master"])
def test_one_link_that_stays_cut_refutes_a_healing(spec):
    fake = FakeWorld()
    fault = healed(fake.world, spec)
    fake.network.stuck = frozenset({(LAST, "client-2")})
    assert not holds(fault.prove_healed(fake.world))


@pytest.mark.parametrize("kind", ["promote", "transfer"])
@pytest.mark.parametrize("node", ["broker-a-1", "broker-b-1"])
@pytest.mark.parametrize("flaw", ["follows", "old epoch", "no epoch", "silent"])
def test_each_new_leader_must_answer_and_lead_a_later_epoch(kind, node, flaw):
    fake = FakeWorld()
    reports = fake.role_reports
    fake.members.transfer = reports.promote
    _, old = reports.of[node]
    fault = injected(fake.world, f"{kind}:broker-a-1+broker-b-1")
    wrong = {"follows": (Role.SLAVE, old + 1), "old epoch": (Role.MASTER, old), "no epoch": (Role.MASTER, None)}
    if flaw == "silent":
        reports.slow.add(node)
    else:
        reports.of[node] = wrong[flaw]
    assert not holds(fault.prove_injected(fake.world))


@pytest.mark.parametrize("kind", ["promote", "transfer"])
def test_a_system_without_epochs_proves_a_new_leader_by_its_role(kind):
    fake = FakeWorld()
    fault = parse(f"{kind}:broker-a-1").fault()
    fake.role_reports.of |= {"broker-a-0": (Role.MASTER, 0), "broker-a-1": (Role.SLAVE, 0)}
    asyncio.run(fault.inject(fake.world, "f1"))
    fake.role_reports.of["broker-a-1"] = (Role.MASTER, 0)
    assert holds(fault.prove_injected(fake.world))


@pytest.mark.parametrize(
    ("voters_by_node", "is_proven"),
    [
        ({0: "012", 2: "012"}, True),
        ({0: "012", 2: "012", 3: "01"}, True),
        ({2: "012"}, False),
        ({0: "0123", 2: "0123"}, False),
        ({0: "012", 1: "012"}, False),
        ({0: "012", 1: "01", 2: "012"}, False),
        ({0: "012", 1: "02", 2: "012"}, False),
    ],
)
def test_an_added_node_and_a_majority_must_agree_and_no_voter_may_differ(voters_by_node, is_proven):
    fake = FakeWorld()
    fault = injected(fake.world, "add:broker-a")
    answers = {}
    for number, voters in voters_by_node.items():
        node = f"broker-a-{number}"
        answers[node] = Configuration(node, frozenset(f"broker-a-{voter}" for voter in voters))
    fake.members.configurations = mock.AsyncMock(return_value=answers)
    assert holds(fault.prove_injected(fake.world)) is is_proven


class PortFilter:
    def __init__(self):
        self.blocked = set()

    def listens(self, host, port):
        return True

    async def block(self, fault_id, pairs, port):
        self.blocked = set(pairs)

    async def unblock(self, fault_id):
        self.blocked = set()

    async def is_answered(self, source, destination, port):
        return (source, destination) not in self.blocked


def test_a_block_is_proven_on_each_pair_of_hosts():
    world = replace(FakeWorld().world, ports=PortFilter())
    fault = injected(world, "block:all,port=9")
    world.network.stuck = frozenset({(LAST, FIRST)})
    assert not holds(fault.prove_injected(world)), "more than the port is blocked"
    world.network.stuck = frozenset()
    world.ports.blocked.remove((LAST, FIRST))
    assert not holds(fault.prove_injected(world))
    asyncio.run(fault.heal(world))
    assert holds(fault.prove_healed(world))
    world.ports.blocked = {(FIRST, LAST), (LAST, FIRST)}
    assert asyncio.run(fault.prove_healed(world)).evidence == {"silent": [f"{FIRST} -> {LAST}", f"{LAST} -> {FIRST}"]}
    assert not holds(fault.prove_healed(world))
    injected(world, f"partition:[[{FIRST}],[{LAST}]]", "f2")
    assert holds(fault.prove_healed(world)), "another fault cuts that pair"


def test_a_block_is_not_proven_while_other_faults_cut_all_its_pairs():
    world = replace(FakeWorld().world, ports=PortFilter())
    fault = injected(world, f"block:{FIRST}+{LAST},port=9")
    injected(world, f"partition:[[{FIRST}],[{LAST}]]", "f2")
    world.ports.blocked.clear()
    assert not holds(fault.prove_injected(world))


@dataclass
class HoldProbe:
    old: bool = False
    new: bool = False
    is_cut: bool = False

    def send(self):
        self.new = not self.is_cut

    def arrivals(self):
        return self


def hold_run(probes, abandoned=1):
    """Return a hold of two links, whose release delivers the old bytes of the probes that are not cut."""

    def release(fault_id):
        for probe in probes:
            probe.old = not probe.is_cut

    injector = mock.AsyncMock(retransmission_s=lambda fault_id: 0)
    injector.probe.side_effect = probes
    injector.release.side_effect = release
    injector.abandoned.return_value = abandoned
    world = replace(FakeWorld().world, holds=injector)
    return FaultRun("f1", parse(f"hold:{FIRST},to=client-1+client-2").fault(), world)


@pytest.mark.parametrize(("second", "is_proven"), [({}, True), ({"old": True}, False), ({"is_cut": True}, False)])
def test_each_held_connection_must_be_overtaken_and_deliver_after_the_release(second, is_proven):
    run = hold_run([HoldProbe(), HoldProbe(**second)])
    assert holds(run.inject()) is is_proven
    assert holds(run.heal()) is is_proven
    assert not run.healed.no_effect
    run.world.holds.end.assert_awaited_once_with("f1")


def test_a_hold_tests_nothing_if_no_client_gives_up_or_all_links_are_cut():
    run = hold_run([HoldProbe(), HoldProbe()], abandoned=0)
    assert holds(run.inject())
    assert asyncio.run(run.heal()).no_effect == NOT_ABANDONED
    assert run.healed.evidence["late"] == 2

    run = hold_run([HoldProbe(is_cut=True), HoldProbe(is_cut=True)])
    asyncio.run(run.inject())
    injected(run.world, f"partition:[[{FIRST}],[client-1,client-2]]", "f2")
    assert not holds(run.fault.prove_injected(run.world))
    assert asyncio.run(run.heal()).no_effect == ALL_CUT


@pytest.mark.parametrize(("kind", "wanted"), [("add-group", WRITABLE), ("remove-group", ABSENT)])
def test_every_name_server_that_answers_must_show_the_change_of_a_group(kind, wanted):
    groups = mock.AsyncMock(nodes=lambda group: [LAST], is_used=lambda group: kind == "remove-group")
    groups.close.return_value = groups.await_consumed.return_value = "done"
    groups.routes.return_value = {"namesrv-1": READ_ONLY}
    world = replace(FakeWorld().world, broker_groups=groups)
    fault = parse(f"{kind}:broker-b").fault()
    asyncio.run(fault.inject(world, "f1"))
    for routes, is_proven in [([wanted, wanted], True), ([wanted, READ_ONLY], False), ([], False)]:
        groups.routes.return_value = dict(enumerate(routes))
        assert holds(fault.prove_injected(world)) is is_proven
    assert holds(fault.prove_healed(world))


def test_a_group_that_cannot_be_shut_down_keeps_its_write_permission():
    groups = mock.AsyncMock(nodes=lambda group: [LAST], is_used=lambda group: True)
    world = replace(FakeWorld().world, broker_groups=groups, endings=None)
    with pytest.raises(FaultError, match="SIGTERM"):
        asyncio.run(parse("remove-group:broker-b").fault().inject(world, "f1"))
    groups.close.assert_not_called()


@ONE_TARGET
def test_every_broker_must_report_the_finalized_features(node):
    class Features:
        level = "1"

        async def features(self, node):
            return {"metadata": self.level}

        async def finalize(self, node):
            self.level = "2"
            return await self.features(node)

    world = replace(FakeWorld().world, restarts=Features())
    fault = healed(world, "finalize")
    falsify(world, "restarts.features", node, {"metadata": "1"})
    assert not holds(fault.prove_injected(world))


def restart_and_world():
    restarts = mock.Mock(reported=mock.AsyncMock(return_value=Reported("2")), is_supervised=lambda node: False)
    restarts.version.return_value = "2"
    return Restart(LAST, "", Change("2"), None, lambda: False), replace(FakeWorld().world, restarts=restarts)


@pytest.mark.parametrize(
    ("observation", "answer"), [("port", PortState.SILENT), ("ending", "SIGKILL"), ("gone", False)]
)
def test_a_step_of_a_roll_must_end_its_node_in_order(observation, answer):
    restart, world = restart_and_world()
    injected(world, restart)
    falsify(world, f"processes.{observation}", world.processes.pid(LAST) if observation == "gone" else LAST, answer)
    assert not holds(restart.prove_injected(world))


@pytest.mark.parametrize(("observation", "answer"), [("port", PortState.SILENT), ("incarnation", 1)])
def test_a_step_of_a_roll_must_bring_its_node_back(observation, answer):
    restart, world = restart_and_world()
    healed(world, restart)
    falsify(world, f"processes.{observation}", LAST, answer)
    assert not holds(restart.prove_healed(world))


@pytest.mark.parametrize("report", [Reported("1", differences=("it runs 1",)), InjectorError("no answer")])
def test_a_rolled_node_must_report_the_change(report):
    restart, world = restart_and_world()
    healed(world, restart)
    world.restarts.reported.side_effect = [report] * 100
    assert not holds(restart.prove_healed(world))


def test_a_node_that_starts_only_without_the_change_is_recorded_so():
    restart, world = restart_and_world()
    healed(world, restart)
    world.processes.deaf.append(LAST)
    world.restarts.undo = world.processes.deaf.remove
    proof = asyncio.run(restart.prove_healed(world))
    assert (proof.verified, proof.evidence["undone"]) == (Verified.TRUE, True)
    world.restarts.report_failed_start.assert_called_once_with(LAST, "f1", is_final=True)
    assert (world.processes.incarnation(LAST), world.ledger.active()) == (3, [])


@pytest.mark.parametrize(("silent", "is_proven"), [([], True), (["client-2"], False)])
def test_every_client_host_must_confirm_an_idle_step(silent, is_proven):
    world = replace(FakeWorld().world, producers=mock.Mock(silent_hosts=mock.AsyncMock(return_value=silent)))
    fault = parse("idle").fault()
    assert [holds(fault.prove_injected(world)), holds(fault.prove_healed(world))] == [is_proven] * 2


@pytest.mark.parametrize(
    "spec",
    [
        *("block:all,port=9", "hold:master", "add-group:broker-b", "idle", "finalize", "clock:all", "corrupt:all"),
        *("disk:all", "power:all", "starve:all", "unplug:all", "kill:all,signal=TERM", "line:master,loss=5%", "add"),
    ],
)
def test_a_fault_without_its_injector_is_unsupported(spec):
    injectors = ("clocks", "corruption", "failing", "disks", "limits", "cables", "endings", "lines", "members")
    world = replace(FakeWorld().world, **dict.fromkeys(injectors))
    assert asyncio.run(FaultRun("f1", parse(spec).fault(), world).inject()).verified is Verified.UNSUPPORTED
