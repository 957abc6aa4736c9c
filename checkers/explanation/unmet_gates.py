"""Explains that a run had too little activity to be judged, such as too few acknowledged sends, and what to change.

Each such minimum is called a gate. The advice follows from the cause: more load helps only if the clients could send
more, and if the brokers acknowledge it.
"""

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import numpy as np

from checkers.checks.soundness.minimum_activity import last_change, send_groups, warm_up_end
from checkers.checks.soundness.unanswered_operations import unanswered_outside_faults
from checkers.declarations.check_names import CheckCode
from checkers.explanation.run_changes import MARGIN, MOST_CLIENTS, Advised, RunChange, longer_wait, scaled_rate
from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.faults.restarts import recorded_values
from checkers.facts.leaders.lost_leaders import LOST_LEADER, LostLeader
from checkers.facts.machine.overload import BoundDoubts, shortfall_text
from checkers.facts.machine.stalls import stalled_spans
from checkers.facts.queues.subscriptions import queues_of_topic
from checkers.facts.run_length import waits_of
from checkers.facts.service.client_waits import SECOND, ClientWaits
from checkers.facts.service.group_outages import groups_without_service
from checkers.facts.service.serving_conditions import Span
from checkers.history.columns import DRAIN, OK, Int
from checkers.history.lab_events import Awaited
from checkers.results.call_results import CALL_GATES
from checkers.results.verdict import Record
from checkers.text.formatting import at, between, joined, many

Gate = Mapping[str, Any]

BUSY: Final = 0.75
"""Clients that wait for answers for this share of their time limit the load, whatever its rate is."""

MOST: Final = 0.9
"""The share that counts as nearly all: of the sends, or of the time limit of an operation."""

FEW: Final = 5
"""Fewer sends than these do not show at which rate they came."""

_LATER_FAULT: Final = "Let the first fault begin later."
_LONGER_RUN: Final = "Raise --time-limit."
_MORE_MEMORY: Final = "Repeat the run with more memory."

_REQUIREMENTS: Final[Mapping[str, str]] = {
    "send_ok": "sends must be acknowledged",
    "deliveries": "messages must be delivered",
    "warm_send_ok": "sends must be acknowledged before the first fault",
    "recovered_send_ok": "sends must be acknowledged after the last fault",
    "attempts_per_fault": "sends must be tried during a fault",
}
"""What each gate counts."""


class _Advice(NamedTuple):
    """Why a gate is not met (empty if the plan has too little load), what would let the next run meet it, and the same
    as a change of the plan if there is one."""

    cause: str
    remedy: str
    change: RunChange | None = None


def unmet_gate_reasons(facts: Facts, records: Sequence[Record]) -> Iterator[Advised]:
    """Yield texts for each kind of gate that is not met: what is missing, and what would decide the next run."""
    if facts.span.interrupted and "load-begin" not in facts.span.seen:  # the plan is not to blame
        return
    without_leader = {lost.group for lost in recorded_values(facts.history, LOST_LEADER, LostLeader)}
    unmet_by_name: dict[str, list[Gate]] = {}
    for gate in gates_of(records):
        name, _, scope = str(gate["gate"]).partition(" ")
        # Without a leader a longer run would not help, and another sentence says why.
        if not gate["met"] and not (name == "recovered_send_ok" and scope in without_leader):
            unmet_by_name.setdefault(name, []).append(gate)
    for name, unmet in unmet_by_name.items():
        gate = min(unmet, key=lambda gate: gate["actual"])  # a change that is enough for this one is so for all
        if not facts.history.meta.traits.sends_messages and name in CALL_GATES:
            yield _call_gate_reason(facts, gate)
        elif name == "deliveries" and not gate["actual"] and not (facts.history.reads.kind != DRAIN).any():
            readers = "consumers" if facts.history.meta.abilities.consumers_read_in_order else "readers"
            text = f"The load had no {readers}, so no delivery was checked. Set load.{readers} to 1 or more."
            yield Advised(text, RunChange(settings={f"load.{readers}": "1"}))
        elif name in _REQUIREMENTS:
            yield from _count_reasons(facts, gate)
        elif name == "info_ratio":
            yield from _unanswered_reasons(facts, gate)


def _count_reasons(facts: Facts, gate: Gate) -> Iterator[Advised]:
    """Yield what a workload of messages lacks at a gate that counts."""
    name, _, scope = str(gate["gate"]).partition(" ")
    scope_text = f" ({scope})" if scope else ""
    missing = f"{gate['required']:g} {_REQUIREMENTS[name]}{scope_text}, and only {gate['actual']:g} were."
    cause, remedy, change = _advice(facts, gate)
    texts = (missing, f"{cause} {remedy}") if cause else (f"{missing} {remedy}",)
    yield from (Advised(text, change) for text in texts)


def _call_gate_reason(facts: Facts, gate: Gate) -> Advised:
    """Return what a workload without messages lacks at a gate, and the commonest error if nearly all writes failed."""
    name, _, scope = str(gate["gate"]).partition(" ")
    counted = CALL_GATES[name]
    span = (0, facts.span.load_end)
    if fault := next((step for step in facts.faults if step.id == scope), None):
        counted += f" {fault.phrase} ({at(fault.inject_begin)})"
        span = (fault.inject_end, fault.heal_begin)
    elif name == "warm_send_ok":
        span = (0, warm_up_end(facts))
    elif name == "recovered_send_ok":
        span = (last_change(facts) or 0, facts.span.load_end)
    missing = f"The run needs {gate['required']:g} {counted}, and had {gate['actual']:g}."
    if BoundDoubts(facts).kill_text(span[1]):
        return Advised(f"{missing} {_MORE_MEMORY}", None)
    if name == "deliveries":
        return Advised(f"{missing} The history has the errors of the others.", None)
    if outcome := _usual_outcome(facts, "", span, gate["required"]):
        return Advised(f"{missing} {outcome}", None)
    is_of_fixed_time = fault is not None or name == "warm_send_ok"
    change = _higher_rate(facts, gate, span) if is_of_fixed_time else longer_load(facts, _growth(gate))
    return Advised(f"{missing} Raise --time-limit or --rate.", change)


def _advice(facts: Facts, gate: Gate) -> _Advice:
    """Return the advice for a gate that counts sends or deliveries."""
    name, _, scope = str(gate["gate"]).partition(" ")  # a group or a fault may follow
    required = gate["required"]
    waits = ClientWaits(facts)
    span = facts.span
    if BoundDoubts(facts).kill_text(warm_up_end(facts) if name == "warm_send_ok" else span.load_end):
        return _Advice("", _MORE_MEMORY)
    if facts.history.meta.traits.from_programs:  # `lab try` has neither --rate nor --clients
        is_before_fault = name == "warm_send_ok" and facts.faults
        return _Advice("", _LATER_FAULT if is_before_fault else "Let the programs send more, or longer.")
    if name == "attempts_per_fault":
        return _fault_advice(facts, waits, next(fault for fault in facts.faults if fault.id == scope), gate)
    if name == "recovered_send_ok":
        return _recovery_advice(facts, scope, required)
    is_warm_up = name == "warm_send_ok"
    end = min(warm_up_end(facts), span.load_end) if is_warm_up else span.load_end
    if outcome := _usual_outcome(facts, scope, (0, end), required):
        return _Advice(outcome, "Remove the cause of that outcome, and repeat the run.")
    if is_warm_up and end < span.load_end:
        return _Advice("", _LATER_FAULT, _higher_rate(facts, gate, (span.load_begin, end)))
    acknowledged = int(np.count_nonzero(facts.is_acknowledged_by_send & facts.history.sends.is_from_workload))
    if name == "deliveries" and acknowledged >= required:
        patient = longer_consumption(facts, gate["actual"])
        remedy = "Raise drain.consume_within." if patient else "Check why the consumers did not receive them."
        return _Advice(f"{acknowledged:,} were acknowledged.", remedy, patient)
    longer = longer_load(facts, _growth(gate))
    if not shortfall_text(facts):
        return _Advice("", "Raise --time-limit or --rate.", longer)
    is_busy = waits.busy_share((span.load_begin, waits.load_end)) >= BUSY
    return _more_clients(waits, gate) if is_busy else _Advice("", _LONGER_RUN, longer)


def _recovery_advice(facts: Facts, group: str, required: float) -> _Advice:
    """Return the advice for too few acknowledgements after the last fault."""
    outcome = _usual_outcome(facts, group, (last_change(facts) or 0, facts.span.load_end), required)
    stayed_down = facts.restart is not None and not facts.restart.cured
    if stayed_down or groups_without_service(facts):
        return _Advice(outcome, "The nodes' logs may say why.")
    meta = facts.history.meta
    sending_s = MARGIN * required * len(meta.groups) / meta.rate if meta.rate else 0
    return _Advice(outcome, _LONGER_RUN, longer_load(facts, MARGIN, further_s=sending_s))


def _fault_advice(facts: Facts, waits: ClientWaits, fault: RecordedFault, gate: Gate) -> _Advice:
    """Return the advice for too few attempts during a fault."""
    begin, end = waits.loaded_span(fault)
    rate = facts.history.meta.rate or waits.rate
    were_due = rate * (end - begin) / SECOND >= gate["required"]
    if were_due and waits.busy_share((begin, end)) >= BUSY:
        return _more_clients(waits, gate)
    if not were_due and fault.heal_begin >= facts.span.load_end:
        longer = longer_load(facts, 1, further_s=MARGIN * gate["required"] / max(rate, 1))
        remedy = "Begin the fault earlier, or raise --time-limit."
        return _Advice(f"The load ended at {at(waits.load_end)}.", remedy, longer)
    if shortfall_text(facts):
        return _Advice("", "Lengthen the fault.")
    return _Advice("", "Lengthen the fault, or raise --rate.", _higher_rate(facts, gate, (begin, end)))


def _growth(gate: Gate) -> float:
    """Return by which factor the load must grow for a gate that counts."""
    return float(MARGIN * gate["required"] / max(gate["actual"], 1))


def _higher_rate(facts: Facts, gate: Gate, span: Span) -> RunChange | None:
    """Return the rate at which a gate is met within a span; None if the clients have not kept up with the present one.

    A few sends tell little about their rate, so the time counts, too. At a higher rate, a fault is no longer lengthened
    for its sends.
    """
    meta = facts.history.meta
    if not meta.rate or shortfall_text(facts):
        return None
    scope = str(gate["gate"]).partition(" ")[2]
    shares = len(meta.groups) if scope in meta.groups else 1
    length_ns = max(span[1] - span[0], 1)
    waits = waits_of(facts.history).waits
    waited_ns = sum(wait.ns for wait in waits if wait.fault == scope and wait.awaited is Awaited.ATTEMPTS)
    shortening = length_ns / (length_ns - waited_ns) if waited_ns < length_ns else 1
    by_time = MARGIN * gate["required"] / (meta.rate * length_ns / SECOND / shares)
    return scaled_rate(meta, shortening * max(by_time, _growth(gate) if gate["actual"] >= FEW else MARGIN))


def _more_clients(waits: ClientWaits, gate: Gate) -> _Advice:
    clients = min(math.ceil(waits.sending_clients * _growth(gate)), MOST_CLIENTS)
    change = RunChange(clients=clients) if clients > waits.sending_clients else None
    return _Advice("The clients spent their time waiting for answers.", "Raise --clients.", change)


def longer_load(facts: Facts, factor: float, further_s: float = 0) -> RunChange:
    """Return the time limit that is this multiple of the load's real length, and some `further_s`."""
    length_s = max(facts.span.load_end - facts.span.load_begin, facts.history.meta.time_limit_ns) / SECOND
    return RunChange(time_limit_s=math.ceil(factor * length_s + further_s))


def longer_consumption(facts: Facts, deliveries: float) -> RunChange | None:
    """Return the time in which consumers that have had so many deliveries get the whole backlog; None unless the plan
    makes them slow."""
    history = facts.history
    if not (history.meta.handling_ns and deliveries):
        return None
    due = np.count_nonzero(facts.is_acknowledged_by_send) * max(len(history.meta.consumer_groups), 1)
    consuming_ns = int(history.events.time.max()) - facts.span.load_begin
    return longer_wait("drain.consume_within", consuming_ns * max(due / deliveries, 1))


def gates_of(records: Sequence[Record]) -> Sequence[Gate]:
    """Return each gate of a run with what it `required`, and what was `actual`."""
    record = next((record for record in records if record.checker == CheckCode.HISTORY_SOUND), None)
    gates: Sequence[Gate] = record.details.get("gates", ()) if record is not None else ()
    return gates


def _usual_outcome(facts: Facts, group: str, span: Span, required: float) -> str:
    """Return a text with the commonest outcome of the sends in a span, if enough were tried and nearly none of them
    was acknowledged; else an empty text. `group` names a replica group or a topic, and is empty for all."""
    history = facts.history
    sends = history.sends
    begun = history.events.time[sends.invoked]
    tried = sends.is_from_workload & (begun >= span[0]) & (begun <= span[1])
    if group in history.meta.groups:
        tried &= send_groups(facts) == sorted(history.meta.groups).index(group)
    elif group:
        tried &= np.isin(facts.send_queue, queues_of_topic(history, group))
    total = int(np.count_nonzero(tried))
    rows = np.flatnonzero(tried & ~facts.is_acknowledged_by_send)
    if total < required or len(rows) <= MOST * total:
        return ""
    names = (
        _name(history.statuses, sends.status[row]) if sends.type[row] == OK else _name(history.errors, sends.error[row])
        for row in rows
    )
    ((name, count),) = Counter(names).most_common(1)
    return f"{count:,} of {many(total, history.meta.send_word)} ended with {name}."


def _name(names: Sequence[str], number: int) -> str:
    return names[number] if number >= 0 else "no answer"


def _unanswered_reasons(facts: Facts, gate: Gate) -> Iterator[Advised]:
    """Yield which requests got no answer outside all faults and when, and then what would decide the next run."""
    history = facts.history
    events = facts.history.events
    rows, _ = unanswered_outside_faults(facts)
    begun = events.time[rows]
    kinds = Counter(history.functions[number] for number in events.f[rows].tolist())
    requests = joined([f"{count:,} × {name}" for name, count in kinds.most_common()], 3)
    when = f", made {between(int(begun.min()), int(begun.max()))}" if len(rows) else ""
    share = f"{gate['actual']:.1%} of the requests outside all faults got no answer (limit {gate['required']:.0%})"
    advice = _unanswered_advice(facts, gate, rows)
    yield from (Advised(f"{share}: {requests}{when}.", advice.change), advice)


def _unanswered_advice(facts: Facts, gate: Gate, rows: Int) -> Advised:
    """Return what would let the next run have fewer requests without an answer. `rows` are their events."""
    meta = facts.history.meta
    events = facts.history.events
    begun = events.time[rows]
    recovering = np.zeros(len(rows), dtype=bool)
    for fault in facts.faults:
        healed = fault.inject_end if fault.permanent else fault.heal_end
        recovering |= (begun > healed) & (begun - healed <= meta.progress.grace_s * SECOND)
    waited = events.time[events.partner[rows]] - begun
    if np.count_nonzero(recovering) > len(rows) / 2 and not groups_without_service(facts):
        longer = longer_load(facts, MARGIN * gate["actual"] / gate["required"]) if gate["required"] else None
        return Advised(f"Most were made while the cluster recovered from a fault. {_LONGER_RUN}", longer)
    if not meta.simulated and (shortfall_text(facts) or stalled_spans(facts)):
        slower = scaled_rate(meta, min(ClientWaits(facts).rate / (meta.rate or 1), 1) / MARGIN)
        return Advised("The machine did not keep up. Lower --rate, or use a less busy machine.", slower)
    if np.count_nonzero(waited >= MOST * meta.operation_timeout_ns) > len(rows) / 2:
        patient = longer_wait("load.operation_timeout", meta.operation_timeout_ns)
        return Advised("Most of them timed out. Try a higher load.operation_timeout.", patient)
    return Advised("The history has their errors. Remove the cause, and repeat the run.", None)
