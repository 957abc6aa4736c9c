"""Tells from samples of CPU use whether a node got slower because it waited for a CPU, or because it computed more."""

from collections.abc import Collection, Sequence
from itertools import chain, pairwise
from typing import Final

import numpy as np

from checkers.facts.service.node_samples import LAB, Float, NodeSamples
from checkers.facts.service.serving_conditions import Span
from checkers.history.columns import Int

CPU_WAITS_PER_ANSWER: Final = 10
"""A node may have to wait for a CPU this many times before it has answered. A delay up to that length is not its own
fault, unless its operations became dearer (`DEARER`)."""
STARVED_SHARE: Final = 0.7
"""A client that waits for a CPU for this share of the time cannot keep up with its answers."""
DEARER: Final = 1.5
"""An operation is dearer if it takes this many times the CPU time that it took before, or that it takes on the peers
of the node."""
MIN_CPU_SHARE_OF_DELAY: Final = 0.1
"""A slowdown is blamed on computation only if the added CPU time is at least this share of the added delay."""


class CpuTimes:
    """Tells from the samples which processes had no CPU although they were ready to run, and how much CPU time an
    operation took."""

    def __init__(self, all_samples: Sequence[NodeSamples], done: Int, clients: Collection[str]) -> None:
        """Group the CPU samples by node, and remember which of the sampled processes are clients.

        `all_samples` has one series for each process. `done` has the end times of the run's operations, and `clients`
        the names of the client hosts.
        """
        self._clients = {process.index for process in all_samples if process.node in clients}
        self._samples_by_node: dict[str, list[NodeSamples]] = {}
        for process in all_samples:
            self._samples_by_node.setdefault(process.node, []).append(process)
        self._operation_ends = done

    def explains_growth(
        self, node: str, hosts: Collection[int], asked: Int, grown_ms: float, *, is_machine_short: bool = False
    ) -> bool:
        """Tell whether a shortage of CPUs explains why a node's response times grew by `grown_ms`.

        It does if the added waits for a CPU cover the growth, and the node does not compute more than before. `asked`
        has the start times of the requests, and `hosts` the indices of their processes. If the machine is recorded as
        short of CPUs, starved clients explain any growth, since the answers queue up in them.
        """
        added_wait_ms = self._added_cpu_wait_ms(node, hosts, request_times=asked)
        _, second_half = _spans_of_halves(asked)
        waiting_shares = [samples.rate("delayed_ns", *second_half) for samples in self._samples_of_requesters(hosts)]
        are_clients_starved = is_machine_short and max(waiting_shares, default=0.0) >= STARVED_SHARE
        has_more_work = self._computes_more(node, request_times=asked, grown_ms=grown_ms)
        return (are_clients_starved or grown_ms <= CPU_WAITS_PER_ANSWER * added_wait_ms) and not has_more_work

    def _added_cpu_wait_ms(self, node: str, hosts: Collection[int], request_times: Int) -> float:
        """Return how much longer a node and its clients waited for a CPU in the second half of the requests."""
        first_half, second_half = _spans_of_halves(request_times)
        node_ms = _added_wait_ms(self._samples_by_node.get(node, []), first_half, second_half)
        clients_ms = _added_wait_ms(self._samples_of_requesters(hosts), first_half, second_half)
        return node_ms + clients_ms

    def _computes_more(self, node: str, request_times: Int, grown_ms: float) -> bool:
        """Tell whether a node's response time grew by `grown_ms` because the node computes more.

        The later half of the requests must cost `DEARER` times as much CPU time each as the earlier half, and the added
        CPU time must account for a minimum share of the added delay.
        """
        early_span, late_span = _spans_of_halves(request_times)  # each is (begin, end) in ns
        clearly_higher_cost = DEARER * self.cost(node, *early_span)
        costs_more_cpu = self.cost(node, *late_span) >= clearly_higher_cost
        added_cpu_ms = self._added_cpu_ms(node, before=early_span, after=late_span)
        return costs_more_cpu and added_cpu_ms >= _least_added_cpu_ms(grown_ms, len(request_times))

    def _added_cpu_ms(self, node: str, before: Span, after: Span) -> float:
        """Return the CPU time that a node used in the span `after`, beyond its rate in the span `before`."""
        added_cpu_s_per_ns = _added_cpu_rate(self._samples_by_node.get(node, []), before, after)
        begin_ns, end_ns = after
        return added_cpu_s_per_ns * (end_ns - begin_ns) * 1e3

    def _samples_of_requesters(self, hosts: Collection[int]) -> list[NodeSamples]:
        """Return the CPU samples of the client processes with these indices."""
        if LAB in hosts:  # the lab's own process has no CPU samples, so those of the clients stand in
            hosts = {*hosts, *self._clients}
        return self._samples_of_processes(hosts)

    def _samples_of_processes(self, indices: Collection[int]) -> list[NodeSamples]:
        """Return the series of CPU samples of the processes with these indices."""
        return [samples for samples in chain(*self._samples_by_node.values()) if samples.index in indices]

    def explains(self, node: str, begin: int, end: int) -> float:
        """Return how many milliseconds of a node's response time a shortage of CPUs may explain between two times.

        A restarted node has several processes; the longest wait counts.
        """
        return CPU_WAITS_PER_ANSWER * max(
            (process.wait_ms(begin, end) for process in self._samples_by_node.get(node, ())), default=0.0
        )

    def costs(self, samples: NodeSamples, done: Int, blocks: int) -> tuple[Int, Float]:
        """Return a time series of a node's CPU cost: (times, CPU milliseconds per operation).

        The operations, which ended at the times `done`, are divided into so many `blocks` of equal count. The cost is
        corrected for a slowdown of the whole machine, which shows in the clients' CPU time.
        """
        edges = _block_edges(done, blocks)
        ms_per_block = _cpu_ms_between(edges, [samples]) / self._machine_slowdown(edges)
        ms_per_operation = ms_per_block * blocks / len(done)
        return edges[1:], ms_per_operation

    def _machine_slowdown(self, block_edges: Int) -> Float:
        """Return by which factor (at least 1) the machine has slowed down in each block of equally many operations.

        The clients do the same work in every block, so a rise of their CPU time is blamed on the machine. The baseline
        is the first quarter of the blocks. `block_edges` has the times that delimit them.
        """
        blocks = len(block_edges) - 1
        clients_ms = _cpu_ms_between(block_edges, self._samples_of_processes(self._clients))
        first_quarter_ms = float(np.median(clients_ms[: blocks // 4]))
        slowdown: Float = np.maximum(clients_ms / first_quarter_ms, 1.0) if first_quarter_ms > 0 else np.ones(blocks)
        return slowdown

    def cost(self, node: str, begin: int, end: int) -> float:
        """Return a node's CPU milliseconds per operation between two times in ns.

        A restarted node has several processes; the busiest one counts.
        """
        operation_count = int(np.count_nonzero((self._operation_ends >= begin) & (self._operation_ends <= end)))
        cpu_s_per_ns = max(
            (process.rate("cpu_s", begin, end) for process in self._samples_by_node.get(node, ())), default=0.0
        )
        return cpu_s_per_ns * (end - begin) * 1e3 / max(operation_count, 1)


def _least_added_cpu_ms(grown_ms: float, request_count: int) -> float:
    """Return how much extra CPU time a node must have used for its slowdown to be blamed on computation.

    It is a fixed share of the total added delay in the later half of the requests. The response time grew by `grown_ms`
    from the first request to the last.
    """
    mean_increase_ms = grown_ms / 2  # a linear rise from 0 to 8 ms gives halves with means of 2 and 6 ms
    later_requests = request_count / 2
    return MIN_CPU_SHARE_OF_DELAY * mean_increase_ms * later_requests


def _block_edges(sorted_times: Int, blocks: int) -> Int:
    """Return the first time, the last, and those between that divide them into so many `blocks` of equal count."""
    evenly_spaced_indices = np.linspace(0, len(sorted_times) - 1, blocks + 1).astype(np.int64)
    return sorted_times[evenly_spaced_indices]


def _spans_of_halves(request_times: Int) -> tuple[Span, Span]:
    """Return (begin, end) of the first and of the second half of the requests, given their sorted times."""
    middle = int(request_times[len(request_times) // 2])
    return (int(request_times[0]), middle), (middle, int(request_times[-1]))


def _cpu_ms_between(times_ns: Int, processes: Sequence[NodeSamples]) -> Float:
    """Return the CPU milliseconds that the processes used together between each two consecutive times."""
    used_ms = []
    for begin_ns, end_ns in pairwise(times_ns.tolist()):
        cpu_s_per_ns = sum(samples.rate("cpu_s", begin_ns, end_ns) for samples in processes)
        used_ms.append(cpu_s_per_ns * ((end_ns - begin_ns) * 1e3))
    return np.array(used_ms, dtype=np.float64)


def _added_wait_ms(processes: Sequence[NodeSamples], before: Span, after: Span) -> float:
    """Return the largest rise, from one span to the other, of the time that a process waited for a CPU."""
    return max((samples.wait_ms(*after) - samples.wait_ms(*before) for samples in processes), default=0.0)


def _added_cpu_rate(processes: Sequence[NodeSamples], before: Span, after: Span) -> float:
    """Return the largest rise, from one span to the other, of a process's use of the CPU."""
    return max((samples.rate("cpu_s", *after) - samples.rate("cpu_s", *before) for samples in processes), default=0.0)
