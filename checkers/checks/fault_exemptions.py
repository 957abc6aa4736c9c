"""Decides whether an injected fault explains an anomaly, which then does not count as a violation.

For example, a node whose disk was destroyed may forget its vote. A fault that hit only followers or name servers cannot
have changed what a leader does.
"""

from collections.abc import Iterable, Sequence

from checkers.checks.noted_exemptions import merged_exemptions
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import TAKES_STORE
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.leaderships import leaderships
from checkers.results.exemptions import LISTED, Exemption, ExemptionKind
from checkers.results.verdict import Anomaly, Findings
from checkers.text.formatting import joined


def exemption_by_faults(kind: ExemptionKind, finding: str, faults: Sequence[RecordedFault]) -> Exemption | None:
    """Return the exemption that `faults` give a finding; None without any. Only proven faults are its evidence."""
    if not faults:
        return None
    steps = tuple(fault.id for fault in faults)
    evidence = [index for fault in faults if fault.is_injection_proven for index in fault.ops]
    return Exemption(
        kind=kind,
        source=f"the step {steps[0]}" if len(steps) == 1 else f"one of the steps {joined(steps, 3)}",
        harm=finding,
        evidence=tuple(evidence[:LISTED]),
        steps=steps,
    )


def store_losses(facts: Facts, node: str) -> list[RecordedFault]:
    """Return the faults that destroyed a node's store, with its log, its term and its vote."""
    return [fault for fault in facts.faults if fault.has(*TAKES_STORE) and node in fault.targets]


def report_unless_excused(facts: Facts, findings: Findings, judged: Iterable[tuple[Anomaly, Exemption | None]]) -> None:
    """Add each violation without an exemption to `findings`, and the merged exemptions of the others."""
    excused = []
    for violation, exemption in judged:
        if exemption is None:
            findings.found(violation)
        else:
            excused.append((violation, exemption))
    findings.excuses += merged_exemptions(facts, excused)


# --- Tells the faults of followers and name servers from those that can have changed what a leader does.


def hits_only_bystanders(facts: Facts, fault: RecordedFault) -> bool:
    """Tell whether all targets of a fault are name servers, or replicas that are shown not to have led during it."""
    if not fault.targets or fault.is_command or fault.loses_packets:
        return False
    meta = facts.history.meta
    return all(node in meta.name_servers or _was_follower(facts, node, fault) for node in fault.targets)


def may_delay_answers(facts: Facts, fault: RecordedFault, node: str) -> bool:
    """Tell whether a fault may slow down a node while it lasts. A fault of another group's brokers cannot, and one
    follower does not wait for another."""
    meta = facts.history.meta
    if fault.touches([node]) or fault.loses_packets or meta.host_of(node) in map(meta.host_of, fault.targets):
        return True
    if hits_only_bystanders(facts, fault) and _was_follower(facts, node, fault):
        return False
    hits_clients = not all(target in meta.name_servers or meta.group_of_node(target) for target in fault.targets)
    return hits_clients or any(node in group.nodes and fault.touches(group.nodes) for group in meta.groups.values())


def _was_follower(facts: Facts, node: str, fault: RecordedFault) -> bool:
    """Tell whether a node is a replica, and only other nodes said that they led its groups during a fault."""
    groups = [name for name, group in facts.history.meta.groups.items() if node in group.nodes]
    for group in groups:
        periods = leaderships(facts, group)
        leaders = {one.node for one in periods if one.after <= fault.heal_end and fault.inject_begin <= one.before}
        if not leaders or node in leaders:
            return False
    return bool(groups)
