"""Collects the evidence of outages and of too many redeliveries, to match it against a broker's known defects."""

from collections.abc import Callable, Iterator, Sequence

import numpy as np

from checkers.checks.consumers import delivery_to_consumer_groups
from checkers.checks.consumers.redeliveries import BY_FAULT, EXCEEDED
from checkers.checks.service.progress_with_quorum import PROVEN_OUTAGES, STALL
from checkers.declarations.check_names import CheckCode
from checkers.explanation.defects.explained_outages import outage_around
from checkers.explanation.defects.loss_traces import members_and_faults, traced_fault
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.observations import Route, as_integer
from checkers.facts.queues.group_deliveries import deliveries_to
from checkers.history.rare_operations import Operation, operations_of
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import REDELIVERED, STALLED, LossTrace, OffsetRollback, Redelivery, TracedRoute
from checkers.results.verdict import Anomaly, Severity, Verdict

_LogReader = Callable[[str], Sequence[LogEntry]]


def stall_traces(facts: Facts, verdict: Verdict, read_logs: _LogReader) -> Iterator[LossTrace]:
    """Yield the evidence (times, faults, logs and routes) about each outage that the verdict counts as a violation.

    Known defects are recognized from such evidence. `read_logs` returns the log of the node with a given name.
    """
    record = verdict.record(CheckCode.PROGRESS_WITH_QUORUM)
    if record is None:
        return
    for group, begin, end in record.details.get(PROVEN_OUTAGES, ()):
        members, faults = members_and_faults(facts, group)
        yield LossTrace(
            outcome=STALLED,
            cause=STALL,
            first_sent=begin,
            last_ack=end,
            last_served=outage_around(facts, group, begin)[0],
            group=group,
            claims=facts.history.meta.claims,
            faults=tuple(map(traced_fault, faults)),
            logs={node: read_logs(node) for node in (*members, *facts.history.meta.name_servers)},
            routes=[traced_route(route, group) for route in facts.observed.routes if group in route.groups],
        )


def traced_route(route: Route, group: str) -> TracedRoute:
    """Return what a name server's answer says about a group that it lists."""
    return TracedRoute(route.time, route.name_server, route.topic, route.groups[group].brokers, route.asked_at)


def redelivery_traces(facts: Facts, verdict: Verdict, read_logs: _LogReader) -> Iterator[LossTrace]:
    """Yield the evidence (times, faults, logs and offsets that went back) for each replica group whose messages were
    redelivered; nothing unless the redeliveries exceed the plan's limit.

    Known defects are recognized from such evidence. `read_logs` returns the log of the node with a given name.
    """
    record = verdict.record(delivery_to_consumer_groups.NAME)
    if record is None or not _violations(verdict, delivery_to_consumer_groups.NAME, EXCEEDED):
        return
    consumer_groups = dict.fromkeys(row["group"] for row in record.details[BY_FAULT])
    incidents = [(name, *of_group) for name in consumer_groups for of_group in _redeliveries(facts, name).items()]
    for consumer_group, group, redeliveries in incidents:
        members, faults = members_and_faults(facts, group)
        yield LossTrace(
            outcome=REDELIVERED,
            cause=EXCEEDED,
            first_sent=redeliveries[0].time,
            last_ack=redeliveries[-1].time,
            claims=facts.history.meta.claims,
            faults=tuple(map(traced_fault, faults)),
            logs={node: read_logs(node) for node in members},
            rollbacks=list(_rollbacks(facts, consumer_group, group)),
            redeliveries=redeliveries,
            allowed_redeliveries=(facts.history.meta.bounds.redelivered or 0) // len(incidents),
        )


def _redeliveries(facts: Facts, consumer_group: str) -> dict[str, list[Redelivery]]:
    """Return the redeliveries to a consumer group by replica group, in the order of time."""
    history = facts.history
    entries = history.entries
    again = deliveries_to(history, consumer_group).repetitions()
    rows = np.flatnonzero(np.isin(entries.value, again.value))
    values, firsts = np.unique(entries.value[rows], return_index=True)
    first_entries = dict(zip(values.tolist(), rows[firsts].tolist(), strict=True))
    by_group: dict[str, list[Redelivery]] = {}
    for event, value in sorted(zip(again.event.tolist(), again.value.tolist(), strict=True)):
        group, name, offset = "", "", -1  # gRPC consumers record no place
        if (entry := first_entries.get(value)) is not None:
            queue = int(history.reads.queue[entries.read[entry]])
            group, name, offset = facts.group_of(queue), facts.queue_name(queue), int(entries.offset[entry])
        by_group.setdefault(group, []).append(Redelivery(name, offset, history.time_of(event)))
    return by_group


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
    committed_to: dict[tuple[str, str], int] = {}  # by queue and node
    for operation in sorted(operations, key=lambda operation: operation.begin):
        queue = operation.field("queue")
        if not isinstance(queue, str) or split_queue(queue).group != group:
            continue
        node = _answering_node(facts, operation)
        if operation.f == "commit":
            commits[queue] = operation
            committed_to[queue, node] = as_integer(operation.argument) or 0
        elif commit := commits.get(queue):
            fetched = as_integer(operation.result) or 0
            committed = as_integer(commit.argument) or 0
            if fetched < committed:
                yield OffsetRollback(
                    committed_at=commit.invoked.time,
                    committed_to=_answering_node(facts, commit),
                    fetched_at=operation.invoked.time,
                    fetched_from=node,
                    queue=queue,
                    offsets=range(max(fetched, committed_to.get((queue, node), 0)), committed),
                )


def _answering_node(facts: Facts, operation: Operation) -> str:
    """Return the name of the node that answered an operation, or its address if no node has that."""
    address = str(operation.field("node") or "")
    return facts.history.meta.node_at(address) or address
