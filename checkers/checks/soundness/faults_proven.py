"""The check faults-proven: did every fault take effect, and was every one healed?

The lab probes the effect of each injection and each healing. A fault that the probes did not confirm makes the run
unknown, and so does a proof that the rest of the history contradicts. If the plan allows it, a fault that touched
nothing is skipped and counted. The run is also unknown if no fault of a broker put messages at risk
(`checkers/results/risk.py`).
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any, Final

import numpy as np

from checkers.checks.declaration import Checker
from checkers.checks.soundness.disturbed_runs import disturbed_faults
from checkers.declarations.check_names import CheckCode
from checkers.facts.aging import aged_stores
from checkers.facts.facts import Facts
from checkers.facts.faults.commands import failure_text
from checkers.facts.faults.deployments import work_of_absent_member
from checkers.facts.faults.fault_effects import HARMS_STORE, LOSES_DATA, Effect
from checkers.facts.faults.fault_risks import fault_risks
from checkers.facts.faults.nemesis_events import Proof, skipped_faults, wanted_faults
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.faults.restarts import Roll, rolls
from checkers.facts.faults.user_faults import user_fault_failure
from checkers.facts.idle_time import sends_during_idle_step
from checkers.facts.observations import as_strings
from checkers.facts.service.client_absences import EVENT, absent_hosts, runs_on, stops_clients
from checkers.facts.service.serving_conditions import (
    answers_across_cut,
    answers_to_clients,
    answers_while_down,
    surely_down,
)
from checkers.facts.text import names_text, seconds_text
from checkers.history.columns import INVOKE, History
from checkers.history.event import Event
from checkers.history.meta import Meta
from checkers.results.risk import NOTHING_AT_RISK, Hit, RiskGap, lacks_risk
from checkers.results.verdict import Anomaly, Findings, Record, Severity
lazy from checkers.checks.order.calls.call_risks import call_risks

NAME: Final = CheckCode.FAULTS_PROVEN
TITLE: Final = "faults are proven"
WITHOUT_RISK: Final = "without risk"
WITHOUT_UNSYNCED: Final = "without unsynced changes"
UNFINISHED_ROLL: Final = "unfinished-roll"
NOT_AGED: Final = "stores-not-aged"
HIDDEN_BY_COMMAND: Final = "hidden-by-command"
SKIPPED_FAULT: Final = "skipped-fault"


_WHY_UNPROVEN: Final = {
    Proof.FALSE: "the probes contradict it",
    Proof.MISSING: "its end was never reported",
    Proof.UNSUPPORTED: "it cannot be proven on this machine",
}
_NO_EVIDENCE_OF_DATA: Final = "may have reached no data: the run does not show that it lay in node.store"


def check_fault_proof(facts: Facts) -> Record:
    """Check that every fault and every healing is proven to have had its effect.

    Each helper adds one kind of finding. The result also counts the proven injections and healings.
    """
    findings = Findings(NAME, TITLE)
    for fault in facts.faults:
        _report_failed_injection(facts, findings, fault)
        _report_contradiction(facts, findings, fault)
        _report_disk_fault_without_data(facts, findings, fault)
        _report_no_effect(facts, findings, fault)
        _report_hidden_losses(facts, findings, fault)
        _report_unproven_healing(facts, findings, fault)
    for step in facts.idle.steps:  # planned pauses of the producers
        _report_failed_injection(facts, findings, step)
        _report_sends_while_idle(facts, findings, step)
        _report_unproven_healing(facts, findings, step)
    for finding in disturbed_faults(facts):
        findings.found(finding)
    # The remaining findings concern the run as a whole.
    _report_heals_without_injection(facts, findings)
    _report_idle_consumers(facts, findings)
    _report_nothing_at_risk(facts, findings)
    _report_unfinished_rolls(facts, findings)
    _report_unfilled_stores(facts, findings)
    _report_missing_faults(facts, findings)
    findings.counts["faults"] = len(facts.faults)
    findings.counts["injections proven"] = sum(map(_is_effective, facts.faults))
    findings.counts["heals proven"] = sum(1 for fault in facts.faults if fault.healed is Proof.TRUE)
    if facts.history.meta.skip_missed:  # the plan may skip faults, but at least one must take effect
        _report_skipped(facts, findings)
    elif not facts.faults:
        findings.judged_nothing = "the run had no fault"
    if facts.faults:
        findings.coverage["faults"] = findings.counts["injections proven"] / len(facts.faults)
    return findings.record()


def _report_missing_faults(facts: Facts, findings: Findings) -> None:
    """Report each kind of fault that has fewer proven injections than the plan asked for."""
    proven = _proven_by_kind(facts)
    for kind, wanted in sorted(wanted_faults(facts.history).items()):
        if proven[kind] < wanted:
            text = f"the plan asked for {wanted} × {kind}, proven are {proven[kind]}"
            findings.found(Anomaly("missing-fault", Severity.UNDECIDED, text))


def _is_effective(fault: RecordedFault) -> bool:
    """Tell whether a fault is proven to have been injected, had an effect, and has a known outcome."""
    return fault.is_injection_proven and not fault.no_effect and not fault.has_unknown_outcome


def _report_sends_while_idle(facts: Facts, findings: Findings, step: RecordedFault) -> None:
    """Report a planned pause of the producers (`step`) that was confirmed, although sends began during it."""
    if step.is_injection_proven and len(invoked := sends_during_idle_step(facts.history, step)):
        since = seconds_text(step.inject_end)
        text = f"{step.mention} counts as proven from {since} on, but {len(invoked)} sends began during it"
        events = tuple(sorted({*step.ops, int(invoked[0])}))
        findings.found(Anomaly("no-effect", Severity.UNDECIDED, text, ops=events, core=events, fault=step.id))


def _report_no_effect(facts: Facts, findings: Findings, fault: RecordedFault) -> None:
    """Report a fault that turned out to have had no effect: as a note if the plan allows skipped faults, and otherwise
    as undecided."""
    if fault.no_effect:
        text = f"{fault.mention} at {seconds_text(fault.inject_begin)} tested nothing: {fault.no_effect}"
        if facts.history.meta.skip_missed:
            findings.found(Anomaly(SKIPPED_FAULT, Severity.NOTE, text, ops=fault.ops, core=fault.ops))
        else:
            findings.found(_undecided_finding("no-effect", text, fault))


def _report_hidden_losses(facts: Facts, findings: Findings, fault: RecordedFault) -> None:
    """Report a fault whose losses cannot be told from the removals that an operator's command was allowed to make."""
    count = _count_losses_hidden_by_commands(facts, fault)
    if count:
        text = (
            f"{fault.phrase} at {seconds_text(fault.inject_begin)} may have cost up to {count:,} of the messages that "
            "a command was allowed to remove"
        )
        findings.found(_undecided_finding(HIDDEN_BY_COMMAND, text, fault))


def _count_losses_hidden_by_commands(facts: Facts, fault: RecordedFault) -> int:
    """Count the acknowledged messages whose loss by a fault would be hidden, since a command may have deleted them."""
    is_hidden_by_message = facts.retention.by_commands.hidden.get(fault.id)
    if is_hidden_by_message is None:  # no command hides a loss by this fault
        return 0
    return int(np.count_nonzero(facts.logs.is_acknowledged_by_value & is_hidden_by_message))


def recorded_gaps(records: Sequence[Record]) -> dict[str, RiskGap]:
    """Return the gaps that this check has found in a workload without messages, by the ids of their faults."""
    details = next((record.details for record in records if record.checker == NAME), {})
    gaps = dict.fromkeys(details.get(WITHOUT_RISK, ()), RiskGap.NO_DEPENDENT_ANSWER)
    return gaps | dict.fromkeys(details.get(WITHOUT_UNSYNCED, ()), RiskGap.NOTHING_UNSYNCED)


def _report_nothing_at_risk(facts: Facts, findings: Findings) -> None:
    """Report each fault that could not have lost a message, for example because the queue was empty.

    Nothing is reported if enough other faults did put messages at risk. Faults of clients are left out.
    """
    model = facts.history.meta.traits.model
    if model is None:
        risk_by_fault = fault_risks(facts)
    else:
        risk_by_fault = call_risks(facts, model)
        findings.details[WITHOUT_RISK] = [fault for fault, risk in risk_by_fault.items() if risk.gap]
        if idle_cuts := [fault for fault, risk in risk_by_fault.items() if risk.gap is RiskGap.NOTHING_UNSYNCED]:
            findings.details[WITHOUT_UNSYNCED] = idle_cuts
    noun = "message" if model is None else "change"
    required_count = facts.history.meta.gate_values().faults_with_risk
    if not lacks_risk([*risk_by_fault.values()], required_count):
        return
    for fault in facts.faults:
        risk = risk_by_fault.get(fault.id)
        if risk and risk.hit is not Hit.CLIENTS and risk.gap:  # `gap` says why no message was at risk
            findings.found(_undecided_finding(NOTHING_AT_RISK, f"{risk.name} tested no {noun} ({risk.gap})", fault))


def _proven_by_kind(facts: Facts) -> Counter[str]:
    """Count the faults that are proven and hit something, both by kind (`partition:halves`) and by family
    (`partition`). A rolling restart counts once, if it was completed or allowed to be skipped."""
    counts = Counter(roll.kind for roll in rolls(facts.history) if roll.is_complete or _is_roll_skipped(facts, roll))
    for fault in (*facts.faults, *facts.idle.steps):
        is_part_of_rolling_restart = bool(fault.roll)
        if fault.is_injection_proven and fault.has_hit and not is_part_of_rolling_restart:
            counts.update({fault.kind, fault.family})  # a set, since the two may be equal
    return counts


def _is_roll_skipped(facts: Facts, roll: Roll) -> bool:
    """Tell whether a rolling restart was skipped before its first step, and the plan allows that."""
    return facts.history.meta.skip_missed and roll.skipped and not roll.steps


def _report_unfinished_rolls(facts: Facts, findings: Findings) -> None:
    """Report the rolling restarts that stopped before their end, and those whose end is not recorded."""
    recorded_by_id = {roll.id: roll for roll in rolls(facts.history)}
    for roll in recorded_by_id.values():
        if not roll.is_complete:
            findings.found(_incomplete_roll_finding(facts, roll))
    for roll_id, last_step in _last_step_by_roll(facts).items():
        if roll_id not in recorded_by_id:
            findings.found(
                _undecided_finding(UNFINISHED_ROLL, f"the end of the roll {roll_id} is not recorded", last_step)
            )


def _last_step_by_roll(facts: Facts) -> dict[str, RecordedFault]:
    """Return the last step of each rolling restart, by the id of the restart."""
    return {step.roll: step for step in facts.faults if step.roll}  # later steps overwrite earlier ones


def _incomplete_roll_finding(facts: Facts, roll: Roll) -> Anomaly:
    """Return the finding for a rolling restart that stopped early; only a note if it was allowed to be skipped."""
    text = f"{roll.kind} {roll.asked} ({roll.id}) restarted {len(roll.restarted)} of its nodes: {roll.reason}"
    events = (roll.index,)
    if _is_roll_skipped(facts, roll):
        return Anomaly(SKIPPED_FAULT, Severity.NOTE, text, ops=events, core=events)
    return Anomaly(UNFINISHED_ROLL, Severity.UNDECIDED, text, ops=events, core=events)


def _report_unfilled_stores(facts: Facts, findings: Findings) -> None:
    """Report if the plan asked to fill the brokers' stores before the first fault (aging), and they were not seen to
    reach that state."""
    if (aged := aged_stores(facts.history)) is not None and aged.lacking:
        severity = Severity.NOTE if facts.history.meta.skip_missed else Severity.UNDECIDED
        findings.found(Anomaly(NOT_AGED, severity, f"the stores have not aged: {aged.lacking}"))


def _undecided_finding(kind: str, text: str, fault: RecordedFault) -> Anomaly:
    """Return an undecided finding that cites the events of a fault."""
    return Anomaly(kind, Severity.UNDECIDED, text, ops=fault.ops, core=fault.ops, fault=fault.id)


def _report_failed_injection(facts: Facts, findings: Findings, fault: RecordedFault) -> None:
    """Report a failed command, or a fault that probes did not confirm, that hit nothing, or that hit unknown nodes."""
    if fault.is_command and fault.injected is Proof.FALSE:
        text = f"{fault.phrase} at {seconds_text(fault.inject_begin)}{failure_text(fault)}"
        findings.found(_undecided_finding("unproven-injection", text, fault))
    elif not fault.is_injection_proven:
        _report_unproven(findings, fault, "unproven-injection", "injection", fault.injected, fault.inject_begin)
    elif not fault.has_hit:
        text = f"{fault.mention} at {seconds_text(fault.inject_begin)} hit nothing"
        findings.found(_undecided_finding("no-target", text, fault))
    elif unknown_targets := _unknown_targets(facts, fault):
        text = f"{fault.mention} hit {names_text(unknown_targets)}, which the run does not name"
        findings.found(_undecided_finding("no-target", text, fault))


def _report_unproven_healing(facts: Facts, findings: Findings, fault: RecordedFault) -> None:
    """Report a fault whose healing is not proven."""
    if fault.is_healing_proven or _needs_no_healing(facts, fault):
        return
    was_never_attempted = fault.healed is Proof.MISSING and not fault.heal_seen
    if was_never_attempted:
        text = f"{fault.kind} ({fault.id}) on {', '.join(fault.targets) or 'all'} was never healed"
        findings.found(_undecided_finding("unhealed", text, fault))
    else:
        _report_unproven(findings, fault, "unproven-heal", operation="healing", proof=fault.healed, at=fault.heal_begin)


def _needs_no_healing(facts: Facts, fault: RecordedFault) -> bool:
    """Tell whether a fault has no recorded healing, but acted only on nodes that the plan has destroyed."""
    destroyed_nodes = facts.drain.excluded
    return fault.healed is Proof.MISSING and fault.gone_with(destroyed_nodes)


def has_effective_fault(facts: Facts) -> bool:
    """Tell whether any fault of a run is proven to have tested something."""
    return any(map(_is_effective, facts.faults))


def _report_skipped(facts: Facts, findings: Findings) -> None:
    """Report each skipped fault as a note. If no fault at all took effect, leave the check undecided."""
    skip_events = skipped_faults(facts.history)
    findings.counts["skipped"] = len(skip_events)
    for event in skip_events:
        findings.found(
            Anomaly(SKIPPED_FAULT, Severity.NOTE, _skip_text(event), ops=(event.index,), core=(event.index,))
        )
    if not has_effective_fault(facts):
        findings.found(_no_fault_finding(facts, len(skip_events)))


def _skip_text(event: Event) -> str:
    """Describe a skipped fault by its event, as in "kill leader (f1) at 12 s: no leader"."""
    fields = event.value if isinstance(event.value, dict) else {}
    evidence = fields.get("evidence")
    reason = evidence.get("reason", "") if isinstance(evidence, dict) else ""
    return f"{event.f} {fields.get('asked', '')} ({fields.get('id')}) at {seconds_text(event.time)}: {reason}"


def _no_fault_finding(facts: Facts, skipped_count: int) -> Anomaly:
    """Return the finding for a run without a proven fault. Its text counts faults without an effect as skipped too."""
    count = skipped_count + sum(bool(fault.no_effect) for fault in facts.faults)
    text = f"no fault was proven, and {count} {'was' if count == 1 else 'were'} skipped"
    return Anomaly("missing-fault", Severity.UNDECIDED, text)


def _report_unproven(
    findings: Findings, fault: RecordedFault, kind: str, operation: str, proof: Proof, at: int
) -> None:
    """Add an undecided finding that a fault's `operation`, "injection" or "healing", is not proven."""
    reason = user_fault_failure(fault) or _WHY_UNPROVEN[proof]
    text = f"the {operation} of {fault.kind} ({fault.id}) at {seconds_text(at)} is not proven: {reason}"
    findings.found(Anomaly(kind, Severity.UNDECIDED, text, ops=fault.ops, core=fault.ops, fault=fault.id))


def _report_contradiction(facts: Facts, findings: Findings, fault: RecordedFault) -> None:
    """Report a fault that counts as proven although the history contradicts it, for example because a killed node went
    on answering."""
    if not fault.is_injection_proven:
        return
    contradiction = _find_impossible_activity(facts, fault)
    if contradiction is not None:
        description, events = contradiction
        text = f"{fault.mention} counts as proven from {seconds_text(fault.inject_end)} on, but {description}"
        ops = tuple(sorted({*fault.ops, *events}))
        findings.found(Anomaly("no-effect", Severity.UNDECIDED, text, ops=ops, core=ops, fault=fault.id))


def _report_idle_consumers(facts: Facts, findings: Findings) -> None:
    """Report the faults aimed at consumers as ineffective, unless one of them hit a host that had already handled or
    acknowledged a message."""
    history = facts.history
    # `fault.asked` is the target as the plan names it.
    consumer_faults = [fault for fault in facts.faults if "consumer" in fault.asked and absent_hosts(history, fault)]
    are_client_hosts_recorded = bool(history.lab(EVENT))
    if consumer_faults and are_client_hosts_recorded and not _any_hit_working_consumer(facts, consumer_faults):
        for fault in consumer_faults:
            text = f"{fault.mention} hit only consumers that had not yet got a message"
            findings.found(_undecided_finding("no-effect", text, fault))


def _any_hit_working_consumer(facts: Facts, faults: Sequence[RecordedFault]) -> bool:
    """Tell whether any of the faults hit a host on which a client had handled or acknowledged a message by then."""
    history = facts.history
    events = history.events
    consuming_functions = [number for number, name in enumerate(history.functions) if name in ("handle", "ack")]
    is_consuming = np.isin(events.f, consuming_functions)
    for fault in faults:
        consumers_so_far = events.process[is_consuming & (events.time <= fault.inject_end)]
        if runs_on(history, consumers_so_far, fault.targets).any():
            return True
    return False


def _report_disk_fault_without_data(facts: Facts, findings: Findings, fault: RecordedFault) -> None:
    """Report a disk fault that may have hit no data, and so may have tested nothing.

    Disk faults act only on a node's configured data folder, and the broker may keep its data elsewhere.
    """
    is_disk_fault = fault.has(*LOSES_DATA, *HARMS_STORE)  # any of these effects
    if not (is_disk_fault and fault.is_injection_proven):
        return
    reason, evidence = _why_data_was_missed(facts, fault.targets)
    if reason:  # such as "reached no data: node.store of a is empty at the end"
        text = f"{fault.mention} {reason}, and only that folder loses its power, fails or is destroyed"
        events = (*fault.ops, *evidence)
        findings.found(Anomaly("no-effect", Severity.UNDECIDED, text, ops=events, core=events, fault=fault.id))


def _why_data_was_missed(facts: Facts, targets: Sequence[str]) -> tuple[str, tuple[int, ...]]:
    """Return why a disk fault on these nodes may have reached no data, and the indices of the events that show it.
    The reason is "" if there is no such doubt."""
    empty_reports = facts.history.lab("stores-empty")
    if empty_reports:  # no node had data, so the targets had none either
        return "reached no data: node.store is empty on every node at the end", (empty_reports[-1].index,)
    may_store_elsewhere = facts.history.meta.abilities.stores_need_evidence
    return _why_data_is_unconfirmed(facts.history, targets) if may_store_elsewhere else ("", ())


def _why_data_is_unconfirmed(history: History, targets: Sequence[str]) -> tuple[str, tuple[int, ...]]:
    """Return (reason, event indices) if nothing confirms that a disk fault's `targets` had data to lose.

    The lab's last inspection of the data folders (a "stores" event) decides. The reason is "" if there is no objection.
    """
    meta = history.meta
    inspections = history.lab("stores")
    if inspections:
        return _missing_data_text(meta, targets, inspections[-1].value), (inspections[-1].index,)
    # Without an inspection, complain if a target is a replica or another node that stores data. No event is cited.
    should_have_data = any(meta.group_of_node(node) or meta.stores_data(node) for node in targets)
    return (_NO_EVIDENCE_OF_DATA if should_have_data else ""), ()


def _missing_data_text(meta: Meta, targets: Sequence[str], raw_inspection: Any) -> str:
    """Return a complaint if an inspection of the data folders found nothing on a disk fault's targets; otherwise "".

    If the targets include brokers, only those count.
    """
    inspection = raw_inspection if isinstance(raw_inspection, dict) else {}
    brokers = _brokers_among(meta, targets)
    nodes = brokers or [node for node in targets if meta.stores_data(node)]
    if not nodes or any(_has_data(meta, node, inspection, is_broker=bool(brokers)) for node in nodes):
        return ""
    return _empty_store_text(meta, nodes, inspection, are_brokers=bool(brokers))


def _empty_store_text(meta: Meta, nodes: Sequence[str], inspection: dict[str, Any], *, are_brokers: bool) -> str:
    """Return the text for a disk fault on nodes in whose data folders an inspection found nothing."""
    if not _was_role_inspected(meta, nodes, inspection):
        return _NO_EVIDENCE_OF_DATA
    if not are_brokers:
        return f"reached no data: node.store of {names_text(nodes)} is empty at the end"
    method = f" ({inspection['how']})" if inspection.get("how") else ""
    noun = "messages" if meta.traits.sends_messages else "values"
    return f"reached no data: the {noun} are not in node.store of {names_text(nodes)}{method}"


def _was_role_inspected(meta: Meta, nodes: Sequence[str], inspection: dict[str, Any]) -> bool:
    """Tell whether an inspection looked at any node with the same role as one of these."""
    inspected_roles = {meta.role_of(node) for node in as_strings(inspection.get("asked"))}
    return any(meta.role_of(node) in inspected_roles for node in nodes)


def _brokers_among(meta: Meta, nodes: Sequence[str]) -> list[str]:
    """Return the nodes that are members of a broker group, or have the same role as a member."""
    broker_roles = {meta.role_of(node) for group in meta.groups.values() for node in group.nodes}
    return [node for node in nodes if meta.group_of_node(node) or meta.role_of(node) in broker_roles]


def _has_data(meta: Meta, node: str, inspection: dict[str, Any], *, is_broker: bool) -> bool:
    """Tell whether an inspection of the data folders found data on a node. On a broker, only messages count.

    If the node was not inspected ("asked"), data on another node of the same kind counts instead.
    """
    nodes_with_data = as_strings(inspection.get("with_messages" if is_broker else "with_data"))
    if node in as_strings(inspection.get("asked")):
        return node in nodes_with_data
    if is_broker:
        return bool(nodes_with_data)
    return meta.role_of(node) in map(meta.role_of, nodes_with_data)


def _find_impossible_activity(facts: Facts, fault: RecordedFault) -> tuple[str, tuple[int, ...]] | None:
    """Look for activity that a fault should have made impossible, such as an answer from a killed node or across a
    network cut. Returns a description of the first case and the indices of its events, or None."""

    def answered(name: str, asked: int, circumstances: str, *events: int) -> tuple[str, tuple[int, ...]]:
        return f"{name} answered a question that was asked at {seconds_text(asked)}, {circumstances}", events

    if statuses := answers_while_down(facts, fault):  # a stopped node answered the lab's status poll
        answer = min(statuses, key=lambda status: status.asked_at)
        return answered(answer.node, answer.asked_at, "without having been started again", answer.index)
    if client_operations := answers_to_clients(facts, fault):  # a stopped node answered a client
        invoked, returned, node = client_operations[0]
        return answered(node, facts.history.time_of(invoked), "by a client", invoked, returned)
    if route_answers := answers_across_cut(facts, fault):  # a name server answered over a cut link
        route = min(route_answers, key=lambda answer: answer.asked_at)
        return answered(
            route.name_server, route.asked_at, f"from {route.source}, from which it is cut off", route.index
        )
    if (index := _event_of_stopped_client(facts, fault)) is not None:  # a stopped client began an operation
        return f"a client that it hit was at work at {seconds_text(facts.history.time_of(index))}", (index,)
    return None


def _event_of_stopped_client(facts: Facts, fault: RecordedFault) -> int | None:
    """Return the event index of an operation that a client began although a fault had stopped it, or None."""
    if fault.has(Effect.CHANGES_CONSUMERS):  # stops single consumers
        return work_of_absent_member(facts.history, fault)
    if stops_clients(fault):  # kills or pauses whole hosts
        return next(_invocations_on_stopped_hosts(facts, fault), None)
    return None


def _invocations_on_stopped_hosts(facts: Facts, fault: RecordedFault) -> Iterator[int]:
    """Yield the event indices of the operations that began on a client host while a fault kept it down."""
    for host in absent_hosts(facts.history, fault):
        for down_from, down_until in surely_down(facts, host):
            begin = max(down_from, fault.inject_end)
            end = min(down_until, fault.heal_begin)
            yield from _invocations_on_host(facts.history, host, begin, end)


def _invocations_on_host(history: History, host: str, begin: int, end: int) -> Iterator[int]:
    """Return the event indices of the operations that began on a host between two times."""
    events = history.events
    invocations = np.flatnonzero((events.type == INVOKE) & (events.time > begin) & (events.time < end))
    is_on_host = runs_on(history, events.process[invocations], [host])
    return map(int, invocations[is_on_host])


def _unknown_targets(facts: Facts, fault: RecordedFault) -> list[str]:
    """Return the targets of a fault that name no node, host or replica group of the run."""
    meta = facts.history.meta
    observed = facts.observed
    if not (meta.groups and meta.clients and meta.entry_nodes()):
        return []  # the history does not describe the whole cluster, so any name may be valid
    known = {*meta.groups, *meta.name_servers, *meta.clients, *meta.hosts, *meta.hosts.values()}
    known.update(node for nodes in meta.roles.values() for node in nodes)
    for group in meta.groups.values():
        known.update((*group.nodes, *group.electors, *group.learners))
    for change in observed.memberships:
        known.update((*change.voters, *change.learners))
    known.update(status.node for status in (*observed.statuses, *observed.appointed))
    return [name for name in fault.targets if name not in known]


def _report_heals_without_injection(facts: Facts, findings: Findings) -> None:
    """Report each fault that was healed without a recorded injection, which shows that the history is incomplete."""
    injected: set[str] = set()
    for event in facts.history.nemesis:
        fields = event.value if isinstance(event.value, dict) else {}
        fault_id = str(fields.get("id", event.f))
        if str(fields.get("action", "inject")) != "heal":
            injected.add(fault_id)
        elif fault_id not in injected:
            injected.add(fault_id)  # reported once
            text = f"{event.f} ({fault_id}) was healed at {seconds_text(event.time)}, and its injection is not recorded"
            findings.found(
                Anomaly("unknown-injection", Severity.UNDECIDED, text, ops=(event.index,), core=(event.index,))
            )


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_fault_proof,
    question="Did every fault and every healing have its effect?",
    runs="always",
    is_required=True,
    can_be_waived=False,
    findings={
        "unproven-injection": "Undecided: the probes contradict the fault, or never confirmed it; or a command "
        "did not end as expected.",
        "unproven-heal": "Undecided: the probes contradict the healing, or never confirmed it.",
        "disturbed-fault": "Undecided: the machine stalled for a second or more, within a second of the injection.",
        "unhealed": "Undecided: the fault never ended.",
        "unfinished-roll": "A roll stopped before it had restarted all its nodes.",
        "stores-not-aged": "Undecided: the stores were not seen to age as the plan says; a note in a search.",
        "missing-fault": "Undecided: the plan has a fault that was never injected, or all were skipped.",
        "skipped-fault": "A note: a fault had no target, no moment or no effect, and the plan allows that.",
        "no-target": "Undecided: the fault hit no node or host of this run.",
        "no-effect": "Undecided: a killed, paused or cut-off node went on answering, a store had no messages, "
        "the faults of consumers hit none that had got a message, or no client gave up a request during a hold.",
        "nothing-at-risk": "Undecided: each fault of a broker met an empty queue, no replica or no send; "
        "without messages, no later answer depended on an earlier change.",
        "hidden-by-command": "Undecided: a command was allowed to remove messages that another step may have cost.",
        "unknown-injection": "Undecided: a fault was healed whose injection is not in the history.",
    },
    phrases={
        "unproven-injection": "unproven fault",
        "unproven-heal": "unproven healing",
        "disturbed-fault": "fault during a stall of the machine",
        "unhealed": "fault that never ended",
        "unfinished-roll": "unfinished rolling restart",
        "stores-not-aged": "store that did not age as planned",
        "missing-fault": "planned fault that was not injected",
        "skipped-fault": "skipped fault",
        "no-target": "fault that hit nothing",
        "no-effect": "fault without an effect",
        "nothing-at-risk": "fault that put nothing at risk",
        "hidden-by-command": "possible loss that a command hides",
        "unknown-injection": "healing of an unrecorded fault",
    },
)
