"""Collects each node's response times, and the requests that it left unanswered while it served others.

The check nodes-stay-steady judges them. A request that ends by its timeout proves little alone: an overloaded node
answers nobody in time, and a client's process that stalls receives nothing. But if the same node was asked later by
clients of the same process and answered them soon, in every quarter of the wait, neither was late: the node forgot the
answer.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Final, NamedTuple

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.observations import SIDE_CHANNEL, Route, Status
from checkers.facts.service.node_samples import LAB, Float, client_hosts
from checkers.history.columns import INFO, INVOKE, MODE_ASSIGN, OK, POLL, Int, Mask, Reads, Sends
from checkers.history.event import Event

PARTS_PER_WAIT: Final = 4
"""A wait is divided into this many parts, and another request must have been served within each."""

MIN_TIMEOUT_NS: Final = 400_000_000
"""A request that ended sooner was refused, and did not time out."""


_UNKNOWN_NODE: Final = "a broker"

POLL_REQUESTS: Final = "polls"
SENT: Final = "sends"
ROUTES_LAB: Final = "routes asked by the lab"
STATE: Final = "questions for its state"
LEADING: Final = f"{STATE} as leader"
FOLLOWING: Final = f"{STATE} as follower"


BLOCKS: Final = 32
BLOCK: Final = 3
"""The answers of a node are divided into at most `BLOCKS` blocks, each of at least `BLOCK` answers."""
QUICK_QUANTILE: Final = 0.25
"""This quantile of each block is followed, since other work on the machine delays all but the quick answers."""


@dataclass(frozen=True, slots=True, eq=False)
class ResponseTimes:
    """The response times of one node for one kind of question: when each question was asked and answered, in the order
    of the questions.

    `host` is the process of the client host that asked (-1: not known). Differences below `min_difference_ms` do not
    count, and differences below `min_clear_difference_ms` not even if one node takes many times as long. `shares` has
    the quantiles by which nodes are compared, with their names.
    """

    node: str
    kind: str
    asked_at: Int
    answered_at: Int
    host: Int
    min_difference_ms: float = 5.0
    min_clear_difference_ms: float = 2.0
    shares: tuple[tuple[float, str], ...] = ((0.5, "medians"), (QUICK_QUANTILE, "the quickest quarters"))

    @property
    def took_ms(self) -> Float:
        """Return how many milliseconds each answer took."""
        return (self.answered_at - self.asked_at) / 1e6

    @property
    def span(self) -> tuple[int, int]:
        """Return the time of the first request, and that of the answer to the last."""
        return int(self.asked_at[0]), int(self.answered_at[-1])

    def later(self, since: int) -> ResponseTimes:
        """Return the response times of the requests that were sent at `since` or later."""
        return self.only(self.asked_at >= since)

    def only(self, is_kept: Mask) -> ResponseTimes:
        """Return the response times of the marked requests."""
        return replace(
            self, asked_at=self.asked_at[is_kept], answered_at=self.answered_at[is_kept], host=self.host[is_kept]
        )


@dataclass(frozen=True, slots=True)
class UnansweredRequest:
    """One request that got no answer, or a very late one, or a message that a waiting reader did not get. `index` is
    its event."""

    node: str
    kind: str
    index: int
    asked_at: int
    ended: int
    text: str = ""
    answered: bool = False


def crosses_network(kind: str) -> bool:
    """Tell whether a kind of request travels between hosts. The lab's own status and route requests do not, since it
    makes them on the node's host."""
    return not kind.startswith(STATE) and kind != ROUTES_LAB


def response_times(facts: Facts, calm: Mask) -> list[ResponseTimes]:
    """Return all response times under load by kind and node. `calm` marks the events outside of faults."""
    return [
        *_send_and_poll_times(facts, calm),
        *_other_request_times(facts, calm),
        *_status_and_route_times(facts, calm),
    ]


def _send_and_poll_times(facts: Facts, is_undisturbed: Mask) -> Iterator[ResponseTimes]:
    """Yield each node's response times for sends, and then for the polls of readers with assigned queues."""
    for node, rows in answered_sends(facts, is_undisturbed):
        yield _times_of_rows(facts, facts.history.sends, rows, node=node, kind=SENT)
    for node, rows in _answered_polls(facts, is_undisturbed):
        yield _times_of_rows(facts, facts.history.reads, rows, node=node, kind=POLL_REQUESTS)


def _answered_polls(facts: Facts, is_undisturbed: Mask) -> Iterator[tuple[str, Int]]:
    """Yield each node with the rows of the polls of assigned queues that it answered outside of faults."""
    reads = facts.history.reads
    is_assigned_poll = (reads.kind == POLL) & (reads.mode == MODE_ASSIGN)
    yield from _rows_by_node(facts, reads, is_assigned_poll & _undisturbed_successes(facts, reads, is_undisturbed))


def _times_of_rows(facts: Facts, operations: Sends | Reads, rows: Int, *, node: str, kind: str) -> ResponseTimes:
    """Return when these sends or reads were invoked and answered, and which client host made each."""
    time_by_event = facts.history.events.time
    asked_at = time_by_event[operations.invoked[rows]]
    answered_at = time_by_event[operations.returned[rows]]
    hosts = client_hosts(facts.history, operations.process[rows])
    return _sorted_response_times(node, kind, asked_at, answered_at, hosts)


def _status_and_route_times(facts: Facts, is_undisturbed: Mask) -> Iterator[ResponseTimes]:
    """Yield each node's response times for requests for its status or for routes, under load and outside of faults."""
    spans: dict[tuple[str, str], list[tuple[int, int]]] = {}
    for observation, node, kind in _status_and_route_requests(facts):
        if observation.answered and is_undisturbed[observation.index] and observation.time <= facts.span.load_end:
            spans.setdefault((node, kind), []).append((observation.asked_at, observation.time))
    for (node, kind), pairs in spans.items():
        asked, answered = np.array(pairs, dtype=np.int64).T
        yield _sorted_response_times(node, kind, asked, answered, host=np.full(len(pairs), LAB))


def answered_sends(facts: Facts, calm: Mask) -> Iterator[tuple[str, Int]]:
    """Yield each node with the rows of the sends that it answered at the first attempt, outside of faults (`calm`)."""
    sends = facts.history.sends
    is_success = _undisturbed_successes(facts, sends, is_undisturbed_event=calm)
    yield from _rows_by_node(facts, sends, is_success & sends.is_from_workload & (sends.attempts <= 1))


def _undisturbed_successes(facts: Facts, operations: Sends | Reads, is_undisturbed_event: Mask) -> Mask:
    """Mark the operations that began outside of faults, and succeeded before the load ended."""
    began_undisturbed = is_undisturbed_event[operations.invoked]
    marked: Mask = (operations.type == OK) & began_undisturbed & _ended_under_load(facts, operations)
    return marked


def _ended_under_load(facts: Facts, operations: Sends | Reads) -> Mask:
    """Mark the operations that were completed, with any outcome, before the load ended."""
    completion_event = operations.returned  # -1 without one
    marked: Mask = (completion_event >= 0) & (facts.history.events.time[completion_event] <= facts.span.load_end)
    return marked


def _rows_by_node(facts: Facts, operations: Sends | Reads, is_selected: Mask) -> Iterator[tuple[str, Int]]:
    """Yield each node's name with the rows of the selected operations that it answered."""
    for number, address in enumerate(facts.history.nodes):
        rows = np.flatnonzero(is_selected & (operations.node == number))
        if len(rows):
            yield facts.history.meta.node_at(address) or address, rows


def _other_request_times(facts: Facts, is_undisturbed: Mask) -> Iterator[ResponseTimes]:
    """Yield each node's response times for client requests other than sends and reads, such as offset commits."""
    for name, events in facts.history.other_events.items():
        for node, completions in _successes_by_node(facts, events).items():
            measured = _undisturbed_completions(facts, np.array(completions, dtype=np.int64), is_undisturbed)
            if len(measured):
                yield _times_of_completions(facts, measured, node=node, kind=f"{name} requests")


def _successes_by_node(facts: Facts, events: Iterable[Event]) -> dict[str, list[int]]:
    """Return the indices of the events that complete a client's request successfully, by the node that answered."""
    by_node: dict[str, list[int]] = {}
    for event in events:
        is_from_client = isinstance(event.process, int)  # the lab's own processes have names
        if event.type == "ok" and is_from_client and event.node is not None:
            by_node.setdefault(facts.history.meta.node_at(event.node) or event.node, []).append(event.index)
    return by_node


def _undisturbed_completions(facts: Facts, completions: Int, is_undisturbed: Mask) -> Int:
    """Keep the completion events under load whose invocation is known and lies outside of faults."""
    invocations = facts.history.events.partner[completions]
    is_under_load = facts.history.events.time[completions] <= facts.span.load_end
    is_kept: Mask = (invocations >= 0) & is_undisturbed[invocations] & is_under_load
    return completions[is_kept]


def _times_of_completions(facts: Facts, completions: Int, *, node: str, kind: str) -> ResponseTimes:
    """Return the response times of the requests that these events complete."""
    events = facts.history.events
    invocations = events.partner[completions]
    hosts = client_hosts(facts.history, events.process[invocations])
    return _sorted_response_times(node, kind, events.time[invocations], events.time[completions], hosts)


def _sorted_response_times(node: str, kind: str, asked: Int, answered: Int, host: Int) -> ResponseTimes:
    """Return the response times of these requests, sorted by when they were asked."""
    order = np.argsort(asked, kind="stable")
    return ResponseTimes(node, kind, asked[order], answered[order], host[order])


def _status_and_route_requests(facts: Facts) -> Iterator[tuple[Status | Route, str, str]]:
    """Yield (request, node that was asked, label of its kind) for each request for a status or a route."""
    observed = facts.observed
    for status in (*observed.statuses, *observed.appointed):  # of groups with elected and with appointed leaders
        yield status, status.node, _status_label(facts, status)
    for route in observed.routes:
        is_from_lab = route.source == SIDE_CHANNEL
        yield route, route.name_server, ROUTES_LAB if is_from_lab else "routes asked by clients"


def _status_label(facts: Facts, status: Status) -> str:
    """Return the label of a status request, so that leaders, followers and other nodes are compared separately."""
    non_replica_roles = facts.history.meta.roles  # such as "controller"
    if not status.role or status.role in non_replica_roles:
        return STATE
    return FOLLOWING if status.role == "follower" else LEADING


def unanswered_requests(facts: Facts, calm: Mask, all_times: Sequence[ResponseTimes]) -> list[UnansweredRequest]:
    """Return the requests that got no answer or a late one although the node served others meanwhile, in order of time.
    `calm` marks the events outside of faults, and only those count."""
    requests = [
        *_unanswered_sends(facts, calm, all_times),
        *_unanswered_other_operations(facts, calm, all_times),
        *_unanswered_status_and_route_requests(facts, calm, all_times),
    ]
    return sorted(requests, key=lambda request: (request.asked_at, request.index))


def _unanswered_sends(
    facts: Facts, is_undisturbed: Mask, all_times: Sequence[ResponseTimes]
) -> Iterator[UnansweredRequest]:
    """Yield the sends outside of faults that timed out or were answered late, while a node of their broker group kept
    answering other sends. Each is blamed on that node, with a remark on whether its message was stored."""
    timed_out = _timed_out_sends(facts)
    times_by_group = _send_times_by_group(facts, all_times)
    for row, wait in _slow_sends(facts, timed_out, is_undisturbed):
        group = facts.group_of(int(facts.send_queue[row]))
        serving_node = _first_serving_node(times_by_group.get(group, ()), wait)
        if serving_node is not None:
            was_stored_text = _stored_text(facts, int(facts.history.sends.value[row]))
            yield wait.as_request(serving_node, kind=SENT, was_only_late=not timed_out[row], text=was_stored_text)


class _RequestWait(NamedTuple):
    """A client host waited from `begin` to `end` for the answer to the request with the event `invocation`."""

    invocation: int
    host: int
    begin: int
    end: int

    def as_request(self, node: str, *, kind: str, was_only_late: bool, text: str = "") -> UnansweredRequest:
        """Describe the wait as a request that a node answered late or never."""
        return UnansweredRequest(node, kind, self.invocation, self.begin, self.end, text, answered=was_only_late)


def _first_serving_node(times_of_nodes: Iterable[ResponseTimes], wait: _RequestWait) -> str | None:
    """Return the first node that answered other requests of the same client host throughout a wait, or None."""
    return next(
        (times.node for times in times_of_nodes if served_meanwhile(times, wait.host, wait.begin, wait.end)), None
    )


def _slow_sends(facts: Facts, timed_out: Mask, is_undisturbed: Mask) -> Iterator[tuple[int, _RequestWait]]:
    """Return the row and the wait of each send of the load that timed out or was late, outside of faults."""
    sends = facts.history.sends
    is_measured = sends.is_from_workload & _ended_under_load(facts, sends) & is_undisturbed[sends.invoked]
    rows = np.flatnonzero(is_measured & (timed_out | _late_sends(facts)))
    waits = _request_waits(facts, sends.invoked[rows], sends.returned[rows], sends.process[rows])
    return zip(rows.tolist(), waits, strict=True)


def _late_sends(facts: Facts) -> Mask:
    """Mark the sends that succeeded, but took as long as a timeout."""
    sends = facts.history.sends
    took_ns = facts.history.events.time[sends.returned] - facts.history.events.time[sends.invoked]
    marked: Mask = (sends.type == OK) & (took_ns >= MIN_TIMEOUT_NS)
    return marked


def _request_waits(facts: Facts, invocations: Int, completions: Int, processes: Int) -> Iterator[_RequestWait]:
    """Yield a wait for each request, given its two events and its client process."""
    time_by_event = facts.history.events.time
    hosts = client_hosts(facts.history, processes)
    for invocation, completion, host in zip(invocations.tolist(), completions.tolist(), hosts.tolist(), strict=True):
        yield _RequestWait(invocation, host, begin=int(time_by_event[invocation]), end=int(time_by_event[completion]))


def _timed_out_sends(facts: Facts) -> Mask:
    """Mark the sends that got no answer, needed a retry, or got a status such as FLUSH_DISK_TIMEOUT."""
    sends = facts.history.sends
    timeout_statuses = [number for number, name in enumerate(facts.history.statuses) if name.endswith("_TIMEOUT")]
    marked: Mask = (sends.type == INFO) | (sends.attempts > 1) | np.isin(sends.status, timeout_statuses)
    return marked


def _send_times_by_group(facts: Facts, all_times: Sequence[ResponseTimes]) -> dict[str, list[ResponseTimes]]:
    """Return the response times of sends by the broker group of their node; under "" if it has none."""
    by_group: dict[str, list[ResponseTimes]] = {}
    for times in all_times:
        if times.kind == SENT:
            by_group.setdefault(facts.history.meta.group_of_node(times.node) or "", []).append(times)
    return by_group


def _stored_text(facts: Facts, value: int) -> str:
    """Return a clause that tells whether a message was stored: the final read or an earlier one has returned it."""
    is_stored = facts.logs.in_final_read_by_value[value] or facts.logs.was_read_by_value[value]
    return "and the message was stored" if is_stored else "and the message was not stored"


def _unanswered_other_operations(
    facts: Facts, is_undisturbed: Mask, all_times: Sequence[ResponseTimes]
) -> Iterator[UnansweredRequest]:
    """Yield the requests other than sends that timed out or were late, outside of faults. To rule out a general stall,
    a request counts only if its client host kept getting other answers while it waited."""
    answers_of_brokers = _merged_by_node([times for times in all_times if times.kind in (SENT, POLL_REQUESTS)])
    # A timeout is recorded as a completion event, too.
    for operation_id, slow_completions in _slow_completions_by_operation(facts):
        successes = _successful_operations(facts, operation_id)
        for wait, request in _describe_slow_calls(facts, successes.kind, slow_completions, all_times):
            if is_undisturbed[wait.invocation] and _were_others_served(successes, answers_of_brokers, wait):
                yield request


def _describe_slow_calls(
    facts: Facts, operation_name: str, completions: Int, all_times: Sequence[ResponseTimes]
) -> Iterator[tuple[_RequestWait, UnansweredRequest]]:
    """Yield (the client's wait, its description for the report) for each call that timed out or succeeded late.

    `completions` are the events that end these calls of one operation, such as "poll".
    """
    events = facts.history.events
    node_by_event = _asked_nodes(facts, operation_name, all_times)
    waits = _request_waits(
        facts, invocations=events.partner[completions], completions=completions, processes=events.process[completions]
    )
    for completion, wait in zip(completions.tolist(), waits, strict=True):
        node = node_by_event.get(completion, _UNKNOWN_NODE)
        yield wait, wait.as_request(node, kind=operation_name, was_only_late=bool(events.type[completion] == OK))


def _slow_completions_by_operation(facts: Facts) -> Iterator[tuple[int, Int]]:
    """Yield (id of a client function such as "poll", the events that end its timed-out or late calls). Sends, appends
    and a consumer's processing of a message ("handle") are left out."""
    function_by_event = facts.history.events.f
    is_slow = _client_events_under_load(facts) & _slow_completions(facts)
    for function in np.unique(function_by_event[is_slow]).tolist():
        if facts.history.functions[function] not in ("send", "append", "handle"):
            yield function, np.flatnonzero(is_slow & (function_by_event == function))


def _client_events_under_load(facts: Facts) -> Mask:
    """Mark the events under load of those client operations that have both an invocation and a completion."""
    events = facts.history.events
    is_paired = events.partner >= 0
    is_from_client = events.process >= 0
    marked: Mask = is_paired & is_from_client & (events.time <= facts.span.load_end)
    return marked


def _slow_completions(facts: Facts) -> Mask:
    """Mark the events that end a request without an answer (INFO), or with a late success. A successful poll is never
    late, because it may wait for a message to arrive."""
    events = facts.history.events
    invoked_at = events.time[np.maximum(events.partner, 0)]  # the partner is the invocation; -1 without one
    is_late = (events.type == OK) & (events.time - invoked_at >= MIN_TIMEOUT_NS)
    poll_ids = [number for number, name in enumerate(facts.history.functions) if name == "poll"]
    marked: Mask = (events.type == INFO) | (is_late & ~np.isin(events.f, poll_ids))
    return marked


def _successful_operations(facts: Facts, function: int) -> ResponseTimes:
    """Return the times of the successful calls of the function with this id, whichever node answered them."""
    events = facts.history.events
    completion_of = events.partner  # by invocation; -1 without one
    completed_calls = np.flatnonzero((events.f == function) & (events.type == INVOKE) & (completion_of >= 0))
    outcomes = events.type[completion_of[completed_calls]]
    successes = completed_calls[outcomes == OK]
    return ResponseTimes(
        node=_UNKNOWN_NODE,
        kind=facts.history.functions[function],
        asked_at=events.time[successes],
        answered_at=events.time[completion_of[successes]],
        host=client_hosts(facts.history, events.process[successes]),
    )


def _were_others_served(
    same_kind_times: ResponseTimes, broker_times: Sequence[ResponseTimes], wait: _RequestWait
) -> bool:
    """Tell whether a client host's other requests were answered while one waited, which rules out a general stall. They
    must be of the same kind, or else every broker must have answered some."""
    if served_meanwhile(same_kind_times, wait.host, wait.begin, wait.end):
        return True
    return bool(broker_times) and all(
        served_meanwhile(times, wait.host, wait.begin, wait.end) for times in broker_times
    )


def _asked_nodes(facts: Facts, name: str, all_times: Iterable[ResponseTimes]) -> dict[int, str]:
    """Return {event index: node that was asked} for the operations with this name, as far as the node is known. For a
    timed-out poll, the node is inferred from which nodes served clients (`all_times`)."""
    history = facts.history
    node_by_event = {  # `history.lab` finds events by name, and `node_at` turns an address into a node's name
        event.index: history.meta.node_at(event.node) or event.node for event in history.lab(name) if event.node
    }
    if name == "poll":
        node_by_event |= _nodes_of_unanswered_reads(facts, all_times)
    return node_by_event


def _nodes_of_unanswered_reads(facts: Facts, all_times: Iterable[ResponseTimes]) -> dict[int, str]:
    """Infer which node each timed-out read had asked, as {completion event: node}. That is possible where only one node
    of the queue's broker group served clients."""
    reads = facts.history.reads
    node_by_group = _sole_serving_nodes(facts, all_times)
    has_timed_out = (reads.type == INFO) & (reads.returned >= 0)  # completed with an unknown outcome
    node_by_event = {}
    for row in np.flatnonzero(has_timed_out & (reads.queue >= 0)).tolist():
        group = facts.group_of(int(reads.queue[row]))
        if group in node_by_group:
            node_by_event[int(reads.returned[row])] = node_by_group[group]
    return node_by_event


def _sole_serving_nodes(facts: Facts, all_times: Iterable[ResponseTimes]) -> dict[str | None, str]:
    """Return {group: node} for the groups in which only one node has answered sends or polls."""
    nodes_by_group: dict[str | None, set[str]] = {}
    for times in all_times:
        if times.kind in (SENT, POLL_REQUESTS):
            nodes_by_group.setdefault(facts.history.meta.group_of_node(times.node), set()).add(times.node)
    return {group: nodes.pop() for group, nodes in nodes_by_group.items() if len(nodes) == 1}


def _merged_by_node(all_times: Iterable[ResponseTimes]) -> list[ResponseTimes]:
    """Merge each node's response times for all kinds of requests into one series."""
    by_node: dict[str, list[ResponseTimes]] = {}
    for times in all_times:
        by_node.setdefault(times.node, []).append(times)
    result = []
    for node, of_node in by_node.items():
        asked = np.concatenate([times.asked_at for times in of_node])
        answered = np.concatenate([times.answered_at for times in of_node])
        hosts = np.concatenate([times.host for times in of_node])
        result.append(_sorted_response_times(node, "anything", asked, answered, hosts))
    return result


def _unanswered_status_and_route_requests(
    facts: Facts, is_undisturbed: Mask, all_times: Sequence[ResponseTimes]
) -> Iterator[UnansweredRequest]:
    """Yield the requests for a status or a route that timed out although both sides were working: during the wait the
    node answered some other request, and the lab received some other answer."""
    answers_to_lab = [times for times in all_times if _were_asked_by_lab(times)]
    for request, node, kind in _status_and_route_requests(facts):
        if _timed_out_under_load(facts, request) and is_undisturbed[request.index]:
            answers_of_node = [times for times in all_times if times.node == node]
            if _any_served_during(answers_of_node, request) and _any_served_during(answers_to_lab, request):
                yield UnansweredRequest(node, kind, request.index, asked_at=request.asked_at, ended=request.time)


def _were_asked_by_lab(times: ResponseTimes) -> bool:
    """Tell whether the lab itself, and not a client, made these requests. A series never mixes the two, so its first
    request decides."""
    return bool(len(times.host) and times.host[0] == LAB)


def _timed_out_under_load(facts: Facts, request: Status | Route) -> bool:
    """Tell whether a request ended unanswered during the load, after too long a wait to have been refused."""
    waited_ns = request.time - request.asked_at
    return not request.answered and waited_ns >= MIN_TIMEOUT_NS and request.time <= facts.span.load_end


def _any_served_during(others: Iterable[ResponseTimes], request: Status | Route) -> bool:
    """Tell whether some other request was both asked and answered while this one waited."""
    return any(
        _any_served_within(times.asked_at, times.answered_at, begin=request.asked_at, end=request.time)
        for times in others
    )


def served_meanwhile(times: ResponseTimes, host: int, begin: int, end: int) -> bool:
    """Tell whether a client `host` kept getting answers while one of its requests waited from `begin` to `end`.

    The wait is cut into equal parts. In each part, some request of `times` must have been both sent and answered. A
    wait that is too short for a timeout gives False.
    """
    if end - begin < MIN_TIMEOUT_NS:
        return False
    first, last = np.searchsorted(times.asked_at, (begin, end))
    is_same_host = times.host[first:last] == host
    asked = times.asked_at[first:last][is_same_host]
    answered = times.answered_at[first:last][is_same_host]
    edges = np.linspace(begin, end, PARTS_PER_WAIT + 1).astype(np.int64).tolist()
    return all(_any_served_within(asked, answered, part_begin, part_end) for part_begin, part_end in pairwise(edges))


def _any_served_within(asked: Int, answered: Int, begin: int, end: int) -> bool:
    """Tell whether some request was both asked and answered between two times. `asked` must be sorted."""
    first, last = np.searchsorted(asked, (begin, end))
    return bool((answered[first:last] <= end).any())
