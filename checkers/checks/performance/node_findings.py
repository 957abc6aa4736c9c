"""Decides whether the growth or slowness of a node is a violation, or what excuses it. A part of C22."""

from __future__ import annotations

from collections.abc import Sequence

from checkers.checks.fault_excuses import excuse_by_faults
from checkers.excuses import LISTED, Excuse, ExcuseKind
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.node_samples import NodeSamples
from checkers.verdict import Anomaly, Findings, Severity


class NodeFindings:
    """Adds findings about nodes to the result of the check. An excused one stays there as a note."""

    def __init__(self, facts: Facts, findings: Findings, samples: Sequence[NodeSamples]) -> None:
        self.findings = findings
        self._samples = samples
        self._is_promised = facts.history.meta.abilities.steady_without_faults
        # A fault of one node, or of a client, also changes the work of the others.
        self._faults = [step for step in facts.windows if not step.has_only(Effect.STOPS_LOAD, Effect.SHIFTS_CLOCK)]

    @property
    def why_only_notes(self) -> str:
        """Return why no finding is a violation in this run; "" if the nodes must be steady."""
        if self._faults:
            return "it only takes notes in a run with faults"
        return "" if self._is_promised else "it only takes notes on this system"

    def report(
        self,
        kind: str,
        node: str,
        text: str,
        *,
        lacked_cpu: bool = False,
        event: int | None = None,
        is_rare: bool = False,
    ) -> None:
        """Add a finding with an `event` as evidence. One that `is_rare` may be an accident, and is a note."""
        severity = Severity.NOTE
        if self._is_promised and not is_rare:
            excuse = self._excuse(f"{kind} of {node}", node, lacked_cpu)
            if excuse is None:
                severity = Severity.VIOLATION
            elif excuse not in self.findings.excuses:
                self.findings.excuses.append(excuse)
        if lacked_cpu:
            text += "; a shortage of CPUs explains it"
        events = () if event is None else (event,)
        self.findings.found(Anomaly(kind, severity, text, scope=node, ops=events, core=events))

    def _excuse(self, harm: str, node: str, lacked_cpu: bool) -> Excuse | None:
        """Return the excuse that a shortage of CPUs or the run's faults give a node, if any."""
        if not lacked_cpu:
            return excuse_by_faults(ExcuseKind.DISTURBED_NODES, harm, self._faults)
        own_first = sorted(self._samples, key=lambda samples: samples.node != node)
        evidence = tuple(samples.index for samples in own_first[:LISTED])
        return Excuse(kind=ExcuseKind.CPU_SHORTAGE, source="a shortage of CPUs", harm=harm, evidence=evidence)
