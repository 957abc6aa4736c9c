"""Partitions: a shape over the hosts, cut at once, proven by the whole reachability matrix."""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from nemesis import grudge
from nemesis.degraded_link import prove_deferred_links
from nemesis.effects import Effect, Effects
from nemesis.fault import Done, Fault, FaultError, Proof, Verified
from nemesis.kind import Drawn, Kind, Option
from nemesis.option_values import CatalogueError, render_nearest
from nemesis.request import FaultSpec, Request, names_in
from nemesis.shape_parsing import parse_shape
from nemesis.shapes import Shape as Shape
from nemesis.shapes import Stand as Stand
from nemesis.targets import BROKER_ROLES, in_each_group, names_clients, resolve
from nemesis.waiting import poll, resolve_moments, roles_for
from nemesis.world import Matrix, Pair, Role, RoleReport, World

MISMATCHES_SHOWN = 20
"""Bound of the list in the evidence; the count is given in full."""

NAMED_MOST = 3
"""The most hosts that a description names; of more it gives the number."""

_FREE_BY_DEFAULT = (Shape.RING, Shape.BRIDGE)


@dataclass(frozen=True, slots=True)
class Cut:
    """A shape laid over the hosts of this moment."""

    targets: tuple[str, ...]  # hosts: those hit, or the members of the first component
    pairs: frozenset[Pair]
    sides: tuple[tuple[str, ...], ...]  # in words of hosts, for the record


class Partition:
    """One partition; see ``catalogue`` for how plans write it."""

    permanent = False

    def __init__(
        self,
        asked: str,
        shape: Shape,
        *,
        kind: str = "partition",
        word: str = "",
        components: Sequence[Sequence[str]] = (),
        clients: Stand = Stand.MEMBER,
        name_servers: Stand = Stand.MEMBER,
        after_s: float = 0.0,
        places_clients: bool = True,
    ) -> None:
        self.kind = kind
        self.asked = asked
        self._shape = shape
        self._word = word or "+".join(name for component in components for name in component)
        self._components = components
        self._clients = clients
        self._places_clients = places_clients  # False: `clients` is only the default
        self._name_servers = name_servers
        self._after_s = after_s  # seconds after the moment of an election that the word waits for
        self._fault_id = ""
        self._pairs: frozenset[Pair] = frozenset()
        self._proven = False
        self._lapsed: tuple[str, ...] | None = ()  # what passed the cut when it was healed; None: could not be seen

    async def inject(self, world: World, fault_id: str) -> Done:
        """Cut. Raises FaultError if the shape cuts nothing here, LeverError if the lever refuses."""
        roles = await roles_for(self._word, world)  # asked before the moment comes, since asking takes time
        self._word, seen = await resolve_moments(self._word, world, self._after_s)
        cut = self.plan(world, roles)
        async with world.ledger.network_lock:
            self._fault_id = fault_id
            self._pairs = cut.pairs
            # Recorded before the lever acts: a measurement of another fault that overlaps is then void.
            world.ledger.cut(fault_id, cut.pairs)
            begun_ns = world.now_ns()
            try:
                lever = await world.network.cut(fault_id, cut.pairs)
            except Exception:
                world.ledger.restore(fault_id)
                raise
            done_ns = world.now_ns()
        evidence = {**seen, "sides": [list(side) for side in cut.sides], "pairs_cut": len(cut.pairs), "lever": lever}
        return Done(cut.targets, self._render_cut(cut), done_ns, evidence, cut.pairs, begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """All ordered pairs, measured in three ways, are cut or open exactly as all active faults together intend."""
        proof = await prove_matrix(world)
        self._proven = proof.verified is Verified.TRUE
        return proof

    async def heal(self, world: World) -> Done:
        """End this cut only, after a last look whether it still is one; others stay."""
        self._lapsed = await self._passing(world) if self._proven else ()
        async with world.ledger.network_lock:
            lever = await world.network.restore(self._fault_id)
            world.ledger.restore(self._fault_id)
            done_ns = world.now_ns()
            others = bool(world.ledger.intended())
        what = "this cut is over, others stay" if others else "all hosts reach each other again"
        return Done((), what, done_ns, {"lever": lever})

    async def prove_healed(self, world: World) -> Proof:
        """As for injection; and if no cut remains, the rules are as at the start. The cut had lasted until then."""
        proof = await prove_deferred_links(world, await prove_matrix(world))
        if self._lapsed == ():
            return proof
        reason = "when it was healed the cut could not be seen" if self._lapsed is None else "the cut had not lasted"
        return Proof.of(False, **{**proof.evidence, "reason": reason, "lapsed": list(self._lapsed or ())})

    def _render_cut(self, cut: Cut) -> str:
        """Describe the cut in a few words, for reports."""
        side, *others = (_render_hosts(side) for side in cut.sides)
        free = Stand.FREE in (self._clients, self._name_servers)
        match self._shape:
            case Shape.RING:
                return f"each of {side} hears a majority, and no two the same one"
            case Shape.ONE_WAY_IN:
                return f"nothing reaches {side}" + (f" from {others[0]}" if free else "")
            case Shape.ONE_WAY_OUT:
                return f"nothing comes from {side}" + (f" to {others[0]}" if free else "")
            case Shape.NAME_SERVERS:
                return f"{_render_hosts(cut.targets)} cut off, each by itself"
            case Shape.REPLICATION:
                return f"{_render_hosts(cut.targets)} do not reach the others of their group"
            case Shape.BRIDGE:
                (between,) = set(cut.sides[0]) & set(cut.sides[1])
                a, b = (_render_hosts([host for host in side if host != between]) for side in cut.sides)
                return f"{a} cut off from {b}; {between} hears both"
        if len({host for one in cut.sides for host in one}) < sum(map(len, cut.sides)):
            return f"only these reach each other: {'; '.join((side, *others))}"
        return f"{side} cut off from {' and from '.join(others)}"

    async def _passing(self, world: World) -> tuple[str, ...] | None:
        """What passes between the pairs that this fault cuts; None if that cannot be measured.

        Nobody else ends this cut, so whatever faults begin or end meanwhile, nothing may.
        """
        try:
            matrix = await world.network.matrix(world.ledger.intended())
        except Exception:  # whatever the look ends with, the cut is healed
            return None
        seen = matrix.datagrams | matrix.flows | matrix.connects
        return tuple(f"{a} -> {b}" for a, b in sorted(seen & self._pairs)[:MISMATCHES_SHOWN])

    def plan(self, world: World, roles: Mapping[str, RoleReport]) -> Cut:
        """Lay the shape over the hosts. Raises FaultError, TargetError."""
        if world.clients_stay_connected and not self._places_clients:
            default = self._clients
            self._clients = Stand.FREE
            try:
                return self.cut_among(list(world.network.hosts()), roles, world.rng)
            except FaultError:  # there are too few nodes for this shape without the clients
                self._clients = default
        return self.cut_among(list(world.network.hosts()), roles, world.rng)

    def cut_among(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> Cut:
        """Return the cut among hosts with these roles. Raises FaultError if it would cut nothing, and TargetError."""
        cut = self._shaped(hosts, roles, rng)
        if not cut.pairs:
            raise FaultError(f"{self.asked} cuts nothing between {', '.join(hosts)}")
        return cut

    def _shaped(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> Cut:
        if self._shape is Shape.NAMED:
            return self._named(hosts, roles, rng)
        if self._shape is Shape.NAME_SERVERS:
            lonely = _hosts_of(roles, Role.NAME_SERVER)
            return Cut(tuple(lonely), grudge.isolate_each(hosts, lonely), tuple((host,) for host in lonely))
        if self._shape is Shape.REPLICATION:
            return self._replication(roles)
        if self._shape in (Shape.HALVES, Shape.RING, Shape.BRIDGE):
            return self._over_members(hosts, roles, rng)
        return self._around_targets(hosts, roles, rng)

    def _named(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> Cut:
        def hosts_of(name: str) -> list[str]:
            return [name] if name in hosts else [roles[node].host for node in resolve(name, roles, rng)]

        sides = tuple(
            tuple(dict.fromkeys(host for name in component for host in hosts_of(name)))
            for component in self._components
        )
        return Cut(sides[0], grudge.split(sides), sides)

    def _replication(self, roles: Mapping[str, RoleReport]) -> Cut:
        groups: dict[str, list[str]] = {}
        for report in in_each_group(report for report in roles.values() if report.role in BROKER_ROLES):
            if report.group and self._word in ("", report.group):
                groups.setdefault(report.group, []).append(report.host)
        if not groups:
            raise FaultError(f"no broker group is called {self._word}" if self._word else "there are no brokers")
        pairs = frozenset(pair for members in groups.values() for pair in grudge.isolate_each(members, members))
        members = tuple(dict.fromkeys(host for group in groups.values() for host in group))
        return Cut(members, pairs, tuple((host,) for host in members))

    def _over_members(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> Cut:
        free = self._standing(roles, (Stand.FREE,))
        members = [host for host in hosts if host not in free]
        if self._shape is Shape.RING:
            pairs = grudge.majorities_ring(members, rng)
            return Cut(tuple(members), pairs, (tuple(members),))
        make = grudge.halves if self._shape is Shape.HALVES else grudge.bridge
        sides = tuple(tuple(side) for side in make(members, rng))
        return Cut(sides[0], grudge.split(sides), sides)

    def _around_targets(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> Cut:
        nodes = resolve(self._word, roles, rng)
        targets = [host for host in hosts if host in [roles[node].host for node in nodes]]
        free = [host for host in self._standing(roles, (Stand.FREE,)) if host not in targets]
        with_them = self._standing(roles, (Stand.WITH,))
        for stand, role in self._stands():
            if stand is Stand.SPLIT:
                members = _hosts_of(roles, role)
                with_them += rng.sample(members, len(members) // 2)
        side = [host for host in hosts if host in targets or (host in with_them and host not in free)]
        other_side = [host for host in hosts if host not in side and host not in free]
        members = [host for host in hosts if host not in free]
        if self._shape is Shape.ONE_WAY_IN:
            pairs = grudge.inward(members, side)
        elif self._shape is Shape.ONE_WAY_OUT:
            pairs = grudge.outward(members, side)
        else:
            pairs = grudge.isolate(members, side)
        return Cut(tuple(targets), pairs, (tuple(side), tuple(other_side)))

    def _standing(self, roles: Mapping[str, RoleReport], stands: Sequence[Stand]) -> list[str]:
        return [host for stand, role in self._stands() if stand in stands for host in _hosts_of(roles, role)]

    def _stands(self) -> tuple[tuple[Stand, Role], ...]:
        """Where the hosts of each role stand. Proxies are clients of the brokers, and stand where clients do."""
        return (self._clients, Role.CLIENT), (self._name_servers, Role.NAME_SERVER), (self._clients, Role.PROXY)


def _render_hosts(hosts: Sequence[str]) -> str:
    """Their names, or how many they are."""
    if len(hosts) > NAMED_MOST:
        return f"{len(hosts)} hosts"
    return " and ".join(filter(None, (", ".join(hosts[:-1]), *hosts[-1:])))


async def prove_matrix(world: World) -> Proof:
    """Measure until the matrix equals what all faults together intend, or the time for it is over.

    A fault that begins or ends during a measurement voids that measurement, not the proof.
    """
    last: list[tuple[Matrix, tuple[str, ...]]] = []
    looks = 0

    async def equal() -> bool:
        nonlocal looks
        generation = world.ledger.generation
        intended = world.ledger.intended()
        matrix = await world.network.matrix(intended)
        if generation != world.ledger.generation:
            return False
        looks += 1
        mismatches = matrix.mismatches(intended)
        if not mismatches and not intended:
            mismatches = tuple(await world.network.baseline())
        last[:] = [(matrix, mismatches)]
        return not mismatches and generation == world.ledger.generation

    begin_ns = world.now_ns()
    holds = await poll(world, equal, world.patience.matrix_s)
    if not last:
        return Proof.of(False, reason="the intended cuts changed during every measurement")
    matrix, mismatches = last[0]
    return Proof.of(
        holds,
        looks=looks,
        pairs_probed=len(matrix.pairs),
        proof_ms=round((world.now_ns() - begin_ns) / 1e6, 1),
        mismatch_count=len(mismatches),
        mismatches=list(mismatches[:MISMATCHES_SHOWN]),
        hosts=list(world.network.hosts()),
        new_flows=_render_matrix(world.network.hosts(), matrix.datagrams),
        established_flows=_render_matrix(world.network.hosts(), matrix.flows),
    )


def _render_matrix(hosts: Sequence[str], passing: frozenset[Pair]) -> list[str]:
    """One row for each source, one letter for each destination: 1 passes, 0 is lost, - is itself."""
    return ["".join("-" if a == b else str(int((a, b) in passing)) for b in hosts) for a in hosts]


def _hosts_of(roles: Mapping[str, RoleReport], role: Role) -> list[str]:
    return list(dict.fromkeys(report.host for report in roles.values() if report.role is role))


def _parse_stand(text: str, key: str, value: str) -> Stand:
    """Return where the hosts of a role stand in a partition."""
    try:
        return Stand(value)
    except ValueError:
        raise CatalogueError(
            f"{text}: {key}={value}{render_nearest(value, [stand.value for stand in Stand])}"
        ) from None


def _parse_partition(request: Request) -> FaultSpec:
    text = request.text
    options = request.options
    shape, word, components = parse_shape(text, request.asked)
    default = Stand.FREE if shape in _FREE_BY_DEFAULT else Stand.MEMBER
    stands = {
        key: _parse_stand(text, key, options[key]) if key in options else default for key in ("clients", "namesrvs")
    }
    if shape in (Shape.NAMED, Shape.NAME_SERVERS, Shape.REPLICATION) and options:
        raise CatalogueError(f"{text}: {shape.value} partitions have no options")
    if shape in (Shape.HALVES, *_FREE_BY_DEFAULT):
        for key, stand in stands.items():
            if stand not in (Stand.MEMBER, Stand.FREE):
                raise CatalogueError(f"{text}: {key}={stand.value} needs a partition around a target")
    names = names_in(text, "+".join(name for component in components for name in component)) if components else ()
    if shape is Shape.REPLICATION and word:
        names = (word,)
    elif word:
        names = names_in(text, word)

    def make(described: str) -> Fault:
        return Partition(
            described,
            shape,
            word=word,
            components=components,
            clients=stands["clients"],
            name_servers=stands["namesrvs"],
            after_s=request.after_s,
            places_clients="clients" in options or names_clients(text),
        )

    return request.spec(make, names=names)


PARTITION: Final = Kind(
    word="partition",
    says="packets between hosts are lost, in the shape that is named",
    healing="lets packets pass again",
    proven="every ordered pair of hosts, probed",
    example="partition:halves",
    options=(
        Option("clients", "the side of clients and proxies", "partition:isolate-leader,clients=split"),
        Option("namesrvs", "the side of the name servers", "partition:isolate-leader,namesrvs=free"),
    ),
    waits=True,
    effects=Effects.of(Effect.CUTS_NETWORK),
    drawn=Drawn(3, "partitions", weight=3),
    parse=_parse_partition,
)


def _parse_blackhole(request: Request) -> FaultSpec:
    return request.spec_on_targets(Partition, shape=Shape.ISOLATE, kind=request.kind)


BLACKHOLE: Final = Kind(
    word="blackhole",
    says="all packets from and to a host are lost; its process keeps running",
    healing="lets packets pass again",
    proven="every ordered pair of hosts, probed",
    example="blackhole:leader",
    target="leader",
    waits=True,
    effects=Effects.of(Effect.CUTS_NETWORK),
    parse=_parse_blackhole,
)
