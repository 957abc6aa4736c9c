"""Decides for each fault in a register, lock or similar workload whether it could have revealed a lost write.

It could if a response after the fault depends on a write before it. `checkers.results.risk` says what follows for the
verdict if no fault could.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

import numpy as np

from checkers import api
from checkers.checks.order.calls.kept_keys import kept_keys_of
from checkers.checks.order.calls.key_histories import KeyHistory, begin_ns, end_ns, key_histories, struck_between
from checkers.declarations.workload_traits import ModelTraits
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_risks import effective_faults, with_power_risks
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.linearizability.formats.calls import Call
from checkers.linearizability.formats.kept_locks import expired_locks
from checkers.linearizability.formats.lab_calls import model_of_run, model_operations, name_in_model, recorded_calls
from checkers.linearizability.formats.recording import FAIL, OK
from checkers.linearizability.garbage_collection import garbage_collection_paused
from checkers.linearizability.refusals import is_refusal
from checkers.results.risk import FaultRisk, Hit, RiskGap

MAX_KEYS_TRIED: Final = 64
"""For each fault, only so many of the newest keys that were used before and after it are examined."""


def call_risks(facts: Facts, traits: ModelTraits) -> dict[str, FaultRisk]:
    """Return the risk of each fault that took effect, by its id; nothing if the model cannot judge the calls."""
    model = model_of_run(facts.history, facts.model)
    if model is None or not facts.faults:
        return {}
    try:
        with garbage_collection_paused():
            calls = recorded_calls(facts.history)
            telling = kept_keys_of(facts, calls, traits).calls_that_show_safety(calls)
            converted = model_operations(telling, model if isinstance(model, str) else None)
        histories = list(key_histories(converted.operations, model, traits.reads))
    except Exception as error:  # the check operations-linearizable reports it
        if isinstance(model, str) and not isinstance(error, api.FormatError):
            raise
        return {}
    held_spans = list(_held_spans(calls)) if model == "mutex" else None
    risks = effective_faults(facts)
    suspects = {confounder for lock in expired_locks(facts.history) for confounder in lock.confounders}
    for fault in facts.faults:
        risk = None if fault.id in suspects else risks.get(fault.id)
        precedes_load = fault.inject_end < facts.idle.first_load < facts.span.load_end  # it tests the later changes
        if risk and risk.hit is not Hit.CLIENTS and not precedes_load and not _has_risk(fault, histories, held_spans):
            risks[fault.id] = replace(risk, gap=RiskGap.NO_DEPENDENT_ANSWER)
    reads = {"get", "read", *traits.reads}
    changed_at = np.array([call.completed_time or 0 for call in calls if call.kind == OK and call.f not in reads])
    completed = with_power_risks(facts, risks, lambda _: changed_at)
    has_idle_cut = any(risk.gap is RiskGap.NOTHING_UNSYNCED for risk in completed.values())
    # A key that is illegal may have lost older changes, which the cut has then met.
    return risks if has_idle_cut and any(history.is_illegal for history in histories) else completed


def _has_risk(
    fault: RecordedFault, histories: Sequence[KeyHistory], held_spans: Sequence[tuple[int, int]] | None
) -> bool:
    """Tell whether some key shows that a change has survived a fault, or has a violation that may be its doing."""
    before_ns, after_ns = struck_between(fault)
    spanning = [
        one for one in histories if end_ns(one.changes[0]) < before_ns and begin_ns(one.operations[-1]) >= after_ns
    ]
    newest = spanning[::-1][:MAX_KEYS_TRIED]
    if held_spans is None:
        has_survived = any(history.depends_on_changes(before_ns, after_ns) for history in newest)
    else:
        has_survived = any(taken_ns < before_ns and refused_ns >= after_ns for taken_ns, refused_ns in held_spans)
    return has_survived or any(history.is_illegal for history in newest)


def _held_spans(calls: Sequence[Call]) -> Iterator[tuple[int, int]]:
    """Yield when a lock was granted and when it was then refused, if no other call can have changed it in between.

    The model cannot tell this: it ignores refusals, and a release may succeed without looking at the lock.
    """

    def is_refused(call: Call) -> bool:
        return (
            is_refusal("mutex", call.argument, call.result) if call.kind == OK else call.kind == FAIL and not call.error
        )

    taken_ns_by_key: dict[object, int | None] = {}
    for call in sorted(calls, key=lambda call: call.completed if is_refused(call) else call.invoked):
        is_acquire = name_in_model(call.f, "mutex") == "acquire"
        if is_refused(call):
            if is_acquire and (taken_ns := taken_ns_by_key.get(call.key)) is not None:
                yield taken_ns, call.time or 0
        elif call.kind != FAIL:
            taken_ns_by_key[call.key] = call.completed_time if is_acquire and call.kind == OK else None
