"""Computes from the faults of a run when a node was certainly down, and when two hosts were certainly disconnected.

That is what a proven fault kept broken between the end of its injection and the beginning of its healing. A check that
calls something impossible relies on it. `checkers.facts.serving` says when a group was able to serve.
"""

from collections.abc import Iterable, Sequence

from checkers.facts.facts import Facts
from checkers.facts.faults.fault_disproofs import answers_across_cut as answers_across_cut
from checkers.facts.faults.fault_disproofs import answers_to_clients as answers_to_clients
from checkers.facts.faults.fault_disproofs import answers_while_down as answers_while_down
from checkers.facts.faults.fault_effects import STOPS_WORK, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.columns import NEVER

Span = tuple[int, int]


def merge_spans(spans: Iterable[Span]) -> list[Span]:
    """Join overlapping spans."""
    merged: list[Span] = []
    for begin, end in sorted(spans):
        if merged and begin <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(merged[-1][1], end))
        elif begin < end:
            merged.append((begin, end))
    return merged


def is_process_fault(fault: RecordedFault) -> bool:
    """Tell whether a fault acts on processes."""
    return fault.has(*STOPS_WORK)


def has_unknown_cut(fault: RecordedFault) -> bool:
    """Tell whether a network fault does not record which hosts it separated."""
    return fault.has(Effect.CUTS_NETWORK) and fault.cut is None


def surely_down(facts: Facts, node: str) -> list[Span]:
    """Return the spans in which a node certainly did not run. Each begins with a proven fault that stopped it, and ends
    when any such fault of the node is healed or the node answers again."""
    node_faults = [fault for fault in facts.faults if is_process_fault(fault) and node in fault.targets]
    healing_times = [fault.heal_begin for fault in node_faults if fault.heal_seen]
    return merge_spans(
        (fault.inject_end, _surely_down_until(facts, node, fault, healing_times))
        for fault in node_faults
        if _keeps_node_down(fault)
    )


def _keeps_node_down(fault: RecordedFault) -> bool:
    """Tell whether a process fault is proven to have stopped its node until the healing. A plain restart starts the
    node at once, but a step of a rolling restart does not."""
    restarts_at_once = fault.has(Effect.RESTARTS_PROCESS) and not fault.roll
    return fault.is_injection_proven and not restarts_at_once


def _surely_down_until(facts: Facts, node: str, fault: RecordedFault, healing_times: Sequence[int]) -> int:
    """Return until when a fault certainly kept a node down: the next healing, or an earlier answered status poll.

    `healing_times` are those of all faults that stopped this node, since healing any of them may start it again.
    """
    later_healings = [time for time in healing_times if time >= fault.inject_end]
    healed_at = min([fault.heal_begin, *later_healings])
    if not facts.observed.statuses:  # polls are used only in systems whose nodes report Raft terms
        return healed_at
    answered_polls = facts.answers.statuses(node, fault.inject_end, healed_at)
    return answered_polls[0].asked_at if answered_polls else healed_at


def surely_disconnected(facts: Facts, node: str, peer: str) -> list[Span]:
    """Return when two nodes certainly could not exchange a question and its answer, because packets were lost in at
    least one direction."""
    a = facts.history.meta.host_of(node)
    b = facts.history.meta.host_of(peer)
    return merge_spans(
        (fault.inject_end, fault.heal_begin)
        for fault in facts.faults
        if fault.is_injection_proven and fault.cut and ((a, b) in fault.cut or (b, a) in fault.cut)
    )


def last_effect(fault: RecordedFault) -> int:
    """Return the last instant at which a fault may have an effect: the end of its healing, or the end of a one-time
    action such as a promotion. Any other fault lasts for ever (`NEVER`)."""
    if fault.heal_seen:  # a healing was recorded
        return fault.heal_end
    needs_no_healing = fault.permanent  # `permanent`: the lab never undoes it
    is_one_time_action = needs_no_healing and not is_process_fault(fault)  # a destroyed node stays down
    return fault.inject_end if is_one_time_action else int(NEVER)
