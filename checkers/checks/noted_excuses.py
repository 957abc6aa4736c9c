"""States as excuses the findings that a check has made notes, and that would otherwise be violations."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from typing import Final

from checkers.excuses import LISTED, Excuse, ExcuseKind, span_s
from checkers.facts.facts import Facts
from checkers.verdict import Record, Severity

_FINDINGS: Final = {
    ExcuseKind.NODE_EXIT: ("supervised-exit", "exit-of-a-hurt-node"),
    ExcuseKind.RETRY: ("retry-duplicate",),
    ExcuseKind.NO_PROMISE: (
        "forgotten-acknowledgement",
        "inconsistent-offsets",
        "lost-weak",
        "lowered-to-end",
        "rollback",
        "unacked-dirty-read",
        "unacked-vanished-read",
        "vanished",
    ),
}
_SOURCES: Final = {
    ExcuseKind.NODE_EXIT: "a fault at that time",
    ExcuseKind.RETRY: "a repeated send",
    ExcuseKind.NO_PROMISE: "the lack of a promise",
}


def noted_excuses(facts: Facts, record: Record) -> Iterator[Excuse]:
    """Yield an excuse for each such type of note in a record. Its examples give the evidence and the time."""
    notes = [anomaly for anomaly in record.anomalies if anomaly.severity is Severity.NOTE and anomaly.ops]
    for kind, findings in _FINDINGS.items():
        for finding in findings:
            examples = [note for note in notes if note.type == finding]
            if not examples:
                continue
            events = sorted(set(chain.from_iterable(note.ops for note in examples)))
            yield Excuse(
                kind=kind,
                source=_SOURCES[kind],
                harm=f"{record.counts.get(f'{finding} (note)', len(examples)):,} × {finding} in {record.name}",
                evidence=tuple(events[:LISTED]),
                values=tuple(chain.from_iterable(note.values for note in examples))[:LISTED],
                span_s=span_s(facts.history.time_of(events[0]), facts.history.time_of(events[-1])),
            )
