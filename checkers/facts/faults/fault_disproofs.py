"""Finds responses that show that a fault did not work: they came from a node that should have been down or cut off."""

from collections.abc import Sequence
from typing import NamedTuple

from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import SILENCES, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.observations import SIDE_CHANNEL, Route, Status, parse_integer
from checkers.history.columns import NEVER


def answers_while_down(facts: Facts, fault: RecordedFault) -> list[Status]:
    """Return the status answers that a process gave while a `fault` should have kept it dead or paused.

    Answers of a restarted process, which has another incarnation number, do not count.
    """
    if not fault.has(*SILENCES):
        return []
    impossible: list[Status] = []
    for node in fault.targets:
        healed_at = _earliest_resume_time(facts, fault, node)
        polls = facts.answers.statuses(node, fault.inject_end, healed_at)
        answers = [status for status in polls if status.time < healed_at]
        if not answers:
            continue
        hit_incarnation = _incarnation_at(facts, node, fault.inject_begin)
        if hit_incarnation is not None:
            impossible += [status for status in answers if status.incarnation == hit_incarnation]
    return impossible


def _incarnation_at(facts: Facts, node: str, instant: int) -> str | None:
    """Return the incarnation (it changes with each restart) that a node last reported up to an instant, or None."""
    asked_before = facts.answers.statuses(node, -int(NEVER), instant + 1)
    answers = [status for status in asked_before if status.time <= instant and status.incarnation is not None]
    if not answers:
        return None
    return max(answers, key=lambda status: status.time).incarnation


def answers_to_clients(facts: Facts, fault: RecordedFault) -> list[tuple[int, int, str]]:
    """Return the client operations that disprove a kill, destruction or pause, since its target answered
    them between the injection and any healing. Each is (invocation event, completion event, node).

    Nodes that may have restarted meanwhile are left out, since clients do not learn which process answers. So are
    messages pushed to consumers, which have no request time.
    """
    if not fault.has(*SILENCES):
        return []
    disproving_operations: list[tuple[int, int, str]] = []
    for node in fault.targets:
        healed_at = _earliest_resume_time(facts, fault, node)
        operations = facts.answers.operations(node, fault.inject_end, healed_at)
        if operations and _had_no_restart_during_fault(facts, fault, node, healed_at):
            disproving_operations += [(invoked, returned, node) for invoked, returned in operations]
    return sorted(disproving_operations)


def _earliest_resume_time(facts: Facts, fault: RecordedFault, node: str) -> int:
    """Return the earliest time at which a node that a fault has stopped may run again.

    That is when the next healing of any fault on this node begins, since each may start the node.
    """
    healing_begin_times = (other.heal_begin for other in facts.faults if other.heal_seen and node in other.targets)
    return min((fault.heal_begin, *(begin for begin in healing_begin_times if begin >= fault.inject_end)))


class _IncarnationAnswer(NamedTuple):
    """The incarnation that a node reported in one status answer, with the times of the question and the answer."""

    asked_at: int
    answered_at: int
    incarnation: int | None


def _incarnation_answers(facts: Facts, node: str) -> list[_IncarnationAnswer]:
    """Return which incarnation of a node gave each of its status answers, in the order of the answers."""
    statuses = facts.observed.all_statuses
    answers = [status for status in statuses if status.node == node and status.answered]
    return [_IncarnationAnswer(answer.asked_at, answer.time, parse_integer(answer.incarnation)) for answer in answers]


def _had_no_restart_during_fault(facts: Facts, fault: RecordedFault, node: str, healed_at: int) -> bool:
    """Tell whether a node's status answers prove that it was not restarted between a fault and its healing.

    Each answer has an incarnation number, which rises with every start of the node.
    """
    answers = _incarnation_answers(facts, node)
    before = [answer.incarnation for answer in answers if answer.answered_at <= fault.inject_begin]
    original_incarnation = before[-1] if before else None
    if original_incarnation is None or _incarnations_between(answers, fault.inject_end, healed_at) - {
        original_incarnation
    }:
        return False  # the original process is unknown, or another one answered during the fault
    # A restart that no poll saw shows in the first answer after the healing. Healing a kill adds one start itself.
    starts_by_healing = 1 if fault.has(Effect.ENDS_PROCESS) else 0
    return _is_next_incarnation_at_most(answers, since=healed_at, highest=original_incarnation + starts_by_healing)


def _incarnations_between(answers: Sequence[_IncarnationAnswer], begin: int, end: int) -> set[int | None]:
    """Return the incarnations that a node reported in the polls that lie wholly between two times."""
    return {answer.incarnation for answer in answers if answer.asked_at > begin and answer.answered_at < end}


def _is_next_incarnation_at_most(answers: Sequence[_IncarnationAnswer], since: int, highest: int) -> bool:
    """Tell whether a node's start count (incarnation) is at most `highest` in its first status answer from `since` on.
    True if there is no such answer."""
    later = [answer for answer in answers if answer.asked_at >= since]
    if not later:
        return True
    first = min(later, key=lambda answer: (answer.asked_at, answer.answered_at))
    return first.incarnation is not None and first.incarnation <= highest


def answers_across_cut(facts: Facts, fault: RecordedFault) -> list[Route]:
    """Return the name servers' answers that disprove a network partition: a client's host asked and was
    answered while the link between the two should have been cut."""
    if not fault.cut:  # the cut (source, destination) pairs; None if they are unknown
        return []
    return [
        route
        for route in facts.observed.routes
        if route.answered
        and route.source != SIDE_CHANNEL
        and fault.inject_end < route.asked_at
        and route.time < fault.heal_begin
        and not fault.cut.isdisjoint(_both_directions(route.source, facts.history.meta.host_of(route.name_server)))
    ]


def _both_directions(a: str, b: str) -> tuple[tuple[str, str], tuple[str, str]]:
    """Return the two (source, destination) pairs of the network link between two hosts."""
    return (a, b), (b, a)
