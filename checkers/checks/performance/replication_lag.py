"""How long after its leader did each replica have what was written? A part of C22.

Clients ask only the leader, so a slow replica would go unseen. The lab's status questions show where the leader's log
ended at certain instants; in between it is taken to grow evenly.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import numpy as np

from checkers.checks.performance.response_times import LAB, ResponseTimes
from checkers.facts.facts import Facts
from checkers.facts.observations import as_integer
from checkers.history.columns import Mask

KIND: Final = "copies of what its leader wrote"
LEAST_MS: Final = 20.0
"""Smaller differences do not count, since the end of a log is not known between two questions."""
SHARES: Final = ((0.5, "medians"), (0.75, "the slowest quarters"))
"""The quantiles by which replicas are compared. A question that comes when nothing was written lately finds even a
slow replica up to date, so the slowest quarters are compared, too."""


def replication_lags(facts: Facts, calm: Mask) -> list[ResponseTimes]:
    """Return for each replica when its leader had written what the replica was seen to hold, and when it was seen."""
    ends: dict[str, dict[str, list[tuple[int, int]]]] = {}
    led: dict[str, set[str]] = {}
    for event in facts.history.lab("status"):
        value: Mapping[str, Any] = event.value if isinstance(event.value, Mapping) else {}
        node = str(value.get("node"))
        role = str(value.get("role", "")).lower()
        end = as_integer(value.get("end", value.get("max")))
        asked = as_integer(value.get("t_asked"))
        if end is None or asked is None or not calm[event.index] or event.time > facts.span.load_end:
            continue
        group = str(value.get("group"))
        ends.setdefault(group, {}).setdefault(node, []).append(((asked + event.time) // 2, end))
        if role == "leader" or role.endswith("master"):
            led.setdefault(group, set()).add(node)
    result = []
    for group, nodes in ends.items():
        leaders = led.get(group, set())
        if len(leaders) != 1:
            continue
        (leader,) = leaders
        when, written = _grown(nodes[leader])
        for node, seen in nodes.items():
            if node == leader or len(written) < 2:
                continue
            time, held = np.array(seen, dtype=np.int64).T
            known = (held > written[0]) & (held < written[-1])
            since = np.interp(held[known], written, when).astype(np.int64)
            seen_at = np.maximum(time[known], since)
            result.append(
                ResponseTimes(node, KIND, since, seen_at, np.full(len(since), LAB), LEAST_MS, LEAST_MS, SHARES)
            )
    return result


def _grown(seen: list[tuple[int, int]]) -> tuple[np.ndarray[Any, Any], np.ndarray[Any, Any]]:
    """Return the instants at which a log was longer than before, and its ends then."""
    when, end = np.array(sorted(seen), dtype=np.int64).T
    longer = np.concatenate([[True], end[1:] > np.maximum.accumulate(end)[:-1]])
    return when[longer], end[longer]
