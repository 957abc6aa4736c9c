"""Every injector on real wires and processes: it hits exactly what it should, heals, and its proof catches its
no-op."""

import asyncio
import os
import random
import select
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Set
from contextlib import closing
from dataclasses import replace
from typing import Any

import pytest

from lab.hosts.kernel.cgroups import find_root
from lab.hosts.networking.hosts import Hosts
from lab.hosts.networking.libnftables import Nft
from lab.hosts.networking.network import LabNetwork, LeverName
from lab.infrastructure import NodeNotReadyError
from nemesis.catalogue import parse
from nemesis.fault import FaultRun, Verified
from nemesis.flaws import InjectorFlaw, with_flawed_injectors
from nemesis.network.iptables import IptablesInjector
from nemesis.world import InjectorError, NodeState, PortState, ProofTimeouts, World
from tests.live.conftest import NAMES, PING, READY_S, Cluster
from tests.live.fixed_roles import FixedRoles, in_sessions

pytestmark = pytest.mark.live

NODES = NAMES[:3]
SHORT = ProofTimeouts(silent_s=0.2, refuse_s=0.5, matrix_s=2, start_s=0.5, resume_s=0.5, promote_s=0.2)
"""For proofs that must fail: they wait in vain to the end. Those of partitions wait for the same in both halves, one of
which must hold."""

LONG = ProofTimeouts(silent_s=0.3, refuse_s=20, matrix_s=20, start_s=30, resume_s=20, promote_s=20)
"""For proofs that must hold: they end when the world shows it, however slow the machine."""

Play = Callable[..., Any]


def world(cluster: Cluster, patience: ProofTimeouts = LONG) -> World:
    nodes = cluster.supervisor
    return World(
        cluster.network, nodes, FixedRoles(cluster), random.Random(1), time.monotonic_ns, patience, endings=nodes
    )


PARTITIONS = (
    "partition:halves",
    "partition:isolate-master",
    "partition:isolate-master,clients=with",
    "partition:one-way-in:master",
    "partition:one-way-out:master",
    "partition:ring",
    "partition:bridge,clients=member,namesrvs=member",
    "partition:replication",
    "partition:namesrvs",
    "partition:[[node-1,client-1],[node-2,node-3]]",
)


@pytest.mark.sample
@pytest.mark.partition
@pytest.mark.parametrize("lever", [LeverName.NFT, pytest.param(LeverName.IPTABLES, marks=pytest.mark.live("iptables"))])
def test_partitions_are_proven_and_heal_completely(with_cluster: Play, lever: LeverName) -> None:
    async def story(cluster: Cluster) -> None:
        fault_world = world(cluster)
        for spec in PARTITIONS:
            fault_run = FaultRun("f1", parse(spec).fault(), fault_world)
            injected = await fault_run.inject()
            if spec == "partition:ring" and injected.verified is Verified.FALSE:
                # clients and name servers are free: 2 are left
                assert "cuts nothing" in str(injected.evidence["reason"])
                continue
            assert injected.verified is Verified.TRUE, (spec, injected.evidence)
            cut = fault_world.ledger.cut_links()
            all_pairs = {(a, b) for a in NAMES for b in NAMES if a != b}
            assert delivered(cluster, all_pairs - cut) == all_pairs - cut, spec
            healed = await fault_run.heal()
            assert healed.verified is Verified.TRUE, (spec, healed.evidence)
            assert await cluster.network.baseline() == [], spec
            assert delivered(cluster, all_pairs) == all_pairs, spec

    with_cluster(story, lever=lever)


@pytest.mark.partition
@pytest.mark.parametrize("lever", [LeverName.NFT, pytest.param(LeverName.IPTABLES, marks=pytest.mark.live("iptables"))])
def test_overlapping_partitions_heal_independently(with_cluster: Play, lever: LeverName) -> None:
    async def story(cluster: Cluster) -> None:
        around = world(cluster)
        first = FaultRun("f1", parse("partition:isolate:node-1").fault(), around)
        second = FaultRun("f2", parse("partition:one-way-out:node-1+node-2").fault(), around)
        for partition in (first, second):
            assert (await partition.inject()).verified is Verified.TRUE
        assert (await first.heal()).verified is Verified.TRUE
        assert not await cluster.network.flow("node-1", "client-1")
        assert await cluster.network.flow("client-1", "node-1")
        assert await cluster.network.flow("node-1", "node-2")
        assert (await second.heal()).verified is Verified.TRUE
        assert await cluster.network.baseline() == []

    with_cluster(story, lever=lever)


@pytest.mark.partition
@pytest.mark.flaws
@pytest.mark.parametrize("lever", [LeverName.NFT, pytest.param(LeverName.IPTABLES, marks=pytest.mark.live("iptables"))])
@pytest.mark.parametrize(
    "flaw", [InjectorFlaw.NO_CUT, InjectorFlaw.HALF_CUT, InjectorFlaw.NO_RESTORE, InjectorFlaw.HALF_RESTORE]
)
def test_a_cut_that_lies_is_caught_on_real_wires(with_cluster: Play, flaw: InjectorFlaw, lever: LeverName) -> None:
    async def story(cluster: Cluster) -> None:
        around = with_flawed_injectors(world(cluster, SHORT), (flaw,))
        fault_run = FaultRun("f1", parse("partition:isolate-master").fault(), around)
        injected = await fault_run.inject()
        healed = await fault_run.heal()
        lies_at_once = flaw in (InjectorFlaw.NO_CUT, InjectorFlaw.HALF_CUT)
        assert injected.verified is (Verified.FALSE if lies_at_once else Verified.TRUE), injected.evidence
        assert healed.verified is (Verified.TRUE if lies_at_once else Verified.FALSE), healed.evidence

    with_cluster(story, lever=lever)


@pytest.mark.flaws
@pytest.mark.live("libnftables")
def test_a_rule_that_somebody_left_is_caught_at_healing(with_cluster: Play) -> None:
    async def story(cluster: Cluster) -> None:
        nft = Nft(cluster.hosts.fd("node-2"))
        fault_run = FaultRun("f1", parse("partition:isolate:node-1").fault(), world(cluster, SHORT))
        assert (await fault_run.inject()).verified is Verified.TRUE
        nft.run(
            "add table ip other; add chain ip other c { type filter hook input priority 0; }; "
            "add rule ip other c tcp dport 1 drop"
        )
        healed = await fault_run.heal()
        assert healed.verified is Verified.FALSE
        assert healed.evidence["mismatches"] == ["+ node-2: table ip other, chain c: rule with handle 2"]
        nft.close()

    with_cluster(story)


FOREIGN_CHAIN = "add table inet other; add chain inet other c { type filter hook input priority 0; policy %s; }"


@pytest.mark.flaws
@pytest.mark.live("libnftables")
@pytest.mark.parametrize(
    ("commands", "changes"),
    [
        (FOREIGN_CHAIN % "accept", []),
        (FOREIGN_CHAIN % "drop", ["+ switch: table inet other, chain c: policy drop"]),
        ("add element ip lab cut { 10.0.0.1 . 10.0.0.2 }", ["+ switch: table ip lab, set cut: elements (1)"]),
        ("add table ip lab { flags dormant; }", ["+ switch: table ip lab: flags dormant"]),
        ("flush chain ip lab forward", ["- switch: table ip lab, chain forward: rule with handle 3"]),
        (
            'replace rule ip lab forward handle 3 tcp dport { 1, 2 } counter drop comment "other"',
            [f"{sign} switch: table ip lab, chain forward: rule with handle 3" for sign in "+-"],
        ),
    ],
)
def test_each_change_that_can_lose_or_pass_packets_is_noticed(hosts: Hosts, commands: str, changes: list[str]) -> None:
    with closing(LabNetwork(hosts)) as network, closing(Nft(hosts.switch_fd)) as nft:
        asyncio.run(network.open())
        nft.run(commands)
        assert asyncio.run(network.baseline()) == changes


@pytest.mark.live("iptables")
def test_an_iptables_rule_that_somebody_deleted_is_reported_and_the_rest_heals(hosts: Hosts) -> None:
    injector = IptablesInjector(hosts)
    pairs = [(hosts.address("node-1"), hosts.address(name)) for name in ("node-2", "node-3")]
    done = injector.apply(pairs)
    assert done.startswith(f"node-2: iptables -w -A INPUT -s {hosts.address('node-1')} -j DROP; node-3: ")
    assert injector.apply(pairs) == "no rule to change"
    subprocess.run(hosts.exec_argv("node-2", ["iptables", "-w", "-F", "INPUT"]), check=True, timeout=READY_S)
    with pytest.raises(InjectorError, match="node-2: iptables -w -D"):
        injector.apply([])
    listing = subprocess.run(
        hosts.exec_argv("node-3", ["iptables", "-w", "-S", "INPUT"]), capture_output=True, text=True, timeout=READY_S
    )
    assert listing.stdout.splitlines() == ["-P INPUT ACCEPT"]
    with pytest.raises(InjectorError, match="no host has the address"):
        injector.apply([("10.77.0.1", "192.0.2.1")])


def test_nodes_are_not_disturbed_by_probes(with_cluster: Play) -> None:
    async def story(cluster: Cluster) -> None:
        await cluster.start("node-1")
        await cluster.network.matrix(frozenset())
        assert await cluster.supervisor.port("node-1", READY_S) is PortState.ANSWERS
        assert (cluster.folder / "node-1" / "stderr").read_text() == ""

    with_cluster(story)


PROCESS_FAULTS = (
    "kill:master",
    "kill:node-1+node-2+node-3",
    "kill:master,signal=TERM",
    "pause:slave",
    "destroy:master",
    "destroy:slave,rejoin=yes",
)


@pytest.mark.sample
@pytest.mark.parametrize("use_cgroups", [pytest.param(True, marks=pytest.mark.live("cgroup2")), False])
@pytest.mark.parametrize("spec", PROCESS_FAULTS)
def test_a_fault_of_processes_is_proven_and_heals(with_cluster: Play, spec: str, use_cgroups: bool) -> None:
    async def story(cluster: Cluster) -> None:
        await cluster.start(*NODES)
        fault_run = FaultRun("f1", parse(spec).fault(), world(cluster))
        injected = await fault_run.inject()
        assert injected.verified is Verified.TRUE, injected.evidence
        untouched = [name for name in NODES if name not in injected.targets]
        for name in untouched:
            assert await cluster.supervisor.port(name, READY_S) is PortState.ANSWERS
        healed = await fault_run.heal()
        assert healed.verified is Verified.TRUE, healed.evidence
        signalled = "SIGTERM" if spec.endswith("TERM") else "SIGKILL"
        for exit_ in cluster.supervisor.exits:
            assert (exit_.expected, exit_.fault, exit_.signal) == (True, "f1", signalled)
        if spec == "destroy:master":
            assert cluster.supervisor.state("node-1") is NodeState.DESTROYED
            assert not (cluster.folder / "node-1" / "store").exists()
        else:
            assert {cluster.supervisor.state(name) for name in NODES} == {NodeState.RUNNING}

    with_cluster(story, use_cgroups=use_cgroups)


@pytest.mark.flaws
@pytest.mark.parametrize("use_cgroups", [pytest.param(True, marks=pytest.mark.live("cgroup2")), False])
@pytest.mark.parametrize(
    ("spec", "flaw", "verified"),
    [
        ("kill:master", InjectorFlaw.NO_KILL, (Verified.FALSE, Verified.FALSE)),  # healing finds it running already
        ("kill:master", InjectorFlaw.NO_START, (Verified.TRUE, Verified.FALSE)),
        ("kill:master,signal=TERM", InjectorFlaw.KILL_UNASKED, (Verified.FALSE, Verified.TRUE)),
        ("destroy:master", InjectorFlaw.NO_DESTROY, (Verified.FALSE, Verified.FALSE)),
        ("destroy:master", InjectorFlaw.KILL_WITHOUT_DESTROY, (Verified.FALSE, Verified.FALSE)),
        ("pause:master", InjectorFlaw.NO_PAUSE, (Verified.FALSE, Verified.TRUE)),  # it goes on, as it should
        ("pause:master", InjectorFlaw.NO_RESUME, (Verified.TRUE, Verified.FALSE)),
    ],
)
def test_an_injector_of_processes_that_lies_is_caught(
    with_cluster: Play, spec: str, flaw: InjectorFlaw, verified: tuple[Verified, Verified], use_cgroups: bool
) -> None:
    async def story(cluster: Cluster) -> None:
        await cluster.start(*NODES)
        injected, healed = (LONG if half is Verified.TRUE else SHORT for half in verified)
        patience = replace(healed, silent_s=injected.silent_s, refuse_s=injected.refuse_s)
        fault_run = FaultRun("f1", parse(spec).fault(), with_flawed_injectors(world(cluster, patience), (flaw,)))
        records = (await fault_run.inject(), await fault_run.heal())
        assert tuple(record.verified for record in records) == verified, [record.evidence for record in records]

    with_cluster(story, use_cgroups=use_cgroups)


def test_a_partition_and_a_kill_overlap_and_heal_in_either_order(with_cluster: Play) -> None:
    async def story(cluster: Cluster) -> None:
        await cluster.start(*NODES)
        around = world(cluster)
        cut = FaultRun("f1", parse("partition:isolate-master").fault(), around)
        kill = FaultRun("f2", parse("kill:master").fault(), around)
        for half in (cut.inject, kill.inject, cut.heal, kill.heal):
            record = await half()
            assert record.verified is Verified.TRUE, record.evidence

    with_cluster(story)


@pytest.mark.live("cgroup2")
def test_a_node_that_was_killed_while_it_stood_still_is_not_started_frozen(with_cluster: Play) -> None:
    """Its cgroup may outlive it: a busy machine takes its time, and here something else is in there."""

    async def story(cluster: Cluster) -> None:
        await cluster.start("node-1")
        root = find_root()
        assert root is not None
        (folder,) = root.glob(f"brokerlab-{os.getpid()}-*/node-1")
        inner = folder / "inner"
        inner.mkdir()
        try:
            await cluster.supervisor.pause("node-1")
            await cluster.supervisor.kill("node-1", "f1")
            await cluster.start("node-1")
        finally:
            inner.rmdir()

    with_cluster(story)


@pytest.mark.partition
def test_faults_that_end_at_once_look_at_the_rules_at_once(with_cluster: Play) -> None:
    """Each healing looks for rules that were left, in a thread of its own and over the same sockets."""

    async def story(cluster: Cluster) -> None:
        assert await asyncio.gather(*(cluster.network.baseline() for _ in range(200))) == [[]] * 200

    with_cluster(story)


def test_injectors_and_proofs_work_on_uvloop_too(with_cluster: Play) -> None:
    import uvloop

    async def story(cluster: Cluster) -> None:
        await cluster.start(*NODES)
        around = world(cluster)
        for number, spec in enumerate(("kill:master", "pause:slave", "partition:halves", "destroy:node-3")):
            fault_run = FaultRun(f"f{number}", parse(spec).fault(), around)
            for half in (fault_run.inject, fault_run.heal):
                record = await half()
                assert record.verified is Verified.TRUE, record.evidence

    with_cluster(story, new_loop=uvloop.new_event_loop)


def test_an_exit_that_nobody_asked_for_is_unexpected(with_cluster: Play) -> None:
    async def story(cluster: Cluster) -> None:
        await cluster.start("node-1")
        pid = cluster.supervisor.pid("node-1")
        assert pid is not None
        os.kill(pid, signal.SIGTERM)
        exit_ = await cluster.supervisor.wait_exit("node-1", READY_S)
        assert (exit_.expected, exit_.fault, exit_.signal, exit_.incarnation) == (False, None, "SIGTERM", 1)
        with pytest.raises(InjectorError, match="node-1 is not running"):
            await cluster.supervisor.kill("node-1", "f1")

    with_cluster(story)


def test_a_node_that_ends_before_it_is_ready_is_reported_at_once_with_its_last_words(with_cluster: Play) -> None:
    async def story(cluster: Cluster) -> None:
        await cluster.supervisor.spawn(cluster.spec("node-1", "--exit", "3"))
        with pytest.raises(NodeNotReadyError, match="giving up"):
            await cluster.supervisor.ready("node-1", READY_S)
        assert [(exit_.code, exit_.expected) for exit_ in cluster.supervisor.exits] == [(3, False)]
        await cluster.supervisor.spawn(cluster.spec("node-2", "--deaf"))
        with pytest.raises(NodeNotReadyError, match="did not answer within"):
            await cluster.supervisor.ready("node-2", 0.1)

    with_cluster(story)


def test_a_command_that_does_not_exist_is_reported(with_cluster: Play) -> None:
    async def story(cluster: Cluster) -> None:
        from dataclasses import replace

        await cluster.supervisor.spawn(replace(cluster.spec("node-1"), argv=("/nonexistent/program",)))
        with pytest.raises(NodeNotReadyError, match="/nonexistent/program"):
            await cluster.supervisor.ready("node-1", READY_S)

    with_cluster(story)


@pytest.mark.parametrize("use_cgroups", [pytest.param(True, marks=pytest.mark.live("cgroup2")), False])
def test_stopping_ends_everything_quickly_children_too(with_cluster: Play, use_cgroups: bool) -> None:
    async def story(cluster: Cluster) -> None:
        for name in NODES:
            await cluster.supervisor.spawn(cluster.spec(name, "--fork"))
        for name in NODES:
            await cluster.supervisor.ready(name, READY_S)
        await cluster.supervisor.pause("node-2")
        sessions = list(cluster.supervisor.running_pids().values())
        assert len(in_sessions(sessions)) == 6
        begin = time.perf_counter()
        await cluster.supervisor.stop()
        assert time.perf_counter() - begin < 5  # 0.01 s on an idle machine
        await gone(sessions)
        assert [exit_.expected for exit_ in cluster.supervisor.exits] == [True] * 3

    with_cluster(story, use_cgroups=use_cgroups)


def test_a_killed_node_takes_its_children_along(with_cluster: Play) -> None:
    async def story(cluster: Cluster) -> None:
        await cluster.supervisor.spawn(cluster.spec("node-1", "--fork"))
        await cluster.supervisor.ready("node-1", READY_S)
        session = [cluster.supervisor.pid("node-1") or 0]
        assert len(in_sessions(session)) == 2
        await cluster.supervisor.kill("node-1", "f1")
        await gone(session)

    with_cluster(story, use_cgroups=False)


def test_the_ping_is_what_tells_a_paused_node_from_a_living_one(with_cluster: Play) -> None:
    async def story(cluster: Cluster) -> None:
        from dataclasses import replace

        await cluster.start("node-1")
        await cluster.supervisor.pause("node-1")
        assert await cluster.supervisor.stopped("node-1")
        assert await cluster.supervisor.port("node-1", 0.2) is PortState.SILENT
        assert cluster.supervisor.spec("node-1").ping == PING
        cluster.supervisor.declare(replace(cluster.supervisor.spec("node-1"), ping=b""))
        assert await cluster.supervisor.port("node-1", READY_S) is PortState.ANSWERS  # the kernel alone opens it

    with_cluster(story)


def delivered(cluster: Cluster, expected: Set[tuple[str, str]]) -> Set[tuple[str, str]]:
    """Return which datagrams arrive between the hosts, sent by sockets of this test, independently of the lab's probes.

    Expected ones are waited for; others would have arrived with them.
    """
    boxes = {name: cluster.hosts.socket_in(name, socket.SOCK_DGRAM) for name in NAMES}
    for name, box in boxes.items():
        box.bind((cluster.hosts.address(name), 5000))
    for name, box in boxes.items():
        for other in NAMES:
            if other != name:
                box.sendto(name.encode(), (cluster.hosts.address(other), 5000))
    got: set[tuple[str, str]] = set()
    while ready := select.select(list(boxes.values()), [], [], 0.05 if got >= expected else READY_S)[0]:
        for name, box in boxes.items():
            if box in ready:
                got.add((box.recv(100).decode(), name))
    for box in boxes.values():
        box.close()
    return got


async def gone(sessions: list[int]) -> None:
    """Wait until no process is left: a child that was killed may end only after its parent was reaped."""
    for _ in range(2000):
        if not in_sessions(sessions):
            return
        await asyncio.sleep(0.01)
    assert in_sessions(sessions) == []
