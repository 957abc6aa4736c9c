"""C25, invariants-hold: did every broker keep its promises at every step of a simulated run?

The simulation checks the invariants while it runs, and records those that break (`lab.simulation.invariants`).
"""

from __future__ import annotations

from typing import Any, Final

from checkers.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.text import seconds_text
from checkers.history.event import Event
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.INVARIANTS_HOLD
TITLE: Final = "invariants hold at every step"

BROKEN: Final = "invariant-broken"
SUSPENDED: Final = "invariants-suspended"
TOTALS: Final = "invariants-checked"
"""The events of the simulation: one broken invariant; the end of the checks in one group; how much was checked."""


def check_invariants(facts: Facts) -> Record:
    """Run C25."""
    findings, history = Findings(NAME, TITLE), facts.history
    for event in history.lab(BROKEN):
        value, place = _fields(event), (event.index,)
        text = f"at {seconds_text(event.time)} {value.get('text')}"
        kind, node = str(value.get("invariant")), str(value.get("node"))
        findings.found(Anomaly(kind, Severity.VIOLATION, text, scope=node, ops=place, core=place))
    for event in history.lab(SUSPENDED):
        value, place = _fields(event), (event.index,)
        text = f"{value.get('group')} is not checked from {seconds_text(event.time)} on: {value.get('reason')}"
        findings.found(Anomaly("suspended", Severity.NOTE, text, scope=str(value.get("group")), ops=place, core=place))
    totals = history.lab(TOTALS)
    for event in totals:
        findings.counts |= {name: count for name, count in _fields(event).items() if isinstance(count, int)}
    if not totals:
        findings.doubt("the history does not say that a simulation has checked the invariants to its end")
    return findings.record()


def _fields(event: Event) -> dict[str, Any]:
    return event.value if isinstance(event.value, dict) else {}
