"""Finds the replica groups whose acknowledgements came to guarantee fewer copies during a run, as when members left."""

from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.send_answers import sends_to
from checkers.history.columns import Int, Mask
from checkers.results.summary import WeakerPromise


def weaker_promises(facts: Facts) -> list[WeakerPromise]:
    """Return a `WeakerPromise` for each broker group whose acknowledgements guaranteed fewer copies later in the run,
    as after the removal of members. The result is sorted by copies, then by time."""
    found = (
        _find_drop_to_single_copy(facts, group) or find_drop_in_majority_size(facts, group)
        for group in facts.history.meta.groups
    )
    return sorted(filter(None, found), key=lambda promise: (promise.copies, promise.since_s))


def _find_drop_to_single_copy(facts: Facts, group: str) -> WeakerPromise | None:
    """Return since when a replicated group acknowledged messages with only one copy; None if it never did.

    The last promotion or member removal before then is named as the cause (`fault`; "" if there was none).
    """
    since = _first_single_copy_ack(facts, group) if facts.history.meta.groups[group].copies > 1 else None
    if since is None:
        return None
    possible_causes = _steps_targeting_group(facts, group, Effect.PROMOTES, Effect.REMOVES_MEMBER)
    latest_cause = next((step.id for step in reversed(possible_causes) if step.inject_begin <= since), "")
    return WeakerPromise(group, copies=1, since_s=round(since / 1e9, 3), fault=latest_cause)


def _first_single_copy_ack(facts: Facts, group: str) -> int | None:
    """Return when a group first acknowledged a send at the level "local", which promises one copy, or None."""
    level_names = facts.history.acks
    if "local" not in level_names:
        return None
    times = _acknowledgement_times(facts, group, wanted=facts.history.sends.ack == level_names.index("local"))
    return int(times.min()) if len(times) else None


def find_drop_in_majority_size(facts: Facts, group: str) -> WeakerPromise | None:
    """Return the smallest majority that a group had as members left, with the step that led to it; None if it never
    shrank. Going from 5 members to 3 lowers the copies behind an acknowledgement from 3 to 2."""
    meta = facts.history.meta
    if meta.elects(group) != "majority":
        return None
    members = set(meta.groups[group].electors)
    copies = meta.groups[group].copies
    weakest = None
    for step in _steps_targeting_group(facts, group, Effect.ADDS_MEMBER, Effect.REMOVES_MEMBER):
        if step.has(Effect.ADDS_MEMBER):
            members.update(step.targets)
        else:
            members.difference_update(step.targets)
        majority = len(members) // 2 + 1
        if majority < copies:
            copies = majority
            weakest = WeakerPromise(group, copies, since_s=round(step.inject_begin / 1e9, 3), fault=step.id)
    return weakest


def _steps_targeting_group(facts: Facts, group: str, *effects: Effect) -> list[RecordedFault]:
    """Return the faults and other steps of the plan that have one of these effects and target a node of the group."""
    described = facts.history.meta.groups[group]
    nodes = {*described.nodes, *described.learners}
    return [fault for fault in facts.faults if fault.has(*effects) and not nodes.isdisjoint(fault.targets)]


def _acknowledgement_times(facts: Facts, group: str, wanted: Mask) -> Int:
    """Return when the group acknowledged each of the wanted sends."""
    history = facts.history
    is_acknowledged_by_group = facts.is_acknowledged_by_send & sends_to(facts, group)
    answer_events = history.sends.returned[wanted & is_acknowledged_by_group]
    times: Int = history.events.time[answer_events]
    return times
