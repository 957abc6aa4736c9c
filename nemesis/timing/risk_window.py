"""The fault option ``window=``: blocks the nodes' replication or fsyncs just before the fault, while sends go on.

On one machine a copy or an fsync takes a fraction of a millisecond. Without a window, a fault would hardly ever fall
between an early acknowledgement and the step that makes its message safe.

Without the lab's own load, as in `lab try`, a window always lasts its longest time. If nothing is acknowledged while
the fsyncs of several nodes are blocked, a second window confirms that.
"""

import asyncio
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from nemesis.fault import UnsupportedError
from nemesis.injectors.disk_injectors import SyncHoldingDisks
from nemesis.injectors.watching import Sends, SendsSeen
from nemesis.targets import TargetError
from nemesis.world import Matrix, NodeState, Pair, Part, Role, RoleReport, World

LONGEST_S: Final = 0.5
LONGEST_MAX_S: Final = 1.0
"""The default and the limit of the option ``longest``."""
FSYNC_AND_OUTSIDE: Final = "fsync+outside-replication"
"""The window that stops both the fsyncs of the targets and their replication to other nodes."""
SENDS: Final = 5
"""A window ends when this many sends are acknowledged, or have waited for `OVERDUE_FRACTION` of its longest time."""
OVERDUE_FRACTION: Final = 0.3
ATTEMPTS: Final = 5
"""The most attempts to stop replication or fsyncs. One is repeated unless it shows whether sends still succeed."""
IDLE_TIMEOUT_FACTOR: Final = 6
POLL_S: Final = 0.01
_ROLES_WITHOUT_REPLICAS: Final = (Role.CLIENT, Role.PROXY, Role.NAME_SERVER)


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
        """Prepare a short stop of the nodes' replication or fsyncs, which precedes a fault.

        A message that is acknowledged during the stop is not safe yet, so the fault may lose it.
        """
        self._request = request
        self._world = world
        self._cut_id = f"{fault_id}/window"
        self._nodes = nodes
        self._led_groups = _groups_led_by(nodes, roles)
        # The (source, destination) links that stop replication when cut.
        self.pairs = _links_to_cut(request, nodes, roles)
        self._is_cut = False
        self._nodes_with_blocked_fsync: list[str] = []
        self._leak_probe: asyncio.Future[Matrix] | None = None  # checks in the background that no packet passes the cut

        # The stop is repeated if it does not show whether sends still succeed. The flags describe the last attempt.
        self._may_be_queued_behind_older_send = False  # new sends may have queued behind an earlier message's fsync
        self._was_nothing_acknowledged = False
        self._attempt_spans_ns: list[tuple[int, int]] = []  # (begin, end) of each attempt

    async def run(self) -> None:
        """Stop the targets' replication or fsyncs, and return with them still stopped, so that the fault can follow.

        An attempt is conclusive if it shows whether sends are acknowledged during the stop. After a FaultError or
        InjectorError, the caller must call `abandon`.
        """
        self._check_has_followers()
        is_conclusive = await self._stop_with_retries()
        if is_conclusive and self._needs_confirmation():  # no send was acknowledged, which may have been chance
            await self._let_cluster_recover()
            await self._stop_with_retries()  # the fault follows, whatever this shows

    def _check_has_followers(self) -> None:
        """Raise TargetError if replication is to stop, but the targets have no replication links (`pairs`)."""
        what_to_stop = self._request.stopped
        if what_to_stop is not Stopped.FSYNC and not self.pairs:  # all values but FSYNC stop replication
            raise TargetError(f"window={what_to_stop}: no other node copies from {', '.join(self._nodes)}")

    def _needs_confirmation(self) -> bool:
        """Return whether nothing was acknowledged while the fsyncs of several nodes were blocked.

        That can be chance: a lagging follower may hang in the fsync of an older message, and so block every send.
        """
        return self._was_nothing_acknowledged and len(self._nodes_with_blocked_fsync) > 1

    async def leaks(self) -> list[Pair]:
        """Return the (source, destination) replication links that were cut, but let a probe packet through."""
        if self._leak_probe is None:  # no links were cut
            return []
        reachability = await self._leak_probe  # a background task, started when the links (`pairs`) were cut
        # `datagrams` has the links that passed new traffic, and `flows` those that passed established traffic.
        return sorted(self.pairs & (reachability.datagrams | reachability.flows))

    async def end_cut(self) -> None:
        """Restore the replication links that were cut, after the background check for leaking packets has ended."""
        if not self._is_cut:
            return
        if self._leak_probe is not None:
            await asyncio.wait([self._leak_probe])
        async with self._world.ledger.network_lock:
            await self._world.network.restore(self._cut_id)
            self._world.ledger.restore(self._cut_id)
        self._is_cut = False

    async def abandon(self) -> None:
        """Let the targets' replication and fsyncs go on, since no fault follows."""
        await self.end_cut()
        while self._nodes_with_blocked_fsync:
            assert self._world.disks is not None  # they have blocked these fsyncs
            await self._world.disks.disarm(self._nodes_with_blocked_fsync.pop())

    def text(self) -> str:
        """Describe the last stop of replication or fsyncs, such as "after 150 ms without replication"."""
        begin_ns, end_ns = self._attempt_spans_ns[-1]
        return f"after {(end_ns - begin_ns) / 1e6:.0f} ms without {self._request.stopped}"

    def evidence(self) -> dict[str, object]:
        """Describe for the history the stop of replication or fsyncs before a fault."""
        *earlier_attempts, (begin_ns, end_ns) = self._attempt_spans_ns
        return {
            "stopped": self._request.stopped.value,
            "from": begin_ns,
            "to": end_ns,
            "groups": self._led_groups,  # the replica groups that the targets lead
            "cut": sorted(self.pairs),
            "earlier": earlier_attempts,
            "may_be_stuck": self._may_be_queued_behind_older_send,  # sends may have queued behind an earlier fsync
        }

    async def _stop_with_retries(self) -> bool:
        """Stop replication or fsyncs up to `ATTEMPTS` times, until it is clear whether sends still succeed.

        Return whether it became clear. Both resume between the attempts, and stay stopped after the last one.
        """
        for _ in range(ATTEMPTS - 1):
            if await self._stop_once():
                return True
            await self._let_cluster_recover()
        return await self._stop_once()

    async def _let_cluster_recover(self) -> None:
        """Resume replication and fsyncs, and let the cluster recover before they are stopped again.

        A message in flight at a stop can hang in its fsync, and all later sends queue behind it. If that may have
        spoiled the last attempt, also wait until no send is in flight.
        """
        await self.abandon()  # resumes both
        recovery_s = 2 * self._request.longest_s  # TCP has backed off during the stop, and must retransmit
        if self._world.sends is not None and self._may_be_queued_behind_older_send:
            get_sends_so_far = self._world.sends.watch(self._led_groups)  # tracks all sends from now on
            await asyncio.sleep(recovery_s)
            await _await_no_send_in_flight(get_sends_so_far, timeout_s=IDLE_TIMEOUT_FACTOR * self._request.longest_s)
        else:
            await asyncio.sleep(recovery_s)

    async def _stop_once(self) -> bool:
        """Stop replication or fsyncs, wait, and record that time span. Return False if the stop should be repeated."""
        if self._world.sends is not None:  # the lab's own producers run, so their sends can be observed
            return await self._stop_and_observe_sends(self._world.sends)
        await self._stop_replication_or_fsyncs()
        begin_ns = self._world.now_ns()
        await asyncio.sleep(self._request.longest_s)
        self._attempt_spans_ns.append((begin_ns, self._world.now_ns()))
        return True  # no sends can be observed, so another attempt would show no more

    async def _stop_and_observe_sends(self, sends: Sends) -> bool:
        """Stop replication or fsyncs, observe a few sends, and store the outcome and the time span of this attempt.

        Return whether the sends show if the broker still acknowledges during the stop. Each `sends.watch` returns a
        function that reports the sends since that call.
        """
        read_all_sends = sends.watch(self._led_groups)  # includes the sends made while the stop takes effect
        await self._stop_replication_or_fsyncs()
        begin_ns = self._world.now_ns()
        sends_after_stop = await self._await_sends(sends.watch(self._led_groups))
        self._may_be_queued_behind_older_send = self._may_older_send_block(read_all_sends())
        self._was_nothing_acknowledged = not sends_after_stop.acknowledged  # `run` may then repeat the stop
        is_conclusive = self._is_conclusive(sends_after_stop)
        self._attempt_spans_ns.append((begin_ns, self._world.now_ns()))
        return is_conclusive

    def _may_older_send_block(self, recent_sends: SendsSeen) -> bool:
        """Return whether new sends may be queued behind a message that was in flight when fsyncs were stopped.

        Example: node A syncs a message just before the stop, so it is acknowledged. Node B hangs in the fsync of the
        same message, and takes no more. With several stopped nodes, any acknowledgement may therefore mean such a
        queue.
        """
        # All acknowledgements since the stop began; `acknowledged_older` counts those of sends from before it.
        acknowledgements = recent_sends.acknowledged + recent_sends.acknowledged_older
        return acknowledgements > 0 and len(self._nodes_with_blocked_fsync) > 1

    def _is_conclusive(self, sends: SendsSeen) -> bool:
        """Return whether the sends show if the broker acknowledges while its replication or fsyncs are stopped.

        An acknowledged send shows that it does. A send that has waited long enough (overdue) shows that it does not,
        unless it may only be queued behind an older message.
        """
        if sends.acknowledged > 0:
            return True
        has_overdue_send = self._count_acknowledged_or_overdue(sends) > 0  # none is acknowledged here
        return has_overdue_send and not self._may_be_queued_behind_older_send

    async def _stop_replication_or_fsyncs(self) -> None:
        """Stop the targets' replication, their fsyncs, or both, as requested."""
        if self.pairs:
            await self._cut_replication_links()
        if self._request.stopped is Stopped.FSYNC:
            await self._block_fsyncs()

    async def _cut_replication_links(self) -> None:
        """Cut the targets' replication links, and start probing in the background whether packets still pass."""
        world = self._world
        async with world.ledger.network_lock:
            await world.network.cut(self._cut_id, self.pairs)
            world.ledger.cut(self._cut_id, self.pairs)
        self._is_cut = True
        self._leak_probe = asyncio.ensure_future(world.network.matrix(world.ledger.cut_links()))

    async def _block_fsyncs(self) -> None:
        """Block the fsyncs of all running or paused targets.

        An error is raised only after all disks have answered, so that none gets blocked after the caller's cleanup.
        """
        disks = self._disks()
        state = self._world.processes.state
        nodes = [node for node in self._nodes if state(node) in (NodeState.RUNNING, NodeState.PAUSED)]
        self._nodes_with_blocked_fsync = nodes
        errors = await asyncio.gather(*map(disks.hold_syncs, nodes), return_exceptions=True)
        for error in errors:
            if error is not None:
                raise error

    async def _await_sends(self, read_sends: Callable[[], SendsSeen]) -> SendsSeen:
        """Wait until enough sends are acknowledged or overdue, at most for `longest_s`. Return the sends so far."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + self._request.longest_s
        while True:
            await asyncio.sleep(POLL_S)
            seen = read_sends()
            if self._count_acknowledged_or_overdue(seen) >= SENDS or loop.time() + POLL_S > deadline:
                return seen

    def _count_acknowledged_or_overdue(self, seen: SendsSeen) -> int:
        """Return a lower bound on the number of sends that are acknowledged or overdue.

        Replication or fsyncs are stopped for at most `longest_s`. A send that has waited for a fixed fraction of that
        time is overdue: the broker is taken to be withholding its acknowledgement.
        """
        time_to_answer_ns = int(OVERDUE_FRACTION * self._request.longest_s * 1e9)
        cutoff_ns = self._world.now_ns() - time_to_answer_ns
        old_enough = sum(begun_ns <= cutoff_ns for begun_ns in seen.begun_ns)
        return max(seen.acknowledged, old_enough)  # not the sum, since a send may be in both counts

    def _disks(self) -> SyncHoldingDisks:
        """Return the interface that blocks the nodes' fsyncs. Raises UnsupportedError if the cluster has none."""
        disks: object = self._world.disks
        if not isinstance(disks, SyncHoldingDisks):
            raise UnsupportedError("window=fsync: the disks of this cluster cannot hold fsyncs")
        return disks


async def _await_no_send_in_flight(take_snapshot: Callable[[], SendsSeen], timeout_s: float) -> None:
    """Wait until all sends are acknowledged and none has begun or ended for one poll interval, or until the timeout."""
    previous = take_snapshot()
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout_s
    while loop.time() < deadline:
        await asyncio.sleep(POLL_S)
        current = take_snapshot()
        all_are_acknowledged = current.acknowledged >= len(current.begun_ns)
        if all_are_acknowledged and current == previous:
            return
        previous = current


def _groups_led_by(nodes: Collection[str], roles: Mapping[str, RoleReport]) -> list[str]:
    """Return the replica groups (or partitions) that one of `nodes` leads, and that no other node claims to lead."""
    led_by_nodes: set[str] = set()
    led_by_others: set[str] = set()
    for report in roles.values():
        if report.role is not Role.MASTER or not report.running:
            continue
        memberships = report.parts or (Part(report.group, report.role),)  # a node without partitions has one group
        led_groups = {membership.group for membership in memberships if membership.role is Role.MASTER}
        if report.node in nodes:
            led_by_nodes |= led_groups
        else:
            led_by_others |= led_groups
    return sorted(led_by_nodes - led_by_others)


def _links_to_cut(request: WindowRequest, nodes: Collection[str], roles: Mapping[str, RoleReport]) -> frozenset[Pair]:
    """Return the (source, destination) links to cut just before a fault on the target `nodes`.

    `request` stops their replication to non-targets (`cuts_outside`), all their replication, or only their fsyncs.
    """
    links = _links_to_peers(nodes, roles)
    if request.cuts_outside:  # the targets still replicate to each other
        target_hosts = {roles[node].host for node in nodes}
        return frozenset((source, peer) for source, peer in links if peer not in target_hosts)
    if request.stopped is Stopped.REPLICATION:
        return links
    return frozenset()  # only fsyncs are stopped


def _links_to_peers(nodes: Collection[str], roles: Mapping[str, RoleReport]) -> frozenset[Pair]:
    """Return the (source, destination) links from each of `nodes` to the other servers of its kind, such as brokers.

    The reverse links are left out, so that followers can still acknowledge what they have when these are cut.
    """
    servers = [report for report in roles.values() if report.role not in _ROLES_WITHOUT_REPLICAS]
    targets = [report for report in servers if report.node in nodes]
    return frozenset(
        (target.host, peer.host)
        for target in targets
        for peer in servers
        if peer.kind == target.kind and peer.host != target.host
    )
