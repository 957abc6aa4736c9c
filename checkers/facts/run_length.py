"""Reads from a history why a run was shorter or longer than planned.

It was shorter if the lab was about to run out of disk or memory, or died. It was longer if it waited for enough sends,
for a failover or for a restart.
"""

from dataclasses import replace
from typing import Final

import msgspec

from checkers.facts.run_facts import Facts
from checkers.history.columns import FAIL, INFO, OK, History
from checkers.history.lab_events import SHORTAGE, WAITED, Shortage, Waited

LAST_MOMENT_NS: Final = 2_000_000_000
"""How long a recording may go on after whatever ends it has reached the nodes."""
NODES_END_WITHIN_NS: Final = 200_000_000
"""How long one node may outlive the others then."""


def shortage_text(history: History) -> str:
    """Return the sentence about a load that the lab ended for lack of disk or memory; empty for any other."""
    for event in history.lab(SHORTAGE):
        shortage = msgspec.convert(event.value, Shortage)
        return (
            f"The lab ended the load early, at {event.time / 1e9:,.0f} s: it needed the last {shortage.free_mb:,} MB "
            f"of {shortage.resource.noun} to read back and judge."
        )
    return ""


def without_last_failures(facts: Facts) -> Facts:
    """Return the facts with a load that ends before the failures with which a recording breaks off, if it does.

    This is only for the checks of service. What a node answered in that last moment still counts for all others.
    """
    if not facts.span.breaks_off:
        return facts
    events = facts.history.events
    trusted_until = max(facts.span.load_begin, _last_trusted_time(facts.history))
    has_failed = (events.process >= 0) & ((events.type == FAIL) | (events.type == INFO))
    if not (events.time[has_failed] > trusted_until).any():
        return facts
    return replace(facts, span=replace(facts.span, load_end=trusted_until))


def _last_trusted_time(history: History) -> int:
    """Return until when a recording that breaks off during the load shows the behaviour of the cluster.

    A kill of the lab or a full disk ends the nodes too, and the clients record that as failures. So the time ends just
    before the last acknowledgement, or, during an outage, a moment before the lab's own last event.
    """
    events = history.events
    is_from_client = events.process >= 0
    if history.meta.traits.sends_messages:
        success_times = events.time[history.sends.returned[history.sends.type == OK]]
    else:
        success_times = events.time[is_from_client & (events.type == OK)]
    last_success = int(success_times.max(initial=0))
    last_of_lab = int(events.time[~is_from_client].max(initial=0))
    return max(last_success - NODES_END_WITHIN_NS, last_of_lab - LAST_MOMENT_NS)


# --- For how long a planned run has waited for its gates, for failovers and for restarts.


def waits_of(history: History) -> Waited:
    """Return the waits that a run has recorded. There are none if it has followed its schedule, or if the event is
    malformed."""
    try:
        return next((msgspec.convert(event.value, Waited) for event in history.lab(WAITED)), Waited())
    except msgspec.ValidationError:
        return Waited()
