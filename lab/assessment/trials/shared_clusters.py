"""Lets events that the claims promise follow each other on one cluster, which spares costly starts.

Such a run stands for its events only if it is valid. After any finding, each is repeated on a new cluster.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

import msgspec

from checkers.summary import worst_recovery
from checkers.text.formatting import many
from lab.assessment.cluster_variant import Variant
from lab.assessment.result import INVALID, VALID
from lab.assessment.trials.rows import lost_in, with_evidence
from lab.assessment.trials.standstills import unexplained_gap_s
from lab.batch.suite_cells import suggests_failure
from lab.events import Event, Step, Target
from lab.events.evidence import Proof
from lab.events.observed import ObservedFault, observed_from, observed_in
from lab.finished_runs.outcome import RECOVERY, Outcome

MOST_EVENTS: Final = 5
"""A longer run would go on alone at the end of the assessment."""
_PARTS: Final = "parts"
_SEPARATOR: Final = "_"


@dataclass(frozen=True, slots=True)
class SharedCluster:
    """Several events as one. In its plan, the id of each fault is the name of its event."""

    event: Event
    own_ids: Mapping[str, str]  # by the name of each event: the id that its fault has in a plan of its own


def shared_clusters(variant: Variant, events: Sequence[Event]) -> list[SharedCluster]:
    """Return clusters of about equal size for those of these events that can share one. All can be tried."""
    if not variant.has_costly_start or variant.needs_backlog:  # a backlog would grow from event to event
        return []
    fitting = [event for event in events if can_follow_others(event, variant)]
    clusters = []
    for gates_only_loss in (False, True):  # a finding may go to any row of its cluster, and must count alike in each
        alike = [event for event in fitting if event.gates_only_loss is gates_only_loss]
        count = math.ceil(len(alike) / MOST_EVENTS) if len(alike) > 1 else 0
        clusters += [_shared(alike[first::count], variant.target) for first in range(count)]
    return clusters


def can_follow_others(event: Event, variant: Variant) -> bool:
    """Return whether an event is a single fault after which the claims promise a cluster as it was before."""
    return event.may_share_cluster and event.is_promised(variant.claims) and len(event.steps(variant.target)) == 1


def shared_cluster_named(name: str, events: Sequence[Event], target: Target) -> SharedCluster | None:
    """Return the cluster whose plan has this name; None unless it consists of several of these events."""
    by_name, names = {event.name: event for event in events}, name.split(_SEPARATOR)
    is_shared = len(names) > 1 and by_name.keys() >= set(names)
    return _shared([by_name[each] for each in names], target) if is_shared else None


def _shared(events: Sequence[Event], target: Target) -> SharedCluster:
    names = [event.name for event in events]
    title = f"On one cluster: {', '.join(names)}"
    whole = replace(events[0], name=_SEPARATOR.join(names), title=title, faults=partial(_in_turn, events), repeats=0)
    return SharedCluster(whole, {event.name: event.steps(target)[0]["id"] for event in events})


def _in_turn(events: Sequence[Event], target: Target) -> list[Step]:
    steps: list[Step] = []
    for event in events:
        waits = {"after": steps[-1]["id"], "await_recovery": True} if steps else {}
        steps.append(event.steps(target)[0] | {"id": event.name} | waits)
    return steps


def with_parts(
    outcome: Outcome, verdict: Mapping[str, Any], own_ids: Mapping[str, str], evidence: Mapping[str, Sequence[Proof]]
) -> Outcome:
    """Return the examined outcome of a shared run. Unless it has a finding, it keeps a part for each event that began
    on a recovered cluster and has all its proofs. `verdict` is the content of its verdict.json."""
    parts = {}
    for fault in () if _has_finding(outcome, verdict) else verdict["faults"]:
        name, injection = fault["id"], fault["evidence"].get("inject") or {}
        alone = {**verdict, "faults": [{**fault, "id": own_ids[name]}]}
        part = with_evidence(_of_one_fault(outcome, fault), alone, evidence[name])
        if part.verdict == VALID and injection.get("recovered", True):
            parts[name] = msgspec.to_builtins(part)
    return replace(outcome, examined={**msgspec.to_builtins(observed_from(verdict)), _PARTS: parts})


def part_for(event: str, shared: Outcome) -> Outcome | None:
    """Return what a shared run has shown of one event; None if that has to be repeated on a new cluster."""
    part = shared.examined.get(_PARTS, {}).get(event)
    return None if part is None else msgspec.convert(part, Outcome)


def _has_finding(outcome: Outcome, verdict: Mapping[str, Any]) -> bool:
    """Return whether a shared run cannot stand for its events: it is not valid, has lost messages, or has a stall
    that one of the events may have caused, although no single fault explains it."""
    if outcome.verdict != VALID or lost_in(outcome):
        return True
    if outcome.consumer_standstill_s and not _stalled_before_faults(verdict):
        return True
    explained_s = (outcome.rto_s or (0.0, 0.0))[1]
    return explained_s is None or unexplained_gap_s(outcome) > 0


def _stalled_before_faults(verdict: Mapping[str, Any]) -> bool:
    """Return whether the consumers' longest stall without a fault had ended when the first fault began. New JVMs cause
    such stalls. No event can be its cause, and every part of the run shows it."""
    details = {record["checker"]: record.get("details", {}) for record in verdict["records"]}
    standstill = details.get(RECOVERY, {}).get("standstill")
    if standstill is None or standstill["seconds"][1] is None:
        return False
    return all(standstill["to"] <= fault["from"][0] for fault in verdict["faults"])


def _of_one_fault(outcome: Outcome, fault: Mapping[str, Any]) -> Outcome:
    """Duplicates are counted for the whole run, so an event has a figure for them only if there are none."""
    return replace(
        outcome,
        rto_s=worst_recovery([fault]),
        consumer_rto_s=worst_recovery([fault], "consumer rto"),
        second_copies=None if outcome.second_copies else outcome.second_copies,
        redelivered=None if outcome.redelivered else outcome.redelivered,
        why=outcome.why[:1],
        faults=(),
        records=(),
    )


def duplicates_text(shared: Outcome) -> str:
    """Return a sentence with the figures that the parts of a shared run lack; empty if they lack none."""
    counts = {"stored twice": shared.second_copies, "delivered again": shared.redelivered}
    figures = " and ".join(f"{many(count, 'message')} {what}" for what, count in counts.items() if count)
    return figures and f"The events on this row's cluster had {figures} in all."


def keepers_of_findings(shared: Outcome, repeated: Mapping[str, Sequence[Outcome]]) -> set[str]:
    """Return the events whose rows show the failure of a shared run, since the runs on new clusters lack it. They are
    the first event of `repeated` that each cause names, or else its first one."""
    by_cause = [[name for name in repeated if name in cause.faults] for cause in shared.causes]
    keepers = set()
    for blamed in [*filter(None, by_cause)] or [list(repeated)]:
        worst_again = max((_harm(again) for name in blamed for again in repeated[name]), default=(False, False, False))
        if _harm(shared) > worst_again:
            keepers.add(blamed[0])
    return keepers


def with_standstill_of(shared: Outcome, again: Outcome) -> Outcome | None:
    """Return the outcome of a repetition with the stall that the consumers of a valid shared run had without a
    fault; None if they had none, or a shorter one."""
    longer, own = shared.consumer_standstill_s, again.consumer_standstill_s
    if shared.verdict != VALID or longer is None or (own is not None and own[0] >= longer[0]):
        return None
    return replace(again, consumer_standstill_s=longer)


def with_gap_of(shared: Outcome, again: Outcome) -> Outcome | None:
    """Return the same for a time without acknowledgements."""
    if shared.verdict != VALID or unexplained_gap_s(shared) <= unexplained_gap_s(again):
        return None
    others = (each for each in again.records if each.checker != RECOVERY)
    return replace(again, records=(shared.check(RECOVERY), *others))


def with_early_acknowledgements_of(shared: Outcome, event: str, again: Outcome) -> Outcome | None:
    """Return a repetition without a loss with the sends that its event met in a shared run, if some were acknowledged
    in the window only there; else None."""
    first, faults = observed_in(shared).faults.get(event), observed_in(again).faults
    if first is None or not _is_early(first) or lost_in(again) or any(map(_is_early, faults.values())):
        return None
    return _with_faults(again, {name: msgspec.structs.replace(one, sends=first.sends) for name, one in faults.items()})


def with_sends_only_of(event: str, shared: Outcome) -> Outcome:
    """Return a shared run without the sends that its other events met, which are no evidence for this one."""
    faults = observed_in(shared).faults
    others = {name: msgspec.structs.replace(fault, sends=None) for name, fault in faults.items() if name != event}
    return _with_faults(shared, faults | others)


def _is_early(fault: ObservedFault) -> bool:
    return bool(fault.sends and fault.sends.window and fault.sends.window.acknowledged)


def _with_faults(outcome: Outcome, faults: Mapping[str, ObservedFault]) -> Outcome:
    return replace(outcome, examined=outcome.examined | {"faults": msgspec.to_builtins(faults)})


def _harm(outcome: Outcome) -> tuple[bool, bool, bool]:
    return bool(lost_in(outcome)), outcome.verdict == INVALID, suggests_failure(outcome)
