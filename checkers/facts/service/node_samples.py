"""Reads the lab's samples of each process's resource use during the load, such as memory, threads and open files."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, TypeGuard

import numpy as np
import numpy.typing as npt

from checkers.history.columns import History, Int

type Float = npt.NDArray[np.float64]

LAB: Final = -2
"""Stands for the lab's own process where others have the number of a client host's process."""

EVENT: Final = "node-samples"


@dataclass(frozen=True, slots=True, eq=False)
class NodeSamples:
    """The samples of one incarnation of a node, or of the process that runs the clients of a host. `figures` has one
    value for each instant in `time`, NaN where none was taken."""

    index: int
    node: str
    incarnation: int
    time: Int
    figures: Mapping[str, Float]

    def rate(self, name: str, begin: int, end: int) -> float:
        """Return the growth per nanosecond of the counter `name`, such as "cpu_s", between the two samples that enclose
        the time from `begin` to `end`; 0 if that is not known."""
        totals = self.figures.get(name)
        if totals is None or len(self.time) < 2:
            return 0.0
        first, last = self._samples_around(begin, end)
        growth = float(totals[last] - totals[first])
        elapsed_ns = max(float(self.time[last] - self.time[first]), 1.0)
        rate = growth / elapsed_ns
        return rate if np.isfinite(rate) else 0.0

    def _samples_around(self, begin: int, end: int) -> tuple[int, int]:
        """Return the indices of the last sample up to the time `begin` and of the first from `end` on. Both are
        clamped, so that they exist and differ."""
        max_index = len(self.time) - 1
        before_begin = int(np.searchsorted(self.time, begin, "right")) - 1
        after_end = int(np.searchsorted(self.time, end))
        first = min(max(before_begin, 0), max_index - 1)
        last = max(min(after_end, max_index), first + 1)
        return first, last

    def wait_ms(self, begin: int, end: int) -> float:
        """Return how many milliseconds the process waited for a CPU, on average, each time that it was ready to run."""
        turns = self.rate("turns", begin, end)  # how often the scheduler ran it
        return self.rate("delayed_ns", begin, end) / turns / 1e6 if turns > 0 else 0.0


def all_samples(history: History) -> tuple[list[NodeSamples], int]:
    """Return (resource usage samples of each process, number of unreadable events). Each start of a node (incarnation)
    counts as a separate process."""
    incarnations = []
    unreadable = 0
    for event in history.lab(EVENT):
        samples = _parse_samples(event.index, event.value)
        if samples is None:
            unreadable += 1
        else:
            incarnations.append(samples)
    return incarnations, unreadable


def client_hosts(history: History, processes: Int) -> Int:
    """Return for each client process an id of its host; -1 if not recorded.

    Each host records one `node-samples` event (`EVENT`), which lists its client threads. The index of that event serves
    as the host's id.
    """
    thread_count = max(history.meta.threads, 1)
    host_by_thread = np.full(thread_count, -1, dtype=np.int64)
    for host_samples in history.lab(EVENT):
        host_by_thread[_client_threads(host_samples.value, thread_count)] = host_samples.index
    # As in Jepsen, each crash adds the thread count to a process number.
    thread_by_process: Int = processes % thread_count
    return host_by_thread[thread_by_process]


def _client_threads(samples: Any, thread_count: int) -> list[int]:
    """Return the valid numbers of the client threads that a host's samples list under "clients"."""
    threads = samples.get("clients") if isinstance(samples, Mapping) else None
    if not _is_number_list(threads):
        return []
    return [int(thread) for thread in threads if thread is not None and 0 <= thread < thread_count]


def _parse_samples(index: int, value: Any) -> NodeSamples | None:
    """Read the value of a `node-samples` event. Return None if it lacks the node or the times."""
    if not isinstance(value, Mapping):
        return None
    node = value.get("node")
    times = value.get("t")
    if not isinstance(node, str) or not _is_number_list(times) or None in times:
        return None
    incarnation = value.get("incarnation")
    if not isinstance(incarnation, int):
        incarnation = 0
    return NodeSamples(index, node, incarnation, np.array(times, dtype=np.int64), _parse_series(value, len(times)))


def _parse_series(value: Mapping[Any, Any], sample_count: int) -> dict[str, Float]:
    """Return the measured series of a `node-samples` event by name, such as "cpu_s". A series must have one number for
    each sample; a null becomes NaN."""
    figures = {}
    for name, series in value.items():
        if name in ("t", "clients"):  # the sample times and the client threads are no measurements
            continue
        if _is_number_list(series) and len(series) == sample_count:
            figures[str(name)] = np.array(series, dtype=np.float64)
    return figures


def _is_number_list(row: Any) -> TypeGuard[Sequence[float | None]]:
    """Tell whether a value is a list of nulls and of numbers that fit into a 64-bit column."""
    if isinstance(row, str) or not isinstance(row, Sequence):
        return False
    items = (item for item in row if item is not None)
    return all(isinstance(item, (int, float)) and abs(item) < 2**62 for item in items)
