"""The fault ``hold:``: the connections that are open deliver nothing until the healing, and new ones work.

A client that times out closes its connection and tries again over a new one. Its kernel keeps the first request, which
arrives after the healing: later than the retry, and later than whatever the client has sent since.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Mapping, Sequence
from typing import Final

from nemesis.effects import Effect, Effects
from nemesis.fault import NO_EFFECT, Done, FaultError, MissedError, Proof, UnsupportedError
from nemesis.kind import Drawn, Kind, Option
from nemesis.network_levers import HeldConnections, HoldProbe
from nemesis.option_values import CatalogueError
from nemesis.request import FaultSpec, Request, names_in
from nemesis.targets import MOMENT_WORDS, PRODUCER, THAT_NODE, resolve
from nemesis.waiting import poll, roles_for
from nemesis.world import Pair, RoleReport, World

PROBES_MAX: Final = 12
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
        self.asked = asked
        self._word = word
        self._to = to
        self._fault_id = ""
        self._probes: dict[Pair, HoldProbe] = {}
        self._early: list[Pair] = []  # whose probes arrived before the healing
        self._abandoned = 0

    def pairs_among(
        self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random
    ) -> tuple[tuple[str, ...], list[Pair]]:
        """Return the targets, and one order of each pair of hosts whose connections are held. Raises FaultError without
        any."""

        def hosts_of(word: str) -> list[str]:
            named = {roles[node].host for node in resolve(word, roles, rng)}
            return [host for host in hosts if host in named]

        targets = hosts_of(self._word)
        peers = hosts_of(self._to) if self._to else hosts
        pairs = {frozenset((a, b)): (a, b) for a in targets for b in peers if a != b}
        if not pairs:
            raise FaultError(f"{self.asked}: there is no other host to which {' and '.join(targets)} could connect")
        return tuple(targets), list(pairs.values())

    async def inject(self, world: World, fault_id: str) -> Done:
        """Open probe connections, and hold them with all others. Raises MissedError if none of them can be opened."""
        holds = _holds(world)
        roles = await roles_for("+".join(filter(None, (self._word, self._to))), world)
        targets, pairs = self.pairs_among(world.network.hosts(), roles, world.rng)
        probed = _uncut(world, pairs)[:PROBES_MAX]
        probes = await asyncio.gather(*(holds.probe(fault_id, pair) for pair in probed))
        self._probes = {pair: probe for pair, probe in zip(probed, probes, strict=True) if probe is not None}
        if not self._probes:
            raise MissedError(f"other faults cut all links of {', '.join(targets)}")
        self._fault_id = fault_id
        begun_ns = world.now_ns()
        count = await holds.hold(fault_id, frozenset(pairs))
        what = f"{count} open connection{'' if count == 1 else 's'} of {', '.join(targets)} deliver nothing"
        producers = {report.host for report in roles.values() if PRODUCER in report.clients}
        evidence: dict[str, object] = {"connections": count, "holds_producers": any(map(producers.intersection, pairs))}
        return Done(targets, what, world.now_ns(), evidence, t_begun_ns=begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """Each probe writes to its old connection, closes it, and writes to a new one. Only the latter arrives."""
        for probe in self._probes.values():
            probe.send()
        missing = await self._await_probes(world, of_old=False)
        early = self._arrived_on_old()
        overtaken = [pair for pair, probe in self._probes.items() if probe.arrivals().new]
        holds = bool(overtaken) and not missing and not early
        return Proof.of(holds, probes=len(self._probes), not_held=_texts(early), new_lost=_texts(missing))

    async def heal(self, world: World) -> Done:
        """Count the connections that their clients have given up, and let all packets pass again."""
        holds = _holds(world)
        self._abandoned = await holds.abandoned(self._fault_id)
        self._early = self._arrived_on_old()
        lever = await holds.release(self._fault_id)
        what = f"the held connections deliver again; clients had given up {self._abandoned} with a request in them"
        return Done((), what, world.now_ns(), {"lever": lever, "abandoned": self._abandoned})

    async def prove_healed(self, world: World) -> Proof:
        """The bytes of each closed probe connection arrive only now, after those of the newer one."""
        try:
            missing = await self._await_probes(world, of_old=True)
            late = [pair for pair in self._arrived_on_old() if pair not in self._early]
        finally:
            await _holds(world).end(self._fault_id)
        no_effect = ALL_CUT if not late else "" if self._abandoned else NOT_ABANDONED
        holds = not missing and not self._early
        notes = {NO_EFFECT: no_effect} if holds and no_effect else {}
        return Proof.of(holds, late=len(late), not_held=_texts(self._early), still_held=_texts(missing), **notes)

    def _arrived_on_old(self) -> list[Pair]:
        return [pair for pair, probe in self._probes.items() if probe.arrivals().old]

    async def _await_probes(self, world: World, *, of_old: bool) -> list[Pair]:
        """Wait for the bytes of the old or of the new connections; return the uncut pairs on which they do not come."""
        missing: list[Pair] = []

        async def all_arrived() -> bool:
            arrivals = {pair: self._probes[pair].arrivals() for pair in _uncut(world, list(self._probes))}
            missing[:] = [pair for pair, arrived in arrivals.items() if not (arrived.old if of_old else arrived.new)]
            return not missing

        await poll(world, all_arrived, world.patience.line_s + _holds(world).retransmission_s(self._fault_id))
        return missing


def _uncut(world: World, pairs: Sequence[Pair]) -> list[Pair]:
    cut = world.ledger.intended()
    return [(a, b) for a, b in pairs if (a, b) not in cut and (b, a) not in cut]


def _texts(pairs: Sequence[Pair]) -> list[str]:
    return [f"{a} -> {b}" for a, b in pairs]


def _holds(world: World) -> HeldConnections:
    if world.holds is None:
        raise UnsupportedError("hold: this network cannot hold single connections")
    return world.holds


def _parse_hold(request: Request) -> FaultSpec:
    word = request.word
    to = request.options.get("to")
    if to is not None and any(part.rpartition("/")[2] in MOMENT_WORDS for part in to.split("+")):
        raise CatalogueError(
            f"{request.text}: hold cannot wait for an election; add when=elected, and name {THAT_NODE}"
        )
    names = names_in(request.text, word if to is None else f"{word}+{to}")
    return request.spec(lambda asked: Hold(asked, word=word, to=to or ""), names=names)


HOLD: Final = Kind(
    word=Hold.kind,
    says="the targets' open connections deliver nothing, and new ones work",
    healing="delivers what they hold: a request that its client has given up arrives after the retry",
    proven="bytes of a closed connection arrive after those of a newer one; if no client has given up a request, "
    "the hold has tested nothing",
    example="hold:clients",
    target="clients",
    options=(Option("to", "the hosts at the other end; by default all others", "hold:leader,to=followers"),),
    effects=Effects.of(Effect.DEGRADES_NETWORK),
    drawn=Drawn(10, "held connections", joins_every=3),
    parse=_parse_hold,
)
