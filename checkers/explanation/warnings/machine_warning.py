"""Writes the warning that the test machine stalled or was overloaded, with the measurements that this may distort."""

from collections.abc import Iterator, Mapping, Sequence
from math import inf
from typing import Any, Final

from checkers.facts.facts import Facts
from checkers.facts.machine.cpu_waits import cpu_shortage
from checkers.facts.machine.memory_kills import killed_nodes
from checkers.facts.machine.overload import shortfall_of
from checkers.facts.machine.stalls import recorded_stalls, stalled_spans
from checkers.facts.service.serving_conditions import Span
from checkers.facts.spans import clip_spans, total_seconds
from checkers.history.lab_events import StallKind
from checkers.results.fault_row import FaultRow
from checkers.results.reasons import Sentence, SentenceKind
from checkers.results.result_warnings import Figure, ResultWarning, WarningKind
from checkers.text.formatting import at

GENERAL_TEXT: Final = "The machine stalled or was overloaded, which distorts times and rates."

_STALL_PHRASES: Final = {StallKind.PAUSE: "the lab was paused", StallKind.DISK: "its disk stalled"}


def machine_warning(
    facts: Facts,
    sentences: Sequence[Sentence] = (),
    faults: Sequence[FaultRow] = (),
    outages: Sequence[Mapping[str, Any]] = (),
) -> ResultWarning:
    """Return the warning with the figures that the trouble may have distorted. Its text is empty on a sound machine.

    It includes those of the verdict's `sentences` that tell of an overload or of a node's wait for a CPU. `outages` are
    those without a fault.
    """
    slowing = {SentenceKind.OVERLOAD, SentenceKind.CPU_WAIT}
    if (shortfall := shortfall_of(facts)) and shortfall.lacks_clients:
        slowing.remove(SentenceKind.OVERLOAD)
    effects = [sentence.text for sentence in sentences if sentence.kind in slowing]
    figures = tuple(Figure) if effects else _distorted_figures(facts, _downtime_spans_s(faults, outages))
    if figures and not effects:
        effects = [f"{'Downtimes and latencies' if Figure.DOWNTIME in figures else 'Latencies'} may be too high."]
    return ResultWarning(WarningKind.MACHINE, " ".join([_trouble_text(facts), *effects]).strip(), figures, GENERAL_TEXT)


def _trouble_text(facts: Facts) -> str:
    clauses = [*_stall_clauses(facts), *_kill_clauses(facts), *_cpu_clauses(facts)]
    return f"This machine disturbed the run: {'; '.join(clauses)}." if clauses else ""


def _distorted_figures(facts: Facts, downtimes_s: Sequence[tuple[float, float]]) -> tuple[Figure, ...]:
    under_load = clip_spans(stalled_spans(facts), facts.span.load_begin, facts.span.load_end)
    if not (under_load or any(_kill_clauses(facts)) or any(_cpu_clauses(facts))):
        return ()
    return tuple(Figure) if _may_prolong_downtimes(facts, under_load, downtimes_s) else (Figure.LATENCY, Figure.RATE)


def _may_prolong_downtimes(facts: Facts, stalls: Sequence[Span], downtimes_s: Sequence[tuple[float, float]]) -> bool:
    """Tell whether the trouble has met a downtime. Busy CPUs alone do not count, since an outage mostly waits for
    timers; recovery-time reports a node that waited for a CPU during one."""
    if any(_kill_clauses(facts)) or cpu_shortage(facts, facts.span.load_begin, facts.span.load_end).is_throttled:
        return bool(facts.faults or downtimes_s)
    return any(from_s < end / 1e9 and begin / 1e9 < until_s for from_s, until_s in downtimes_s for begin, end in stalls)


def _downtime_spans_s(faults: Sequence[FaultRow], outages: Sequence[Mapping[str, Any]]) -> list[tuple[float, float]]:
    """Return from when until when each fault, and each of the `outages` without one, may have stopped the service."""
    without_fault = (outage["possible"] for outage in outages)
    return [
        *((fault.injection.begin_s, _last_outage_end_s(fault)) for fault in faults),
        *((begin_s, inf if end_s is None else end_s) for begin_s, end_s in without_fault),
    ]


def _last_outage_end_s(fault: FaultRow) -> float:
    """Return until when the downtimes of a fault may have lasted, for producers or consumers."""
    spans = (row.get(bound) for row in (fault.rto, fault.consumer_rto) if row for bound in ("certain", "possible"))
    return max((inf if span[1] is None else float(span[1]) for span in spans if span), default=0.0)


def machine_sentence(facts: Facts) -> str:
    """Return the warning's first sentence for a verdict's explanation; empty if the machine only lacked CPU time."""
    return _trouble_text(facts) if any(_stall_clauses(facts)) or any(_kill_clauses(facts)) else ""


def _stall_clauses(facts: Facts) -> Iterator[str]:
    stalls = recorded_stalls(facts)
    for kind, phrase in _STALL_PHRASES.items():
        spans = [(stall.begin, stall.end) for stall in stalls if stall.kind is kind]
        if not stalls and kind is StallKind.PAUSE:
            spans = clip_spans(facts.suspected_pauses, facts.span.load_begin, facts.span.load_end)
        if len(spans) == 1:
            yield f"{phrase} for {total_seconds(spans):.1f} s at {at(spans[0][0])}"
        elif spans:
            yield f"{phrase} {len(spans):,} times, for {total_seconds(spans):.1f} s in all"


def _kill_clauses(facts: Facts) -> Iterator[str]:
    if kills := [killed for killed in killed_nodes(facts) if not killed.has_outgrown_limit]:
        more = f", the first of {len(kills)} such kills" if len(kills) > 1 else ""
        yield f"the kernel killed {kills[0].kill.node} for lack of memory{more}; {kills[0].sizes_text}"


def _cpu_clauses(facts: Facts) -> Iterator[str]:
    cpu = cpu_shortage(facts, facts.span.load_begin, facts.span.load_end)
    if cpu.is_throttled:
        yield f"a quota of {cpu.quota:g} CPUs throttled the lab for {cpu.throttled:.0%} of the load"
    elif cpu.is_busy:
        yield f"processes waited for a CPU {cpu.pressure:.0%} of the time"
