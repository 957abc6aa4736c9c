"""Reports a node's leak, slowness or unanswered request as a violation, unless a fault or a lack of CPU explains it.

The check nodes-stay-steady passes all that it finds through here.
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from checkers.checks.fault_exemptions import exemption_by_faults, hits_only_bystanders
from checkers.checks.performance.response_times import (
    UnansweredRequest,
)
from checkers.facts.facts import Facts
from checkers.facts.faults.confounders import end_of, faults_in_reach
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.fault_sizes import FaultSize
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.service.node_samples import NodeSamples
from checkers.facts.text import seconds_text
from checkers.results.exemptions import LISTED, Exemption, ExemptionKind
from checkers.results.verdict import Anomaly, Findings, Severity

MIN_UNANSWERED_FOR_VIOLATION: Final = 3
"""Fewer unanswered requests than this may be accidents, and are notes."""
SETTLED_AFTER_NS: Final = 30_000_000_000
"""So long after a fault, clients have new routes, and nothing shows that it still delays answers."""


class NodeFindings:
    """Adds findings about nodes to the result of the check. An excused one stays there as a note."""

    def __init__(self, facts: Facts, findings: Findings, samples: Sequence[NodeSamples]) -> None:
        self.findings = findings
        self._samples = samples
        self._is_promised = facts.history.meta.abilities.steady_without_faults
        # A fault of one node, or of a client, also changes the work of the others.
        self.faults = [step for step in facts.faults if not step.has_only(Effect.STOPS_LOAD, Effect.SHIFTS_CLOCK)]
        self._is_local = {fault.id: hits_only_bystanders(facts, fault) for fault in self.faults}
        self._host_of = facts.history.meta.host_of

    def lasting_faults(self, node: str) -> list[RecordedFault]:
        """Return the faults that may change a node's work beyond their end: all but the mild ones, and those of another
        follower or name server."""
        names = (node, self._host_of(node))
        return [
            fault
            for fault in self.faults
            if fault.size is not FaultSize.MILD and (fault.touches(names) or not self._is_local[fault.id])
        ]

    @property
    def why_only_notes(self) -> str:
        """Return why a pass proves little in this run; "" if the nodes must be steady."""
        if not self._is_promised:
            return "it only takes notes on this system"
        return "it judges only what the faults cannot explain" if self.faults else ""

    def report(
        self,
        kind: str,
        node: str,
        text: str,
        *,
        lacked_cpu: bool = False,
        event: int | None = None,
        is_cause_proven: bool = True,
        is_rare: bool = False,
        causes: Sequence[RecordedFault] | None = None,
    ) -> None:
        """Add a finding with an `event` as evidence. One that `is_rare` may be an accident, and is a note.

        `causes` are the faults that can explain it; by default the node's `lasting_faults`. Unless
        `is_cause_proven`, their exemption has no evidence.
        """
        severity = Severity.NOTE
        if self._is_promised and not is_rare:
            faults = self.lasting_faults(node) if causes is None else causes
            exemption = self._exemption(f"the finding {kind} about {node}", node, faults, lacked_cpu)
            if exemption is not None and not is_cause_proven:
                exemption = msgspec.structs.replace(exemption, evidence=())
            if exemption is None:
                severity = Severity.VIOLATION
            elif exemption not in self.findings.excuses:
                self.findings.excuses.append(exemption)
        if lacked_cpu:
            text += "; a shortage of CPUs explains it"
        events = () if event is None else (event,)
        self.findings.found(Anomaly(kind, severity, text, scope=node, ops=events, core=events))

    def _exemption(self, harm: str, node: str, faults: Sequence[RecordedFault], lacked_cpu: bool) -> Exemption | None:
        """Return the exemption that a shortage of CPUs or these faults give a node, if any."""
        if not lacked_cpu:
            return exemption_by_faults(ExemptionKind.DISTURBED_NODES, harm, faults)
        own_first = sorted(self._samples, key=lambda samples: samples.node != node)
        evidence = tuple(samples.index for samples in own_first[:LISTED])
        return Exemption(kind=ExemptionKind.CPU_SHORTAGE, source="a shortage of CPUs", harm=harm, evidence=evidence)


def report_unanswered(reporter: NodeFindings, finding_type: str, requests: Sequence[UnansweredRequest]) -> None:
    """Report requests that got no timely answer while their node served others; only as notes if they are few."""
    are_few = len(requests) < MIN_UNANSWERED_FOR_VIOLATION
    late = {request for request in requests if _is_after_all_faults(reporter.faults, request)}
    are_many_late = len(late) >= MIN_UNANSWERED_FOR_VIOLATION
    for request in requests:
        earlier = [fault for fault in reporter.lasting_faults(request.node) if fault.disturbs_from <= request.ended]
        recent = faults_in_reach(reporter.faults, request.asked_at, request.ended)  # a follower may be catching up
        causes = earlier or [fault for fault in recent if fault.size is not FaultSize.MILD]
        text = _unanswered_text(request)
        reporter.report(
            finding_type,
            request.node,
            text,
            event=request.index,
            is_rare=are_few,
            causes=causes,
            is_cause_proven=not (are_many_late and request in late),
        )


def _is_after_all_faults(faults: Sequence[RecordedFault], request: UnansweredRequest) -> bool:
    """Tell whether every fault before a request had ended long ago."""
    earlier = (fault for fault in faults if fault.disturbs_from <= request.ended)
    return all(end_of(fault) + SETTLED_AFTER_NS < request.asked_at for fault in earlier)


def _unanswered_text(request: UnansweredRequest) -> str:
    """Return a sentence on how long a request waited, followed by its own remark if it has one."""
    waited_s = (request.ended - request.asked_at) / 1e9
    since = seconds_text(request.asked_at)
    sentence = f"{request.node}: {request.kind} waited for {waited_s:.2f} s from {since} on, while others were served"
    return f"{sentence}, {request.text}" if request.text else sentence
