"""Counts the messages that were redelivered after each fault, and compares them with the user's limit.

This is a part of the check "delivery". A redelivery is each delivery of a message to a consumer group after the first,
also that of a duplicate in the log. It belongs to the last fault that began before it, unless a handler had refused the
message and so asked for it.
"""

from collections.abc import Sequence
from typing import Any, Final

import numpy as np

from checkers.checks.counted_bounds import judged_excess
from checkers.facts.availability.outages import disruptions
from checkers.facts.facts import Facts
from checkers.facts.queues.group_deliveries import deliveries_to, occurrences
from checkers.facts.text import value_text
from checkers.history.columns import FAIL, HANDLE, Int, Mask
from checkers.results.figure_names import REDELIVERED
from checkers.results.verdict import Anomaly, Findings

EXCEEDED: Final = "redelivered-exceeded"
"""The finding about more redeliveries than their bound allows."""
BY_FAULT: Final = "redeliveries"
"""The name of the table that has their number for each group and fault."""


def count_redeliveries(facts: Facts, groups: Sequence[str], findings: Findings) -> None:
    """Count the redeliveries to these consumer groups, and report a violation above the test plan's limit (`bound`).

    The report also gets a table with the number of redelivered "messages" for each "group" and "fault".
    """
    history = facts.history
    table: list[dict[str, Any]] = []
    examples = []  # (message number, event) of each group's first redelivery
    for group in groups:
        redeliveries = deliveries_to(history, group).repetitions()
        table += _rows_by_fault(facts, group, redeliveries.value, history.events.time[redeliveries.event])
        if len(redeliveries.event):
            examples.append((int(redeliveries.value[0]), int(redeliveries.event[0])))
    total = sum(row["messages"] for row in table)
    findings.counts[REDELIVERED] = total
    findings.details[BY_FAULT] = table
    bound = history.meta.bounds.redelivered
    if bound is not None and total > bound:
        value_number, event = examples[0]
        worst_fault = max(table, key=lambda row: row["messages"])["fault"]
        findings.found(_over_limit_anomaly(facts, total, bound, value_number, event, worst_fault))


def _over_limit_anomaly(
    facts: Facts, total: int, bound: int, value_number: int, event: int, fault: str | None
) -> Anomaly:
    """Return the violation for more redeliveries than the test plan allows (`bound`).

    `value_number` and `event` identify the message and the event of the redelivery that the text cites as the first.
    """
    value = value_text(facts.history, value_number)
    count = "1 redelivery" if total == 1 else f"{total:,} redeliveries"
    text = f"{count}, allowed are {bound:,}; the first was {value} at {facts.history.time_of(event) / 1e9:.3f} s"
    return Anomaly(EXCEEDED, *judged_excess(facts, text), values=(value,), ops=(event,), core=(event,), fault=fault)


def _rows_by_fault(facts: Facts, group: str, values: Int, times: Int) -> list[dict[str, Any]]:
    """Return table rows that count a group's redeliveries by the last fault before each.

    `values` (message numbers) and `times` have one element for each redelivery. No fault is blamed (None) before the
    first one, or if a handler had refused the message and so asked for it again.
    """
    faults = [fault for fault in disruptions(facts.faults) if fault.has_hit or fault.is_injection_proven]
    id_by_number = {number: fault.id for number, fault in enumerate(faults, start=1)}  # 0 stands for no fault
    # The count of faults that began by a redelivery is the number of the last of them.
    fault_numbers = np.searchsorted([fault.inject_begin for fault in faults], times, side="right")
    fault_numbers[_was_refused_before(facts, group, values, times)] = 0
    counts = enumerate(np.bincount(fault_numbers).tolist())
    return [{"group": group, "fault": id_by_number.get(number), "messages": count} for number, count in counts if count]


def _was_refused_before(facts: Facts, group: str, values: Int, times: Int) -> Mask:
    """Mark the deliveries (their `values` and `times`) of messages that a handler of the group had refused earlier."""
    refusals = occurrences(facts.history, group, HANDLE, FAIL)
    first_refusal_by_value = refusals.first_times(facts.history)
    return first_refusal_by_value[values] < times
