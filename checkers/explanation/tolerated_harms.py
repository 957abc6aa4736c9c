"""Finds the checks that stay undecided when the user tolerates a known failure, so that they do not pass with it.

For example, a known defect that keeps one replica group down excuses that this group was not read at the end of the
run, but not that another one was not.
"""

from collections.abc import Collection
from typing import Final

import numpy as np

from checkers.declarations.check_names import CheckCode, is_check_file, name_of
from checkers.declarations.drain_rules import DrainRule
from checkers.explanation.defects.affected_servers import groups_of_sends
from checkers.explanation.defects.explained_outages import ExplainedOutages
from checkers.facts.drain import group_scopes
from checkers.facts.facts import Facts
from checkers.history.columns import History
from checkers.history.meta import Gates
from checkers.node_logs.traces import DAMAGED, NOT_INDEXED, Matches
from checkers.results.reasons import ReasonKind
from checkers.results.verdict import Record, Validity, Verdict

FINAL_READ: Final = "final-read"
"""Stands among the names of undecided checks if the check that lacks the final read is invalid anyway."""
_ABOUT_SAFETY: Final = (CheckCode.ACKNOWLEDGED_SURVIVE, CheckCode.OPERATIONS_LINEARIZABLE, CheckCode.INVARIANTS_HOLD)


def unknown_safety_checks(verdict: Verdict) -> tuple[str, ...]:
    """Return the names of the checks that could not tell whether the data is safe."""
    return tuple(one.name for one in verdict.records if one.checker in _ABOUT_SAFETY and one.valid is Validity.UNKNOWN)


def checks_without_final_read(
    facts: Facts, verdict: Verdict, matches: Matches, hung_groups: Collection[str] = ()
) -> tuple[str, ...]:
    """Return the checks that stay undecided because a group was not read back, unless the defects in `matches` have
    kept that very group down to the end, or it is among the tolerated `hung_groups`."""
    if facts.history.meta.traits.sends_messages:
        unread = groups_of_sends(facts, _unread_in_intact_queues(facts, matches))
    else:  # keys are read in one step for all groups
        unread = {""} if facts.drain.step(DrainRule.READ_BACK, group_scopes("")) is False and not hung_groups else set()
    unread.difference_update(hung_groups)
    if not unread or all(map(ExplainedOutages(facts, matches).last_to_the_end, unread)):
        return ()
    return unknown_safety_checks(verdict) or (FINAL_READ,)


def _unread_in_intact_queues(facts: Facts, matches: Matches) -> list[int]:
    """Return the sends that were not read back, except in the queues where a defect has damaged the index or a
    message: readers may not get past that."""
    obstacles = [trace for trace, defects in matches if defects and trace.outcome in (NOT_INDEXED, DAMAGED)]
    blocked = facts.send_queue[[row for trace in obstacles for row in trace.rows]]
    unread = facts.lost.undecided
    return list(unread[~np.isin(facts.send_queue[unread], blocked)].tolist())


# --- Finds the demands that an invalid run has left undecided. Tolerating its harm must not make them pass.

_FAILURES_OF_A_CHECK: Final = (ReasonKind.CRASHED, ReasonKind.MISCOUNTED)


def undecided_demands(history: History, verdict: Verdict) -> tuple[str, ...]:
    """Return the names of the required checks that did not run, and of the unknown ones that have crashed, are the
    user's, or enforce a bound or a raised gate. Other checks are often unknown because of the harm itself."""
    pops = bool(history.lab("receive"))
    from_programs = history.meta.traits.from_programs
    of_bounds = {bound.check_for(pops=pops, from_programs=from_programs) for bound in history.meta.bounds.in_force()}

    def must_decide(record: Record) -> bool:
        has_failed = any(reason.kind in _FAILURES_OF_A_CHECK for reason in record.typed_reasons)
        return has_failed or is_check_file(record.checker) or record.checker in of_bounds or _misses_raised_gate(record)

    unknown = [record.name for record in verdict.records if record.valid is Validity.UNKNOWN and must_decide(record)]
    return (*unknown, *(name_of(code) for code in verdict.required if verdict.record(code) is None))


def _misses_raised_gate(record: Record) -> bool:
    """Tell whether a run has missed a gate that is stricter than its default."""
    if record.checker != CheckCode.HISTORY_SOUND:
        return False
    for gate in record.details.get("gates", ()):
        name, _, _ = gate["gate"].partition(" ")  # a group or a fault may follow
        usual = getattr(Gates(), name, gate["required"])
        is_raised = gate["required"] < usual if name == "info_ratio" else gate["required"] > usual
        if is_raised and not gate["met"]:
            return True
    return False
