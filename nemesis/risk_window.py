"""The option ``window=``: just before a fault, the targets' replication or their fsyncs stop, while sends go on.

On one machine a copy or an fsync takes a fraction of a millisecond. Without a window, a fault would hardly ever fall
between an early acknowledgement and the step that makes its message safe.

Without the lab's own load, as in `lab try`, a window always lasts its longest time. If nothing is acknowledged while
the fsyncs of several nodes are blocked, a second window confirms that.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from nemesis.disk_levers import SyncHoldingDisks
from nemesis.fault import UnsupportedError
from nemesis.targets import TargetError
from nemesis.watching import SendsSeen
from nemesis.world import Matrix, NodeState, Pair, Part, Role, RoleReport, World

LONGEST_S: Final = 0.5
LONGEST_MAX_S: Final = 1.0
"""The default and the limit of the option ``longest``."""
FSYNC_AND_OUTSIDE: Final = "fsync+outside-replication"
"""The window that stops both the fsyncs of the targets and their replication to other nodes."""
SENDS: Final = 5
"""A window ends when so many of its sends are acknowledged, or have waited for `ANSWER_SHARE` of its longest time."""
ANSWER_SHARE: Final = 0.3
ATTEMPTS: Final = 5
"""So often a window is opened at most. It is closed again, without the fault, if it has shown nothing."""
GAP_WAIT_WINDOWS: Final = 6
POLL_S: Final = 0.01
_WITHOUT_REPLICAS: Final = (Role.CLIENT, Role.PROXY, Role.NAME_SERVER)


class Stopped(StrEnum):
    """What does not complete during a window; the values are the words of plans and histories."""

    REPLICATION = "replication"
    FSYNC = "fsync"
    OUTSIDE_REPLICATION = "outside-replication"  # the targets still copy from each other


@dataclass(frozen=True, slots=True)
class WindowRequest:
    """The options ``window`` and ``longest``."""

    stopped: Stopped
    longest_s: float = LONGEST_S
    cuts_outside: bool = False  # no other node can copy from the targets, which still reach each other


class RiskWindow:
    """The window of one fault on ``nodes``. Call `run` before the fault, and `end_cut` after it or at its healing."""

    def __init__(
        self, request: WindowRequest, world: World, fault_id: str, nodes: Sequence[str], roles: Mapping[str, RoleReport]
    ) -> None:
        """Prepare a short stop of the nodes' replication or fsyncs before a fault. `pairs` gets the links to cut."""
        self._request = request
        self._world = world
        self._cut_id = f"{fault_id}/window"
        self._nodes = nodes
        self._led_groups = _groups_led_by(nodes, roles)
        self.pairs = _links_to_cut(request, nodes, roles)
        self._is_cut = False
        self._nodes_with_blocked_fsync: list[str] = []
        self._probing: asyncio.Future[Matrix] | None = None
        self._may_be_blocked_by_older_send = self._was_nothing_acknowledged = False  # in the last attempt
        self._attempt_spans_ns: list[tuple[int, int]] = []  # of all attempts, on the clock of the history

    async def run(self) -> None:
        """Stop the targets' replication or fsyncs, and return when the fault is due, with these still stopped.

        Raises FaultError and LeverError; call `abandon` then.
        """
        if self._request.stopped is not Stopped.FSYNC and not self.pairs:
            raise TargetError(f"window={self._request.stopped}: no other node copies from {', '.join(self._nodes)}")
        is_conclusive = await self._attempt_until_conclusive()
        if is_conclusive and len(self._nodes_with_blocked_fsync) > 1 and self._was_nothing_acknowledged:
            # A follower that lags may have written an older message after its fsyncs were stopped, and so have
            # blocked every send. No client can see that, but it seldom happens twice.
            await self._let_cluster_recover()
            await self._attempt_until_conclusive()

    async def leaks(self) -> list[Pair]:
        """Return the pairs of hosts between which a probe has passed the cut."""
        if self._probing is None:
            return []
        matrix = await self._probing
        return sorted(self.pairs & (matrix.datagrams | matrix.flows))

    async def end_cut(self) -> None:
        """Restore the replication links that were cut, after the background check for leaking packets has ended."""
        if not self._is_cut:
            return
        if self._probing is not None:
            await asyncio.wait([self._probing])
        async with self._world.ledger.network_lock:
            await self._world.network.restore(self._cut_id)
            self._world.ledger.restore(self._cut_id)
        self._is_cut = False

    async def abandon(self) -> None:
        """Let the targets' replication and fsyncs go on, since no fault follows."""
        await self.end_cut()
        while self._nodes_with_blocked_fsync:
            await self._disks().disarm(self._nodes_with_blocked_fsync.pop())

    def text(self) -> str:
        """Return the window in words, for the description of its fault."""
        begin_ns, end_ns = self._attempt_spans_ns[-1]
        return f"after {(end_ns - begin_ns) / 1e6:.0f} ms without {self._request.stopped}"

    def evidence(self) -> dict[str, object]:
        """Return the window as the history records it."""
        *earlier, (begin_ns, end_ns) = self._attempt_spans_ns
        return {
            "stopped": self._request.stopped.value,
            "from": begin_ns,
            "to": end_ns,
            "groups": self._led_groups,
            "cut": sorted(self.pairs),
            "earlier": earlier,
            "may_be_stuck": self._may_be_blocked_by_older_send,
        }

    async def _attempt_until_conclusive(self) -> bool:
        """Repeat `_attempt` until one is conclusive, at most `ATTEMPTS` times, and return whether one was.

        Replication and fsyncs go on between the attempts, and stay stopped after the last one.
        """
        for _ in range(ATTEMPTS - 1):
            if await self._attempt():
                return True
            await self._let_cluster_recover()
        return await self._attempt()

    async def _let_cluster_recover(self) -> None:
        """Let replication and fsyncs go on for a while, so that the cluster recovers before they are stopped again.

        If a send in flight may have blocked the last attempt, also wait until none is in flight.
        """
        await self.abandon()
        sends = self._world.sends
        read_sends = sends.watch(self._led_groups) if sends is not None and self._may_be_blocked_by_older_send else None
        await asyncio.sleep(2 * self._request.longest_s)  # TCP retransmits, so the failure timers start anew
        if read_sends is not None:
            await self._await_no_send_in_flight(read_sends)

    async def _await_no_send_in_flight(self, read_sends: Callable[[], SendsSeen]) -> None:
        """Wait a while for a moment at which no send is under way. With slow disks, chance seldom meets one."""
        previous_sends = read_sends()
        loop = asyncio.get_running_loop()
        deadline = loop.time() + GAP_WAIT_WINDOWS * self._request.longest_s
        while loop.time() < deadline:
            await asyncio.sleep(POLL_S)
            sends = read_sends()
            all_are_acknowledged = sends.acknowledged >= len(sends.begun_ns)
            if sends == previous_sends and all_are_acknowledged:
                return
            previous_sends = sends

    async def _attempt(self) -> bool:
        """Stop replication or fsyncs, wait while the clients send, and record that time span.

        Return whether the sends show if the broker acknowledges meanwhile; always True without the lab's own load.
        """
        world = self._world
        sends = self._world.sends
        read_sends_since_opening = None if sends is None else sends.watch(self._led_groups)
        await self._stop_replication_or_fsyncs()
        begin_ns = world.now_ns()
        if sends is None or read_sends_since_opening is None:
            await asyncio.sleep(self._request.longest_s)
            is_conclusive = True
        else:
            sends_while_open = await self._await_sends(sends.watch(self._led_groups))
            is_conclusive = self._judge_sends(sends_while_open, read_sends_since_opening())
        self._attempt_spans_ns.append((begin_ns, world.now_ns()))
        return is_conclusive

    def _judge_sends(self, while_open: SendsSeen, since_opening: SendsSeen) -> bool:
        """Return whether a send was acknowledged, or clearly left waiting, while replication or fsyncs were stopped.

        Waiting proves nothing if a message was in flight while the fsyncs of several nodes were being stopped. One node
        may have synced it, and another may take no further message until its own fsync returns.
        """
        was_in_flight = since_opening.acknowledged + since_opening.acknowledged_older > 0
        self._may_be_blocked_by_older_send = len(self._nodes_with_blocked_fsync) > 1 and was_in_flight
        self._was_nothing_acknowledged = not while_open.acknowledged
        if while_open.acknowledged > 0:
            return True
        return self._conclusive_sends(while_open) > 0 and not self._may_be_blocked_by_older_send

    async def _stop_replication_or_fsyncs(self) -> None:
        """Stop the targets' replication, their fsyncs, or both, as requested."""
        if self.pairs:
            await self._cut()
        if self._request.stopped is Stopped.FSYNC:
            await self._hold_syncs()

    async def _cut(self) -> None:
        """Cut the targets' replication links, and start probing in the background whether packets still pass."""
        world = self._world
        async with world.ledger.network_lock:
            await world.network.cut(self._cut_id, self.pairs)
            world.ledger.cut(self._cut_id, self.pairs)
        self._is_cut = True
        self._probing = asyncio.ensure_future(world.network.matrix(world.ledger.intended()))

    async def _hold_syncs(self) -> None:
        """Block the fsyncs of all targets that have a process. Raises the first error after all disks have answered."""
        disks = self._disks()
        state = self._world.processes.state
        nodes = [node for node in self._nodes if state(node) in (NodeState.RUNNING, NodeState.PAUSED)]
        self._nodes_with_blocked_fsync = nodes
        outcomes = await asyncio.gather(*map(disks.hold_syncs, nodes), return_exceptions=True)
        for outcome in outcomes:
            if outcome is not None:  # raised only now, so that no disk is held after `abandon`
                raise outcome

    async def _await_sends(self, read_sends: Callable[[], SendsSeen]) -> SendsSeen:
        """Wait until enough sends are acknowledged or overdue, at most for `longest_s`. Return the sends so far."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + self._request.longest_s
        while True:
            await asyncio.sleep(POLL_S)
            seen = read_sends()
            if self._conclusive_sends(seen) >= SENDS or loop.time() + POLL_S > deadline:
                return seen

    def _conclusive_sends(self, seen: SendsSeen) -> int:
        """Return the number of acknowledged sends or, if larger, of sends old enough to have been acknowledged."""
        time_to_answer_ns = int(ANSWER_SHARE * self._request.longest_s * 1e9)
        cutoff_ns = self._world.now_ns() - time_to_answer_ns
        old_enough = sum(begun_ns <= cutoff_ns for begun_ns in seen.begun_ns)
        return max(seen.acknowledged, old_enough)

    def _disks(self) -> SyncHoldingDisks:
        disks: object = self._world.disks
        if not isinstance(disks, SyncHoldingDisks):
            raise UnsupportedError("window=fsync: the disks of this cluster cannot hold fsyncs")
        return disks


def _groups_led_by(nodes: Collection[str], roles: Mapping[str, RoleReport]) -> list[str]:
    """Return the groups whose sends only these nodes can acknowledge."""
    led_by_nodes: set[str] = set()
    led_by_others: set[str] = set()
    for report in roles.values():
        if report.role is not Role.MASTER or not report.running:
            continue
        memberships = report.parts or (Part(report.group, report.role),)
        led_groups = {membership.group for membership in memberships if membership.role is Role.MASTER}
        if report.node in nodes:
            led_by_nodes |= led_groups
        else:
            led_by_others |= led_groups
    return sorted(led_by_nodes - led_by_others)


def _links_to_cut(request: WindowRequest, nodes: Collection[str], roles: Mapping[str, RoleReport]) -> frozenset[Pair]:
    """Return the replication links of `nodes` that the request cuts: those that lead to other nodes, all, or none."""
    if request.cuts_outside:
        own_hosts = {roles[node].host for node in nodes}
        return frozenset((source, peer) for source, peer in _links_to_peers(nodes, roles) if peer not in own_hosts)
    if request.stopped is Stopped.REPLICATION:
        return _links_to_peers(nodes, roles)
    return frozenset()


def _links_to_peers(nodes: Collection[str], roles: Mapping[str, RoleReport]) -> frozenset[Pair]:
    """Return the links from each of these nodes to the other nodes of its kind. The way back stays open, so that the
    followers can still confirm what they have."""
    servers = [report for report in roles.values() if report.role not in _WITHOUT_REPLICAS]
    targets = [report for report in servers if report.node in nodes]
    return frozenset(
        (target.host, peer.host)
        for target in targets
        for peer in servers
        if peer.kind == target.kind and peer.host != target.host
    )
