"""Finds the faults and commands that were active around a time, and so may be the true cause of an excused anomaly.

`checkers.results.exemptions` calls them confounders. Every kind of fault or command can be one, whatever it is meant to
do. Only its times, its targets and recorded evidence rule it out.
"""

from collections.abc import Iterable

from checkers.facts.faults.commands import MAX_EFFECT_DELAY_NS
from checkers.facts.faults.recorded_fault import RecordedFault


def end_of(step: RecordedFault) -> int:
    """Return when a fault or command (`step`) was over: at the end of its healing, or of its injection if it is never
    undone, like a promotion."""
    return step.inject_end if step.permanent and not step.heal_seen else step.heal_end


def faults_during(steps: Iterable[RecordedFault], begin: int, end: int) -> list[RecordedFault]:
    """Return the steps other than commands that were active at some time from `begin` to `end`."""
    return [step for step in steps if not step.is_command and step.disturbs_from <= end and begin <= end_of(step)]


def faults_in_reach(steps: Iterable[RecordedFault], begin: int, end: int) -> list[RecordedFault]:
    """Return the faults that were active from `begin` to `end`, or so shortly before that they may still have had an
    effect. Operators' commands do not count."""
    return faults_during(steps, begin - MAX_EFFECT_DELAY_NS, end)


def last_action(fault: RecordedFault) -> int:
    """Return when the lab last acted for a fault: the end of its healing, or of its injection if it has none."""
    return fault.heal_end if fault.heal_seen else fault.inject_end
