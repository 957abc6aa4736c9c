"""C19, faults-proven: did every fault take effect, and was every one healed?

A fault that the probes did not confirm makes the run unknown, and so does a proof that the rest of the history
contradicts. If the plan allows it, a fault that touched nothing is skipped and counted. The run is also
unknown if no fault of a broker put messages at risk (`checkers/risk.py`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any, Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import Checker
from checkers.facts.aging import aged_stores
from checkers.facts.client_absences import EVENT, absent_hosts, runs_on, stops_clients
from checkers.facts.commands import failure_text
from checkers.facts.deployments import work_of_absent_member
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import HARMS_STORE, LOSES_DATA, Effect
from checkers.facts.fault_risks import fault_risks
from checkers.facts.fault_windows import Proof, Window, skipped_faults, wanted_faults
from checkers.facts.idle_time import sends_during_idle_step
from checkers.facts.observations import as_strings
from checkers.facts.restarts import Roll, rolls
from checkers.facts.serving_conditions import answers_across_cut, answers_to_clients, answers_while_down, surely_down
from checkers.facts.text import names_text, seconds_text
from checkers.history.columns import INVOKE
from checkers.history.meta import Meta
from checkers.risk import NOTHING_AT_RISK, Hit, lacks_risk
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.FAULTS_PROVEN
TITLE: Final = "faults are proven"
UNFINISHED: Final = "unfinished-roll"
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
    """Check that every fault and every healing is proven to have had its effect."""
    findings = Findings(NAME, TITLE)
    for fault in facts.windows:
        _judge_injection(facts, findings, fault)
        _report_contradiction(facts, findings, fault)
        _report_missed_data(facts, findings, fault)
        _report_no_effect(facts, findings, fault)
        _report_hidden_losses(facts, findings, fault)
        _judge_healing(facts, findings, fault)
    for step in facts.idle.steps:
        _judge_injection(facts, findings, step)
        _report_sends_while_idle(facts, findings, step)
        _judge_healing(facts, findings, step)
    _report_heals_without_injection(facts, findings)
    _report_idle_consumers(facts, findings)
    _report_nothing_at_risk(facts, findings)
    _report_unfinished_rolls(facts, findings)
    _report_young_stores(facts, findings)
    _report_missing_faults(facts, findings)
    findings.counts["faults"] = len(facts.windows)
    findings.counts["injections proven"] = sum(map(_is_effective, facts.windows))
    findings.counts["heals proven"] = sum(1 for fault in facts.windows if fault.healed is Proof.TRUE)
    if facts.history.meta.skip_missed:
        _report_skipped(facts, findings)
    elif not facts.windows:
        findings.judged_nothing = "the run had no fault"
    if facts.windows:
        findings.coverage["faults"] = findings.counts["injections proven"] / len(facts.windows)
    return findings.record()


def _report_missing_faults(facts: Facts, findings: Findings) -> None:
    """Report each kind of fault of which fewer are proven than the plan has asked for."""
    proven = _proven_by_kind(facts)
    for kind, wanted in sorted(wanted_faults(facts.history).items()):
        if proven[kind] < wanted:
            text = f"the plan asked for {wanted} × {kind}, proven are {proven[kind]}"
            findings.found(Anomaly("missing-fault", Severity.UNDECIDED, text))


def _is_effective(fault: Window) -> bool:
    """Tell whether a fault is proven to have been injected, had an effect, and has a known outcome."""
    return fault.is_injection_proven and not fault.no_effect and not fault.has_unknown_outcome


def _report_sends_while_idle(facts: Facts, findings: Findings, step: Window) -> None:
    """Report an idle step that counts as proven, and during which the producers went on."""
    if step.is_injection_proven and len(invoked := sends_during_idle_step(facts.history, step)):
        since = seconds_text(step.inject_end)
        text = f"{step.title} ({step.id}) counts as proven from {since} on, but {len(invoked)} sends began during it"
        ops = tuple(sorted({*step.ops, int(invoked[0])}))
        findings.found(Anomaly("no-effect", Severity.UNDECIDED, text, ops=ops, core=ops, fault=step.id))


def _report_no_effect(facts: Facts, findings: Findings, fault: Window) -> None:
    """Report a fault that turned out to have had no effect: as a note if the plan allows skipped faults, and otherwise
    as undecided."""
    if fault.no_effect:
        text = f"{fault.title} ({fault.id}) at {seconds_text(fault.inject_begin)} tested nothing: {fault.no_effect}"
        if facts.history.meta.skip_missed:
            findings.found(Anomaly(SKIPPED_FAULT, Severity.NOTE, text, ops=fault.ops, core=fault.ops))
        else:
            findings.found(_undecided_fault("no-effect", text, fault))


def _report_hidden_losses(facts: Facts, findings: Findings, fault: Window) -> None:
    """Report a fault whose losses would not show, since a command was allowed to remove the same messages."""
    is_removable = facts.retention.by_commands.hidden.get(fault.id)  # for each message
    if is_removable is None:
        return
    is_acknowledged = facts.logs.is_acknowledged_by_value
    count = int(np.count_nonzero(is_acknowledged & is_removable))
    if count:
        text = (
            f"{fault.title} at {seconds_text(fault.inject_begin)} may have cost up to {count:,} of the messages that "
            "a command was allowed to remove"
        )
        findings.found(_undecided_fault(HIDDEN_BY_COMMAND, text, fault))


def _report_nothing_at_risk(facts: Facts, findings: Findings) -> None:
    """Report the faults of the cluster that put no message at risk, if too few others did."""
    risks = fault_risks(facts)
    if not lacks_risk([*risks.values()], facts.history.meta.gate_values().faults_with_risk):
        return
    for fault in facts.windows:
        if (risk := risks.get(fault.id)) and risk.gap and risk.hit is not Hit.CLIENTS:
            findings.found(_undecided_fault(NOTHING_AT_RISK, f"{risk.name} tested no message ({risk.gap})", fault))


def _proven_by_kind(facts: Facts) -> Counter[str]:
    """Count the faults that are proven and hit something, both by kind (`partition:halves`) and by family
    (`partition`). A rolling restart counts once, if it was completed or allowed to be skipped."""
    counts = Counter(roll.kind for roll in rolls(facts.history) if roll.is_complete or _is_skipped(facts, roll))
    for fault in (*facts.windows, *facts.idle.steps):
        is_part_of_rolling_restart = bool(fault.roll)
        if fault.is_injection_proven and fault.has_hit and not is_part_of_rolling_restart:
            counts.update({fault.kind, fault.family})  # a set, since the two may be equal
    return counts


def _is_skipped(facts: Facts, roll: Roll) -> bool:
    """Tell whether a rolling restart was skipped before its first step, and the plan allows that."""
    return facts.history.meta.skip_missed and roll.skipped and not roll.steps


def _report_unfinished_rolls(facts: Facts, findings: Findings) -> None:
    """Report the rolling restarts that stopped before their end, and those whose end is not recorded."""
    ended = {roll.id: roll for roll in rolls(facts.history)}
    for roll in (roll for roll in ended.values() if not roll.is_complete):
        text = f"{roll.kind} {roll.asked} ({roll.id}) restarted {len(roll.restarted)} of its nodes: {roll.reason}"
        kind, severity = (
            ("skipped-fault", Severity.NOTE) if _is_skipped(facts, roll) else (UNFINISHED, Severity.UNDECIDED)
        )
        findings.found(Anomaly(kind, severity, text, ops=(roll.index,), core=(roll.index,)))
    last_steps = {window.roll: window for window in facts.windows if window.roll and window.roll not in ended}
    for window in last_steps.values():
        findings.found(_undecided_fault(UNFINISHED, f"the end of the roll {window.roll} is not recorded", window))


def _report_young_stores(facts: Facts, findings: Findings) -> None:
    """Report if the plan asked to fill the brokers' stores before the first fault (aging), and they were not seen to
    reach that state."""
    if (aged := aged_stores(facts.history)) is not None and aged.lacking:
        severity = Severity.NOTE if facts.history.meta.skip_missed else Severity.UNDECIDED
        findings.found(Anomaly(NOT_AGED, severity, f"the stores have not aged: {aged.lacking}"))


def _undecided_fault(kind: str, text: str, fault: Window) -> Anomaly:
    """Return an undecided finding that cites the events of a fault."""
    return Anomaly(kind, Severity.UNDECIDED, text, ops=fault.ops, core=fault.ops, fault=fault.id)


def _judge_injection(facts: Facts, findings: Findings, fault: Window) -> None:
    """Report a fault that is not proven, that hit nothing, or that hit something that the run does not name."""
    if fault.is_command and fault.injected is Proof.FALSE:
        text = f"{fault.title} at {seconds_text(fault.inject_begin)}{failure_text(fault)}"
        findings.found(_undecided_fault("unproven-injection", text, fault))
    elif not fault.is_injection_proven:
        _report_unproven(findings, fault, "unproven-injection", "injection", fault.injected, fault.inject_begin)
    elif not fault.has_hit:
        text = f"{fault.title} ({fault.id}) at {seconds_text(fault.inject_begin)} hit nothing"
        findings.found(_undecided_fault("no-target", text, fault))
    elif unknown_targets := _unknown_targets(facts, fault):
        text = f"{fault.title} ({fault.id}) hit {names_text(unknown_targets)}, which the run does not name"
        findings.found(_undecided_fault("no-target", text, fault))


def _judge_healing(facts: Facts, findings: Findings, fault: Window) -> None:
    """Report a fault whose healing is not proven. One that acted only on nodes that are gone needs no healing."""
    if fault.is_healing_proven or (fault.healed is Proof.MISSING and fault.gone_with(facts.drain.excluded)):
        return
    if fault.healed is Proof.MISSING and not fault.heal_seen:
        text = f"{fault.kind} ({fault.id}) on {', '.join(fault.targets) or 'all'} was never healed"
        findings.found(_undecided_fault("unhealed", text, fault))
    else:
        _report_unproven(findings, fault, "unproven-heal", "healing", fault.healed, fault.heal_begin)


def has_effective_fault(facts: Facts) -> bool:
    """Tell whether any fault of a run is proven to have tested something."""
    return any(map(_is_effective, facts.windows))


def _report_skipped(facts: Facts, findings: Findings) -> None:
    """Count and list the faults that were skipped, and report a run that has no other."""
    skipped = skipped_faults(facts.history)
    findings.counts["skipped"] = len(skipped)
    for event in skipped:
        value = event.value if isinstance(event.value, dict) else {}
        evidence = value.get("evidence")
        reason = evidence.get("reason", "") if isinstance(evidence, dict) else ""
        text = f"{event.f} {value.get('asked', '')} ({value.get('id')}) at {seconds_text(event.time)}: {reason}"
        findings.found(Anomaly(SKIPPED_FAULT, Severity.NOTE, text, ops=(event.index,), core=(event.index,)))
    if not has_effective_fault(facts):
        count = len(skipped) + sum(bool(window.no_effect) for window in facts.windows)
        text = f"no fault was proven, and {count} {'was' if count == 1 else 'were'} skipped"
        findings.found(Anomaly("missing-fault", Severity.UNDECIDED, text))


def _report_unproven(findings: Findings, fault: Window, kind: str, operation: str, proof: Proof, at: int) -> None:
    """Add an undecided finding that a fault's `operation`, "injection" or "healing", is not proven."""
    text = f"the {operation} of {fault.kind} ({fault.id}) at {seconds_text(at)} is not proven: {_WHY_UNPROVEN[proof]}"
    findings.found(Anomaly(kind, Severity.UNDECIDED, text, ops=fault.ops, core=fault.ops, fault=fault.id))


def _report_contradiction(facts: Facts, findings: Findings, fault: Window) -> None:
    """Report a fault that counts as proven although the history contradicts it, for example because a killed node went
    on answering."""
    if not fault.is_injection_proven:
        return
    contradiction = _contradiction(facts, fault)
    if contradiction is not None:
        description, events = contradiction
        text = (
            f"{fault.title} ({fault.id}) counts as proven from {seconds_text(fault.inject_end)} on, but {description}"
        )
        ops = tuple(sorted({*fault.ops, *events}))
        findings.found(Anomaly("no-effect", Severity.UNDECIDED, text, ops=ops, core=ops, fault=fault.id))


def _report_idle_consumers(facts: Facts, findings: Findings) -> None:
    """Report the faults aimed at consumers as ineffective, unless one of them hit a host that had already handled or
    acknowledged a message."""
    history = facts.history
    consumer_faults = [fault for fault in facts.windows if "consumer" in fault.asked and absent_hosts(history, fault)]
    are_client_hosts_recorded = bool(history.lab(EVENT))
    if consumer_faults and are_client_hosts_recorded and not _any_hit_working_consumer(facts, consumer_faults):
        for fault in consumer_faults:
            text = f"{fault.title} ({fault.id}) hit only consumers that had not yet got a message"
            findings.found(_undecided_fault("no-effect", text, fault))


def _any_hit_working_consumer(facts: Facts, faults: Sequence[Window]) -> bool:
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


def _report_missed_data(facts: Facts, findings: Findings, fault: Window) -> None:
    """Report a disk fault as undecided unless the run shows that the broker keeps its data in `node.store`, the only
    folder that such a fault hits."""
    if not fault.is_injection_proven or not fault.has(*LOSES_DATA, *HARMS_STORE):
        return
    reason, evidence = _why_data_was_missed(facts, fault.targets)
    if reason:
        text = f"{fault.title} ({fault.id}) {reason}, and only that folder loses its power, fails or is destroyed"
        ops = (*fault.ops, *evidence)
        findings.found(Anomaly("no-effect", Severity.UNDECIDED, text, ops=ops, core=ops, fault=fault.id))


def _why_data_was_missed(facts: Facts, targets: Sequence[str]) -> tuple[str, tuple[int, ...]]:
    """Return why a disk fault on these nodes may have reached no data, and the indices of the events that show it.
    The reason is "" if there is no such doubt."""
    meta = facts.history.meta
    empty_reports = facts.history.lab("stores-empty")
    if empty_reports:
        return "reached no data: node.store is empty on every node at the end", (empty_reports[-1].index,)
    if not meta.abilities.stores_need_evidence:
        return "", ()
    inspections = facts.history.lab("stores")
    if inspections:
        return _missing_data_text(meta, targets, inspections[-1].value), (inspections[-1].index,)
    if any(meta.group_of_node(node) or meta.stores_data(node) for node in targets):
        return _NO_EVIDENCE_OF_DATA, ()
    return "", ()


def _missing_data_text(meta: Meta, targets: Sequence[str], stores: Any) -> str:
    """Return why the event `stores` does not show that a disk fault has reached data; "" if a target had some.

    If the targets include brokers, one of those must hold messages. Otherwise any data on a storing node is enough.
    """
    stores = stores if isinstance(stores, dict) else {}
    brokers = _brokers_among(meta, targets)
    nodes = brokers or [node for node in targets if meta.stores_data(node)]
    has_data = any(_has_data(meta, node, stores, is_broker=bool(brokers)) for node in nodes)
    if has_data or not nodes:
        return ""
    inspected_roles = set(map(meta.role_of, as_strings(stores.get("asked"))))
    if inspected_roles.isdisjoint(map(meta.role_of, nodes)):
        return _NO_EVIDENCE_OF_DATA
    if not brokers:
        return f"reached no data: node.store of {names_text(nodes)} is empty at the end"
    how = f" ({stores['how']})" if stores.get("how") else ""
    stored = "messages" if meta.traits.sends_messages else "values"
    return f"reached no data: the {stored} are not in node.store of {names_text(nodes)}{how}"


def _brokers_among(meta: Meta, nodes: Sequence[str]) -> list[str]:
    """Return the nodes that are members of a broker group, or have the same role as a member."""
    broker_roles = {meta.role_of(node) for group in meta.groups.values() for node in group.nodes}
    return [node for node in nodes if meta.group_of_node(node) or meta.role_of(node) in broker_roles]


def _has_data(meta: Meta, node: str, stores: dict[str, Any], *, is_broker: bool) -> bool:
    """Tell whether the event `stores` shows data on a node. If the node was down and could not be asked, data on
    another node of its kind counts."""
    holders = as_strings(stores.get("with_messages" if is_broker else "with_data"))
    if node in as_strings(stores.get("asked")):
        return node in holders
    if is_broker:
        return bool(holders)
    return meta.role_of(node) in map(meta.role_of, holders)


def _contradiction(facts: Facts, fault: Window) -> tuple[str, tuple[int, ...]] | None:
    """Look for activity that a fault should have made impossible, such as an answer from a killed node or across a
    network cut. Returns a description of the first case and the indices of its events, or None."""

    def answered(name: str, asked: int, circumstances: str, *events: int) -> tuple[str, tuple[int, ...]]:
        return f"{name} answered a question that was asked at {seconds_text(asked)}, {circumstances}", events

    if answers := answers_while_down(facts, fault):
        answer = min(answers, key=lambda status: status.asked_at)
        return answered(answer.node, answer.asked_at, "without having been started again", answer.index)
    if served := answers_to_clients(facts, fault):
        invoked, returned, node = served[0]
        return answered(node, facts.history.time_of(invoked), "by a client", invoked, returned)
    if across := answers_across_cut(facts, fault):
        route = min(across, key=lambda answer: answer.asked_at)
        return answered(
            route.name_server, route.asked_at, f"from {route.source}, from which it is cut off", route.index
        )
    if (index := _event_of_stopped_client(facts, fault)) is not None:
        return f"a client that it hit was at work at {seconds_text(facts.history.time_of(index))}", (index,)
    return None


def _event_of_stopped_client(facts: Facts, fault: Window) -> int | None:
    """Return the first invocation by a client that a fault had stopped, None if there is none."""
    if fault.has(Effect.CHANGES_CONSUMERS):
        return work_of_absent_member(facts.history, fault)
    if not stops_clients(fault):
        return None
    history = facts.history
    events = history.events
    for host in absent_hosts(history, fault):
        for begin, end in surely_down(facts, host):
            is_while_down = (events.time > max(begin, fault.inject_end)) & (events.time < min(end, fault.heal_begin))
            invocations = np.flatnonzero(is_while_down & (events.type == INVOKE))
            on_host = invocations[runs_on(history, events.process[invocations], [host])]
            if len(on_host):
                return int(on_host[0])
    return None


def _unknown_targets(facts: Facts, fault: Window) -> list[str]:
    """Return the targets that are neither nodes nor hosts nor groups of the run; empty if the run does not name all
    of its own."""
    meta = facts.history.meta
    observed = facts.observed
    if not (meta.groups and meta.clients and meta.entry_nodes()):
        return []
    known = {*meta.groups, *meta.name_servers, *meta.clients, *meta.hosts, *meta.hosts.values()}
    known.update(node for nodes in meta.roles.values() for node in nodes)
    for group in meta.groups.values():
        known.update((*group.nodes, *group.electors, *group.learners))
    for change in observed.memberships:
        known.update((*change.voters, *change.learners))
    known.update(status.node for status in (*observed.statuses, *observed.appointed))
    return [name for name in fault.targets if name not in known]


def _report_heals_without_injection(facts: Facts, findings: Findings) -> None:
    """Report healings without an injection: the history has lost a part of what was done."""
    injected: set[str] = set()
    for event in facts.history.nemesis:
        value = event.value if isinstance(event.value, dict) else {}
        name = str(value.get("id", event.f))
        if str(value.get("action", "inject")) != "heal":
            injected.add(name)
        elif name not in injected:
            injected.add(name)  # reported once
            text = f"{event.f} ({name}) was healed at {seconds_text(event.time)}, and its injection is not recorded"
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
        "unhealed": "Undecided: the fault never ended.",
        "unfinished-roll": "A roll stopped before it had restarted all its nodes.",
        "stores-not-aged": "Undecided: the stores were not seen to age as the plan says; a note in a search.",
        "missing-fault": "Undecided: the plan has a fault that was never injected, or all were skipped.",
        "skipped-fault": "A note: a fault had no target, no moment or no effect, and the plan allows that.",
        "no-target": "Undecided: the fault hit no node or host of this run.",
        "no-effect": "Undecided: a killed, paused or cut-off node went on answering, a store had no messages, "
        "the faults of consumers hit none that had got a message, or no client gave up a request during a hold.",
        "nothing-at-risk": "Undecided: each fault of a broker met an empty queue, no replica or no send.",
        "hidden-by-command": "Undecided: a command was allowed to remove messages that another step may have cost.",
        "unknown-injection": "Undecided: a fault was healed whose injection is not in the history.",
    },
)
