"""The fault ``hold:``: the connections that are open deliver nothing until the healing, and new ones work.

A client that times out closes its connection and tries again over a new one. Its kernel keeps the first request, which
arrives after the healing: later than the retry, and later than whatever the client has sent since.
"""

import asyncio
import random
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from nemesis.effects import Effect, Effects
from nemesis.fault import NO_EFFECT, Done, FaultError, MissedError, Proof, UnsupportedError
from nemesis.injectors.network_injectors import HeldConnections, HoldProbe
from nemesis.kind import Drawn, Kind, Option
from nemesis.parsing.option_values import CatalogueError, awaits_election
from nemesis.parsing.request import FaultSpec, Request, names_in
from nemesis.recorded_choices import with_targets
from nemesis.targets import PRODUCER, THAT_NODE, selected_hosts
from nemesis.waiting import RepeatUntilTimeout, roles_for
from nemesis.world import Pair, RoleReport, World

MAX_TEST_CONNECTIONS: Final = 12
NOT_ABANDONED: Final = (
    "no client gave up a request by closing its held connection, so none is known to have arrived after its retry; "
    "a hold must outlast the clients' timeouts"
)
ALL_CUT: Final = "other faults cut all its links when it was healed, so no request was seen to arrive late"


class Hold:
    """Drops the packets of the connections that are open between the targets and other hosts."""

    kind = "hold"
    permanent = False

    def __init__(self, asked: str, *, word: str, to: str = "") -> None:
        """Prepare to stall the open TCP connections between the hosts `word`, such as "leader", and the hosts `to`.

        `asked` is the fault's text for the history.
        """
        self.asked = asked
        self._target_selector = word
        self._peer_selector = to
        self._fault_id = ""
        self._probes: dict[Pair, HoldProbe] = {}
        self._delivered_too_early: list[Pair] = []  # whose probes arrived before the healing
        self._abandoned_count = 0  # stalled connections that a client closed with a request in them

    def check_targets(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> None:
        """See `nemesis.reach.ChoosesTargets`."""
        self.pairs_among(hosts, roles, rng)

    def pairs_among(
        self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random
    ) -> tuple[tuple[str, ...], list[Pair]]:
        """Return the target hosts, and the (target, peer) pairs whose connections are to stall, each link only once.

        Raises FaultError if there is no such pair.
        """
        targets = selected_hosts(self._target_selector, hosts, roles, rng)
        peer_rng = with_targets(rng, ())  # peers are not recorded
        peers = selected_hosts(self._peer_selector, hosts, roles, peer_rng) if self._peer_selector else hosts
        pairs = {frozenset((a, b)): (a, b) for a in targets for b in peers if a != b}  # the key merges a-b with b-a
        if not pairs:
            raise FaultError(f"{self.asked}: there is no other host to which {' and '.join(targets)} could connect")
        return tuple(targets), list(pairs.values())

    async def inject(self, world: World, fault_id: str) -> Done:
        """Stall ("hold") the open TCP connections between the targets and their peers by dropping their packets.

        Test connections (`_probes`) are opened first, so that they stall too and can verify the fault. Raises
        MissedError if none opens.
        """
        stall_control = _stall_control(world)
        # The selector of both ends, such as "client+leader", decides whether to wait for a leader.
        roles = await roles_for("+".join(filter(None, (self._target_selector, self._peer_selector))), world)
        targets, pairs = self.pairs_among(world.network.hosts(), roles, world.rng)
        self._probes = await _open_probes(world, fault_id, pairs)
        if not self._probes:
            raise MissedError(f"other faults cut all links of {', '.join(targets)}")
        self._fault_id = fault_id
        begun_ns = world.now_ns()
        count = await stall_control.hold(fault_id, frozenset(pairs))
        what = f"{count} open connection{'' if count == 1 else 's'} of {', '.join(targets)} deliver nothing"
        evidence: dict[str, object] = {
            "connections": count,
            "holds_producers": _involves_producer(pairs, roles),
        }
        if self._peer_selector:
            evidence["peers"] = sorted({peer for _, peer in pairs})
        return Done(targets, what, world.now_ns(), evidence, t_begun_ns=begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """Verify that only existing connections are stalled: test bytes must arrive over new ones, and not over old."""
        for probe in self._probes.values():
            probe.send()  # over its old connection and over a new one
        lost_on_new = await self._undelivered_after_wait(world, on_old_connections=False)
        arrived_on_old = self._delivered_on_stalled_connections()
        arrived_on_new = [pair for pair, probe in self._probes.items() if probe.arrivals().new]
        # `lost_on_new` ignores partitioned hosts, so at least one arrival is required, too.
        is_proven = bool(arrived_on_new) and not lost_on_new and not arrived_on_old
        return Proof.of(
            is_proven,
            probes=len(self._probes),
            not_held=_render_pairs(arrived_on_old),
            new_lost=_render_pairs(lost_on_new),
        )

    async def heal(self, world: World) -> Done:
        """Let the stalled TCP connections deliver again.

        First save for `prove_healed` how many of them clients have given up and closed (`abandoned`), and which test
        connections have delivered too early.
        """
        stall_control = _stall_control(world)
        self._abandoned_count = await stall_control.abandoned(self._fault_id)
        self._delivered_too_early = self._delivered_on_stalled_connections()
        network_report = await stall_control.release(self._fault_id)
        what = (
            f"the held connections deliver again; clients had given up {self._abandoned_count} with a request in them"
        )
        evidence: dict[str, object] = {"lever": network_report, "abandoned": self._abandoned_count}
        return Done(targets=(), what=what, t_done_ns=world.now_ns(), evidence=evidence)

    async def prove_healed(self, world: World) -> Proof:
        """Verify that the test bytes in the stalled ("held") connections arrive now, and had not arrived before.

        `heal` has stored the connections that leaked before it in `_delivered_too_early`.
        """
        try:
            still_stalled = await self._undelivered_after_wait(world, on_old_connections=True)
            delivered_after_healing = set(self._delivered_on_stalled_connections()) - set(self._delivered_too_early)
        finally:
            await _stall_control(world).end(self._fault_id)  # closes the test connections
        return self._healing_proof(still_stalled, late_count=len(delivered_after_healing))

    def _healing_proof(self, still_stalled: Sequence[Pair], late_count: int) -> Proof:
        """Return the verification result: it passes if no test connection is still stalled or has delivered too early.

        `late_count` test connections have delivered after the healing, as they should.
        """
        is_proven = not still_stalled and not self._delivered_too_early
        # A stall that worked can still be useless, as when no client timed out. The note says so.
        note = self._no_effect_note(late_count) if is_proven else {}
        return Proof.of(
            is_proven,
            late=late_count,
            not_held=_render_pairs(self._delivered_too_early),
            still_held=_render_pairs(still_stalled),
            **note,
        )

    def _no_effect_note(self, late_count: int) -> dict[str, str]:
        """Return a note on why stalling the connections has tested nothing, or {} if it was a real test.

        The fault aims to deliver a request after its client has given up on it. `late_count` is the number of the lab's
        test connections that delivered after the healing.
        """
        if not late_count:  # no late delivery was seen, since partitions cut all the probed links
            return {NO_EFFECT: ALL_CUT}
        if not self._abandoned_count:  # no client has timed out and closed its connection
            return {NO_EFFECT: NOT_ABANDONED}
        return {}

    def _delivered_on_stalled_connections(self) -> list[Pair]:
        """Return the pairs of hosts whose `old` test connection, opened before the stall, has delivered its bytes."""
        return [pair for pair, probe in self._probes.items() if probe.arrivals().old]

    async def _undelivered_after_wait(self, world: World, *, on_old_connections: bool) -> list[Pair]:
        """Wait for the test bytes, and return the pairs of hosts whose bytes have not arrived by the timeout.

        Each pair has an `old` connection, opened before the fault and stalled by it, and a `new` one. Only one is
        checked.
        """
        timeout_s = world.patience.line_s + _stall_control(world).retransmission_s(self._fault_id)
        async for _ in RepeatUntilTimeout(world, timeout_s):  # runs at least once
            arrivals = {pair: self._probes[pair].arrivals() for pair in _unpartitioned_pairs(world, list(self._probes))}
            missing = [
                pair for pair, arrived in arrivals.items() if not (arrived.old if on_old_connections else arrived.new)
            ]
            if not missing:
                break
        return missing


async def _open_probes(world: World, fault_id: str, pairs: Sequence[Pair]) -> dict[Pair, HoldProbe]:
    """Open test connections between a few pairs of hosts that no fault cuts, and return those that have opened."""
    probed_pairs = _unpartitioned_pairs(world, pairs)[:MAX_TEST_CONNECTIONS]
    probes = await asyncio.gather(*(_stall_control(world).probe(fault_id, pair) for pair in probed_pairs))
    return {pair: probe for pair, probe in zip(probed_pairs, probes, strict=True) if probe is not None}


def _involves_producer(pairs: Sequence[Pair], roles: Mapping[str, RoleReport]) -> bool:
    """Return whether a host in one of these pairs runs producers."""
    producer_hosts = {report.host for report in roles.values() if PRODUCER in report.clients}
    return any(producer_hosts.intersection(pair) for pair in pairs)


def _unpartitioned_pairs(world: World, pairs: Sequence[Pair]) -> list[Pair]:
    """Return the pairs of hosts that no active fault cuts in either direction."""
    cut = world.ledger.cut_links()
    return [(a, b) for a, b in pairs if (a, b) not in cut and (b, a) not in cut]


def _render_pairs(pairs: Sequence[Pair]) -> list[str]:
    return [f"{a} -> {b}" for a, b in pairs]


def _stall_control(world: World) -> HeldConnections:
    """Return the interface that stalls open TCP connections. Raises UnsupportedError if the network has none."""
    if world.holds is None:
        raise UnsupportedError("hold: this network cannot hold single connections")
    return world.holds


def _parse_hold(request: Request) -> FaultSpec:
    """Parse a fault such as ``hold:leader,to=followers``, which stalls the open TCP connections between these hosts.

    The returned spec has a factory for the fault, and the `names` of the nodes and groups that the cluster must have.
    """
    target = request.target_selector
    peers = _parse_peers(request)  # None for all other hosts
    both_ends = target if peers is None else f"{target}+{peers}"
    build_fault = partial(Hold, word=target, to=peers or "")
    return request.spec(build_fault, names=names_in(request.text, both_ends))


def _parse_peers(request: Request) -> str | None:
    """Return the option ``to``, if given. Raises CatalogueError for a value such as "elected", which needs a wait."""
    peers = request.options.get("to")
    if peers is not None and awaits_election(peers):
        raise CatalogueError(
            f"{request.text}: hold cannot wait for an election; add when=elected, and name {THAT_NODE}"
        )
    return peers


HOLD: Final = Kind(
    word=Hold.kind,
    phrase="hang of the connections of {}",
    says="the targets' open connections deliver nothing, and new ones work",
    healing="delivers what they hold: a request that its client has given up arrives after the retry",
    proven="bytes of a closed connection arrive after those of a newer one; if no client has given up a request, "
    "the hold has tested nothing",
    example="hold:clients",
    target="clients",
    options=(Option("to", "the hosts at the other end; by default all others", "hold:clients,to=leader"),),
    effects=Effects.of(Effect.DEGRADES_NETWORK),
    drawn=Drawn(10, "held connections", joins_every=3),
    parse=_parse_hold,
)
