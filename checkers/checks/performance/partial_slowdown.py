"""Builds time series that show whether only some sends get slower: those to one queue, of one client, or a few.

The check nodes-stay-steady needs them, since the response times of all sends of a node hide that every tenth send is
slow, or all are at some moments. So each queue and each client is compared with all sends of the same node at the same
time, which also leaves out what other work on the machine delays. And the slowest few are followed as far as usual
sends do not explain them.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final, NamedTuple

import numpy as np

from checkers.checks.performance.growth import POINTS
from checkers.checks.performance.response_times import BLOCK, BLOCKS, QUICK_QUANTILE, SENT, answered_sends
from checkers.facts.facts import Facts
from checkers.facts.service.node_samples import Float
from checkers.history.columns import Int, Mask

TAIL_QUANTILES_AND_BLOCK_COUNTS: Final = ((0.95, 32), (0.99, 16))
"""The quantiles that are followed, each with the number of blocks: a pause that comes every few seconds is in each
of them."""
NORMAL_TAIL_TO_MEDIAN_RATIO: Final = 2.0
"""Of the slowest few sends, only the time beyond this many medians is followed."""
MIN_TAIL_RISE_MS: Final = 20.0
MIN_SUBSET_RISE_MS: Final = 5.0


@dataclass(frozen=True, slots=True, eq=False)
class Course:
    """How many milliseconds some sends to a node took beyond others, over time.

    A rise of less than `min_difference_ms` is nothing. `longer` is how many times as long all sends of the node took in
    the end.
    """

    node: str
    label: str
    time: Int
    ms: Float
    min_difference_ms: float
    longer: float = 1.0


class _NodeSends(NamedTuple):
    """The sends that one node answered, in the order of time: their rows, their beginnings and their durations."""

    node: str
    rows: Int
    sent_at: Int
    took_ms: Float


def courses(facts: Facts, calm: Mask, since: int) -> Iterator[Course]:
    """Yield time series of how much longer some sends to a node took than the rest: the slowest few, those to each
    queue, and those of each client. Only sends from the time `since` on and outside of faults (`calm`) count."""
    for node, rows in answered_sends(facts, calm):
        sends = _timed_sends(facts, node, rows, since)
        yield from _tail_series(sends)
        yield from _queue_series(facts, sends)
        yield from _client_series(facts, sends)


def _timed_sends(facts: Facts, node: str, rows: Int, since: int) -> _NodeSends:
    """Return those of a node's sends (`rows`) that began at `since` or later, sorted by time, with their durations."""
    time_by_event = facts.history.events.time
    sent_at = time_by_event[facts.history.sends.invoked[rows]]
    took_ms = (time_by_event[facts.history.sends.returned[rows]] - sent_at) / 1e6
    order = np.argsort(sent_at, kind="stable")
    kept = order[sent_at[order] >= since]
    return _NodeSends(node, rows[kept], sent_at[kept], took_ms[kept])


def _tail_series(sends: _NodeSends) -> Iterator[Course]:
    """Yield the time series of a node's tail latencies (p95 and p99). A quantile is skipped unless there is, on
    average, at least one slower send for each point of its series."""
    for quantile, point_count in TAIL_QUANTILES_AND_BLOCK_COUNTS:
        sends_above_quantile = len(sends.rows) * (1 - quantile)
        if sends_above_quantile >= point_count:
            yield _tail_excess(sends, quantile, point_count)


def _queue_series(facts: Facts, sends: _NodeSends) -> Iterator[Course]:
    """Yield for each queue a time series of how much longer its sends took than all sends to the node."""
    queue_by_send = facts.history.sends.queue[sends.rows]
    for queue, extra_ms_over_time, typical_ms in _extra_times_by_key(queue_by_send, sends.took_ms):
        yield _subset_series(sends, f"to {facts.history.queues[queue]}", extra_ms_over_time, typical_ms)


def _client_series(facts: Facts, sends: _NodeSends) -> Iterator[Course]:
    """Yield for each client a time series of how much longer its sends took than all sends to the node."""
    client_count = max(facts.history.meta.threads, 1)
    # As in Jepsen, the process numbers of one client differ by multiples of the number of clients.
    client_by_send = facts.history.sends.process[sends.rows] % client_count
    for client, extra_ms_over_time, typical_ms in _extra_times_by_key(client_by_send, sends.took_ms):
        yield _subset_series(sends, f"of client {client}", extra_ms_over_time, typical_ms)


def _subset_series(sends: _NodeSends, subset_label: str, extra_ms: Float, typical_ms: float) -> Course:
    """Build the time series (`Course`) of how much slower a subset of a node's sends was than all its `sends`.

    The values of `extra_ms` are spread evenly over the sends. `typical_ms` is the typical latency of all sends.
    """
    min_rise_ms = max(MIN_SUBSET_RISE_MS, typical_ms)  # a smaller rise will not be reported
    return Course(
        node=sends.node,
        label=f"{SENT} {subset_label} beyond that of others",
        time=_evenly_picked(sends.sent_at, len(extra_ms)),
        ms=extra_ms,
        min_difference_ms=min_rise_ms,
    )


def _evenly_picked(times: Int, count: int) -> Int:
    """Return `count` of the times, at equal distances in the array from its first to its last element."""
    return times[np.linspace(0, len(times) - 1, count).astype(np.int64)]


def _tail_excess(sends: _NodeSends, quantile: float, block_count: int) -> Course:
    """Build a time series (`Course`) of a node's tail latency, with one point per block of consecutive sends.

    A multiple of the median is subtracted, so that a slowdown of all sends is not taken for one of the tail.
    """
    blocks = np.array_split(sends.took_ms, block_count)
    median_ms = np.array([np.median(block) for block in blocks])
    tail_ms = np.array([np.quantile(block, quantile) for block in blocks])
    return Course(
        node=sends.node,
        label=f"the slowest {1 - quantile:.0%} of {SENT} beyond the usual",
        time=_evenly_picked(sends.sent_at, block_count),
        ms=tail_ms - NORMAL_TAIL_TO_MEDIAN_RATIO * median_ms,
        min_difference_ms=max(MIN_TAIL_RISE_MS, float(np.median(median_ms))),  # a smaller rise is ignored
        longer=_slowdown_factor(median_ms),  # how much ordinary sends slowed down; the tail may do so, too
    )


def _slowdown_factor(durations_ms: Float) -> float:
    """Return how many times as long the last quarter of the durations is as the first, by medians; at least 1."""
    quarter = len(durations_ms) // 4
    early_ms = float(np.median(durations_ms[:quarter]))
    late_ms = float(np.median(durations_ms[-quarter:]))
    return max(late_ms / max(early_ms, 1e-3), 1.0)


def _extra_times_by_key(key_of_send: Int, took_ms: Float) -> Iterator[tuple[int, Float, float]]:
    """Yield for each key, such as a queue, how much slower its sends were than all sends over time.

    Each result is (key, extra ms in each block of consecutive sends, typical ms of all sends). Blocks are compared by a
    low quantile of their latencies, which other load on the machine disturbs least.
    """
    keys, column_by_send = np.unique(key_of_send, return_inverse=True)
    blocks = _split_into_blocks(took_ms, key_count=len(keys))
    if not blocks:  # only one key, or too few sends
        return
    overall_ms_by_block = np.array([np.quantile(block, QUICK_QUANTILE) for block in blocks])
    ms_by_block_and_key = _quantile_table(blocks, column_by_send, key_count=len(keys))
    for column, key in enumerate(keys.tolist()):
        yield key, ms_by_block_and_key[:, column] - overall_ms_by_block, float(np.median(overall_ms_by_block))


def _split_into_blocks(took_ms: Float, key_count: int) -> list[Float]:
    """Split send latencies into consecutive blocks, to compare `key_count` queues or clients over time. Return [] if
    there are fewer than two to compare, or too few blocks to fit a trend."""
    if key_count < 2:
        return []
    # At most BLOCKS blocks, each with an average of at least BLOCK sends per queue or client.
    block_count = min(BLOCKS, len(took_ms) // (BLOCK * key_count))
    return np.array_split(took_ms, block_count) if block_count >= POINTS else []


def _quantile_table(blocks: list[Float], key_by_send: Int, key_count: int) -> Float:
    """Return the lower quartile of send latencies, with a row per block of sends and a column per key (queue or
    client). `key_by_send` runs through all blocks in order."""
    block_by_send = np.repeat(np.arange(len(blocks)), [len(block) for block in blocks])
    cell_by_send = block_by_send * key_count + key_by_send  # the position in the flattened table
    flattened = _quantile_by_group(np.concatenate(blocks), group=cell_by_send, group_count=len(blocks) * key_count)
    return flattened.reshape(len(blocks), key_count)


def _quantile_by_group(values: Float, group: Int, group_count: int) -> Float:
    """Return the quantile `QUICK_QUANTILE` of the values with each `group` number; NaN for an empty group."""
    by_group_then_value = values[np.lexsort((values, group))]
    sizes = np.bincount(group, minlength=group_count)
    group_starts = np.cumsum(sizes) - sizes
    positions = group_starts + ((sizes - 1) * QUICK_QUANTILE).astype(np.int64)
    quantiles: Float = np.full(group_count, np.nan)
    quantiles[sizes > 0] = by_group_then_value[positions[sizes > 0]]
    return quantiles
