"""How many messages were redelivered, and after which fault? A part of the check "delivery".

A redelivery is each delivery of a message to a group after the first, also that of a duplicate in the log. It belongs
to the last fault that began before it, unless a handler had refused the message and so asked for it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.group_deliveries import deliveries_to, occurrences
from checkers.facts.outages import disruptions
from checkers.facts.text import value_text
from checkers.history.columns import FAIL, HANDLE
from checkers.verdict import Anomaly, Findings, Severity

REDELIVERED: Final = "redelivered"
"""The name of the count of redeliveries, and of their bound."""
EXCEEDED: Final = "redelivered-exceeded"
"""The finding about more redeliveries than their bound allows."""
BY_FAULT: Final = "redeliveries"
"""The name of the table that has their number for each group and fault."""


def count_redeliveries(facts: Facts, groups: Sequence[str], findings: Findings) -> None:
    """Count the redeliveries to these groups, and compare their number with its bound."""
    history = facts.history
    faults = disruptions(facts.windows)
    table = []
    examples = []
    for group in groups:
        again = deliveries_to(history, group).repetitions()
        times = history.events.time[again.event]
        faults_before = np.searchsorted([fault.inject_begin for fault in faults], times, side="right")
        faults_before[occurrences(history, group, HANDLE, FAIL).first_times(history)[again.value] < times] = 0
        for number, count in enumerate(np.bincount(faults_before).tolist()):
            if count:
                table.append({"group": group, "fault": faults[number - 1].id if number else None, "messages": count})
        examples += [(int(again.value[0]), int(again.event[0]))] if len(times) else []
    total = sum(row["messages"] for row in table)
    findings.counts[REDELIVERED] = total
    findings.details[BY_FAULT] = table
    bound = history.meta.bounds.redelivered
    if bound is not None and total > bound:
        value = value_text(history, examples[0][0])
        event = examples[0][1]
        count = "1 redelivery" if total == 1 else f"{total:,} redeliveries"
        text = f"{count}, allowed are {bound:,}; the first was {value} at {history.time_of(event) / 1e9:.3f} s"
        fault = max(table, key=lambda row: row["messages"])["fault"]
        findings.found(
            Anomaly(EXCEEDED, Severity.VIOLATION, text, values=(value,), ops=(event,), core=(event,), fault=fault)
        )
