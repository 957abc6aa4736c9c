"""Adds anomalies other than non-linearizability, such as Kafka's `poll-skip`, to the result of checking a history.

Any of them makes the history invalid.
"""

from collections import Counter
from collections.abc import Hashable, Sequence
from dataclasses import dataclass, replace
from typing import Final

from checkers.linearizability.decision import Decision, Explanation, Witness
from checkers.linearizability.operations import Operation
from checkers.linearizability.subhistory import hashable
from checkers.results.verdict import Validity

GOES_BACK: Final = "revision-goes-back"
REUSED: Final = "revision-reused"
WRONG_MOD_REVISION: Final = "wrong-mod-revision"
WRONG_BRANCH: Final = "wrong-branch"
REVISION_ANOMALIES: Final = (GOES_BACK, REUSED, WRONG_MOD_REVISION, WRONG_BRANCH)
"""What the revisions in etcd's answers can show, although the operations alone do not."""

Mark = tuple[str, int | None, Hashable]
"""Identifies an operation in a decision: its name, the line of its invocation, and its value."""


@dataclass(frozen=True, slots=True)
class FileAnomaly:
    """An anomaly other than a lack of linearizability: its name, the marks of the operations that prove it, and a
    sentence about it. Operations of another object than a log are named by the `lines` of their invocations."""

    anomaly: str
    marks: tuple[Mark, ...]
    text: str
    lines: tuple[int, ...] = ()


def with_findings(decision: Decision, findings: Sequence[FileAnomaly]) -> Decision:
    """Return the decision with the findings counted among its anomalies; any finding makes it invalid."""
    if not findings:
        return decision
    counts = {**decision.counts, **Counter(finding.anomaly for finding in findings)}

    def explain() -> Explanation:
        has_marks = any(finding.marks for finding in findings)
        rows: dict[Hashable, int] = {}
        for row in range(len(decision.operations)):
            op = decision.operations.operation(row)
            if op is not None:
                rows.setdefault(mark(op) if has_marks else op.invoked_line, row)
        finding_witnesses = []
        for finding in findings:
            proof = tuple(rows[each] for each in finding.marks or finding.lines if each in rows)
            finding_witnesses.append(Witness(finding.anomaly, proof, finding.text))
        explanation = decision.explain() if decision.explain is not None else Explanation()
        return replace(explanation, witnesses=(*explanation.witnesses, *finding_witnesses))

    return replace(decision, validity=Validity.INVALID, counts=counts, explain=explain, order=None, _explanation=None)


def mark(op: Operation) -> Mark:
    """Return the mark of an append to a log or a read of one."""
    return op.f, op.invoked_line, hashable((op.result or op.argument)[1])
