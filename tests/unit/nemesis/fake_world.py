"""A cluster without processes or wires: true to the protocols of ``nemesis.world``, in memory."""

import asyncio
import random
from collections.abc import Mapping, Sequence

from nemesis.injectors.impairment import UNIMPAIRED, ProbeResult
from nemesis.world import (
    Canaries,
    Configuration,
    DiskProbe,
    Election,
    InjectorError,
    LimitProbe,
    Matrix,
    Moment,
    NodeState,
    Pair,
    PortState,
    ProofTimeouts,
    Role,
    RoleReport,
    Share,
    Tail,
    World,
    WrongTime,
)

SERVERS = ("namesrv-1", "namesrv-2", "broker-a-0", "broker-a-1", "broker-b-0", "broker-b-1")
HOSTS = (*SERVERS, "client-1", "client-2")


class FakeNetwork:
    """Wires between HOSTS. ``leak`` are pairs that no cut can lose; ``stuck`` are pairs that stay lost."""

    def __init__(self) -> None:
        self.cuts: dict[str, frozenset[Pair]] = {}
        self.leak: frozenset[Pair] = frozenset()
        self.established_leak: frozenset[Pair] = frozenset()
        self.stuck: frozenset[Pair] = frozenset()
        self.left_rules: list[str] = []

    def hosts(self) -> Sequence[str]:
        return list(HOSTS)

    async def cut(self, fault_id: str, pairs: frozenset[Pair]) -> str:
        self.cuts[fault_id] = pairs
        return f"cut {len(pairs)}"

    async def restore(self, fault_id: str) -> str:
        self.cuts.pop(fault_id, None)
        return "restored"

    def lost(self) -> frozenset[Pair]:
        cut = frozenset(pair for pairs in self.cuts.values() for pair in pairs)
        return (cut - self.leak) | self.stuck

    async def matrix(self, expected_cut: frozenset[Pair]) -> Matrix:
        del expected_cut
        pairs = tuple((a, b) for a in HOSTS for b in HOSTS if a != b)
        lost = self.lost()
        up = frozenset(pair for pair in pairs if pair not in lost)
        both = frozenset(pair for pair in up if pair[::-1] in up)
        return Matrix(pairs, up, up | self.established_leak, both, 0.0)

    async def reachable(self, src: str, dst: str) -> bool:
        return (src, dst) not in self.lost()

    async def flow(self, src: str, dst: str) -> bool:
        return (src, dst) not in self.lost()

    async def baseline(self) -> Sequence[str]:
        return self.left_rules


class FakeProcesses:
    """Nodes that start at once."""

    def __init__(self) -> None:
        self.states = dict.fromkeys(SERVERS, NodeState.RUNNING)
        self.pids = {node: 100 + number for number, node in enumerate(SERVERS)}
        self.incarnations = dict.fromkeys(SERVERS, 1)
        self.stores = dict.fromkeys(SERVERS, True)
        self.next_pid = 1000
        self.deaf: list[str] = []  # nodes that run and do not answer
        self.endings = dict.fromkeys(SERVERS, "")
        self.stubborn: list[str] = []  # nodes that do not end when they are asked to
        self.starting: dict[str, int] = {}  # nodes that run and refuse as many questions before they serve

    def nodes(self) -> Sequence[str]:
        return list(SERVERS)

    def state(self, node: str) -> NodeState:
        return self.states[node]

    def pid(self, node: str) -> int | None:
        return self.pids[node]

    def incarnation(self, node: str) -> int:
        return self.incarnations[node]

    async def kill(self, node: str, fault_id: str) -> str:
        if self.states[node] not in (NodeState.RUNNING, NodeState.PAUSED):
            raise InjectorError(f"{node} is not running")
        self.states[node] = NodeState.DEAD
        self.endings[node] = "SIGKILL"
        return f"killed {node} for {fault_id}"

    async def terminate(self, node: str, grace_s: float, fault_id: str) -> str:
        said = await self.kill(node, fault_id)
        if node not in self.stubborn:
            self.endings[node] = "exit code 0"
        return said

    def ending(self, node: str) -> str:
        return self.endings[node]

    async def start(self, node: str) -> str:
        if self.states[node] in (NodeState.RUNNING, NodeState.PAUSED):
            raise InjectorError(f"{node} runs already")
        self.states[node] = NodeState.RUNNING
        self.incarnations[node] += 1
        self.stores[node] = True
        self.pids[node] = self.next_pid = self.next_pid + 1
        return f"started {node}"

    async def destroy(self, node: str, fault_id: str) -> str:
        if self.states[node] is NodeState.DESTROYED:
            raise InjectorError(f"{node} is destroyed already")
        del fault_id
        self.states[node] = NodeState.DESTROYED
        self.stores[node] = False
        return f"destroyed {node}"

    async def pause(self, node: str) -> str:
        if self.states[node] is not NodeState.RUNNING:
            raise InjectorError(f"{node} is {self.states[node].value}")
        self.states[node] = NodeState.PAUSED
        return f"paused {node}"

    async def resume(self, node: str) -> str:
        if self.states[node] is not NodeState.PAUSED:
            raise InjectorError(f"{node} is not paused")
        self.states[node] = NodeState.RUNNING
        return f"resumed {node}"

    async def gone(self, pid: int) -> bool:
        alive = (NodeState.RUNNING, NodeState.PAUSED)
        return not any(self.pids[node] == pid and self.states[node] in alive for node in SERVERS)

    async def stopped(self, node: str) -> bool:
        return self.states[node] is NodeState.PAUSED

    async def port(self, node: str, timeout_s: float) -> PortState:
        del timeout_s
        answers = {NodeState.RUNNING: PortState.ANSWERS, NodeState.PAUSED: PortState.SILENT}
        seen = answers.get(self.states[node], PortState.REFUSES)
        if self.starting.get(node, 0) > 0:
            seen = PortState.REFUSES
            if self.states[node] is NodeState.RUNNING:
                self.starting[node] -= 1
        return PortState.SILENT if seen is PortState.ANSWERS and node in self.deaf else seen

    async def store_gone(self, node: str) -> bool:
        return not self.stores[node]


class FakeRoles:
    """broker-x-0 is the master until somebody promotes broker-x-1."""

    def __init__(self, processes: FakeProcesses) -> None:
        self.processes = processes
        self.of = {
            "broker-a-0": (Role.MASTER, 1),
            "broker-a-1": (Role.SLAVE, 1),
            "broker-b-0": (Role.MASTER, 4),
            "broker-b-1": (Role.SLAVE, 4),
        }
        self.forgets_epoch = False
        self.slow: set[str] = set()  # nodes that run, and do not answer in time
        self.gave_up: dict[str, int] = {}  # nodes whose disk has failed, in which incarnation

    async def roles(self) -> Mapping[str, RoleReport]:
        reports = {}
        for host in HOSTS:
            if host.startswith("client"):
                reports[host] = RoleReport(host, host, "", Role.CLIENT)
                continue
            alive = self.processes.states[host] is NodeState.RUNNING
            role, epoch = self.of.get(host, (Role.NAME_SERVER, None))
            group = host.rpartition("-")[0] if host.startswith("broker") else ""
            running = self.processes.states[host] in (NodeState.RUNNING, NodeState.PAUSED)
            gave_up = self.gave_up.get(host) == self.processes.incarnations[host]
            reports[host] = RoleReport(
                host, host, group, role, epoch, alive and host not in self.slow, running, gave_up
            )
        return reports

    async def promote(self, node: str) -> str:
        _, epoch = self.of[node]
        self.of[node] = (Role.MASTER, epoch if self.forgets_epoch else epoch + 1)
        return f"promoted {node}"


class FakeMembers:
    """broker-a elects: it has two voters and a spare, and does what it is told."""

    def __init__(self, processes: FakeProcesses, roles: FakeRoles) -> None:
        self.processes = processes
        self.roles = roles
        self.voters = {"broker-a-0", "broker-a-1"}
        self.spares = ["broker-a-2"]
        self.behind: dict[str, frozenset[str]] = {}  # members that still report these voters
        self.uncommitted: list[str] = []
        self.left: list[tuple[str, bool, str]] = []  # removed, whether to be stopped, who was asked first

    async def configurations(self, group: str) -> Mapping[str, Configuration]:
        del group
        known = {*self.voters, "broker-a-0", "broker-a-1"}
        states = self.processes.states
        alive = [node for node in sorted(known) if states.get(node, NodeState.RUNNING) is NodeState.RUNNING]
        return {
            node: Configuration(
                node, self.behind.get(node, frozenset(self.voters)), committed=node not in self.uncommitted
            )
            for node in alive
        }

    async def spare(self, group: str) -> str | None:
        del group
        return self.spares[0] if self.spares else None

    async def join(self, node: str) -> str:
        self.voters.add(node)
        return f"added {node}"

    async def leave(self, node: str, *, stop: bool = True, by: str = "") -> str:
        self.voters.discard(node)
        self.left.append((node, stop, by))
        return f"removed {node}"

    async def transfer(self, node: str) -> str:
        for other, (role, epoch) in self.roles.of.items():
            if other.startswith("broker-a") and role is Role.MASTER:
                self.roles.of[other] = (Role.SLAVE, epoch + 1)
        self.roles.of[node] = (Role.MASTER, self.roles.of[node][1] + 1)
        return f"handed over to {node}"


class FakeElections:
    """What happens next is what a test has written down; then nothing ever does."""

    def __init__(self) -> None:
        self.coming: list[tuple[Moment, Election]] = []
        self.asked: list[tuple[Moment, str]] = []

    async def next(self, moment: Moment, group: str) -> Election:
        self.asked.append((moment, group))
        for place, (what, election) in enumerate(self.coming):
            if what is moment and group in ("", election.group):
                del self.coming[place]
                return election
        await asyncio.Event().wait()
        raise AssertionError("nothing happens any more")


class FakeDisks:
    """Each keeps what was synced, and loses the rest with its power."""

    def __init__(self, processes):
        self.processes = processes
        self.unsynced = {}
        self.armed = set()
        self.unsynced_bytes = 300
        self.keeps = False  # what was not synced was written out all the same

    async def arm(self, node, tail=Tail.GONE):
        self.unsynced[node] = True
        self.armed.add(node)

    async def hold_syncs(self, node):
        self.armed.add(node)

    async def disarm(self, node):
        self.armed.discard(node)

    async def lose_power(self, node, fault_id, tail=Tail.GONE):
        await self.processes.kill(node, fault_id)
        self.unsynced[node] = self.keeps
        self.armed.discard(node)
        return f"cut the power of {node}"

    async def canaries(self, node):
        return Canaries(True, self.unsynced[node], self.unsynced_bytes)


class FakeFailingDisks:
    """Each fails in the way it was told last, of those that were not mended."""

    busy_s = 0.015
    """An answer takes so long, since the machine does other things: longer than a silence must last."""

    def __init__(self):
        self.troubles = {}
        self.errors = {
            "fail-writes": ("EIO", "write"),
            "fail-syncs": ("EIO", "sync"),
            "full": ("ENOSPC", "write"),
            "full-no-fuse": ("ENOSPC", "write"),
            "read-only": ("EROFS", "write"),
        }

    async def trouble(self, node, fault_id, trouble, delay_s):
        self.troubles.setdefault(node, {})[fault_id] = (trouble.value, delay_s)
        return f"{node}: {trouble.value}"

    async def mend(self, node, fault_id):
        self.troubles.get(node, {}).pop(fault_id, None)
        return f"{node} works"

    async def look(self, node, timeout_s):
        how, delay_s = [("", 0.0), *self.troubles.get(node, {}).values()][-1]
        if how == "hung" or (how and timeout_s < delay_s + self.busy_s):
            return DiskProbe(answered=False)
        if how == "slow":
            return DiskProbe(True, took_ms=delay_s * 1000)
        return DiskProbe(True, *self.errors.get(how, ()))


class FakeCorruption:
    """Who has a wrong bit."""

    def __init__(self):
        self.wrong = set()

    async def corrupt(self, node, fault_id):
        self.wrong.add(node)
        return f"flipped a bit of {node}"

    async def restore(self, node, fault_id):
        self.wrong.discard(node)
        return f"put the bit of {node} right"

    async def damaged(self, node, fault_id):
        return node in self.wrong


class FakeClocks:
    """Each wrong by what it was told last."""

    def __init__(self):
        self.wrong = {}

    async def go_wrong(self, node, wrong):
        self.wrong[node] = wrong
        return f"set the clock of {node}"

    async def told(self, node):
        wrong = self.wrong.get(node, WrongTime())
        return wrong.step_s + wrong.rate * 0.1


class FakeLimits:
    """Everybody takes all that there is; `more` is what the next looks see beyond it."""

    def __init__(self):
        self.shares = {}
        self.more = []

    async def limit(self, node, share):
        self.shares[node] = share
        return f"limited {node}"

    async def look(self, node):
        share = self.shares.get(node, Share())
        return LimitProbe((share.cpu or 1.0) + (self.more.pop(0) if self.more else 0.0), share.cpu, share.memory)


class FakeLines:
    """What crosses a line suffers exactly what it should."""

    def __init__(self):
        self.faults = {}

    async def worsen(self, fault_id, lines):
        self.faults[fault_id] = lines
        return f"worse: {len(lines)}"

    async def mend(self, fault_id):
        self.faults.pop(fault_id, None)
        return "mended"

    async def cross(self, lines, question):
        return {pair: self.crossing(pair) for pair in lines}

    def crossing(self, pair):
        line = UNIMPAIRED
        for lines in self.faults.values():
            line = line.then(lines.get(pair, UNIMPAIRED))
        arrive = round(1000 * (1 - line.loss * (1 - line.duplicate)))
        early = round(arrive * line.reorder)
        late = [line.delay_s * 1000 + line.jitter_s * 1000 * (place / 500 - 1) for place in range(1000)]
        delays = [0.01] * early + late[:: max(1, 1000 // (arrive - early))][: arrive - early]
        delays += late[: arrive - len(delays)]
        return ProbeResult(1000, tuple(delays), round(1000 * line.duplicate * (1 - line.loss)), line.rate_bps or 1e9)


class FakeCables:
    """Two lines for everybody."""

    def __init__(self):
        self.pulled = set()

    def plugged(self, host):
        return tuple((host, line) not in self.pulled for line in range(2))

    async def unplug(self, host, line):
        self.pulled.add((host, line))
        return f"unplugged {host}"

    async def plug(self, host, line):
        self.pulled.discard((host, line))
        return f"plugged in {host}"


class FakeWorld:
    """The parts, for tests to reach into, and the world made of them."""

    def __init__(self, seed: int = 1) -> None:
        self.network = FakeNetwork()
        self.processes = FakeProcesses()
        self.role_reports = FakeRoles(self.processes)
        self.ticks = 0
        self.members = FakeMembers(self.processes, self.role_reports)
        self.elections = FakeElections()
        self.disks = FakeDisks(self.processes)
        self.lines = FakeLines()
        self.failing = FakeFailingDisks()
        quick = ProofTimeouts(0.01, 0.01, 0.02, 0.02, 0.02, 0.02, 0.02, 0.02, 0.02, 0.02, 0.001, 0.02, 0.0)
        self.world = World(
            self.network,
            self.processes,
            self.role_reports,
            random.Random(seed),
            self.now_ns,
            quick,
            members=self.members,
            elections=self.elections,
            disks=self.disks,
            lines=self.lines,
            failing=self.failing,
            corruption=FakeCorruption(),
            clocks=FakeClocks(),
            limits=FakeLimits(),
            cables=FakeCables(),
            endings=self.processes,
        )

    def now_ns(self) -> int:
        self.ticks += 1
        return self.ticks
