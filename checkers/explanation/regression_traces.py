"""Collects the evidence of nodes that went back on a commit, a term or a vote."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from checkers.explanation.loss_traces import members_and_faults, traced_fault
from checkers.facts.facts import Facts
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import COMMIT_FINDINGS, REGRESSED, VOTE_FINDINGS, LossTrace, Regression
from checkers.verdict import Severity, Verdict

REGRESSION_FINDINGS: Final = (*COMMIT_FINDINGS, *VOTE_FINDINGS, "term-decrease")
"""No loss of messages explains these findings, so each needs a defect that matches its own trace."""


def regression_traces(
    facts: Facts, verdict: Verdict, read_logs: Callable[[str], Sequence[LogEntry]]
) -> Iterator[LossTrace]:
    """Yield a trace for each such violation that a node's status or its log of elections shows.

    `read_logs` returns the log of the node with a given name.
    """
    sources = {status.index: (status.node, status.group) for status in facts.observed.statuses}
    sources |= {ballot.index: (ballot.node, ballot.group) for ballot in facts.observed.ballots}
    for anomaly in (anomaly for record in verdict.records for anomaly in record.anomalies):
        is_regression = anomaly.type in REGRESSION_FINDINGS and anomaly.severity is Severity.VIOLATION
        if not is_regression or not anomaly.ops or anomaly.ops[-1] not in sources:
            continue
        node, group = sources[anomaly.ops[-1]]
        members, faults = members_and_faults(facts, group)
        times = facts.history.events.time[list(anomaly.ops)]
        is_untimed = any(ballot.time is None and ballot.index in anomaly.ops for ballot in facts.observed.ballots)
        yield LossTrace(
            outcome=REGRESSED,
            cause=anomaly.type,
            first_sent=0 if is_untimed else int(times.min()),
            last_ack=int(times.max()),
            claims=facts.history.meta.claims,
            faults=tuple(map(traced_fault, faults)),
            logs={member: read_logs(member) for member in members},
            regression=Regression(node, anomaly.ops, anomaly.offsets),
        )
