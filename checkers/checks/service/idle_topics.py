"""Keeps the long pauses between the messages of a nearly idle topic out of the downtimes. A part of C14."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from checkers.checks.service.recovery import Recovery
from checkers.facts.outages import MIN_OUTAGE_NS, STABLE_SERVICE_NS
from checkers.facts.subscriptions import is_nearly_idle
from checkers.history.meta import Meta
from checkers.summary import RecoveryState


def without_pauses_of_idle_topics(meta: Meta, rows: Sequence[Recovery]) -> list[Recovery]:
    """Return the measured recovery times, corrected for topics that rarely get a message.

    A pause between such messages is no downtime. So their rows are cut to the time in which operations failed or
    waited, and dropped if none did.
    """
    kept = []
    for row in rows:
        if not is_nearly_idle(meta, row.group_or_queue):
            kept.append(row)
        elif row.has_outage:
            kept.append(_observed_part(meta, row))
    return kept


def _observed_part(meta: Meta, row: Recovery) -> Recovery:
    """Return an outage whose upper bound (`possible`) is cut to about the time in which operations failed (`certain`).

    It stays unchanged if operations still failed long after the fault, and the topic never recovered.
    """
    begin, end = row.certain_span
    fault = row.window
    fault_end = fault.heal_end if fault.heal_seen else fault.inject_end
    if row.state == RecoveryState.NEVER_BACK and end > fault_end + max(meta.recovery_ns, STABLE_SERVICE_NS):
        return row
    outlasts_fault = fault.heal_seen and begin < fault.heal_begin < end
    state = RecoveryState.AFTER_HEAL if outlasts_fault else RecoveryState.RECOVERED
    possible = (begin - MIN_OUTAGE_NS, end + MIN_OUTAGE_NS)
    if row.possible_begin <= begin and end <= row.possible_end:  # else the two spans are of different outages
        possible = (max(row.possible_begin, possible[0]), min(row.possible_end, possible[1]))
    return replace(row, state=state, possible_span=possible, gap=possible)
