"""Works out what a fault that the user has written in Python really did to its targets, or why that is not proven."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.node_answers import NodeAnswers
from checkers.facts.observations import Observed
from checkers.history.columns import History
from checkers.text.escaping import clipped, visible_line


def with_observed_effects(
    history: History, observed: Observed, faults: Iterable[RecordedFault]
) -> tuple[RecordedFault, ...]:
    """Give each user's fault that kept all its targets dead, or all frozen, the effect of `kill` or `pause`, so that
    the checks demand the same as after these."""
    answers = NodeAnswers(history, observed)
    return tuple(_as_observed(history, answers, fault) for fault in faults)


def _as_observed(history: History, answers: NodeAnswers, fault: RecordedFault) -> RecordedFault:
    if not (fault.has(Effect.USER_DEFINED) and fault.is_injection_proven and fault.targets):
        return fault
    proven_at = injection_proven_at(history, fault)
    if _nodes_exited_between(history, fault.inject_begin, proven_at).issuperset(fault.targets):
        effect = Effect.ENDS_PROCESS
    elif all(_was_seen_frozen(fault, node) for node in fault.targets):
        effect = Effect.FREEZES_PROCESS
    else:
        return fault
    if any(_has_answered(answers, node, proven_at, fault.heal_begin) for node in fault.targets):
        return fault
    return replace(fault, effects=fault.effects | {effect}, inject_end=proven_at)


def injection_proven_at(history: History, fault: RecordedFault) -> int:
    """Return when the user's probe had seen a fault's effect, which may come later than the return of `inject`."""
    return min((time for time in map(history.time_of, fault.ops) if time >= fault.inject_end), default=fault.inject_end)


def forbids_exits(fault: RecordedFault) -> bool:
    """Tell whether a user's fault has declared that its targets must keep running."""
    proof_by_node = fault.evidence.get("inject")
    proofs = proof_by_node.values() if isinstance(proof_by_node, Mapping) else ()
    return any(isinstance(proof, Mapping) and proof.get("may_exit") is False for proof in proofs)


def exits_during_user_faults(
    history: History, faults: Iterable[RecordedFault]
) -> Iterator[tuple[RecordedFault, set[str]]]:
    """Yield each user's fault whose targets exited after its injection and before its healing, with those targets."""
    for fault in faults:
        if fault.has(Effect.USER_DEFINED) and fault.is_injection_proven:
            exited = _nodes_exited_between(history, injection_proven_at(history, fault) + 1, fault.heal_begin)
            if targets := exited.intersection(fault.targets):
                yield fault, targets


def _nodes_exited_between(history: History, begin: int, end: int) -> set[str]:
    """Return the nodes that exited in a span although the lab had not stopped them."""
    exits = (event.value for event in history.lab("node-exit") if begin <= event.time <= end)
    return {str(fields.get("node")) for fields in exits if isinstance(fields, Mapping) and not fields.get("expected")}


def _was_seen_frozen(fault: RecordedFault, node: str) -> bool:
    proof_by_node = fault.evidence.get("inject")
    proof = proof_by_node.get(node) if isinstance(proof_by_node, Mapping) else None
    return isinstance(proof, Mapping) and proof.get("stopped") is True


def _has_answered(answers: NodeAnswers, node: str, begin: int, end: int) -> bool:
    """Tell whether a node answered the lab or a client within a span."""
    has_answered_lab = any(status.time < end for status in answers.statuses(node, begin, end))
    return has_answered_lab or bool(answers.operations(node, begin, end))


def user_fault_failure(fault: RecordedFault) -> str:
    """Return the reason, with the line of an exception. It is empty for a proven fault, and for one of the lab."""
    if not fault.has(Effect.USER_DEFINED) or (fault.is_injection_proven and fault.is_healing_proven):
        return ""
    evidence = fault.evidence.get("heal" if fault.is_injection_proven else "inject")
    if not isinstance(evidence, Mapping):
        return ""
    error_by_node = evidence.get("refused")
    errors = error_by_node.values() if isinstance(error_by_node, Mapping) else ()
    return visible_line(clipped(str(evidence.get("reason") or next(iter(errors), ""))))


def user_fault_failures(faults: Iterable[RecordedFault]) -> list[str]:
    """Return a sentence for each different way in which users' own faults have failed."""
    failed = ((fault.kind, user_fault_failure(fault)) for fault in faults)
    return [f"The fault {kind} is not proven: {reason}." for kind, reason in dict.fromkeys(failed) if reason]
