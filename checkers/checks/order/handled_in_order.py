"""C29, handled-in-order: does each consumer group handle the messages of one ordering key in the order of their sends?

Each sending thread has one key, and a value is `run/thread/counter`. Only the first successful handling counts, since a
group may go back to an older offset. A message that was lost or never handled is a finding of another check.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from typing import Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import Checker
from checkers.facts.facts import Facts
from checkers.facts.group_deliveries import occurrences
from checkers.history.columns import HANDLE
from checkers.verdict import Anomaly, Findings, Record, Severity


def check_handling_order(facts: Facts) -> Record:
    """Check that each consumer group handles the messages of one ordering key in order."""
    findings = Findings(CHECKER.name, CHECKER.title)
    for group in facts.history.meta.consumer_groups:
        _judge_group(facts, group, findings)
    if not facts.history.meta.consumer_groups:
        findings.judged_nothing = "the run had no consumer group"
    return findings.record()


def _judge_group(facts: Facts, group: str, findings: Findings) -> None:
    """Report each message that a group first handled before its predecessor with the same ordering key. If the group
    handled no such pair, the check is undecided."""
    history = facts.history
    handled = occurrences(history, group, HANDLE)
    numbers, indices = np.unique(handled.value, return_index=True)
    first_handling = dict(zip(numbers.tolist(), indices.tolist(), strict=True))
    compared = 0
    for older, newer in _consecutive_values_of_keys(facts, among=first_handling):
        compared += 1
        if first_handling[newer] < first_handling[older]:
            value = history.values[newer]
            ops = (int(handled.event[first_handling[newer]]), int(handled.event[first_handling[older]]))
            text = f"group {group} handled {value} before {history.values[older]}, which was sent first"
            findings.found(
                Anomaly(
                    "overtook", Severity.VIOLATION, text, scope=group, values=(value,), offsets=(), ops=ops, core=ops
                )
            )
    findings.counts[f"{group} compared"] = compared
    if not compared:
        findings.doubt(f"group {group} handled no two messages with the same ordering key")


def _consecutive_values_of_keys(facts: Facts, among: Container[int]) -> Iterator[tuple[int, int]]:
    """Yield (older, newer) for each two acknowledged messages, `among` the given value numbers, that were sent one
    after the other with the same ordering key."""
    sends = facts.history.sends
    acknowledged = sends.value[facts.is_acknowledged_by_send & sends.is_from_workload]
    last_of_key: dict[str, int] = {}
    for number in acknowledged.tolist():
        if number not in among:
            continue
        key = facts.history.values[number].rpartition("/")[0]  # a value is "run/thread/counter"; a thread has one key
        if key in last_of_key:
            yield last_of_key[key], number
        last_of_key[key] = number


CHECKER: Final = Checker(
    name=CheckCode.HANDLED_IN_ORDER,
    title="ordered messages are handled in order",
    check=check_handling_order,
    question="Does each consumer group handle the messages of one ordering key in order?",
    runs="with the workload `ordered`, and pull or push consumers",
    applies=lambda facts: facts.history.meta.traits.is_ordered and bool(facts.history.meta.consumer_groups),
    findings={"overtook": "A message was handled before an earlier one with the same ordering key."},
)
