"""Extracts from a history when sends were tried and acknowledged, per cluster, replica group and queue."""

from collections.abc import Iterator
from dataclasses import replace

import numpy as np

from checkers.facts.availability.outages import MIN_OUTAGE_NS
from checkers.facts.availability.timeline import Requests, Timeline
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.queues.subscriptions import is_nearly_idle
from checkers.facts.send_answers import PROMISED, UNANSWERED, groups_without_promises, has_slave, send_answers, sends_to
from checkers.facts.service.client_absences import absences, disturbed
from checkers.facts.service.new_clients import sends_of_new_clients
from checkers.facts.service.served_writes import served_writes
from checkers.history.columns import NEVER, Mask
from checkers.history.gaps import gaps_around


def send_timelines(facts: Facts) -> Iterator[Timeline]:
    """Yield the timeline of all sends of the load, then that of each replica group, then that of each queue."""
    sends, is_counted = _sends_of_load(facts)

    def of_place(place: str, is_own: Mask) -> Timeline:
        is_sparse = is_nearly_idle(facts.history.meta, place)
        return replace(sends.selected(is_counted & is_own), place=place, is_sparse=is_sparse)

    of_groups = []
    failed_in_group = np.zeros(len(sends), dtype=bool)
    for group in sorted({split_queue(queue).group for queue in facts.history.queues} - {""}):
        is_to_group = sends_to(facts, group)
        of_groups.append(of_place(group, is_to_group))
        failed_in_group[is_counted & is_to_group] = of_groups[-1].failed
    yield replace(sends, failed_in_group=failed_in_group).selected(is_counted)
    yield from of_groups
    if not producers_choose_queues(facts):  # a producer that may choose does not depend on any single queue
        for queue in np.unique(facts.send_queue[is_counted & (facts.send_queue >= 0)]).tolist():
            yield of_place(facts.history.queues[queue], facts.send_queue == queue)


def producers_choose_queues(facts: Facts) -> bool:
    """Tell whether producers may use any queue that the name servers list, because no send requested a certain one."""
    sends = facts.history.sends
    requested_queues = sends.requested_queue[sends.is_from_workload]  # negative if the producer may choose
    return facts.history.meta.abilities.has_name_servers and bool((requested_queues < 0).all())


def _all_sends(facts: Facts) -> Timeline:
    """Return every send of the history, in its order."""
    sends, time = facts.history.sends, facts.history.events.time
    end = np.where(sends.returned >= 0, time[sends.returned], NEVER)
    begin = time[sends.invoked]
    for event in facts.history.lab("transaction"):
        if pause_s := event.value.get("pause_s"):  # the lab itself has waited so long before it asked for the commit
            numbers = [facts.history.value_numbers.get(value) for value in event.value["values"]]
            rows = facts.logs.send_by_value[[number for number in numbers if number is not None]]
            rows = rows[rows >= 0]
            begin[rows] = np.minimum(begin[rows] + round(pause_s * 1e9), end[rows])
    answers = send_answers(facts)
    return Timeline(Requests.SENDS, "", begin, end, answers, facts.idle, sends.intended, facts.send_queue)


def _sends_of_load(facts: Facts) -> tuple[Timeline, Mask]:
    """Return every send, and which of them say something about the cluster.

    Those of a client that a fault has stopped or cut off do not; one that was in flight ends with the injection.
    Clients that start during the load are measured separately.
    """
    history = facts.history
    sends = _all_sends(facts)
    begin, end, answer = sends.begin, sends.end, sends.answer
    is_counted = history.sends.is_from_workload & (begin <= facts.span.load_end) & ~sends_of_new_clients(history)
    for fault, is_hit in absences(history, facts.faults, history.sends.process):
        is_in_flight = is_hit & (begin < fault.inject_begin) & (end > fault.inject_begin)
        is_counted &= ~(is_hit & (begin >= fault.inject_begin) & (begin <= fault.heal_end))
        is_counted &= ~(is_in_flight & (fault.inject_begin - begin < MIN_OUTAGE_NS))
        end = np.where(is_in_flight, fault.inject_begin, end)
        answer = np.where(is_in_flight, UNANSWERED, answer)
    has_ended = history.sends.is_from_workload & (end < NEVER)
    sends = replace(sends, end=end, answer=answer, idle=facts.idle.subtract_waits(begin[has_ended], end[has_ended]))
    if not history.meta.traits.sends_messages and len(sends.given):
        # Each client writes to one fixed node, so the cluster is up while the writes of others succeed.
        before, after = gaps_around(sends.given, begin, (int(begin.min()), int(begin.max())))
        is_counted &= sends.succeeded | (after - before >= MIN_OUTAGE_NS)
    return sends, is_counted


def group_timeline(facts: Facts, group: str) -> Timeline:
    """Return every send that may have asked a replica group for service, and the acknowledgements that it gave.

    Unlike the group's timeline of the load, this has the sends that name no queue, and the lab's end markers. A lone
    master that waits for a slave never answers SEND_OK, so there a weaker status counts as an acknowledgement.
    """
    history = facts.history
    sends = _all_sends(facts)
    is_to_group = queues_of(facts, group)[facts.send_queue]
    never_promises = not has_slave(facts, group) and group in groups_without_promises(facts)
    is_success = (facts.is_acknowledged_by_send | facts.weak) if never_promises else served_writes(facts)
    is_client_down = disturbed(history, facts.faults, history.sends.process, begin=sends.begin, end=sends.begin)
    may_be_to_group = is_to_group | ((facts.send_queue < 0) & ~failed_at_other_group(facts, group))
    sends = replace(sends, place=group, answer=np.where(is_success & is_to_group, PROMISED, UNANSWERED))
    return sends.selected(may_be_to_group & (is_success | ~is_client_down))


def failed_at_other_group(facts: Facts, group: str) -> Mask:
    """Mark the sends that got no queue, and whose only attempt ended at a node of another replica group.

    None is marked in a system whose nodes pass sends on, since the node then says nothing about the group.
    """
    meta, sends = facts.history.meta, facts.history.sends
    if not meta.abilities.acknowledgements_name_node:
        return np.zeros(len(sends), dtype=bool)
    others = {node for other in meta.groups.values() for node in other.nodes} - {*meta.groups[group].nodes}
    numbers = [number for number, address in enumerate(facts.history.nodes) if meta.node_at(address) in others]
    has_failed = (facts.send_queue < 0) & (sends.returned >= 0)
    failed_there: Mask = has_failed & np.isin(sends.node, numbers) & (sends.attempts <= 1)
    return failed_there


def queues_of(facts: Facts, group: str) -> Mask:
    """Return a mask, indexed by queue number, of the queues that a broker group stores.

    An extra last element serves the index -1, "no queue". It is True only in workloads without messages: their writes
    have no queue, and count for every group.
    """
    is_in_group = [facts.group_of(number) == group for number in range(len(facts.history.queues))]
    includes_no_queue = not facts.history.meta.traits.sends_messages
    return np.array([*is_in_group, includes_no_queue])
