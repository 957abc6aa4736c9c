"""Prepares the data from which the HTML report of a run draws the cluster and its nodes. Times are seconds."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

import numpy as np

from checkers.cluster_state.from_history import Changes, ClusterHistory, cluster_history
from checkers.cluster_state.state import ClusterState, Condition, Links, NodeState, isolation_texts
from checkers.cluster_state.table import role_and_term
from checkers.declarations.words import Words
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import TAKES_COPIES
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.send_answers import sends_to
from checkers.history.columns import NEVER, Mask, mask_of
from checkers.history.meta import Meta
from checkers.history.stored_plan import secrets_of_run
from checkers.node_logs.kinds import LINE_CHARS
from checkers.node_logs.reading import Start, log_files, node_entries
from checkers.node_logs.unusual import first_unusual_entries
from checkers.results.summary import worst_recovery
from checkers.results.verdict import Severity, Verdict
from checkers.text.escaping import clipped
from checkers.text.passwords import masked_text

LOG_ENDS_KEPT: Final = 1000
"""About how many reports of its log's end the page has for each node."""


def cluster_data(
    verdict: Verdict, facts: Facts, folder: Path | None, start: Start | None, drops_ns: Sequence[int] = ()
) -> dict[str, Any]:
    """Return the JSON from which the HTML report draws the cluster: the states of nodes and links over time, and the
    `moment` that it shows first.

    Nodes are referred to by their position in `nodes`. `folder` is that of the run, for the nodes' logs. `drops_ns`
    is as for `deciding_moment`.
    """
    cluster = cluster_history(facts)
    words = facts.history.meta.words
    number = {node: position for position, node in enumerate(cluster.nodes)}
    alone = sole_copies(facts, cluster)
    logged = sorted(_unusual_lines(verdict, facts, cluster, folder, start))
    nodes = [
        {
            "name": clipped(node),
            "states": [_node_state_json(time, state, words) for time, state in changes],
            "ends": _thinned_log_ends(cluster.log_ends.get(node, ())),
            "alone": [
                {"acknowledged": [round(time / 1e9, 3) for time in copies.acknowledged], "to": copies.until / 1e9}
                for copies in alone
                if copies.node == node
            ],
            "logged": [{"from": time, "text": text} for time, name, text in logged if name == node],
        }
        for node, changes in cluster.nodes.items()
    ]
    return {
        "nodes": nodes,
        "groups": [[clipped(name), [number[node] for node in nodes]] for name, nodes in cluster.groups.items()],
        "helpers": [[_role_heading(role), [number[node] for node in nodes]] for role, nodes in cluster.helpers.items()],
        "zones": _zones_json(facts.history.meta, number),
        "clients": [number[host] for host in cluster.clients],
        "links": [_links_json(time, links, cluster, number) for time, links in cluster.links],
        "moment": deciding_moment(verdict, facts, cluster, drops_ns) / 1e9,
    }


def _zones_json(meta: Meta, number: dict[str, int]) -> list[tuple[str, list[int]]]:
    """Return each availability zone with the positions of its nodes."""
    zones = []
    for zone, hosts in meta.zones.items():
        positions = [position for node, position in number.items() if meta.host_of(node) in hosts]
        zones.append((clipped(zone), positions))
    return zones


def _role_heading(role: str) -> str:
    """Return the heading for the nodes of a role, such as "name servers"."""
    return {"namesrv": "name servers", "proxy": "proxies"}.get(role, f"{clipped(role)}s")


def _node_state_json(time: int, state: NodeState, words: Words) -> dict[str, Any]:
    """Return the page's JSON for the state that a node has from `time` on."""
    role, term = role_and_term(state, words)
    return {
        "from": time / 1e9,
        "condition": state.condition.value,
        "isDown": state.condition.is_down and state.condition is not Condition.ABSENT,
        "role": clipped(role),
        "term": clipped(term),
        "leads": [clipped(group) for group in state.led_groups],
    }


def _links_json(time: int, links: Links, cluster: ClusterHistory, number: dict[str, int]) -> dict[str, Any]:
    """Return the page's JSON for the links that are cut from `time` on. `number` has the position of each node in the
    page's list."""
    isolation = isolation_texts(links.cuts, cluster.servers, cluster.clients)
    return {
        "from": time / 1e9,
        "cuts": sorted((number[sender], number[receiver]) for sender, receiver in links.cuts),
        "hasUnknown": links.has_unknown,
        "isolation": {number[node]: clipped(text) for node, text in isolation.items()},
    }


def _thinned_log_ends(ends: Changes[int]) -> list[dict[str, float]]:
    """Return the reports of a log's end as JSON, thinned out evenly to about LOG_ENDS_KEPT. The last one is always
    kept."""
    step = len(ends) // LOG_ENDS_KEPT + 1
    kept_newest_first = ends[::-step]
    return [{"from": round(time / 1e9, 3), "end": end} for time, end in reversed(kept_newest_first)]


def _unusual_lines(
    verdict: Verdict, facts: Facts, cluster: ClusterHistory, folder: Path | None, start: Start | None
) -> Iterator[tuple[float, str, str]]:
    """Yield the time, the node and the masked text of each unusual line in the nodes' logs.

    If the verdict quotes lines of a node, these are taken. The logs of the other nodes are searched from the first
    fault on.
    """
    quoted = [(line.first_s, line.node, line.text) for line in verdict.logged if line.first_s is not None]
    yield from ((time, node, clipped(text, LINE_CHARS)) for time, node, text in quoted)
    if folder is None or start is None or not facts.faults:
        return
    folders = [path for path in sorted((folder / "nodes").glob("*")) if path.name in cluster.nodes]
    logs = {path.name: node_entries(path.name, log_files(path), folder, start) for path in folders}
    secrets = secrets_of_run(folder)
    for entry in first_unusual_entries(logs, facts.faults[0].disturbs_from, facts.span.load_end):
        if all(node != entry.node for _, node, _ in quoted):
            yield (entry.time or 0) / 1e9, entry.node, clipped(masked_text(entry.text, secrets), LINE_CHARS)


# --- Chooses the instant of a run that best shows the reason for its verdict.


AFTERMATH_NS: Final = 1_000_000_000
"""For how long the effect of a fault without a healing is looked for."""


def deciding_moment(verdict: Verdict, facts: Facts, cluster: ClusterHistory, drops_ns: Sequence[int] = ()) -> int:
    """Return the instant of a run that best shows the reason for its verdict.

    The first of these that exists is taken: the impossible answer of a counter-example, an instant during the faults
    that caused the loss, the last acknowledgement of a lost message, the first of the stops at which a user's consumer
    dropped keys (`drops_ns`), the first violation, an instant during the fault with the longest outage, and the middle
    of the load.
    """
    calls = verdict.summary.operations
    example = calls.example if calls else ()
    if impossible := next((one for one in example if one.is_impossible), None):
        return round((impossible.end_s or impossible.begin_s) * 1e9)
    history = facts.history
    lost = np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends])
    lost_times: list[int] = np.sort(history.events.time[history.sends.returned[lost]]).tolist()
    causes = sorted(verdict.summary.causes, key=lambda cause: -cause.messages)
    if faults := [step for step in facts.faults if causes and step.id in causes[0].faults]:
        return _worst_instant(cluster, faults, lost_times, facts.span.end)
    if lost_times:
        return lost_times[-1]
    if drops_ns:
        return min(drops_ns)
    anomalies = (anomaly for record in verdict.records for anomaly in record.anomalies)
    violations = [anomaly for anomaly in anomalies if anomaly.severity is Severity.VIOLATION]
    if violation := next((anomaly for anomaly in violations if anomaly.core or anomaly.ops), None):
        return history.time_of(max(violation.core or violation.ops))
    outages = {fault.id: (worst_recovery([fault.rto]) or (0.0, None))[0] for fault in verdict.fault_rows}
    if facts.faults:
        longest = max(facts.faults, key=lambda step: outages.get(step.id, 0.0))
        return _worst_instant(cluster, [longest], lost_times, facts.span.end)
    return (facts.span.load_begin + facts.span.load_end) // 2


def _worst_instant(
    cluster: ClusterHistory, faults: Sequence[RecordedFault], lost_times: Sequence[int], run_end: int
) -> int:
    """Return the instant to show for these faults: one within the period in which the cluster was most disturbed.

    It is the last time in that period at which a lost message was acknowledged (`lost_times`), or else the period's
    middle.
    """
    begin = min(fault.inject_end for fault in faults)
    end = max(fault.heal_begin if fault.heal_seen else fault.inject_end + AFTERMATH_NS for fault in faults)
    end = max(begin, min(end, run_end))
    edges = [begin, *(time for time in cluster.change_times() if begin < time < end), end]
    before = cluster.at(min(fault.inject_begin for fault in faults) - 1)

    def disturbance_and_length(span: tuple[int, int]) -> tuple[tuple[int, int, bool], int]:
        """Return the key that prefers the most disturbed span, and among equal ones the longest."""
        return _disturbance(cluster.at(span[0]), before), span[1] - span[0]

    since, until = max(pairwise(edges), key=disturbance_and_length)
    return max((time for time in lost_times if since <= time < until), default=(since + until) // 2)


def _disturbance(state: ClusterState, before: ClusterState) -> tuple[int, int, bool]:
    """Return a sort key for how much worse a state is than the state `before` the faults.

    Groups with rival leaders count most, then stopped nodes and cut links, then a change of the leader.
    """
    stopped = sum(node.condition.is_down and node != before.nodes[name] for name, node in state.nodes.items())
    earlier_leaders = before.leaders()
    has_new_leader = any(nodes != earlier_leaders.get(group) for group, nodes in state.leaders().items())
    return len(state.rivals()), stopped + bool(state.links.cuts), has_new_leader


# --- Finds the acknowledged messages that only one node can hold. A message counts if it was sent and acknowledged
# while every other replica had no process, was cut off from the node, or called itself the leader. A replica that lags
# or is paused may have the message, at least in a buffer of its kernel, so the count is a lower bound.


CUTTING_NS: Final = 1_000_000_000
"""For how long a cut may already work before the lab has proven it."""

type _State = tuple[int, ClusterState, dict[str, list[str]]]
"""When a state began, the state, and its leaders by group."""


@dataclass(frozen=True, slots=True)
class SoleCopies:
    """Messages that no other replica can have copied from `node` before `until`. `acknowledged` has the sorted times of
    their acknowledgements."""

    node: str
    acknowledged: Sequence[int]
    until: int


def sole_copies(facts: Facts, cluster: ClusterHistory) -> list[SoleCopies]:
    """Return the series of acknowledged messages that only one node can hold, since no other replica could copy them.

    A group of one node has none, since nobody expects a second copy there.
    """
    history = facts.history
    sends = history.sends
    time = history.events.time
    states = [(begin, state := cluster.at(begin), state.leaders()) for begin in cluster.change_times()]
    found = []
    for group, replicas in cluster.groups.items():
        if len(replicas) <= 1:
            continue
        for node in replicas:
            others = [other for other in replicas if other != node]
            for begin, end, are_others_down in _spans_without_copying(states, group, node, others):
                rows = facts.is_acknowledged_by_send & sends_to(facts, group) & (time[sends.invoked] >= begin)
                rows &= time[sends.returned] < end
                if not are_others_down:
                    rows &= _sends_answered_by(facts, node)
                if end == NEVER and states[-1][1].nodes[node].condition is Condition.DESTROYED:
                    # The kernel of a killed node goes on sending, so these have reached another one after a cut.
                    rows &= ~facts.logs.in_final_read_by_value[sends.value]
                if rows.any():
                    rows |= _lost_just_before(facts, group, node, begin)
                    found.append(SoleCopies(node, np.sort(time[sends.returned[rows]]).tolist(), end))
    return found


def _lost_just_before(facts: Facts, group: str, node: str, begin: int) -> Mask:
    """Mark the messages that the node acknowledged while the cut at `begin` was being made, and that are lost although
    no other replica lost any data. Their loss shows that they had not been copied yet."""
    history = facts.history
    is_lost = mask_of(
        np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends]), len(history.sends)
    )
    others = set(history.meta.groups[group].nodes) - {node}
    if any(fault.has(*TAKES_COPIES) and fault.touches(others) for fault in facts.faults):
        return np.zeros(len(is_lost), dtype=bool)
    sent = history.events.time[history.sends.invoked]
    is_recent: Mask = (begin - CUTTING_NS <= sent) & (sent < begin)
    return is_lost & is_recent & sends_to(facts, group) & _sends_answered_by(facts, node)


def _sends_answered_by(facts: Facts, node: str) -> Mask:
    """Return a mask of the sends that this node has answered."""
    history = facts.history
    numbers = [number for number, name in enumerate(history.nodes) if history.meta.node_at(name) == node]
    return np.isin(history.sends.node, numbers)


def _spans_without_copying(
    states: Sequence[_State], group: str, node: str, others: Sequence[str]
) -> Iterator[tuple[int, int, bool]]:
    """Yield the spans in which no other replica could copy from a node: begin, end, and whether the others were down
    throughout.

    A span begins while the node runs, and goes on while it is down. It ends with a new start, since the node may have
    lost the messages.
    """
    begin = None
    are_others_down = True
    was_ended = False
    for time, state, leaders in states:
        is_down = state.nodes[node].condition.is_down
        running = [other for other in others if not state.nodes[other].condition.is_down]
        receiving = [other for other in others if not _has_ended(state, other)]
        is_alone = all((node, other) in state.links.cuts or other in leaders.get(group, ()) for other in receiving)
        if begin is not None and not _has_ended(state, node) and (was_ended or not is_alone):
            yield begin, time, are_others_down
            begin = None
        if begin is None and is_alone and not is_down:
            begin = time
            are_others_down = True
        was_ended = _has_ended(state, node)
        are_others_down = are_others_down and not running
    if begin is not None:
        yield begin, int(NEVER), are_others_down


def _has_ended(state: ClusterState, node: str) -> bool:
    """Tell whether a node has no process. The connections of a paused one go on sending and receiving."""
    condition = state.nodes[node].condition
    return condition.is_down and condition is not Condition.PAUSED
