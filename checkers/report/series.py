"""Counts the sends, deliveries and latencies of a run in time bins, for the static chart of the report."""

from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.facts.drain import promises
from checkers.facts.faults.nemesis_events import Phases, phases, recorded_faults
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.idle_time import idle_time
from checkers.facts.queues.group_deliveries import reads_of
from checkers.history.columns import FAIL, HANDLE, INFO, OK, POLL, READ, History, Int, Mask, mask_of

BINS: Final = 150
_STEPS: Final = (0.01, 0.02, 0.05, 0.1, 0.2, 0.25, 0.5, 1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600)


@dataclass(frozen=True, slots=True)
class Series:
    """The activity of a run in time bins. Rates are per second; latencies are in milliseconds, None for an empty bin.

    Bin n covers `[start + n·width, start + (n+1)·width)` seconds; `ok`, `fail` and `info` are sends by outcome in the
    bin of their invocation; `weaker` are those of `ok` that were not answered SEND_OK, and `lost` those that were and
    whose messages are known to be lost.
    """

    start: float
    end: float
    width: float
    ok: tuple[float, ...]
    fail: tuple[float, ...]
    info: tuple[float, ...]
    delivered: tuple[float, ...]
    p50: tuple[float | None, ...]
    p95: tuple[float | None, ...]
    worst: tuple[float | None, ...]
    faults: tuple[RecordedFault, ...]
    load: tuple[float, float]
    lost: tuple[float, ...] = ()
    weaker: tuple[float, ...] = ()
    idle: tuple[tuple[float, float], ...] = ()


def nice_step(span: float, parts: int) -> float:
    """Return the smallest round number of seconds that divides `span` into at most `parts` steps."""
    return next((step for step in _STEPS if span / step <= parts), float(_STEPS[-1]))


def idle_spans_s(history: History, span: Phases) -> tuple[tuple[float, float], ...]:
    """Return the idle spans that charts show, in seconds. The start of the cluster is none, unless it had a fault."""
    first = min([span.load_begin, *(fault.inject_begin for fault in recorded_faults(history, span))])
    spans = ((max(begin, first), end) for begin, end in idle_time(history, span).spans)
    return tuple((round(begin / 1e9, 4), round(end / 1e9, 4)) for begin, end in spans if begin < end)


def read_series(history: History, lost: Int | None = None) -> Series:
    """Return the series of a history; `lost` has the rows of the sends that were acknowledged and lost."""
    span: Phases = phases(history)
    events = history.events
    sends = history.sends
    reads = history.reads
    entries = history.entries
    start = 0.0
    end = max(span.end / 1e9, 0.001)
    width = nice_step(end - start, BINS)
    bins = max(1, int(np.ceil((end - start) / width)))
    begun = events.time[sends.invoked] / 1e9 if len(sends) else np.zeros(0)
    place = np.minimum((begun / width).astype(np.int64), bins - 1)

    def rate(mask: Mask) -> tuple[float, ...]:
        counts = np.bincount(place[mask], minlength=bins)
        return tuple(round(float(count) / width, 2) for count in counts)

    done = sends.returned >= 0
    finished = np.where(done, events.time[sends.returned], events.time[sends.invoked]) / 1e9
    latency = (finished - begun) * 1000
    latency = np.where(sends.type == INFO, np.maximum(latency, history.meta.operation_timeout_ns / 1e6), latency)
    promised = promises(history)
    measured = sends.type != FAIL
    p50: list[float | None] = [None] * bins
    p95: list[float | None] = [None] * bins
    worst: list[float | None] = [None] * bins
    order = np.argsort(place[measured], kind="stable")
    values = latency[measured][order]
    where = place[measured][order]
    edges = np.searchsorted(where, np.arange(bins + 1))
    for number in range(bins):
        mine = values[edges[number] : edges[number + 1]]
        if len(mine):
            p50[number], p95[number] = (round(float(q), 3) for q in np.percentile(mine, [50, 95]))
            worst[number] = round(float(mine.max()), 3)
    # If the history has both the pulls and the handlers of the same messages, only the pulls are counted.
    kinds = reads.kind[entries.read]
    pulled = (kinds == POLL) | (kinds == READ)
    counted = np.ones(len(kinds), dtype=bool)
    if groups := history.meta.consumer_groups:  # what other readers get must not hide a group that stalls
        counted = np.any([reads_of(history, group) for group in groups], axis=0)[entries.read]
    ordinary = counted & (pulled if bool((pulled & counted).any()) else kinds == HANDLE)
    when = events.time[reads.returned[entries.read[ordinary]]] / 1e9
    early = np.argsort(when, kind="stable")
    when = when[early][np.unique(entries.value[ordinary][early], return_index=True)[1]]  # each message once
    delivered = np.bincount(np.minimum((when / width).astype(np.int64), bins - 1), minlength=bins)
    return Series(
        start=start,
        end=end,
        width=width,
        ok=rate(sends.type == OK),
        fail=rate(sends.type == FAIL),
        info=rate(sends.type == INFO),
        delivered=tuple(round(float(count) / width, 2) for count in delivered),
        p50=tuple(p50),
        p95=tuple(p95),
        worst=tuple(worst),
        faults=recorded_faults(history, span),
        idle=idle_spans_s(history, span),
        load=(span.load_begin / 1e9, span.load_end / 1e9),
        weaker=rate((sends.type == OK) & ~promised),
        lost=() if lost is None else rate(mask_of(lost, len(sends))),
    )
