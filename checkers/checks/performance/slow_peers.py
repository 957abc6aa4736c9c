"""Finds the nodes that respond much more slowly than their peers, and tells whether a lack of CPU explains it.

The check nodes-stay-steady reports them.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

import numpy as np

from checkers.checks.performance.response_times import (
    FOLLOWING,
    LEADING,
    ResponseTimes,
)
from checkers.facts.machine.cpu_times import DEARER, CpuTimes

SLOW_RATIO: Final = 4.0
VERY_SLOW_RATIO: Final = 8.0
"""A node is slow if it takes `SLOW_RATIO` times as long as its peers. At `VERY_SLOW_RATIO`, a smaller
difference in milliseconds is enough among nodes with the same role."""
OTHER_ROLE: Final = {LEADING: FOLLOWING, FOLLOWING: LEADING}
CROSS_ROLE_TOLERANCE: Final = 2.0
"""A leader is compared with followers if there is no other leader, and followers with leaders if there is no other
follower or if all are slow. Then this many times as much is allowed."""
MIN_ANSWERS_TO_COMPARE: Final = 30
"""With fewer answers of a node, it is not compared with others."""


class _Peers(NamedTuple):
    """The response times that a node's are compared with."""

    times: Sequence[ResponseTimes]
    have_same_role: bool

    @property
    def tolerance(self) -> float:
        """The factor by which thresholds are widened, since leaders and followers do different work."""
        return 1.0 if self.have_same_role else CROSS_ROLE_TOLERANCE


class PeerComparison(NamedTuple):
    """One quantile of the response times of a node and of its peers."""

    times: ResponseTimes
    peers: _Peers
    quantile_name: str
    node_ms: float
    peers_ms: float

    def exceeds(self, *, factor: float, difference_ms: float) -> bool:
        """Tell whether the node is slower than its peers by both a factor and an absolute difference."""
        return self.node_ms >= factor * self.peers_ms and self.node_ms - self.peers_ms >= difference_ms

    def is_much_slower(self) -> bool:
        """Tell whether the node is slower than its peers by both a factor and some milliseconds. If the factor is very
        high and the peers have the same role, fewer milliseconds are enough."""
        if self.peers.have_same_role and self.exceeds(
            factor=VERY_SLOW_RATIO, difference_ms=self.times.min_clear_difference_ms
        ):
            return True
        tolerance = self.peers.tolerance  # 1 within a role; 2 between leaders and followers, whose work differs
        return self.exceeds(factor=SLOW_RATIO * tolerance, difference_ms=self.times.min_difference_ms * tolerance**2)

    def text(self) -> str:
        """Return a sentence with both times and their ratio."""
        ratio = self.node_ms / max(self.peers_ms, 1e-3)
        return (
            f"{self.times.node}: {self.times.kind} took {self.node_ms:,.3g} ms, "
            f"those of its peers {self.peers_ms:,.3g} ms ({ratio:,.0f} times as long; {self.quantile_name})"
        )


def with_enough_answers(all_times: Iterable[ResponseTimes]) -> list[ResponseTimes]:
    """Return the series of response times with enough requests for a comparison, sorted by kind and node."""
    long_enough = [times for times in all_times if len(times.asked_at) >= MIN_ANSWERS_TO_COMPARE]
    return sorted(long_enough, key=lambda times: (times.kind, times.node))


def slow_nodes(all_times: Iterable[ResponseTimes], warm_up_end_ns: int) -> Iterator[PeerComparison]:
    """Yield a comparison for each node and kind of request in which the node is much slower than its peers.

    A node's answers before `warm_up_end_ns` count against it only if a peer had begun to answer by then.
    """
    comparable = with_enough_answers(all_times)
    for times in comparable:
        peers = _peers_of(times, comparable)
        judged = _without_lone_warm_up(times, peers, warm_up_end_ns)
        if len(judged.asked_at) >= MIN_ANSWERS_TO_COMPARE and (comparison := _much_slower_quantile(judged, peers)):
            yield comparison


def _without_lone_warm_up(times: ResponseTimes, peers: _Peers, warm_up_end_ns: int) -> ResponseTimes:
    """Drop a node's answers in the warm-up if its peers began only after them, as the successors of a leader do. Cold
    clients and nodes are slow, so such answers prove nothing against their node. They still count against its peers."""
    last_cold_ns = times.asked_at[times.asked_at < warm_up_end_ns].max(initial=0)
    is_alone = all(peer.asked_at[0] > last_cold_ns for peer in peers.times)
    return times.later(warm_up_end_ns) if is_alone else times


def _peers_of(times: ResponseTimes, all_times: Sequence[ResponseTimes]) -> _Peers:
    """Return the response times to compare a node with: those of other nodes for the same kind of request.

    For status requests, the kind is the node's role (`LEADING`, `FOLLOWING`). The other role is used if the node is
    alone in its own, or if all followers are slow, since none of them would then stand out.
    """
    same_kind = [other for other in all_times if other.kind == times.kind and other.node != times.node]
    is_alone_in_role = times.kind in (LEADING, FOLLOWING) and not same_kind
    if is_alone_in_role or (times.kind == FOLLOWING and _are_all_followers_slow(all_times)):
        return _peers_in_other_role(times.kind, all_times)
    return _Peers(same_kind, have_same_role=True)


def _peers_in_other_role(role: str, all_times: Sequence[ResponseTimes]) -> _Peers:
    """Return the leaders' response times for a follower, and the followers' for a leader."""
    return _Peers([times for times in all_times if times.kind == OTHER_ROLE[role]], have_same_role=False)


def _are_all_followers_slow(all_times: Sequence[ResponseTimes]) -> bool:
    """Tell whether every follower answers status requests much more slowly than the leaders, at some quantile."""
    leaders = _peers_in_other_role(FOLLOWING, all_times)
    followers = [times for times in all_times if times.kind == FOLLOWING]  # here `kind` names the node's role
    return all(_much_slower_quantile(follower, leaders) is not None for follower in followers)


def has_lacked_cpu(cpu_times: CpuTimes, comparison: PeerComparison) -> bool:
    """Tell whether waiting for a free CPU explains why a node is slower than its peers. A node that needs much more CPU
    time per operation than peers in the same role is not excused."""
    requests, peers = comparison.times, comparison.peers
    if peers.have_same_role and _uses_more_cpu(cpu_times, requests, peers):
        return False
    cpu_wait_ms = cpu_times.explains(requests.node, *requests.span)  # how much of one latency such waits may explain
    return comparison.node_ms - comparison.peers_ms <= cpu_wait_ms * peers.tolerance  # more lenient across roles


def _uses_more_cpu(cpu_times: CpuTimes, requests: ResponseTimes, peers: _Peers) -> bool:
    """Tell whether a node's CPU time per operation is at least `DEARER` times its peers' median. Each is measured while
    it answered these requests, since a leader's successor did less work as a follower."""
    peers_cost = float(np.median([cpu_times.cost(peer.node, *peer.span) for peer in peers.times]))
    return cpu_times.cost(requests.node, *requests.span) >= DEARER * peers_cost


def _much_slower_quantile(times: ResponseTimes, peers: _Peers) -> PeerComparison | None:
    """Return the comparison at the first quantile at which a node is much slower than its peers, if there is one."""
    if not peers.times:
        return None
    for quantile, quantile_name in times.shares:
        node_ms = float(np.quantile(times.took_ms, quantile))
        peers_ms = float(np.median([np.quantile(peer.took_ms, quantile) for peer in peers.times]))
        comparison = PeerComparison(times, peers, quantile_name, node_ms, peers_ms)
        if comparison.is_much_slower():
            return comparison
    return None
