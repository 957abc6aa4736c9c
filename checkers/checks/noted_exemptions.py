"""Sums up for the verdict which anomalies a check has tolerated and why, such as duplicates after retried sends."""

from collections.abc import Iterable, Iterator
from itertools import chain
from typing import Final

import msgspec

from checkers.facts.facts import Facts
from checkers.results.exemptions import LISTED, Exemption, ExemptionKind, span_s
from checkers.results.verdict import Anomaly, Record, Severity

_FINDING_TYPES_BY_EXEMPTION: Final = {
    ExemptionKind.NODE_EXIT: ("supervised-exit", "exit-of-a-hurt-node"),
    ExemptionKind.RETRY: ("retry-duplicate", "nonmonotonic-send"),
    ExemptionKind.NO_PROMISE: (
        "forgotten-acknowledgement",
        "impossible-ack-weak",
        "inconsistent-offsets",
        "lost-weak",
        "lost-write-weak",
        "lowered-to-end",
        "rollback",
        "stale-ack-weak",
        "unacked-dirty-read",
        "unacked-vanished-read",
        "vanished",
    ),
}
_REASON_BY_EXEMPTION: Final = {
    ExemptionKind.NODE_EXIT: "a fault at that time",
    ExemptionKind.RETRY: "a repeated send",
    ExemptionKind.REPEATED_RELEASE: "the broker's at-least-once release of held messages",
    ExemptionKind.NO_PROMISE: "the lack of a promise",
}


def noted_exemptions(facts: Facts, record: Record) -> Iterator[Exemption]:
    """Yield an `Exemption` for each type of finding that a check tolerated, such as duplicates after retries.

    `record` is the check's result, in which tolerated findings have the severity NOTE. Only those with events as
    evidence (`ops`) count.
    """
    notes = [anomaly for anomaly in record.anomalies if anomaly.severity is Severity.NOTE and anomaly.ops]
    for exemption_kind, finding_types in _FINDING_TYPES_BY_EXEMPTION.items():
        for finding_type in finding_types:
            notes_of_type = [note for note in notes if note.type == finding_type]
            if notes_of_type:
                is_by_broker = exemption_kind is ExemptionKind.RETRY and _has_copies_of_broker(facts, notes_of_type)
                kind = ExemptionKind.REPEATED_RELEASE if is_by_broker else exemption_kind
                yield _summarize_notes(facts, record, kind, notes_of_type)


def _has_copies_of_broker(facts: Facts, duplicates: list[Anomaly]) -> bool:
    """Tell whether brokers release messages later, and one of these duplicates was sent only once."""
    history = facts.history
    if not history.meta.brokers_enqueue_later or history.meta.client_resends:
        return False
    repeated = {history.values[number] for number in history.sends.value[history.sends.attempts > 1].tolist()}
    return any(repeated.isdisjoint(duplicate.values) for duplicate in duplicates)


def merged_exemptions(facts: Facts, excused: Iterable[tuple[Anomaly, Exemption]]) -> Iterator[Exemption]:
    """Merge the exemptions of single findings that differ only in their evidence. Each result has the number of its
    findings, their messages and their span of time."""
    by_reason: dict[tuple[Exemption, bool], list[tuple[Anomaly, Exemption]]] = {}
    for finding, exemption in excused:
        reason = msgspec.structs.replace(exemption, evidence=())
        by_reason.setdefault((reason, exemption.holds), []).append((finding, exemption))
    for (reason, _), alike in by_reason.items():
        values = dict.fromkeys(chain.from_iterable(finding.values for finding, _ in alike))
        events = [index for finding, _ in alike for index in finding.ops]
        evidence = sorted({index for _, exemption in alike for index in exemption.evidence})
        yield msgspec.structs.replace(
            reason,
            harm=f"{len(alike):,} × {reason.harm}",
            evidence=tuple(evidence[:LISTED]),
            messages=len(values),
            values=tuple(values)[:LISTED],
            span_s=span_s(facts.history.time_of(min(events)), facts.history.time_of(max(events))),
        )


def _summarize_notes(facts: Facts, record: Record, kind: ExemptionKind, examples: list[Anomaly]) -> Exemption:
    """Summarize the findings of one type that a check tolerated, such as "3 × retry-duplicate", as an `Exemption`.

    The record counts all of them, but keeps only some `examples`. These give the evidence, and the span of time if
    none is left out.
    """
    finding_type = examples[0].type
    count = record.counts.get(f"{finding_type} (note)", len(examples))  # notes are counted under this key
    events = sorted(set(chain.from_iterable(note.ops for note in examples)))
    values = tuple(chain.from_iterable(note.values for note in examples))
    first_ns = facts.history.time_of(events[0])
    last_ns = facts.history.time_of(events[-1])
    return Exemption(
        kind=kind,
        source=_REASON_BY_EXEMPTION[kind],  # why it is tolerated, such as "a repeated send"
        harm=f"{count:,} × {finding_type} in {record.name}",
        evidence=tuple(events[:LISTED]),  # the report lists only the first few
        values=values[:LISTED],
        span_s=span_s(first_ns, last_ns) if count <= len(examples) else None,
    )
