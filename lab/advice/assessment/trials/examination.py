"""Reads what `lab assess` needs from the folder of a finished run, on the machine that has carried it out."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import msgspec

from checkers.safe_files import read_regular
from lab.advice.assessment.trials.latency_cost import CALM_SENDS, latency_before_faults
from lab.advice.assessment.trials.rows import examine_evidence
from lab.advice.assessment.trials.sample_cells import REPEATED, examine_repeated_run
from lab.advice.assessment.trials.shared_clusters import examine_shared_run
from lab.advice.events.evidence import Proof
from lab.plan.node_values import NO_FAILOVER
from lab.plan.planfile import read_plan
from lab.recording.rundir import RunDir
from lab.stages.results.outcome import REFUSAL, Outcome
from lab.stages.starting.start_logs import refusal_in
from lab.systems.registry import driver_named


@dataclass(frozen=True, slots=True)
class Examination:
    """The step that follows each run of an assessment. It implements `lab.batch.suite.Examine`."""

    evidence: Mapping[str, Sequence[Proof]]  # by event
    shared: Mapping[str, Mapping[str, str]]  # by the name of each plan with several events: its `own_ids`

    def __call__(self, outcome: Outcome) -> Outcome:
        """Return the outcome of a run with what its folder tells beyond the verdict: what each fault put at risk, the
        latency before the faults, and the log line of a refused failover.

        A run with several events or a repeated fault is split into one part for each fault.
        """
        if not outcome.ran or outcome.folder is None:
            return outcome
        folder = RunDir(Path(outcome.folder))
        plan = read_plan(folder.plan)
        if not plan.get("fault"):  # it measures latencies
            return outcome
        verdict = msgspec.json.decode(read_regular(folder.verdict, folder.path))
        if own_ids := self.shared.get(plan["name"]):
            outcome = examine_shared_run(outcome, verdict, own_ids, self.evidence)
        elif plan["name"].endswith(REPEATED):
            outcome = examine_repeated_run(outcome, verdict, self.evidence[plan["name"].removesuffix(REPEATED)])
        else:
            outcome = examine_evidence(outcome, verdict, self.evidence[plan["name"]])
        examined = outcome.examined | {CALM_SENDS: latency_before_faults(verdict)}
        cluster = plan.get("cluster", {})
        if NO_FAILOVER in cluster.get("node_values", ()):
            examined[REFUSAL] = refusal_in(folder.nodes, driver_named(cluster["system"]).refusal_lines.at_failover)
        return replace(outcome, examined=examined)
