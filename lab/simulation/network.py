"""The simulated network between hosts: addresses, partitions, slow or lossy links, and network interfaces.

`SimulatedNetwork.transit_s` decides whether and when each packet arrives. Both TCP and the probes of the nemesis use
it, so the probes measure what the nodes experience.
"""

import asyncio
from collections.abc import Mapping, Sequence
from functools import reduce
from typing import Final

from lab.simulation.scheduler import Scheduler
from nemesis.injectors.impairment import Impairment, ProbeResult
from nemesis.injectors.network_injectors import HeldConnections
from nemesis.world import InjectorError, Matrix, Pair

ADDRESSES: Final = "10.77.0"
LOOPBACK_S: Final = 20e-6
LATENCY_S: Final = (50e-6, 400e-6)
"""The shortest and the longest time that a packet needs between two hosts, with the wake-up of its receiver."""
INJECTOR_S: Final = 0.002
"""How long a change of filter rules takes."""
MATRIX_S: Final = 0.03
PROBING_S: Final = 0.15
PROBES: Final = 2_000  # for all pairs together
PROBES_EACH: Final = 20  # for one pair, at least
RAREST_EVENTS: Final = 80  # how often the rarest expected event (a loss, say) must be seen
HEADER_BYTES: Final = 66


class SimulatedNetwork:
    """Implements ``lab.infrastructure.Network``, ``nemesis.world.Links`` and ``nemesis.world.NetworkInterfaces``."""

    ports: Final = None
    """Simulated packets have no ports that could be blocked."""

    def __init__(self, scheduler: Scheduler, hosts: Sequence[str], interfaces: int = 1) -> None:
        self.scheduler = scheduler
        self.address_of = {host: f"{ADDRESSES}.{number}" for number, host in enumerate(hosts, 1)}
        self.host_at = {address: host for host, address in self.address_of.items()}
        self.lost_pairs: frozenset[Pair] = frozenset()
        self.holds: HeldConnections | None = None  # set by the hosts, which have the TCP
        self._random = scheduler.random("network").random
        self._cuts: dict[str, frozenset[Pair]] = {}
        self._impairments: dict[str, Mapping[Pair, Impairment]] = {}
        self._impaired: dict[Pair, Impairment] = {}
        self._busy_until_s: dict[Pair, float] = {}  # of links with a limited rate
        self._carriers = {host: [True] * interfaces for host in hosts}

    def transit_s(self, pair: Pair, size: int = 0) -> float | None:
        """Send a packet with so many bytes of data; return how long it travels, or None if it is lost."""
        if pair[0] == pair[1]:
            return LOOPBACK_S
        if pair in self.lost_pairs:
            return None
        random = self._random
        seconds = LATENCY_S[0] + (LATENCY_S[1] - LATENCY_S[0]) * random()
        link = self._impaired.get(pair)
        if link is None:
            return seconds
        if random() < link.lost:
            return None
        if random() >= link.reorder:
            seconds += link.delay_s + link.jitter_s * (2 * random() - 1)
        if link.rate_bps and size:
            now = self.scheduler.now
            sent_s = max(now, self._busy_until_s.get(pair, now)) + (size + HEADER_BYTES) * 8 / link.rate_bps
            self._busy_until_s[pair] = sent_s
            seconds += sent_s - now
        return seconds

    def round_trip_s(self, pair: Pair) -> float:
        """Return the usual time for a packet and its answer."""
        links = (self._impaired.get(pair), self._impaired.get((pair[1], pair[0])))
        return 2 * LATENCY_S[1] + sum(link.delay_s for link in links if link is not None)

    # --- cuts

    @property
    def lines(self) -> SimulatedNetwork:
        """The links between hosts."""
        return self

    def hosts(self) -> Sequence[str]:
        """Return the names of all hosts."""
        return list(self.address_of)

    async def cut(self, fault_id: str, pairs: frozenset[Pair]) -> str:
        """See ``nemesis.world.Network``."""
        if unknown := sorted({host for pair in pairs for host in pair} - set(self.address_of)):
            raise InjectorError(f"no host is called {unknown[0]}")
        self._cuts[fault_id] = pairs
        return await self._apply_cuts()

    async def restore(self, fault_id: str) -> str:
        """See ``nemesis.world.Network``."""
        self._cuts.pop(fault_id, None)
        return await self._apply_cuts()

    async def matrix(self, expected_cut: frozenset[Pair]) -> Matrix:
        """See ``nemesis.world.Network``."""
        await asyncio.sleep(MATRIX_S)
        pairs = tuple((source, target) for source in self.address_of for target in self.address_of if source != target)
        passing = frozenset(pairs) - self.lost_pairs
        connects = frozenset(pair for pair in passing if (pair[1], pair[0]) in passing)
        return Matrix(pairs, passing, passing, connects, MATRIX_S * 1000)

    async def reachable(self, src: str, dst: str) -> bool:
        """See ``nemesis.world.Network``."""
        return (src, dst) not in self.lost_pairs

    flow = reachable

    async def baseline(self) -> Sequence[str]:
        """See ``nemesis.world.Network``."""
        return [f"+ drop {source} -> {target}" for source, target in sorted(self.lost_pairs)]

    async def _apply_cuts(self) -> str:
        await asyncio.sleep(INJECTOR_S / 2)
        self.lost_pairs = frozenset(pair for pairs in self._cuts.values() for pair in pairs)
        await asyncio.sleep(INJECTOR_S / 2)
        return f"{len(self.lost_pairs)} ordered pairs of hosts lose their packets"

    # --- impaired links

    async def worsen(self, fault_id: str, lines: Mapping[Pair, Impairment]) -> str:
        """See ``nemesis.world.Links``."""
        self._impairments[fault_id] = dict(lines)
        return await self._apply_impairments()

    async def mend(self, fault_id: str) -> str:
        """See ``nemesis.world.Links``."""
        self._impairments.pop(fault_id, None)
        return await self._apply_impairments()

    async def cross(self, lines: Mapping[Pair, Impairment], question: Impairment) -> Mapping[Pair, ProbeResult]:
        """See ``nemesis.world.Links``."""
        shares = [share for share in (question.loss, question.duplicate, question.reorder) if share]
        total = max(PROBES, int(RAREST_EVENTS / min(shares))) if shares else PROBES
        count = max(PROBES_EACH, min(total // 2, total // len(lines)))
        results = {pair: self._probe(pair, count, with_burst=bool(question.rate_bps)) for pair in lines}
        await asyncio.sleep(PROBING_S + max(line.latest_s for line in lines.values()))
        return results

    def _probe(self, pair: Pair, count: int, *, with_burst: bool) -> ProbeResult:
        delays_ms = tuple(seconds * 1000 for _ in range(count) if (seconds := self.transit_s(pair)) is not None)
        link = self._impaired.get(pair, Impairment())
        twice = sum(self._random() < link.twice for _ in delays_ms) if link.duplicate else 0
        return ProbeResult(count, delays_ms, twice, (link.rate_bps or 1e10) if with_burst else 0.0)

    async def _apply_impairments(self) -> str:
        await asyncio.sleep(INJECTOR_S)
        by_pair: dict[Pair, list[Impairment]] = {}
        for lines in self._impairments.values():
            for pair, impairment in lines.items():
                by_pair.setdefault(pair, []).append(impairment)
        self._impaired = {pair: reduce(Impairment.then, impairments) for pair, impairments in by_pair.items()}
        return f"{len(self._impaired)} links are impaired"

    # --- network interfaces; the nemesis unplugs one only if the host has another, which takes over at once

    def plugged(self, host: str) -> tuple[bool, ...]:
        """See ``nemesis.world.NetworkInterfaces``."""
        return tuple(self._carriers[host])

    async def unplug(self, host: str, line: int) -> str:
        """See ``nemesis.world.NetworkInterfaces``."""
        self._carriers[host][line] = False
        return f"unplugged eth{line} of {host}"

    async def plug(self, host: str, line: int) -> str:
        """See ``nemesis.world.NetworkInterfaces``."""
        self._carriers[host][line] = True
        return f"plugged in eth{line} of {host}"
