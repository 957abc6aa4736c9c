"""The check handled-in-order: does each consumer group handle messages with the same ordering key in sending order?

Each sending thread has one key, and a value is `run/thread/counter`. Only the first successful handling counts, since a
group may go back to an older offset. A message that was lost or never handled is a finding of another check.
"""

from collections.abc import Container, Iterator
from typing import Final

import numpy as np

from checkers.checks.declaration import Checker
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.queues.group_deliveries import occurrences
from checkers.history.columns import HANDLE, History
from checkers.results.verdict import Anomaly, Findings, Record, Severity

_Handling = tuple[int, int, int]
"""(Rank among a group's handlings, number of the value, event). It is a plain tuple, since each message has one."""


def check_handling_order(facts: Facts) -> Record:
    """Check that each consumer group handles the messages of one ordering key in order."""
    findings = Findings(CHECKER.name, CHECKER.title)
    for group in facts.history.meta.consumer_groups:
        _judge_group(facts, group, findings)
    if not facts.history.meta.consumer_groups:
        findings.judged_nothing = "the run had no consumer group"
    return findings.record()


def _judge_group(facts: Facts, group: str, findings: Findings) -> None:
    """Report each message that a consumer group handled before the previous one with the same ordering key.

    Only the first handling of a message counts. If there is no pair to compare, the check is undecided (`doubt`).
    """
    first_handling = _first_handling_by_value(facts.history, group)
    compared = 0
    for older, newer in _consecutive_values_of_keys(facts, among=first_handling):
        compared += 1
        if first_handling[newer] < first_handling[older]:  # these tuples sort by the order of handling
            findings.found(_overtaking_anomaly(facts.history, group, first_handling[newer], first_handling[older]))
    findings.counts[f"{group} compared"] = compared
    if not compared:
        findings.doubt(f"group {group} handled no two messages with the same ordering key")


def _first_handling_by_value(history: History, group: str) -> dict[int, _Handling]:
    """Return {message number: its first successful handler call} for a consumer group.

    A call is (its index among the group's calls, message number, index of its event), so calls sort by their order.
    """
    calls = occurrences(history, group, HANDLE)  # parallel arrays: message number (`value`) and `event`
    messages, first_indices = np.unique(calls.value, return_index=True)
    first_calls = zip(first_indices.tolist(), messages.tolist(), calls.event[first_indices].tolist(), strict=True)
    return dict(zip(messages.tolist(), first_calls, strict=True))


def _overtaking_anomaly(history: History, group: str, newer: _Handling, older: _Handling) -> Anomaly:
    """Return the violation for a group that handled a newer message before an older one."""
    _, newer_number, newer_event = newer
    _, older_number, older_event = older
    value = history.values[newer_number]
    text = f"group {group} handled {value} before {history.values[older_number]}, which was sent first"
    events = (newer_event, older_event)
    return Anomaly("overtook", Severity.VIOLATION, text, scope=group, values=(value,), ops=events, core=events)


def _consecutive_values_of_keys(facts: Facts, among: Container[int]) -> Iterator[tuple[int, int]]:
    """Yield the message numbers (older, newer) of each two consecutive acknowledged sends with the same ordering key.

    Messages that are not in `among` are skipped.
    """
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
    phrases={"overtook": "ordered message out of order"},
)
