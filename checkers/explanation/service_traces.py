"""Collects the evidence of violations that lose no message: stalls, and more redeliveries than their bound allows."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.consumers import delivery_to_consumer_groups
from checkers.checks.consumers.redeliveries import BY_FAULT, EXCEEDED
from checkers.checks.service.progress_with_quorum import PROVEN_STALLS, STALL
from checkers.explanation.loss_traces import members_and_faults, traced_fault
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.group_deliveries import deliveries_to
from checkers.facts.observations import as_integer
from checkers.history.rare_operations import Operation, operations_of
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import REDELIVERED, STALLED, LossTrace, OffsetRollback, TracedRoute
from checkers.verdict import Anomaly, Severity, Verdict

_LogReader = Callable[[str], Sequence[LogEntry]]


def stall_traces(facts: Facts, verdict: Verdict, read_logs: _LogReader) -> Iterator[LossTrace]:
    """Yield the evidence (times, faults, logs and routes) about each stall that the verdict counts as a violation.

    Known defects are recognized from such evidence. `read_logs` returns the log of the node with a given name.
    """
    record = verdict.record(CheckCode.PROGRESS_WITH_QUORUM)
    if record is None:
        return
    for group, begin, end in record.details.get(PROVEN_STALLS, ()):
        members, faults = members_and_faults(facts, group)
        yield LossTrace(
            outcome=STALLED,
            cause=STALL,
            first_sent=begin,
            last_ack=end,
            group=group,
            claims=facts.history.meta.claims,
            faults=tuple(map(traced_fault, faults)),
            logs={node: read_logs(node) for node in (*members, *facts.history.meta.name_servers)},
            routes=[
                TracedRoute(route.time, route.name_server, route.topic, route.groups[group].brokers)
                for route in facts.observed.routes
                if group in route.groups
            ],
        )


def redelivery_traces(facts: Facts, verdict: Verdict, read_logs: _LogReader) -> Iterator[LossTrace]:
    """Yield the evidence (times, faults, logs and offsets that went back) for each replica group whose messages were
    redelivered; nothing unless the redeliveries exceed the plan's limit.

    Known defects are recognized from such evidence. `read_logs` returns the log of the node with a given name.
    """
    record = verdict.record(delivery_to_consumer_groups.NAME)
    if record is None or not _violations(verdict, delivery_to_consumer_groups.NAME, EXCEEDED):
        return
    history = facts.history
    bound = history.meta.bounds.redelivered or 0
    for consumer_group in dict.fromkeys(row["group"] for row in record.details[BY_FAULT]):
        again = deliveries_to(history, consumer_group).repetitions()
        for group in history.meta.groups:
            queues = [number for number in range(len(history.queues)) if facts.group_of(number) == group]
            values = history.sends.value[np.isin(facts.send_queue, queues)]
            times = history.events.time[again.event[np.isin(again.value, values)]]
            if not len(times):
                continue
            members, faults = members_and_faults(facts, group)
            yield LossTrace(
                outcome=REDELIVERED,
                cause=EXCEEDED,
                first_sent=int(times.min()),
                last_ack=int(times.max()),
                claims=history.meta.claims,
                faults=tuple(map(traced_fault, faults)),
                logs={node: read_logs(node) for node in members},
                exceeded_at=int(np.sort(times)[bound]) if len(times) > bound else None,
                rollbacks=list(_rollbacks(facts, consumer_group, group)),
            )


def _violations(verdict: Verdict, check: str, finding: str) -> list[Anomaly]:
    """Return the violations of the kind `finding` that one check of the verdict has reported."""
    record = verdict.record(check)
    anomalies = record.anomalies if record else ()
    return [each for each in anomalies if each.type == finding and each.severity is Severity.VIOLATION]


def _rollbacks(facts: Facts, consumer_group: str, group: str) -> Iterator[OffsetRollback]:
    """Yield each case in which a consumer group fetched an offset below its last acknowledged commit, in the queues of
    the replica group `group`."""
    operations = [
        operation
        for kind in ("commit", "fetch-offset")
        for operation in operations_of(facts.history, kind)
        if operation.type == "ok" and operation.field("group") == consumer_group
    ]
    commits: dict[str, Operation] = {}
    for operation in sorted(operations, key=lambda operation: operation.begin):
        queue = operation.field("queue")
        if not isinstance(queue, str) or split_queue(queue).group != group:
            continue
        if operation.f == "commit":
            commits[queue] = operation
        elif (commit := commits.get(queue)) and (as_integer(operation.result) or 0) < (
            as_integer(commit.argument) or 0
        ):
            yield OffsetRollback(
                committed_at=commit.invoked.time,
                committed_to=_answering_node(facts, commit),
                fetched_at=operation.invoked.time,
                fetched_from=_answering_node(facts, operation),
            )


def _answering_node(facts: Facts, operation: Operation) -> str:
    """Return the name of the node that answered an operation, or its address if no node has that."""
    address = str(operation.field("node") or "")
    return facts.history.meta.node_at(address) or address
