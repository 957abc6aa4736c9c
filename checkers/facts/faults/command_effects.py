"""Finds the leader changes, node exits and topic deletions that only an operator's command can explain."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import pairwise

from checkers.facts.causes.extents import extents_by_queue, without_overlaps
from checkers.facts.facts import Facts
from checkers.facts.faults.commands import MAX_EFFECT_DELAY_NS
from checkers.facts.faults.confounders import faults_in_reach
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault


@dataclass(frozen=True, slots=True)
class _ClusterChange:
    """A change of the cluster that the event `index` shows. Only the exit of a node has a `node`."""

    index: int
    time: int
    node: str = ""
    is_deletion: bool = False


@dataclass(frozen=True, slots=True)
class CommandEffect:
    """A change that only a command explains. The times of `command` are narrowed to when it can have caused it."""

    command: RecordedFault
    evidence: int  # the index of the event
    is_deletion: bool  # of the topic


def command_effects(facts: Facts) -> list[CommandEffect]:
    """Return the changes of leader, exits of nodes and deletions of the topic that only an operator's command explains.

    A command such as a shell may run for a long time, so its times are narrowed to one grace period before the change.
    """
    commands = [fault for fault in facts.faults if fault.is_command]
    if not commands:
        return []
    grace_ns = round(facts.history.meta.progress.grace_s * 1e9)
    effects = []
    for change in (*_leader_changes(facts), *_unexpected_exits(facts), *_topic_deletions(facts)):
        if _may_be_caused_by_fault(facts, change):
            continue
        for command in commands:
            if command.inject_begin <= change.time <= command.inject_end + MAX_EFFECT_DELAY_NS:
                narrowed = _narrowed(command, change.time, grace_ns)
                effects.append(CommandEffect(narrowed, change.index, change.is_deletion))
    return effects


def _narrowed(command: RecordedFault, until: int, longest_ns: int) -> RecordedFault:
    """Return a copy of a command whose times cover only the last `longest_ns` in which it ran before `until`."""
    end = min(command.inject_end, until)
    begin = max(command.inject_begin, end - longest_ns)
    return replace(command, inject_begin=begin, inject_end=end, heal_begin=end, heal_end=end)


def disturbing_steps(facts: Facts) -> list[RecordedFault]:
    """Return the faults that disturb a node of the cluster, and the operators' commands that visibly changed it."""
    harmless = [Effect.ADDS_PARTITIONS, Effect.CHANGES_CONSUMERS]
    # `cluster_faults` lists the faults and commands (steps) that act on the cluster.
    faults = [
        step for step in facts.cluster_faults if not step.is_command and step.may_disturb_service(ignoring=harmless)
    ]
    commands = [change.command for change in command_effects(facts)]
    return faults + commands


def _may_be_caused_by_fault(facts: Facts, change: _ClusterChange) -> bool:
    """Tell whether a fault at or shortly before a change of the cluster can have caused it."""
    recent_faults = faults_in_reach(facts.cluster_faults, begin=change.time, end=change.time)
    suspects = [fault for fault in recent_faults if fault.may_disturb_service()]
    if change.node:  # the change is the exit of this node
        return any(fault.touches([change.node]) for fault in suspects)
    return bool(suspects)


def _leader_changes(facts: Facts) -> Iterator[_ClusterChange]:
    """Yield a change for each status poll in which a node has begun or ceased to lead, or leads in another term."""
    for group in facts.history.meta.groups:
        led_term_by_node: dict[str, int | None] = {}
        for status in facts.observed.of_group(group):
            if not status.answered:
                continue
            led_term = (status.term or 0) if status.leads else None  # None: not a leader; 0: no term reported
            if status.node in led_term_by_node and led_term_by_node[status.node] != led_term:
                yield _ClusterChange(status.index, status.time)
            led_term_by_node[status.node] = led_term


def _unexpected_exits(facts: Facts) -> Iterator[_ClusterChange]:
    """Yield the exits of nodes that the lab has not stopped."""
    for event in facts.history.lab("node-exit"):
        if isinstance(event.value, dict) and event.value.get("expected") is not True:
            yield _ClusterChange(event.index, event.time, str(event.value.get("node")))


def _topic_deletions(facts: Facts) -> Iterator[_ClusterChange]:
    """Yield the signs that the topic was deleted: it was created again, or a queue's end offset fell back to 0."""
    for recreation in facts.logs.recreations:
        event_index = recreation.evidence
        yield _ClusterChange(event_index, facts.history.time_of(event_index), is_deletion=True)
    yield from _end_offset_resets(facts)


def _end_offset_resets(facts: Facts) -> Iterator[_ClusterChange]:
    """Yield a deletion for each reading of a queue's end offset that is 0, although the one before was not."""
    for readings in extents_by_queue(facts.history).values():
        for earlier, later in pairwise(without_overlaps(readings)):  # concurrent readings have no certain order
            had_messages = bool(earlier.end)
            if had_messages and later.end == 0:
                yield _ClusterChange(later.index, later.time, is_deletion=True)
