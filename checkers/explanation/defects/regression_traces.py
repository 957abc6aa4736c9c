"""Collects the evidence of nodes that went back on a commit, term or vote, to match it against known broker defects.

It does the same for name servers whose routes miss the leader.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from checkers.explanation.defects.loss_traces import members_and_faults, traced_crashes, traced_fault
from checkers.explanation.defects.service_traces import traced_route
from checkers.facts.facts import Facts
from checkers.facts.observations import SIDE_CHANNEL, Route
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import COMMIT_FINDINGS, REGRESSED, ROUTE_FINDINGS, VOTE_FINDINGS, LossTrace, Regression
from checkers.results.verdict import Anomaly, Severity, Verdict

REGRESSION_FINDINGS: Final = (*COMMIT_FINDINGS, *VOTE_FINDINGS, "term-decrease")
"""No loss of messages explains these findings, so each needs a defect that matches its own trace."""
_DISAGREEMENT: Final = "disagreement"

_LogReader = Callable[[str], Sequence[LogEntry]]


def regression_traces(facts: Facts, verdict: Verdict, read_logs: _LogReader) -> Iterator[LossTrace]:
    """Yield the evidence (`LossTrace`) for each violation in which a node went back on a commit, a term or a vote,
    or in which a route named a former leader or none.

    It is later matched against known defects. `read_logs` returns the log of the node with a given name.
    """
    origin_by_event = {status.index: (status.node, status.group) for status in facts.observed.statuses}
    origin_by_event |= {ballot.index: (ballot.node, ballot.group) for ballot in facts.observed.ballots}
    for anomaly in (anomaly for record in verdict.records for anomaly in record.anomalies):
        if anomaly.severity is not Severity.VIOLATION or not anomaly.ops:
            continue
        if anomaly.type in ROUTE_FINDINGS:
            yield from _route_traces(facts, anomaly, read_logs)
        if anomaly.type not in REGRESSION_FINDINGS or anomaly.ops[-1] not in origin_by_event:
            continue
        node, group = origin_by_event[anomaly.ops[-1]]  # the last cited event is the node's status or vote
        members, faults = members_and_faults(facts, group)
        times = facts.history.events.time[list(anomaly.ops)]
        has_untimed_vote = any(ballot.time is None and ballot.index in anomaly.ops for ballot in facts.observed.ballots)
        yield LossTrace(
            outcome=REGRESSED,
            cause=anomaly.type,
            # No message is involved, so these two fields hold the span of the events; 0 is the start of the run.
            first_sent=0 if has_untimed_vote else int(times.min()),
            last_ack=int(times.max()),
            claims=facts.history.meta.claims,
            faults=tuple(map(traced_fault, faults)),
            crashes=traced_crashes(facts, members),
            logs={member: read_logs(member) for member in members},
            regression=Regression(node, anomaly.ops, anomaly.offsets),
        )


def _route_traces(facts: Facts, anomaly: Anomaly, read_logs: _LogReader) -> Iterator[LossTrace]:
    """Yield a trace for the answer that a finding about routes objects to, or for both if two name different leaders.
    An answer that lacks the group has none."""
    group = anomaly.scope
    routes = [route for route in facts.observed.routes if group in route.groups]
    cited = [route for route in routes if route.index in anomaly.ops]
    if anomaly.type != _DISAGREEMENT:
        cited = [route for route in cited if route.index == anomaly.ops[-1]]
    elif len({route.groups[group].leader for route in cited}) < 2:
        return
    members, faults = members_and_faults(facts, group)
    times = facts.history.events.time[list(anomaly.ops)]
    for answer in cited:
        earlier = (route for route in routes if _precedes(route, answer))
        yield LossTrace(
            outcome=REGRESSED,
            cause=anomaly.type,
            first_sent=int(times.min()),
            last_ack=int(times.max()),
            group=group,
            claims=facts.history.meta.claims,
            faults=tuple(map(traced_fault, faults)),
            crashes=traced_crashes(facts, members),
            logs={node: read_logs(node) for node in (*members, answer.name_server)},
            routes=[traced_route(route, group) for route in (*earlier, answer)],
            register_s=facts.history.meta.routing.register_s,
            regression=Regression(answer.groups[group].leader or "", anomaly.ops, anomaly.offsets),
        )


def _precedes(route: Route, answer: Route) -> bool:
    """Tell whether the same process had given the lab a route before it was asked for `answer`. The requests of clients
    may be delayed, so their order says nothing."""
    is_same_process = (route.name_server, route.incarnation) == (answer.name_server, answer.incarnation)
    return is_same_process and route.source == SIDE_CHANNEL and route.time < answer.asked_at
