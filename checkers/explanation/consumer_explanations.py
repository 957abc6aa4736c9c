"""Says in sentences why consumers never handled messages and which settings avoid that, and what came twice."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

import numpy as np

from checkers.checks.consumers.redeliveries import BY_FAULT, REDELIVERED
from checkers.checks.consumers.unhandled_messages import EXPIRED, KILLED, NEVER_HANDLED, RECEIVED, REFUSED
from checkers.explanation.formatting import at, joined, many
from checkers.explanation.responsible_settings import missing_settings
from checkers.facts.facts import Facts
from checkers.history.meta import Meta
from checkers.verdict import Record

EXPLAINED_FINDINGS: Final = ("skipped", "unfinished")
"""The findings of the check "delivery" that these sentences replace, if they are violations."""


@dataclass(frozen=True, slots=True)
class UnhandledExplanation:
    """`count` messages are proven to be never handled. `change` has the settings that avoid it; it is empty if some
    cause has none."""

    count: int
    sentences: tuple[str, ...]
    change: Mapping[str, str]


def explain_unhandled(facts: Facts, records: Sequence[Record]) -> UnhandledExplanation:
    """Explain the messages that the check "delivery" found to be never handled."""
    rows: list[dict[str, Any]] = [row for record in records for row in record.details.get(NEVER_HANDLED, ())]
    claims = facts.history.meta.claims
    early, early_change = _responsible(facts.history.meta, claims.to_acknowledge_late)
    passed, progress_change = _responsible(facts.history.meta, claims.to_keep_progress)
    sentences: list[str] = []
    changes: list[Mapping[str, str]] = []
    for cause in dict.fromkeys(row["cause"] for row in rows):
        mine = [row for row in rows if row["cause"] == cause]
        count = sum(row["messages"] for row in mine)
        messages, them = many(count, "message"), "it" if count == 1 else "them"
        change: Mapping[str, str] = early_change
        if cause == KILLED:
            faults = {row["fault"] for row in mine}
            kills = joined([_fault_text(facts, window.id) for window in facts.windows if window.id in faults], 3)
            sentences.append(
                f"A consumer held {messages} unhandled when it was killed ({kills}), and no consumer got {them} again."
            )
        elif cause == EXPIRED:
            limits = joined(facts.retention.settings(facts.history, np.flatnonzero(facts.retention.too_late)))
            sentences.append(f"{messages} expired unhandled: {limits} removed {them} before the group got that far.")
            change = {}
        elif cause == RECEIVED:
            sentences.append(f"A consumer received {messages} and did not handle {them}, and none got {them} again.")
        elif cause == REFUSED:
            sentences.append(f"A handler refused {messages}, and no consumer got {them} again.")
            change = {}
        elif facts.windows and early_change:  # the history cannot show what a client library or the network held
            also = f", or the group skipped {them}{passed}" if progress_change else ""
            sentences.append(f"No consumer received {messages}: a fault may have hit {them} on the way{also}.")
            change = {**progress_change, **early_change}
        else:
            sentences.append(f"The group went past {messages} that no consumer received{passed}.")
            change = progress_change
        if early_change and early_change.items() <= change.items():
            sentences.append(f"A message counts as consumed before its handling has ended{early}.")
        changes.append(change)
    merged = {key: value for change in changes for key, value in change.items()} if all(changes) else {}
    return UnhandledExplanation(sum(row["messages"] for row in rows), tuple(sentences), merged)


def _responsible(meta: Meta, advice: Mapping[str, str]) -> tuple[str, dict[str, str]]:
    """Return `missing_settings`. If the run left them to the defaults of a library, the text names what it lacks."""
    because, change = missing_settings(meta, advice)
    lacking = joined([f"{key}={value}" for key, value in change.items()])
    return because or (f", since the run did not set {lacking}" if change else ""), change


def _fault_text(facts: Facts, fault: str) -> str:
    window = next(window for window in facts.windows if window.id == fault)
    return f"{window.kind} at {at(window.inject_begin)}"


def redeliveries_text(facts: Facts, records: Sequence[Record]) -> str:
    """Return how many messages came again and after which faults, if the plan has a handling time or a bound for it."""
    meta = facts.history.meta
    total = sum(record.counts.get(REDELIVERED, 0) for record in records if record.checker == "delivery")
    if not total or (meta.handling_ns is None and meta.bounds.redelivered is None):
        return ""
    by_fault: Counter[str | None] = Counter()
    for row in (row for record in records if record.checker == "delivery" for row in record.details[BY_FAULT]):
        by_fault[row["fault"]] += row["messages"]
    causes = {
        "without a fault" if fault is None else f"after {_fault_text(facts, fault)}": count
        for fault, count in by_fault.most_common()
    }
    if len(causes) == 1:
        return f"{many(total, 'message')} came again {next(iter(causes))}."
    return f"{total:,} messages came again: {joined([f'{count:,} {cause}' for cause, count in causes.items()], 3)}."
