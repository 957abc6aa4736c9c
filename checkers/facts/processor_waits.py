"""Finds how long nodes had no CPU although they were ready to run, as the kernel tells of their cgroups.

All nodes share one machine. If it has too few CPUs, a start or an election takes longer than in production.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from checkers.facts.facts import Facts

Sample = tuple[int, int]
"""When a node was polled, and how long it had waited until then, in nanoseconds."""


def starved(facts: Facts, group: str, begin: int, end: int) -> dict[str, float]:
    """Return for each node of a group the share of a span in which it waited, where the polls enclose the span."""
    shares: dict[str, float] = {}
    for (node, _), samples in _samples(facts, group).items():
        before = [sample for sample in samples if sample[0] <= begin]
        after = [sample for sample in samples if sample[0] >= end]
        if before and after:
            (first, low), (last, high) = before[-1], after[0]
            shares[node] = (high - low) / max(1, last - first)
    return shares


def longest_processor_wait(facts: Facts, begin: int, end: int) -> tuple[str, float]:
    """Return the node that waited longest between its polls within a span, and the seconds; no name if none waited."""
    waited_ns = {"": 0}
    for (node, _), samples in _samples(facts).items():
        if totals := [total for time, total in samples if begin <= time <= end]:
            waited_ns[node] = waited_ns.get(node, 0) + max(totals) - min(totals)
    node = max(waited_ns, key=waited_ns.__getitem__)
    return node, waited_ns[node] / 1e9


def processor_wait_text(wait: Mapping[str, Any]) -> str:
    """Return the sentence for the member `processor_wait` of an outage in a verdict."""
    return (
        f"The node {wait['node']} waited for a CPU during {wait['s']:.0f} s of the outage, "
        "which would be shorter on a machine with more CPUs."
    )


def _samples(facts: Facts, group: str | None = None) -> dict[tuple[str, str | None], list[Sample]]:
    """Return the samples of each node and incarnation, of one group or of all."""
    samples: dict[tuple[str, str | None], list[Sample]] = {}
    for status in (*facts.observed.statuses, *facts.observed.appointed):
        if group in (None, status.group) and status.starved is not None:
            samples.setdefault((status.node, status.incarnation), []).append((status.time, status.starved))
    return samples
