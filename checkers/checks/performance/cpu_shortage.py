"""What does a shortage of CPUs explain, and what not? A part of C22."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import pairwise
from typing import Final

import numpy as np

from checkers.checks.performance.response_times import BLOCKS, LAB, ResponseTimes
from checkers.facts.node_samples import Float, NodeSamples
from checkers.history.columns import Int

TURNS: Final = 10
"""A node may have to wait for a CPU this many times before it has answered. A delay up to that length is not its own
fault, unless its operations became dearer (`DEARER`)."""
DEARER: Final = 1.5
"""An operation is dearer if it takes this many times the CPU time that it took before, or that it takes on the peers
of the node."""
COMPUTED: Final = 0.1
"""A node that has ever more to do computes for at least this share of the time by which its answers are later."""


class CpuTimes:
    """Tells from the samples which processes had no CPU although they were ready to run, and how much CPU time an
    operation took."""

    def __init__(self, all_samples: Sequence[NodeSamples], done: Int, clients: Collection[str]) -> None:
        self._clients = {samples.index for samples in all_samples if samples.node in clients}
        self._lives: dict[str, list[NodeSamples]] = {}
        for samples in all_samples:
            self._lives.setdefault(samples.node, []).append(samples)
        self._done = done

    def explains_growth(self, times: ResponseTimes, asked: Int, grown_ms: float) -> bool:
        """Tell whether a shortage of CPUs explains that response times grew: the node and its clients waited longer
        for a CPU in the second half than in the first, and the node did not have more to do for each answer."""
        begin = int(asked[0])
        middle = int(asked[len(asked) // 2])
        end = int(asked[-1])
        asking_hosts = set(times.host.tolist())
        if LAB in asking_hosts:  # the lab's own process is not sampled; it waits as those of the clients do
            asking_hosts |= self._clients
        own_samples = self._lives.get(times.node, [])
        askers = [
            samples
            for node_samples in self._lives.values()
            for samples in node_samples
            if samples.index in asking_hosts
        ]
        longer = sum(
            max((samples.wait_ms(middle, end) - samples.wait_ms(begin, middle) for samples in waiting), default=0.0)
            for waiting in (own_samples, askers)
        )
        dearer = self.cost(times.node, middle, end) >= DEARER * self.cost(times.node, begin, middle)
        more = max(
            (samples.rate("cpu_s", middle, end) - samples.rate("cpu_s", begin, middle) for samples in own_samples),
            default=0.0,
        )
        computed = more * (end - middle) * 1e3 >= COMPUTED * grown_ms / 2 * (len(asked) / 2)
        return grown_ms <= TURNS * longer and not (dearer and computed)

    def explains(self, node: str, begin: int, end: int) -> float:
        """Return how many milliseconds of a response time a shortage of CPUs may explain."""
        return TURNS * max((samples.wait_ms(begin, end) for samples in self._lives.get(node, ())), default=0.0)

    def costs(self, samples: NodeSamples, done: Int) -> tuple[Int, Float]:
        """Return the CPU time that each operation took on a node, from block to block, corrected for the growth of
        what the clients' own work took."""
        edges = done[np.linspace(0, len(done) - 1, BLOCKS + 1).astype(np.int64)]
        clients = [
            client for node_samples in self._lives.values() for client in node_samples if client.index in self._clients
        ]
        spans = list(pairwise(edges.tolist()))
        took = np.diff(edges) * 1e3
        asked = np.array([sum(client.rate("cpu_s", *span) for client in clients) for span in spans]) * took
        usual = float(np.median(asked[: BLOCKS // 4]))
        dearer = np.maximum(asked / usual, 1.0) if usual > 0 else np.ones(BLOCKS)
        mine = np.array([samples.rate("cpu_s", *span) for span in spans]) * took
        return edges[1:], mine / dearer * BLOCKS / len(done)

    def cost(self, node: str, begin: int, end: int) -> float:
        """Return the CPU time of a node for each operation of the run, in milliseconds."""
        count = int(np.count_nonzero((self._done >= begin) & (self._done <= end)))
        used = max((samples.rate("cpu_s", begin, end) for samples in self._lives.get(node, ())), default=0.0)
        return used * (end - begin) * 1e3 / max(count, 1)
