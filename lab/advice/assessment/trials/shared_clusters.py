"""Lets `lab assess` run several failures that should lose nothing on one cluster, which saves costly server starts.

Such a run stands for its events only if it is valid. After any finding, each is repeated on a new cluster.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

import msgspec

from checkers.results.fault_row import FaultRow, parse_fault_rows
from checkers.results.summary import worst_recovery
from checkers.text.formatting import many
from lab.advice.assessment.cluster_variant import Variant
from lab.advice.assessment.event_result import INVALID, VALID
from lab.advice.assessment.trials.downtimes import unexplained_gap_s
from lab.advice.assessment.trials.outcomes import lost_count
from lab.advice.assessment.trials.rows import downtime_of_faults, examine_evidence
from lab.advice.events.event import Event
from lab.advice.events.evidence import Proof
from lab.advice.events.observed import ObservedFault, observed_from, observed_in
from lab.apps.fault_steps.faults import Step
from lab.apps.fault_steps.target import Target
from lab.stages.results.outcome import RECOVERY, Outcome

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
    """Return groups of about equal size of those `events` that can follow each other on one cluster, which saves costly
    starts. All the given events must be runnable."""
    if not variant.has_costly_start or variant.needs_backlog:  # a backlog would grow from event to event
        return []
    sharable = [event for event in events if can_follow_others(event, variant)]
    clusters = []
    for gates_only_loss in (False, True):  # a finding may go to any row of its cluster, and must count alike in each
        alike = [event for event in sharable if event.gates_only_loss is gates_only_loss]
        if len(alike) < 2:
            continue
        count = math.ceil(len(alike) / MOST_EVENTS)
        clusters += [_combine_events(alike[first::count], variant.target) for first in range(count)]
    return clusters


def can_follow_others(event: Event, variant: Variant) -> bool:
    """Return whether an event can run after others on the same cluster, instead of on a new one: it is a single fault,
    and the settings guarantee that the cluster survives it."""
    return event.may_share_cluster and event.is_promised(variant.claims) and len(event.steps(variant.target)) == 1


def parse_shared_cluster(name: str, events: Sequence[Event], target: Target) -> SharedCluster | None:
    """Return the group of events that a plan with this name runs on one cluster, such as "kill-leader_restart". Return
    None unless the name consists of several of these `events`."""
    events_by_name = {event.name: event for event in events}
    names = name.split(_SEPARATOR)
    if len(names) < 2 or not all(part in events_by_name for part in names):
        return None
    return _combine_events([events_by_name[part] for part in names], target)


def _combine_events(events: Sequence[Event], target: Target) -> SharedCluster:
    """Return several events as a single one, whose faults are theirs in turn."""
    names = [event.name for event in events]
    combined = replace(
        events[0],
        name=_SEPARATOR.join(names),
        title=f"On one cluster: {', '.join(names)}",
        faults=partial(_chain_faults, events),
        repeats=0,
    )
    return SharedCluster(combined, own_ids={event.name: event.steps(target)[0]["id"] for event in events})


def _chain_faults(events: Sequence[Event], target: Target) -> list[Step]:
    """Return the single fault of each event, named after its event. Each waits for the recovery from the one before."""
    steps: list[Step] = []
    for event in events:
        waits = {"after": steps[-1]["id"], "await_recovery": True} if steps else {}
        steps.append(event.steps(target)[0] | {"id": event.name} | waits)
    return steps


def examine_shared_run(
    outcome: Outcome, verdict: Mapping[str, Any], own_ids: Mapping[str, str], evidence: Mapping[str, Sequence[Proof]]
) -> Outcome:
    """Return the outcome of a run with several events, with a separate outcome stored in it for each event that needs
    no run of its own.

    An event gets one if it began on a recovered cluster and provably put messages at risk, as its `evidence` defines.
    None does if the run is not valid, or has a loss or an unexplained stall.

    `verdict` is the content of the run's verdict.json. `own_ids` has, by event, the id that its fault has in a plan of
    its own.
    """
    parts = {}
    if not _has_finding(outcome, verdict):
        for fault in parse_fault_rows(verdict["faults"]):
            name = fault.id
            renamed = msgspec.structs.replace(fault, id=own_ids[name])
            single_verdict = {**verdict, "faults": [renamed.to_json()]}
            part = examine_evidence(_narrow_to_fault(outcome, fault), single_verdict, evidence[name])
            if part.verdict == VALID and fault.injection_evidence.get("recovered", True):
                parts[name] = msgspec.to_builtins(part)
    examined = {**msgspec.to_builtins(observed_from(verdict)), _PARTS: parts}
    return replace(outcome, rto_s=downtime_of_faults(verdict), examined=examined)


def extract_part(event: str, shared: Outcome) -> Outcome | None:
    """Return the outcome of one event in a run that it shared with others; None if it has to be repeated on a new
    cluster."""
    part = shared.examined.get(_PARTS, {}).get(event)
    return None if part is None else msgspec.convert(part, Outcome)


def _has_finding(outcome: Outcome, verdict: Mapping[str, Any]) -> bool:
    """Return whether the events of a run with several events must each be repeated on a new cluster: the run is not
    valid, has lost messages, or has a stall that an event may have caused, although no single fault explains it."""
    if outcome.verdict != VALID or lost_count(outcome):
        return True
    if outcome.consumer_standstill_s and not _stalled_before_faults(verdict):
        return True
    explained_s = (outcome.rto_s or (0.0, 0.0))[1]
    return explained_s is None or unexplained_gap_s(outcome) > 0


def _stalled_before_faults(verdict: Mapping[str, Any]) -> bool:
    """Return whether the consumers' longest unexplained stall in a run had ended before its first fault, so that no
    event has caused it. `verdict` is the content of its verdict.json.

    JVMs that have just started cause such stalls. The result of every event in the run reports the stall anyway.
    """
    details = {record["checker"]: record.get("details", {}) for record in verdict["records"]}
    standstill = details.get(RECOVERY, {}).get("standstill")
    if standstill is None or standstill["seconds"][1] is None:
        return False
    return all(standstill["to"] <= fault.injection.begin_s for fault in parse_fault_rows(verdict["faults"]))


def _narrow_to_fault(outcome: Outcome, fault: FaultRow) -> Outcome:
    """Return the outcome of a run with several faults as if it had only this one, with the downtimes of that fault.

    Duplicates are counted for the whole run, so the result has a figure for them only if there are none.
    """
    return replace(
        outcome,
        outages=tuple(outage for outage in outcome.outages if outage["fault"] in (fault.id, None)),
        consumer_rto_s=worst_recovery([fault.consumer_rto]),
        second_copies=None if outcome.second_copies else outcome.second_copies,
        redelivered=None if outcome.redelivered else outcome.redelivered,
        why=outcome.why[:1],
        faults=(),
        records=(),
    )


def duplicates_text(shared: Outcome) -> str:
    """Return a sentence with the duplicates of a whole run with several events, which cannot be attributed to any one
    of them; empty if it had none."""
    counts = {"stored twice": shared.second_copies, "delivered again": shared.redelivered}
    figures = " and ".join(f"{many(count, 'message')} {what}" for what, count in counts.items() if count)
    return figures and f"The events on this row's cluster had {figures} in all."


def events_blamed_for_shared_failure(shared: Outcome, repetitions: Mapping[str, Sequence[Outcome]]) -> set[str]:
    """Return the events to which the failure of `shared`, a run with several events on one cluster, is attributed.

    `repetitions` has, by event, the later runs on new clusters. The suspects for each cause of a loss are the events
    that it names, or all if no cause names any. The first suspect is blamed, unless a repetition of one of them did at
    least as badly, and so reports the failure itself.
    """
    suspects_by_cause = [[name for name in repetitions if name in cause.faults] for cause in shared.causes]
    suspect_groups = [suspects for suspects in suspects_by_cause if suspects] or [list(repetitions)]
    blamed = set()
    for suspects in suspect_groups:
        repeated_harms = [_harm_rank(outcome) for name in suspects for outcome in repetitions[name]]
        if _harm_rank(shared) > max(repeated_harms, default=(False, False, False)):
            blamed.add(suspects[0])
    return blamed


def carry_over_consumer_outage(shared: Outcome, repetition: Outcome) -> Outcome | None:
    """Return `repetition`, the run of an event on a new cluster, with the consumers' stall from `shared`, an earlier
    run with several events, so that the repetition does not hide it.

    It is the stall that no fault explains. Return None unless `shared` is valid, and its stall is the longer one.
    """
    shared_outage = shared.consumer_standstill_s
    if shared.verdict != VALID or shared_outage is None:
        return None
    repeated_outage = repetition.consumer_standstill_s
    if repeated_outage is not None and repeated_outage[0] >= shared_outage[0]:
        return None
    return replace(repetition, consumer_standstill_s=shared_outage)


def carry_over_producer_outage(shared: Outcome, repetition: Outcome) -> Outcome | None:
    """Return `repetition`, the run of an event on a new cluster, with the producers' stall from `shared`, an earlier
    run with several events, so that the repetition does not hide it.

    It is an outage, or a time without acknowledgements, that no fault explains. Return None unless `shared` is valid,
    and its stall is the longer one.
    """
    if shared.verdict != VALID:
        return None
    carried = repetition
    if _longest_without_fault_s(shared) > _longest_without_fault_s(repetition):
        carried = replace(carried, outages_without_fault=shared.outages_without_fault)
    if unexplained_gap_s(shared) > unexplained_gap_s(repetition):
        others = (record for record in repetition.records if record.checker != RECOVERY)
        carried = replace(carried, records=(shared.check(RECOVERY), *others))
    return None if carried is repetition else carried


def _longest_without_fault_s(outcome: Outcome) -> float:
    """Return the proven length of the longest outage of sends that belongs to no fault; 0 without one."""
    return (worst_recovery(outcome.outages_without_fault) or (0.0, None))[0]


def carry_over_early_acknowledgements(shared: Outcome, event: str, repetition: Outcome) -> Outcome | None:
    """Return `repetition`, the run of an `event` on a new cluster, with the sends that were acknowledged too early at
    that event in `shared`, an earlier run with several events. The repetition then does not hide that risk.

    Return None if there were no such sends, or if the repetition has a loss or such sends itself.
    """
    shared_fault = observed_in(shared).faults.get(event)
    faults = observed_in(repetition).faults
    if shared_fault is None or not _acknowledged_early(shared_fault):
        return None
    if lost_count(repetition) or any(map(_acknowledged_early, faults.values())):
        return None
    changed = {name: msgspec.structs.replace(fault, sends=shared_fault.sends) for name, fault in faults.items()}
    return _replace_faults(repetition, changed)


def drop_sends_of_other_events(event: str, shared: Outcome) -> Outcome:
    """Return a run with several events without what it recorded about the sends at the faults of the other events,
    since those are no evidence for this `event`."""
    faults = observed_in(shared).faults
    others = {name: msgspec.structs.replace(fault, sends=None) for name, fault in faults.items() if name != event}
    return _replace_faults(shared, faults | others)


def _acknowledged_early(fault: ObservedFault) -> bool:
    """Return whether sends were acknowledged in the time just before a fault in which the lab kept them from becoming
    safe, as by delaying fsyncs."""
    return bool(fault.sends and fault.sends.window and fault.sends.window.acknowledged)


def _replace_faults(outcome: Outcome, faults: Mapping[str, ObservedFault]) -> Outcome:
    """Return the outcome of a run with these observations of its faults in place of its own."""
    return replace(outcome, examined=outcome.examined | {"faults": msgspec.to_builtins(faults)})


def _harm_rank(outcome: Outcome) -> tuple[bool, bool, bool]:
    """Return a key by which a worse run compares as greater: a loss, then an invalid verdict, then a suspicion."""
    return bool(lost_count(outcome)), outcome.verdict == INVALID, outcome.suggests_failure
