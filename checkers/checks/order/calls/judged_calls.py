"""Checks the operations of a register, lock or similar workload against its model.

This is the body of the check operations-linearizable.

The engine of `lab check --model` decides. This module adds what only a run knows: whether each key was read after the
faults, whether writes are lost (`lost_changes`), and the nodes and faults of a counter-example.
"""

import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Final

import msgspec

from checkers import api
from checkers.checks.order.calls.kept_keys import KeptKeys, kept_keys_of
from checkers.checks.order.calls.key_histories import KeyHistory, all_key_histories, begin_ns
from checkers.checks.order.calls.lost_changes import LostWrite, faults_between, lost_writes
from checkers.checks.order.linearizable_sets_and_registers import events_of_operations
from checkers.counter_examples.checked import CheckedHistory, identity
from checkers.counter_examples.counter_example import CounterExample, counter_example
from checkers.counter_examples.example_picture import example_picture
from checkers.counter_examples.labels import label
from checkers.declarations.drain_rules import DrainRule
from checkers.declarations.workload_traits import ModelTraits
from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.calls import calls_of_load, kept_key_in
from checkers.linearizability.decision import Decision, grown_budget
from checkers.linearizability.formats.calls import Call
from checkers.linearizability.formats.kept_locks import disturbs_until, expiry_exemptions
from checkers.linearizability.formats.lab_calls import model_of_run, model_operations, name_in_model, recorded_calls
from checkers.linearizability.formats.recording import FAIL, INFO, OK
from checkers.linearizability.formats.shapes import STORING
from checkers.linearizability.garbage_collection import garbage_collection_paused
from checkers.results.call_results import (
    MODEL_MISMATCH,
    MODEL_MISSING,
    NOT_LINEARIZABLE,
    UNREAD_KEY,
    VACUOUS,
    CallResult,
    ExampleOperation,
)
from checkers.results.reasons import ReasonKind
from checkers.results.verdict import CRASHED_EXPLANATION, Anomaly, Findings, Severity, Validity
from checkers.text.formatting import crash_text, joined, many

BUDGET: Final = api.Budget(wall_ms=45_000)
MIN_SEARCH_MS_PER_KEY: Final = 5_000
"""Built-in models search key by key. Each key gets its share of the budget's time, and at least this much."""
SMALL_KEY_CALLS: Final = 16
"""A key with no more calls, such as a kept one, takes no time to speak of."""

LOST_WRITE: Final = "lost write"
CANNOT_READ_BACK: Final = (
    "the lab kept no keys across the faults, since it cannot read them back, so an overwrite may hide a loss; give the "
    "workload reads or final_operations(key), or set kept_keys = False if its answers show every loss"
)
AFTERMATH_NS: Final = 5_000_000_000
"""A counter-example also names the faults that ended up to this long before it."""

MAX_OPERATIONS_SHOWN: Final = 6
_MAX_KEYS_IN_TEXT: Final = 3
_MAX_KEYS_IN_RECORD: Final = 32


def judge_calls(facts: Facts, traits: ModelTraits, findings: Findings) -> None:
    """Check the run's calls against their model, and store a summary of them in the findings."""
    with garbage_collection_paused():
        calls = recorded_calls(facts.history)
    kept = kept_keys_of(facts, calls, traits)
    summary = _check_against_model(facts, kept.calls_to_judge(calls), traits, findings)
    _report_missing_kept_keys(kept, findings)
    _doubt_unread_keys(facts, calls, traits, findings)
    if facts.faults and traits.has_kept_keys and not traits.can_read_back:
        findings.doubt(CANNOT_READ_BACK)
    findings.excuses += expiry_exemptions(facts.history)
    findings.mode = summary.model  # the report shows the model's name as the check's mode
    findings.counts.update(operations=len(calls), succeeded=summary.succeeded, keys=summary.keys)
    findings.details["result"] = msgspec.to_builtins(summary)
    _report_unrecovered_cluster(facts, findings)


def _check_against_model(facts: Facts, calls: Sequence[Call], traits: ModelTraits, findings: Findings) -> CallResult:
    """Report if the model is missing or the calls violate it. Return their counts, with a counter-example if any."""
    model = model_of_run(facts.history, facts.model)
    if model is None:
        text = f"the model {traits.name} is not a part of the run; name its file with --model"
        findings.found(Anomaly(MODEL_MISSING, Severity.UNDECIDED, text))
        return _count_outcomes(calls, traits.name)
    summary = _count_outcomes(calls, _model_name(model))
    checked = _check_linearizability(calls, model, findings)
    if checked and checked.decision.validity is Validity.INVALID:
        return _report_violation(summary, checked, facts, traits, findings)
    return summary


def _model_name(model: Any) -> str:
    """Return the name of a consistency model: a built-in one is given by name, and a user's own as an object."""
    return model if isinstance(model, str) else type(model).__name__


def _count_outcomes(calls: Sequence[Call], model: str) -> CallResult:
    """Count the calls by outcome, and the keys with a success. A failure without an error is a rejection."""
    outcomes = Counter(call.kind for call in calls)
    rejected = sum(call.kind == FAIL and call.error is None for call in calls)
    keys = len({call.key for call in calls if call.kind == OK})
    return CallResult(model, outcomes[OK], rejected, outcomes[FAIL] - rejected, outcomes[INFO], keys)


def _search_budget(calls: Sequence[Call], model: Any) -> api.Budget:
    """Return the limits of one search. A built-in model (given by name) searches key by key, so keys share the time."""
    budget = grown_budget(BUDGET, len(calls))
    if isinstance(model, str) and calls and budget.wall_ms:
        key_count = max(1, sum(size > SMALL_KEY_CALLS for size in Counter(call.key for call in calls).values()))
        return replace(budget, wall_ms=max(MIN_SEARCH_MS_PER_KEY, budget.wall_ms // key_count))
    return budget


def _check_linearizability(calls: Sequence[Call], model: Any, findings: Findings) -> CheckedHistory | None:
    """Run the linearizability checker on the calls, and return its result. Reasons for no verdict go to `findings`.

    `model` is the name of a built-in model, or a user's own object. Returns None if it does not fit the calls, or if
    the user's model raises an exception.
    """
    budget = _search_budget(calls, model)
    try:
        with garbage_collection_paused():  # for speed: this makes many objects, and no cycles
            converted = model_operations(calls, model if isinstance(model, str) else None)
        history = api.History(converted.operations)
        decision = api.check(history, model, budget=budget)
    except (api.FormatError, api.HistoryError) as error:
        findings.found(Anomaly(MODEL_MISMATCH, Severity.UNDECIDED, str(error).splitlines()[0]))
        return None
    except Exception as error:
        if isinstance(model, str):  # a crash of a built-in model is a bug of the lab
            raise
        findings.found(Anomaly(MODEL_MISMATCH, Severity.UNDECIDED, f"the model raised {crash_text(error)}"))
        return None
    findings.details["method"] = decision.method
    for doubt in converted.doubts:
        findings.doubt(doubt)
    _report_if_undecided(decision, findings)
    return CheckedHistory(history, model, decision, {"budget": budget})


def _report_if_undecided(decision: Decision, findings: Findings) -> None:
    """Make the check undecided if the linearizability checker gave up, or if no answer depended on the stored state."""
    if decision.is_vacuous:
        findings.found(Anomaly(VACUOUS, Severity.UNDECIDED, "no operation showed what was stored"))
    elif decision.validity is Validity.UNKNOWN:
        findings.doubt(f"the operations were not decided: {'; '.join(decision.reasons[:3])}")


def _report_violation(
    result: CallResult, checked: CheckedHistory, facts: Facts, traits: ModelTraits, findings: Findings
) -> CallResult:
    """Add the violation to the findings, and return the result with its counter-example. The violation is proven, so it
    stays if the search for an example crashes."""
    try:
        example = counter_example(checked)
        if example is not None and example.operations:
            return _with_counter_example(result, checked, example, facts, traits, findings)
    except Exception as error:
        findings.details[CRASHED_EXPLANATION] = crash_text(error)
    findings.found(Anomaly(NOT_LINEARIZABLE, Severity.VIOLATION, "No order of the operations fits the model."))
    return replace(result, anomaly="no legal order")


def _with_counter_example(
    result: CallResult,
    checked: CheckedHistory,
    example: CounterExample,
    facts: Facts,
    traits: ModelTraits,
    findings: Findings,
) -> CallResult:
    """Report a counter-example, or in its place one of a lost write, and return the result with it."""
    histories = all_key_histories(checked.history.operations, checked.model, traits.reads)
    changed = [history for history in histories if history.changes]
    losses = [] if _is_of_undisturbed_load(facts, example) else lost_writes(facts, changed)
    if losses:
        example = _example_of_loss(checked, losses[0]) or example
        result = replace(result, lost_keys=len(losses), loss_faults=tuple(fault.id for fault in losses[0].faults))
    elif example.finding.name == LOST_WRITE:  # a queue, a set or a log shows by itself that a value is missing
        faults = _faults_of_example(facts, example)
        result = replace(result, lost_keys=1, loss_faults=tuple(fault.id for fault in faults))
    if result.lost_keys:
        findings.details["only lost writes"] = _has_only_losses_by_faults(facts, checked, histories, losses)
    findings.details["picture"] = msgspec.to_builtins(
        example_picture(example, checked.model_name, MAX_OPERATIONS_SHOWN)
    )
    operations = _described_operations(facts, example, checked.model_name)
    findings.found(_counter_example_anomaly(example, facts.history.meta.run))
    return replace(
        result,
        anomaly=example.finding.name,
        key=example.key,
        example=operations,
        example_size=len(example.operations),
    )


def _is_of_undisturbed_load(facts: Facts, example: CounterExample) -> bool:
    """Tell whether the clients got wrong answers before any fault. The final reads of such a system prove no loss."""
    last = example.operations[-1]
    is_of_load = any(call.index + 1 == last.invoked_line for call in calls_of_load(facts.history))
    return is_of_load and not faults_between(facts, 0, last.returned_time or begin_ns(last))


def _faults_of_example(facts: Facts, example: CounterExample) -> tuple[RecordedFault, ...]:
    return faults_between(facts, begin_ns(example.operations[0]), begin_ns(example.operations[-1]))


def _has_only_losses_by_faults(
    facts: Facts, checked: CheckedHistory, histories: Sequence[KeyHistory], losses: Sequence[LostWrite]
) -> bool:
    """Tell whether each illegal key is among the `losses`, or has a lost write as its counter-example, with a fault
    between the write and the answer that lacks it. An expected loss covers only those."""
    with_loss = {loss.history for loss in losses if loss.faults}
    examples = (_example_of_key(checked, one) for one in histories if one not in with_loss and one.is_illegal)
    return all(
        one is not None and one.finding.name == LOST_WRITE and _faults_of_example(facts, one) for one in examples
    )


def _example_of_key(checked: CheckedHistory, key: KeyHistory) -> CounterExample | None:
    history = api.History(key.operations)
    return counter_example(replace(checked, history=history, decision=checked.check_part(history.operations)))


def _example_of_loss(checked: CheckedHistory, loss: LostWrite) -> CounterExample | None:
    """Return the counter-example of a key that has lost changes, with an operation from before the loss."""
    example = _example_of_key(checked, loss.history)
    if example is None or not example.operations:
        return None
    finding = example.finding if checked.model == "mutex" else replace(example.finding, name=LOST_WRITE)
    if example.operations[0].invoked <= loss.change.invoked or finding.edges:
        return replace(example, finding=finding)
    finding = replace(finding, cited=(loss.change, *finding.cited))
    return replace(example, finding=finding, operations=(loss.change, *example.operations))


def _counter_example_anomaly(example: CounterExample, run: str) -> Anomaly:
    """Convert a counter-example to a finding about its key, or about the whole run ("*") if it has none."""
    events = events_of_operations(example.most_telling(MAX_OPERATIONS_SHOWN))
    text = re.sub(r" \(line \d+\)", "", example.finding.sentence)  # the report shows times instead of line numbers
    if name := next(filter(None, (kept_key_in(one.key, one.argument, run) for one in example.operations)), ""):
        text += f" The lab wrote {name} through the workload, to keep it until the end."
    return Anomaly(NOT_LINEARIZABLE, Severity.VIOLATION, text, scope=example.key or "*", ops=events, core=events)


def _described_operations(facts: Facts, example: CounterExample, model: str | None) -> tuple[ExampleOperation, ...]:
    """Describe the most relevant operations of a counter-example for the report."""
    culprit = example.finding.culprit or example.operations[-1]
    operations = example.most_telling(MAX_OPERATIONS_SHOWN)
    previous_begins = [begin_ns(operations[0]) - AFTERMATH_NS, *map(begin_ns, operations[:-1])]
    return tuple(
        replace(
            _example_operation(facts, one, model, culprit), faults_before=_faults_ended(facts, since, begin_ns(one))
        )
        for one, since in zip(operations, previous_begins, strict=True)
    )


def _faults_ended(facts: Facts, begin: int, end: int) -> tuple[str, ...]:
    """Return the titles of the faults that ended in a span of time."""
    return tuple(dict.fromkeys(fault.title for fault in faults_between(facts, begin, end) if fault.heal_end < end))


def _example_operation(
    facts: Facts, operation: api.Operation, model: str | None, culprit: api.Operation
) -> ExampleOperation:
    """Describe one operation of a counter-example for the report. `culprit` is the one that the model cannot allow."""
    begin = operation.invoked_time or 0
    end = operation.returned_time or begin
    end_s = None if operation.outcome == "info" else end / 1e9
    remark = {"ok": "", "fail": " failed", "info": " without an answer"}[operation.outcome]
    is_culprit = identity(operation) == identity(culprit)
    return ExampleOperation(
        text=label(operation, model) + remark,
        process=operation.process,
        node=operation.node or "an unknown node",
        begin_s=begin / 1e9,
        end_s=end_s,
        line=operation.invoked_line or 0,
        faults=_faults_during(facts, begin, end),
        is_impossible=is_culprit,
    )


def _faults_during(facts: Facts, begin: int, end: int) -> tuple[str, ...]:
    """Return the titles of the proven faults that overlap a span of time."""
    faults = [fault for fault in facts.faults if fault.inject_begin <= end and begin <= fault.heal_end]
    return tuple(fault.title for fault in faults if fault.is_injection_proven)


def _report_missing_kept_keys(kept: KeptKeys, findings: Findings) -> None:
    """Add the exemption for the kept keys that are missing, or else report the unreadable ones as undecided."""
    if kept.exemption is not None:
        findings.excuses.append(kept.exemption)
    if names := kept.unread_names():
        text = f"no read succeeded for {many(len(names), 'key')} that the lab wrote: {joined(names, _MAX_KEYS_IN_TEXT)}"
        findings.found(Anomaly(UNREAD_KEY, Severity.UNDECIDED, text, values=tuple(names[:_MAX_KEYS_IN_RECORD])))


def _doubt_unread_keys(facts: Facts, calls: Sequence[Call], traits: ModelTraits, findings: Findings) -> None:
    """Report as undecided the keys that were written but not read back, since a lost write would go unnoticed."""
    names = sorted("(no key)" if key is None else str(key) for key in _unread_keys(facts, calls, traits))
    if names:
        text = f"no read shows the final state of {many(len(names), 'key')}: {joined(names, _MAX_KEYS_IN_TEXT)}"
        findings.found(Anomaly(UNREAD_KEY, Severity.UNDECIDED, text, values=tuple(names[:_MAX_KEYS_IN_RECORD])))
        return
    for step in facts.drain.steps.values():  # a queue, for example, may be read and yet not to its end
        if step.rule == DrainRule.READ_BACK and not step.ok:
            findings.found(Anomaly(UNREAD_KEY, Severity.UNDECIDED, step.detail or "the final reads did not end"))


def _unread_keys(facts: Facts, calls: Sequence[Call], traits: ModelTraits) -> set[Any]:
    """Return the written keys whose stored state no answer shows.

    If the workload names its read operations (`traits.reads`), a key needs a read after all writes and faults.
    Otherwise any answer that depends on the state is enough, such as that of a compare-and-set.
    """
    lines_of_load = {call.index + 1 for call in calls_of_load(facts.history)}
    writes = [call for call in calls if call.kind == OK and call.f not in traits.reads and call.line in lines_of_load]
    written_keys = {call.key for call in writes}
    if traits.reads:
        return written_keys - _keys_read_since(calls, traits, _last_change_ns(facts, writes))
    if traits.is_own:  # a user-defined model: it is not known which answers reveal the state
        return set()
    return written_keys - _keys_with_observed_state(calls, traits.name)


def _keys_read_since(calls: Sequence[Call], traits: ModelTraits, since_ns: int) -> set[Any]:
    """Return the keys of the successful reads that began at or after a time. An unknown time counts as 0."""
    reads = [call for call in calls if call.kind == OK and call.f in traits.reads]
    return {read.key for read in reads if (read.time or 0) >= since_ns}


def _last_change_ns(facts: Facts, writes: Sequence[Call]) -> int:
    """Return the time by which all writes and faults had ended."""
    fault_ends = map(disturbs_until, facts.faults)
    write_ends = [call.completed_time or 0 for call in writes]
    return max([0, *fault_ends, *write_ends])


def _keys_with_observed_state(calls: Sequence[Call], model: str) -> set[Any]:
    """Return the keys for which some call got an answer that depends on the stored state, as that of a `cas` does."""
    functions = {call.f for call in calls}
    operation_by_function = {function: name_in_model(function, model) for function in functions}
    return {call.key for call in calls if _reveals_state(call, operation_by_function[call.f])}


def _reveals_state(call: Call, operation: str) -> bool:
    """Tell whether a call's answer depends on the stored state. `operation` is the call's name in the model."""
    outcome = call.kind
    if operation == "cas" and outcome != INFO and not call.error:
        return True  # the comparison was made, whether it matched or not
    only_writes = operation in STORING
    return outcome == OK and not only_writes


def _report_unrecovered_cluster(facts: Facts, findings: Findings) -> None:
    """Make the check undecided unless the cluster was healed, running and ready before the final reads (`drain`).

    The lab records each test of these conditions as a step. Only the first failed or untested condition is reported.
    """
    for rule in (DrainRule.HEALED, DrainRule.ALL_RUNNING, DrainRule.READY):
        steps = [step for step in facts.drain.steps.values() if step.rule == rule]
        failures = [step.detail or f"{rule} failed" for step in steps if not step.ok]
        if failures or not steps:
            detail = failures[0] if failures else f"{rule} was never reported"
            findings.doubt(f"the cluster had not recovered when the run ended ({detail})", ReasonKind.NOT_READ_BACK)
            return
