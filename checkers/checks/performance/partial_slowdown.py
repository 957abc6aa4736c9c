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
from checkers.checks.performance.response_times import BLOCK, BLOCKS, QUICK, SENT, answered_sends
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

    A rise of less than `least_ms` is nothing. `longer` is how many times as long all sends of the node took in the end.
    """

    node: str
    label: str
    time: Int
    ms: Float
    least_ms: float
    longer: float = 1.0


def courses(facts: Facts, calm: Mask, since: int) -> Iterator[Course]:
    """Yield the courses of all groups of sends that are followed from a time on."""
    history = facts.history
    time = facts.history.events.time
    sends = facts.history.sends
    for node, rows in answered_sends(facts, calm):
        mine = rows[time[sends.invoked[rows]] >= since]
        mine = mine[np.argsort(time[sends.invoked[mine]], kind="stable")]
        asked = time[sends.invoked[mine]]
        took: Float = (time[sends.returned[mine]] - asked) / 1e6
        for share, blocks in TAILS:
            if len(mine) * (1 - share) >= blocks:
                yield _slowest(node, asked, took, share, blocks)
        for key, names in (
            (sends.queue[mine], [f"to {queue}" for queue in history.queues]),
            (sends.process[mine] % max(history.meta.threads, 1), None),
        ):
            for number, course, usual in _extra_times_by_key(key, took):
                label = f"of client {number}" if names is None else names[number]
                when = asked[np.linspace(0, len(asked) - 1, len(course)).astype(np.int64)]
                yield Course(node, f"{SENT} {label} beyond that of others", when, course, max(APART_MS, usual))


def _slowest(node: str, asked: Int, took: Float, share: float, blocks: int) -> Course:
    """Return how much longer the slowest sends took than usual ones explain."""
    parts = np.array_split(took, blocks)
    usual = np.array([np.median(part) for part in parts])
    beyond = np.array([np.quantile(part, share) for part in parts]) - USUAL * usual
    when = asked[np.linspace(0, len(asked) - 1, blocks).astype(np.int64)]
    first, last = (float(np.median(some)) for some in (usual[: blocks // 4], usual[-(blocks // 4) :]))
    longer = max(last / max(first, 1e-3), 1.0)
    label = f"the slowest {1 - share:.0%} of {SENT} beyond the usual"
    return Course(node, label, when, beyond, max(TAIL_MS, float(np.median(usual))), longer)


def _extra_times_by_key(key: Int, took: Float) -> Iterator[tuple[int, Float, float]]:
    """Divide the sends into consecutive blocks, and compare those of each `key` with all, at the quantile `QUICK`.

    Yields the key, how much longer its sends took in each block, and the usual time of all sends.
    """
    keys, key_number = np.unique(key, return_inverse=True)
    blocks = min(BLOCKS, len(took) // (BLOCK * len(keys))) if len(keys) > 1 else 0
    if blocks < POINTS:
        return
    parts = np.array_split(took, blocks)
    usual = np.array([np.quantile(part, QUICK) for part in parts])
    block_number = np.repeat(np.arange(blocks), [len(part) for part in parts])
    cell = block_number * len(keys) + key_number
    quick = _quick_by_cell(took, cell, blocks * len(keys)).reshape(blocks, len(keys))
    for number, name in enumerate(keys.tolist()):
        yield name, quick[:, number] - usual, float(np.median(usual))


def _quick_by_cell(took: Float, cell: Int, cell_count: int) -> Float:
    """Group durations by their `cell` number, and return the quantile `QUICK` of each cell; NaN for an empty one."""
    ordered = took[np.lexsort((took, cell))]
    sizes = np.bincount(cell, minlength=cell_count)
    starts = np.cumsum(sizes) - sizes
    ranks = ((sizes - 1) * QUICK).astype(np.int64)
    quick: Float = ordered[np.minimum(starts + ranks, len(took) - 1)]
    quick[sizes == 0] = np.nan
    return quick
