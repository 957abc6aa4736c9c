"""Classifies the response to each send: fully acknowledged (SEND_OK), a weaker status, refused, or none at all.

A broker group that never gives a full acknowledgement serves as well as it can when it stores a message: a SYNC_MASTER
without a slave answers SLAVE_NOT_AVAILABLE to every send. There a weaker status counts as the acknowledgement.
"""

from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.service.served_writes import served_writes
from checkers.history.columns import FAIL, OK, Int, Mask

PROMISED: Final = 0
WEAKER: Final = 1
REFUSED: Final = 2
UNANSWERED: Final = 3


def answers_of(outcome: Int) -> Int:
    """Translate the outcomes of operations: OK becomes PROMISED, FAIL becomes REFUSED, and any other UNANSWERED."""
    return np.select([outcome == OK, outcome == FAIL], [PROMISED, REFUSED], UNANSWERED).astype(np.int64)


def send_answers(facts: Facts) -> Int:
    """Classify the answer to each send: PROMISED (a full acknowledgement), WEAKER, REFUSED or UNANSWERED. The writes of
    a workload without messages count as sends."""
    has_weak_status = facts.weak  # ok, but not SEND_OK: SLAVE_NOT_AVAILABLE, for example
    answers = answers_of(facts.history.sends.type)
    answers[served_writes(facts)] = PROMISED  # a compare-and-set that did not match was served too
    answers[has_weak_status] = WEAKER
    # Some groups can never answer SEND_OK, such as a SYNC_MASTER without a slave. Their weak status counts as full.
    for group in groups_without_promises(facts):
        answers[has_weak_status & sends_to(facts, group)] = PROMISED
    return answers


def groups_without_promises(facts: Facts) -> list[str]:
    """Return the broker groups that never give a full acknowledgement (SEND_OK), such as a SYNC_MASTER without a slave.

    Such a group gave a weak status like SLAVE_NOT_AVAILABLE even before the first fault, and no SEND_OK to the
    workload.
    """
    if not facts.weak.any():
        return []
    got_send_ok = facts.is_acknowledged_by_send & facts.history.sends.is_from_workload
    candidates = _groups_with_early_weak_answers(facts)
    return [group for group in candidates if not (got_send_ok & sends_to(facts, group)).any()]


def _groups_with_early_weak_answers(facts: Facts) -> list[str]:
    """Return the groups that answered a send with a weak status, such as SLAVE_NOT_AVAILABLE, before any fault."""
    is_counted = facts.weak
    if facts.faults:
        first_fault = min(fault.inject_begin for fault in facts.faults)
        answered_at = facts.history.events.time[np.maximum(facts.history.sends.returned, 0)]
        is_counted = is_counted & (answered_at < first_fault)
    queues = np.unique(facts.send_queue[is_counted]).tolist()
    return sorted({facts.group_of(queue) for queue in queues} - {""})


def has_slave(facts: Facts, group: str) -> bool:
    """Tell whether the plan gives a group a replica that could confirm what its master stores."""
    group_meta = facts.history.meta.groups.get(group)
    return group_meta is not None and len(group_meta.nodes) > 1


def sends_to(facts: Facts, group: str) -> Mask:
    """Mark the sends to the queues of a group."""
    is_queue_of_group = [facts.group_of(number) == group for number in range(len(facts.history.queues))]
    to_group: Mask = np.array([*is_queue_of_group, False])[facts.send_queue]  # False is for the queue -1 (unknown)
    return to_group
