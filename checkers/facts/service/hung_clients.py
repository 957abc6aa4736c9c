"""Reads from a history which clients the lab replaced because a call never returned from a healthy cluster."""

from typing import Final

import msgspec

from checkers.facts.facts import Facts
from checkers.facts.faults.confounders import end_of
from checkers.facts.faults.restarts import recorded_values
from checkers.history.columns import OK

CLIENT_HUNG: Final = "client-hung"


class HungCall(msgspec.Struct, frozen=True, kw_only=True):
    """A call of the client `name` that was open from `t_since` until the lab gave it up at `time`."""

    name: str
    call: str
    t_since: int
    time: int
    probed: bool = False  # the cluster answered the lab's own requests during all that time


def hung_calls(facts: Facts) -> list[HungCall]:
    """Return the calls that stayed open while no fault was active and the cluster answered other clients."""
    return [call for call in recorded_values(facts.history, CLIENT_HUNG, HungCall) if _was_healthy(facts, call)]


def _was_healthy(facts: Facts, call: HungCall) -> bool:
    """Tell whether the cluster served others by the middle of the wait, and had no fault from then on."""
    middle = (call.t_since + call.time) // 2
    if any(fault.inject_begin <= call.time and middle <= end_of(fault) for fault in facts.faults):
        return False
    sends = facts.history.sends
    acknowledged_at = facts.history.events.time[sends.returned[sends.type == OK]]
    healings = (end_of(fault) for fault in facts.faults if fault.inject_begin <= call.time)
    calm_from = max([call.t_since, *healings])
    return call.probed or bool(((calm_from < acknowledged_at) & (acknowledged_at <= middle)).any())
