"""Finds sends that keep timing out between quick acknowledgements, during a fault too small to explain that.

The check history-sound limits the share of unanswered operations (`info_ratio`) only outside faults, and one series of
unanswered sends is an outage, which other checks judge. This module covers what remains.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

import numpy as np

from checkers.checks.fault_exemptions import hits_only_bystanders
from checkers.checks.soundness.unanswered_operations import UNANSWERED_LEAST, end_times, is_outside_faults
from checkers.facts.facts import Facts
from checkers.facts.faults.confounders import end_of, faults_during
from checkers.facts.faults.fault_effects import DEGRADES
from checkers.facts.faults.fault_sizes import FaultSize
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.columns import INFO, OK, Int, Mask
from checkers.results.exemptions import Exemption, ExemptionKind, span_s
from checkers.text.formatting import joined

QUICK_SHARE_OF_TIMEOUT: Final = 0.5


def scattered_timeout_exemptions(facts: Facts) -> Iterator[Exemption]:
    """Yield an exemption without evidence if such sends exceed `info_ratio` while only small faults act."""
    small = [fault for fault in facts.cluster_faults if _is_small(facts, fault)]
    if not small:
        return
    history = facts.history
    invoked, rows = np.unique(history.sends.invoked, return_index=True)  # a batch counts once
    ended_at = end_times(history, invoked)
    is_load = history.sends.is_from_workload[rows]
    without_small = replace(facts, faults=tuple(fault for fault in facts.faults if fault not in small))
    is_counted = is_load & is_outside_faults(without_small, invoked, ended_at, is_load)
    is_counted &= ~is_outside_faults(facts, invoked, ended_at, is_load)
    sent_at = history.events.time[invoked[is_counted & _are_scattered(facts, rows, ended_at)]]
    total = np.count_nonzero(is_counted)
    if len(sent_at) < UNANSWERED_LEAST or len(sent_at) <= history.meta.gate_values().info_ratio * total:
        return
    first, last = int(sent_at[0]), int(sent_at[-1])
    suspects = faults_during(small, first, last) or small
    yield Exemption(
        kind=ExemptionKind.DEGRADED_NODE,
        source=joined([f"{fault.title} ({fault.id})" for fault in suspects], 3),
        harm=f"that sends kept going unanswered between quick answers (at least {len(sent_at):,} of {total:,})",
        evidence=(),
        steps=tuple(fault.id for fault in suspects),
        span_s=span_s(first, last),
    )


def _is_small(facts: Facts, fault: RecordedFault) -> bool:
    """Tell whether a fault is a moderate delay, or degrades only nodes that no send is known to need.

    A heavy fault is small only on the followers of a majority, and only if name servers route producers past them.
    """
    if fault.size in (FaultSize.MILD, FaultSize.MODERATE):
        return fault.size is FaultSize.MODERATE
    if not (fault.has_only(*DEGRADES) and hits_only_bystanders(facts, fault)):
        return False
    if fault.size is FaultSize.UNKNOWN:
        return True
    meta = facts.history.meta
    concurrent = faults_during(facts.cluster_faults, fault.disturbs_from, end_of(fault))
    disturbed = {node for other in concurrent if other.may_disturb_service() for node in other.targets}
    keeps_majorities = all(
        meta.elects(name) == "majority" and len(set(group.electors) - disturbed) >= group.votes
        for name, group in meta.groups.items()
    )
    return keeps_majorities and meta.abilities.has_name_servers and not fault.touches(meta.name_servers)


def _are_scattered(facts: Facts, rows: Int, ended_at: Int) -> Mask:
    """Mark each series of unanswered sends that lies between two quick acknowledgements of its client and queue.

    The first series of each client and queue is not marked, since one election explains it. `rows` are sorted by time.
    """
    history = facts.history
    sends = history.sends
    thread = sends.process[rows] % max(history.meta.threads, 1)
    thread_and_queue = (facts.send_queue[rows].astype(np.int64) + 1) * 2**32 + thread
    took_ns = ended_at - history.events.time[sends.invoked[rows]]
    is_quick = (sends.type[rows] == OK) & (took_ns < QUICK_SHARE_OF_TIMEOUT * history.meta.operation_timeout_ns)
    order = np.argsort(thread_and_queue, kind="stable")
    answered = np.flatnonzero(sends.type[rows[order]] != INFO)  # positions in `order`
    previous, following = order[answered[:-1]], order[answered[1:]]
    is_enclosed = is_quick[previous] & is_quick[following] & (thread_and_queue[previous] == thread_and_queue[following])
    series = np.flatnonzero(is_enclosed & (np.diff(answered) > 1))
    is_scattered = np.zeros(len(rows), dtype=bool)
    for repeated in series[1:][np.diff(thread_and_queue[previous[series]]) == 0].tolist():
        is_scattered[order[answered[repeated] + 1 : answered[repeated + 1]]] = True
    return is_scattered
