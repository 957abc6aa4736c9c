"""Lets a check report thousands of anomalies of one type cheaply: it describes the first few and counts the rest."""

from collections.abc import Iterator
from itertools import islice

from checkers.results.verdict import Anomaly, Findings, kept_per_type


def report_capped(findings: Findings, anomalies: Iterator[Anomaly], *, total: int) -> None:
    """Add the first few of `total` anomalies, and only count the rest. All must have the same type and severity."""
    examples = list(islice(anomalies, kept_per_type()))
    for example in examples:
        findings.found(example)
    if examples:
        findings.count_beyond_kept(examples[0].type, examples[0].severity, total=total)
