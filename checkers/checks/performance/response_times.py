"""How long did each node take to answer, and which requests did it not answer while it served others? Parts of C22.

A request that ends by its timeout proves little alone: an overloaded node answers nobody in time, and a client's
process that stalls receives nothing. But if the same node was asked later by clients of the same process and
answered them soon, in every quarter of the wait, neither was late: the node forgot the answer.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.node_samples import Float, client_hosts
from checkers.facts.observations import SIDE_CHANNEL, Route, Status
from checkers.history.columns import INFO, INVOKE, MODE_ASSIGN, OK, POLL, Int, Mask, Reads, Sends

PARTS: Final = 4
"""A wait is divided into this many parts, and another request must have been served within each."""

MIN_TIMEOUT_NS: Final = 400_000_000
"""A request that ended sooner was refused, and did not time out."""

LAB: Final = -2
"""Stands for the lab's own process where others have the number of a client host's process."""

READ: Final = "polls"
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

    def later(self, since: int) -> ResponseTimes:
        """Return the response times of the questions from a time on."""
        first = int(np.searchsorted(self.asked_at, since))
        return replace(
            self, asked_at=self.asked_at[first:], answered_at=self.answered_at[first:], host=self.host[first:]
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
    """Tell whether a kind of question travels between hosts. The lab asks each node for its state on the node's own
    host."""
    return not kind.startswith(STATE) and kind != ROUTES_LAB


def response_times(facts: Facts, calm: Mask) -> list[ResponseTimes]:
    """Return all response times under load by kind and node. `calm` marks the events outside of faults."""
    return [*_send_and_poll_times(facts, calm), *_offset_requests(facts, calm), *_status_and_route_times(facts, calm)]


def _send_and_poll_times(facts: Facts, is_undisturbed: Mask) -> Iterator[ResponseTimes]:
    """Yield each node's response times for sends, and then for the polls of readers with assigned queues."""
    history = facts.history
    reads = history.reads
    polls = (reads.type == OK) & (reads.kind == POLL) & (reads.mode == MODE_ASSIGN) & (reads.returned >= 0)
    for kind, table, by_node in (
        (SENT, history.sends, answered_sends(facts, is_undisturbed)),
        (READ, reads, _by_node(facts, is_undisturbed, polls, reads)),
    ):
        for node, rows in by_node:
            asked = history.events.time[table.invoked[rows]]
            answered = history.events.time[table.returned[rows]]
            yield _sorted_response_times(node, kind, asked, answered, client_hosts(history, table.process[rows]))


def _status_and_route_times(facts: Facts, is_undisturbed: Mask) -> Iterator[ResponseTimes]:
    """Yield each node's response times for requests for its status or for routes, under load and outside of faults."""
    spans: dict[tuple[str, str], list[tuple[int, int]]] = {}
    for observation, node, kind in _observations(facts):
        if observation.answered and is_undisturbed[observation.index] and observation.time <= facts.span.load_end:
            spans.setdefault((node, kind), []).append((observation.asked_at, observation.time))
    for (node, kind), pairs in spans.items():
        asked, answered = np.array(pairs, dtype=np.int64).T
        yield _sorted_response_times(node, kind, asked, answered, host=np.full(len(pairs), LAB))


def answered_sends(facts: Facts, calm: Mask) -> Iterator[tuple[str, Int]]:
    """Yield each node with the rows of the sends that it answered at the first attempt, outside of faults (`calm`)."""
    sends = facts.history.sends
    good = (sends.type == OK) & sends.is_from_workload & (sends.returned >= 0) & (sends.attempts <= 1)
    yield from _by_node(facts, calm, good, sends)


def _by_node(facts: Facts, is_undisturbed: Mask, rows: Mask, table: Sends | Reads) -> Iterator[tuple[str, Int]]:
    """Yield each node's name with those of the marked `rows` that it answered, under load and outside of faults."""
    history = facts.history
    time = facts.history.events.time
    rows = rows & is_undisturbed[table.invoked] & (time[np.maximum(table.returned, 0)] <= facts.span.load_end)
    for number, address in enumerate(history.nodes):
        of_node = np.flatnonzero(rows & (table.node == number))
        if len(of_node):
            yield history.meta.node_at(address) or address, of_node


def _offset_requests(facts: Facts, is_undisturbed: Mask) -> Iterator[ResponseTimes]:
    """Yield the response times of what clients ask now and then: commits and fetches of offsets."""
    history = facts.history
    events = facts.history.events
    for name, of_kind in history.other_events.items():
        by_node: dict[str, list[int]] = {}
        for event in of_kind:
            if event.type == "ok" and isinstance(event.process, int) and event.node is not None:
                by_node.setdefault(history.meta.node_at(event.node) or event.node, []).append(event.index)
        for node, indices in by_node.items():
            returned = np.array(indices, dtype=np.int64)
            invoked = events.partner[returned]
            is_measured = (invoked >= 0) & is_undisturbed[invoked] & (events.time[returned] <= facts.span.load_end)
            invoked = invoked[is_measured]
            returned = returned[is_measured]
            host = client_hosts(history, events.process[invoked])
            if len(invoked):
                yield _sorted_response_times(
                    node, f"{name} requests", events.time[invoked], events.time[returned], host
                )


def _sorted_response_times(node: str, kind: str, asked: Int, answered: Int, host: Int) -> ResponseTimes:
    """Return the response times of these requests, sorted by when they were asked."""
    order = np.argsort(asked, kind="stable")
    return ResponseTimes(node, kind, asked[order], answered[order], host[order])


def _observations(facts: Facts) -> Iterator[tuple[Status | Route, str, str]]:
    """Yield (observation, node, kind of request) for each request for a status or a route. The kind of a status request
    names the node's role in its replica group, if it has one."""
    observed = facts.observed
    for status in (*observed.statuses, *observed.appointed):
        if not status.role or status.role in facts.history.meta.roles:  # such as "controller"
            yield status, status.node, STATE
        else:
            yield status, status.node, FOLLOWING if status.role == "follower" else LEADING
    for route in observed.routes:
        yield route, route.name_server, ROUTES_LAB if route.source == SIDE_CHANNEL else "routes asked by clients"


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
    """Yield the sends that timed out or were answered late, while a node of their group served others."""
    history = facts.history
    sends = history.sends
    sent_at = history.events.time[sends.invoked]
    ended_at = history.events.time[sends.returned]
    timed_out = _timed_out_sends(facts)
    is_late = (sends.type == OK) & (ended_at - sent_at >= MIN_TIMEOUT_NS)
    ended_under_load = sends.is_from_workload & (sends.returned >= 0) & (ended_at <= facts.span.load_end)
    slow_sends = np.flatnonzero((timed_out | is_late) & ended_under_load & is_undisturbed[sends.invoked])
    node_times_by_group = _send_times_by_group(facts, all_times)
    host_of_send = client_hosts(history, sends.process)
    for row in slow_sends.tolist():
        wait = (int(sent_at[row]), int(ended_at[row]))
        group = facts.group_of(int(facts.send_queue[row]))
        for node_times in node_times_by_group.get(group, ()):
            if served_meanwhile(node_times, int(host_of_send[row]), *wait):
                text = _stored_text(facts, int(sends.value[row]))
                yield UnansweredRequest(
                    node_times.node, SENT, int(sends.invoked[row]), *wait, text, answered=not timed_out[row]
                )
                break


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
    """Yield the operations other than sends that got no answer or a late one, while other requests were served."""
    events = facts.history.events
    broker_times = _merged_by_node([times for times in all_times if times.kind in (SENT, READ)])
    for function, completions in _unanswered_by_function(facts):
        host_by_event = client_hosts(facts.history, events.process)
        successes = _successful_operations(facts, function, host_by_event)
        node_by_event = _asked_nodes(facts, successes.kind, all_times)
        for completion in completions.tolist():
            invocation = int(events.partner[completion])
            begin = int(events.time[invocation])
            end = int(events.time[completion])
            host = int(host_by_event[completion])
            if is_undisturbed[invocation] and _were_others_served(successes, broker_times, host, begin, end):
                node = node_by_event.get(completion, successes.node)
                answered = bool(events.type[completion] == OK)
                yield UnansweredRequest(node, successes.kind, invocation, begin, end, answered=answered)


def _unanswered_by_function(facts: Facts) -> Iterator[tuple[int, Int]]:
    """Yield the number of each function other than sending and handling, with its completions under load that have no
    answer or a late one. A poll is never late, since it may wait for a message."""
    events = facts.history.events
    of_clients = (events.partner >= 0) & (events.process >= 0) & (events.time <= facts.span.load_end)
    took = events.time - events.time[np.maximum(events.partner, 0)]
    is_late = (events.type == OK) & (took >= MIN_TIMEOUT_NS)
    for function in np.unique(events.f[of_clients]).tolist():
        name = facts.history.functions[function]
        if name in ("send", "append", "handle"):
            continue
        is_unanswered = events.type == INFO
        if name != "poll":
            is_unanswered |= is_late
        completions = np.flatnonzero(of_clients & (events.f == function) & is_unanswered)
        if len(completions):
            yield function, completions


def _successful_operations(facts: Facts, function: int, hosts: Int) -> ResponseTimes:
    """Return the times of the successful calls of one function. `hosts` has the client host of each event."""
    events = facts.history.events
    invoked = np.flatnonzero((events.f == function) & (events.type == INVOKE) & (events.partner >= 0))
    invoked = invoked[events.type[events.partner[invoked]] == OK]
    name = facts.history.functions[function]
    return ResponseTimes("a broker", name, events.time[invoked], events.time[events.partner[invoked]], hosts[invoked])


def _were_others_served(
    same_kind: ResponseTimes, brokers: Sequence[ResponseTimes], host: int, begin: int, end: int
) -> bool:
    """Tell whether a client host got answers during a span: to requests of the same kind, or from every broker."""
    if served_meanwhile(same_kind, host, begin, end):
        return True
    return bool(brokers) and all(served_meanwhile(times, host, begin, end) for times in brokers)


def _asked_nodes(facts: Facts, name: str, all_times: Iterable[ResponseTimes]) -> dict[int, str]:
    """Return {event: node that was asked} for the operations with this name, as far as the node is known."""
    history = facts.history
    node_by_event = {
        event.index: history.meta.node_at(event.node) or event.node for event in history.lab(name) if event.node
    }
    if name == "poll":
        node_by_event |= _nodes_of_unanswered_polls(facts, all_times)
    return node_by_event


def _nodes_of_unanswered_polls(facts: Facts, all_times: Iterable[ResponseTimes]) -> dict[int, str]:
    """Return {completion event: node} for each unanswered poll in whose broker group only one node served clients."""
    reads = facts.history.reads
    serving: dict[str | None, set[str]] = {}
    for times in all_times:
        if times.kind in (SENT, READ):
            serving.setdefault(facts.history.meta.group_of_node(times.node), set()).add(times.node)
    node_by_event = {}
    for row in np.flatnonzero((reads.type == INFO) & (reads.queue >= 0) & (reads.returned >= 0)).tolist():
        nodes = serving.get(facts.group_of(int(reads.queue[row])), set())
        if len(nodes) == 1:
            node_by_event[int(reads.returned[row])] = next(iter(nodes))
    return node_by_event


def _merged_by_node(all_times: Iterable[ResponseTimes]) -> list[ResponseTimes]:
    """Return for each node its response times for all kinds of questions together."""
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
    by_node: dict[str, list[ResponseTimes]] = {}
    for other in all_times:
        by_node.setdefault(other.node, []).append(other)
    by_lab = [other for other in all_times if len(other.host) and other.host[0] == LAB]
    for observation, node, kind in _observations(facts):
        timed_out = not observation.answered and observation.time - observation.asked_at >= MIN_TIMEOUT_NS
        if not timed_out or not is_undisturbed[observation.index] or observation.time > facts.span.load_end:
            continue
        wait = (observation.asked_at, observation.time)
        served = any(_any_served_within(other.asked_at, other.answered_at, *wait) for other in by_node.get(node, ()))
        lab_received = any(_any_served_within(other.asked_at, other.answered_at, *wait) for other in by_lab)
        if served and lab_received:
            yield UnansweredRequest(node, kind, observation.index, observation.asked_at, observation.time)


def served_meanwhile(times: ResponseTimes, host: int, begin: int, end: int) -> bool:
    """Tell whether, in each of the `PARTS` equal parts of a wait, a client of the same host asked and was answered.
    False for a wait that is too short for a timeout."""
    if end - begin < MIN_TIMEOUT_NS:
        return False
    first, last = np.searchsorted(times.asked_at, (begin, end))
    is_same_host = times.host[first:last] == host
    asked = times.asked_at[first:last][is_same_host]
    answered = times.answered_at[first:last][is_same_host]
    edges = np.linspace(begin, end, PARTS + 1).astype(np.int64).tolist()
    return all(_any_served_within(asked, answered, part_begin, part_end) for part_begin, part_end in pairwise(edges))


def _any_served_within(asked: Int, answered: Int, begin: int, end: int) -> bool:
    """Tell whether some request was both asked and answered between two times. `asked_at` must be sorted."""
    first, last = np.searchsorted(asked, (begin, end))
    return bool((answered[first:last] <= end).any())
