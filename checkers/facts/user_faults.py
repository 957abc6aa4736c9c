"""Why a user's own fault is not proven, as its events record it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from checkers.facts.fault_effects import Effect
from checkers.facts.fault_windows import Window
from checkers.text.escaping import clipped, visible_line


def user_fault_failure(fault: Window) -> str:
    """Return the reason, with the line of an exception. It is empty for a proven fault, and for one of the lab."""
    if not fault.has(Effect.USER_DEFINED) or (fault.is_injection_proven and fault.is_healing_proven):
        return ""
    evidence = fault.evidence.get("heal" if fault.is_injection_proven else "inject")
    if not isinstance(evidence, Mapping):
        return ""
    error_by_node = evidence.get("refused")
    errors = error_by_node.values() if isinstance(error_by_node, Mapping) else ()
    return visible_line(clipped(str(evidence.get("reason") or next(iter(errors), ""))))


def user_fault_failures(faults: Iterable[Window]) -> list[str]:
    """Return a sentence for each different way in which users' own faults have failed."""
    failed = ((fault.kind, user_fault_failure(fault)) for fault in faults)
    return [f"The fault {kind} is not proven: {reason}." for kind, reason in dict.fromkeys(failed) if reason]
