"""Do some sends take longer and longer while most do not: those to one queue, those of one client, every tenth, or all
at some moments? A part of C22.

The response times of all sends of a node do not show that. So each queue and each client is compared with all sends of
the same node at the same time, which also leaves out what other work on the machine delays. And the slowest few are
followed as far as usual sends do not explain them.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.checks.performance.growth import POINTS
from checkers.checks.performance.response_times import BLOCK, BLOCKS, QUICK_QUANTILE, SENT, answered_sends
from checkers.facts.facts import Facts
from checkers.facts.node_samples import Float
from checkers.history.columns import Int, Mask

TAILS: Final = ((0.95, 32), (0.99, 16))
"""The quantiles that are followed, each with the number of blocks: a pause that comes every few seconds is in each
of them."""
USUAL: Final = 2.0
"""Of the slowest few sends, only the time beyond this many medians is followed."""
TAIL_MS: Final = 20.0
APART_MS: Final = 5.0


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


def courses(facts: Facts, calm: Mask, since: int) -> Iterator[Course]:
    """Yield time series of how much longer some sends to a node took than the rest: the slowest few, those to each
    queue, and those of each client. Only sends from the time `since` on and outside of faults (`calm`) count."""
    history = facts.history
    time = history.events.time
    sends = history.sends
    for node, answered in answered_sends(facts, calm):
        rows = answered[time[sends.invoked[answered]] >= since]
        rows = rows[np.argsort(time[sends.invoked[rows]], kind="stable")]
        sent_at = time[sends.invoked[rows]]
        took_ms: Float = (time[sends.returned[rows]] - sent_at) / 1e6
        for quantile, blocks in TAILS:
            sends_above_quantile = len(rows) * (1 - quantile)
            if sends_above_quantile >= blocks:
                yield _slowest(node, sent_at, took_ms, quantile, blocks)
        for queue, extra_ms, usual_ms in _extra_times_by_key(sends.queue[rows], took_ms):
            yield _subset_series(node, f"to {history.queues[queue]}", sent_at, extra_ms, usual_ms)
        clients = sends.process[rows] % max(history.meta.threads, 1)
        for client, extra_ms, usual_ms in _extra_times_by_key(clients, took_ms):
            yield _subset_series(node, f"of client {client}", sent_at, extra_ms, usual_ms)


def _subset_series(node: str, subset: str, asked: Int, extra_ms: Float, usual_ms: float) -> Course:
    """Return the time series of the extra time that a subset of sends took, such as those "of client 3"."""
    label = f"{SENT} {subset} beyond that of others"
    return Course(
        node, label, _evenly_picked(asked, len(extra_ms)), extra_ms, min_difference_ms=max(APART_MS, usual_ms)
    )


def _evenly_picked(times: Int, count: int) -> Int:
    """Return `count` of the times, at equal distances in the array from its first to its last element."""
    return times[np.linspace(0, len(times) - 1, count).astype(np.int64)]


def _slowest(node: str, asked: Int, took_ms: Float, quantile: float, block_count: int) -> Course:
    """Divide the sends into blocks, and return the time series of how far a high quantile of each block's durations
    exceeds `USUAL` times its median."""
    blocks = np.array_split(took_ms, block_count)
    medians = np.array([np.median(block) for block in blocks])
    excess_ms = np.array([np.quantile(block, quantile) for block in blocks]) - USUAL * medians
    quarter = block_count // 4
    early_ms = float(np.median(medians[:quarter]))
    late_ms = float(np.median(medians[-quarter:]))
    general_slowdown = max(late_ms / max(early_ms, 1e-3), 1.0)
    return Course(
        node=node,
        label=f"the slowest {1 - quantile:.0%} of {SENT} beyond the usual",
        time=_evenly_picked(asked, block_count),
        ms=excess_ms,
        min_difference_ms=max(TAIL_MS, float(np.median(medians))),
        longer=general_slowdown,
    )


def _extra_times_by_key(key_of_send: Int, took_ms: Float) -> Iterator[tuple[int, Float, float]]:
    """Compare the durations of the sends with one key, such as a queue or a client, with those of all sends over time.

    The sends are divided into consecutive blocks, each represented by its quantile `QUICK_QUANTILE`. Yields (key, extra
    ms of its sends in each block, typical ms of all sends); nothing for a single key or too few sends.
    """
    keys, key_number = np.unique(key_of_send, return_inverse=True)
    block_count = min(BLOCKS, len(took_ms) // (BLOCK * len(keys))) if len(keys) > 1 else 0
    if block_count < POINTS:
        return
    parts = np.array_split(took_ms, block_count)
    overall_ms_by_block = np.array([np.quantile(part, QUICK_QUANTILE) for part in parts])
    block_number = np.repeat(np.arange(block_count), [len(part) for part in parts])
    cell = block_number * len(keys) + key_number
    ms_by_block_and_key = _quick_by_cell(took_ms, cell, block_count * len(keys)).reshape(block_count, len(keys))
    for number, name in enumerate(keys.tolist()):
        yield name, ms_by_block_and_key[:, number] - overall_ms_by_block, float(np.median(overall_ms_by_block))


def _quick_by_cell(took: Float, cell: Int, cell_count: int) -> Float:
    """Group durations by their `cell` number, and return the quantile `QUICK_QUANTILE` of each cell; NaN for an empty
    one."""
    ordered = took[np.lexsort((took, cell))]
    sizes = np.bincount(cell, minlength=cell_count)
    starts = np.cumsum(sizes) - sizes
    ranks = ((sizes - 1) * QUICK_QUANTILE).astype(np.int64)
    quick: Float = ordered[np.minimum(starts + ranks, len(took) - 1)]
    quick[sizes == 0] = np.nan
    return quick
