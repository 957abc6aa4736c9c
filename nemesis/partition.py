"""Partitions: a shape over the hosts, cut at once, proven by the whole reachability matrix."""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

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
from nemesis.waiting import RepeatUntilTimeout, await_election_target, roles_for
from nemesis.world import Matrix, Pair, Role, RoleReport, World

MISMATCHES_SHOWN = 20
"""Bound of the list in the evidence; the count is given in full."""

NAMED_MOST = 3
"""The most hosts that a description names; of more it gives the number."""

_FREE_BY_DEFAULT = (Shape.RING, Shape.BRIDGE)


@dataclass(frozen=True, slots=True)
class Cut:
    """The links that a partition cuts, given the hosts and their roles at the time of the fault."""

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
        self._target_selector = word or "+".join(name for component in components for name in component)
        self._components = components
        self._client_side = clients
        self._is_client_side_explicit = places_clients  # False: `clients` is only the default
        self._name_server_side = name_servers
        self._after_s = after_s  # seconds after the moment of an election that the word waits for
        self._fault_id = ""
        self._pairs: frozenset[Pair] = frozenset()
        self._was_injection_proven = False
        self._leaks_at_healing: (
            tuple[str, ...] | None
        ) = ()  # what passed the cut when it was healed; None: could not be seen

    async def inject(self, world: World, fault_id: str) -> Done:
        """Choose the links by the nodes' current roles, cut them, and record that among the active faults.

        Raises FaultError if there is nothing to cut, and LeverError if the network refuses.
        """
        roles = await roles_for(self._target_selector, world)  # asked before the moment comes, since asking takes time
        self._target_selector, election_evidence = await await_election_target(
            self._target_selector, world, self._after_s
        )
        cut = self.plan(world, roles)
        async with world.ledger.network_lock:
            self._fault_id = fault_id
            self._pairs = cut.pairs
            # Recorded before the lever acts: a measurement of another fault that overlaps is then void.
            world.ledger.cut(fault_id, cut.pairs)
            begun_ns = world.now_ns()
            try:
                network_report = await world.network.cut(fault_id, cut.pairs)
            except Exception:
                world.ledger.restore(fault_id)
                raise
            done_ns = world.now_ns()
        evidence = {
            **election_evidence,
            "sides": [list(side) for side in cut.sides],
            "pairs_cut": len(cut.pairs),
            "lever": network_report,
        }
        return Done(cut.targets, self._render_cut(cut), done_ns, evidence, cut.pairs, begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """All ordered pairs, measured in three ways, are cut or open exactly as all active faults together intend."""
        proof = await prove_matrix(world)
        self._was_injection_proven = proof.verified is Verified.TRUE
        return proof

    async def heal(self, world: World) -> Done:
        """Measure once more whether the links are still cut, then restore them. The cuts of other faults stay."""
        self._leaks_at_healing = await self._leaking_links(world) if self._was_injection_proven else ()
        async with world.ledger.network_lock:
            network_report = await world.network.restore(self._fault_id)
            world.ledger.restore(self._fault_id)
            done_ns = world.now_ns()
            other_cuts_remain = bool(world.ledger.intended())
        description = "this cut is over, others stay" if other_cuts_remain else "all hosts reach each other again"
        return Done((), description, done_ns, {"lever": network_report})

    async def prove_healed(self, world: World) -> Proof:
        """Prove that only the cuts of other faults remain, and that this cut had lasted until its healing."""
        proof = await prove_deferred_links(world, await prove_matrix(world))
        if self._leaks_at_healing is None:  # the measurement failed
            reason = "when it was healed the cut could not be seen"
        elif self._leaks_at_healing:
            reason = "the cut had not lasted"
        else:
            return proof
        leaking_links = list(self._leaks_at_healing or ())
        return Proof.of(False, **{**proof.evidence, "reason": reason, "lapsed": leaking_links})

    def _render_cut(self, cut: Cut) -> str:
        """Describe the cut in a few words, for reports."""
        side, *others = (_render_hosts(side) for side in cut.sides)
        spares_some_hosts = Stand.FREE in (self._client_side, self._name_server_side)
        match self._shape:
            case Shape.RING:
                return f"each of {side} hears a majority, and no two the same one"
            case Shape.ONE_WAY_IN:
                return f"nothing reaches {side}" + (f" from {others[0]}" if spares_some_hosts else "")
            case Shape.ONE_WAY_OUT:
                return f"nothing comes from {side}" + (f" to {others[0]}" if spares_some_hosts else "")
            case Shape.NAME_SERVERS:
                return f"{_render_hosts(cut.targets)} cut off, each by itself"
            case Shape.REPLICATION:
                return f"{_render_hosts(cut.targets)} do not reach the others of their group"
            case Shape.BRIDGE:
                return _render_bridge(*cut.sides)
        listed_hosts = [host for hosts in cut.sides for host in hosts]
        sides_overlap = len(set(listed_hosts)) < len(listed_hosts)
        if sides_overlap:
            return f"only these reach each other: {'; '.join((side, *others))}"
        return f"{side} cut off from {' and from '.join(others)}"

    async def _leaking_links(self, world: World) -> tuple[str, ...] | None:
        """Return the links of this cut on which packets pass, as ``a -> b``; None if they cannot be measured.

        Only this fault can end its cut, so other faults that begin or end during the measurement do not matter.
        """
        try:
            matrix = await world.network.matrix(world.ledger.intended())
        except Exception:  # whatever the look ends with, the cut is healed
            return None
        seen = matrix.datagrams | matrix.flows | matrix.connects
        return tuple(f"{a} -> {b}" for a, b in sorted(seen & self._pairs)[:MISMATCHES_SHOWN])

    def plan(self, world: World, roles: Mapping[str, RoleReport]) -> Cut:
        """Return the cut for the current roles. Raises FaultError or TargetError.

        If the world keeps its clients connected and the fault does not place them, the cut spares them where it can.
        """
        if world.clients_stay_connected and not self._is_client_side_explicit:
            default = self._client_side
            self._client_side = Stand.FREE
            try:
                return self.cut_among(list(world.network.hosts()), roles, world.rng)
            except FaultError:  # there are too few nodes for this shape without the clients
                self._client_side = default
        return self.cut_among(list(world.network.hosts()), roles, world.rng)

    def cut_among(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> Cut:
        """Return the cut among hosts with these roles. Raises FaultError if it would cut nothing, and TargetError."""
        cut = self._cut_for_shape(hosts, roles, rng)
        if not cut.pairs:
            raise FaultError(f"{self.asked} cuts nothing between {', '.join(hosts)}")
        return cut

    def _cut_for_shape(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> Cut:
        """Return the links to cut for this partition's shape, such as halves or a ring. There may be none."""
        if self._shape is Shape.NAMED:
            return self._cut_between_components(hosts, roles, rng)
        if self._shape is Shape.NAME_SERVERS:
            name_servers = _hosts_of(roles, Role.NAME_SERVER)
            return Cut(
                tuple(name_servers), grudge.isolate_each(hosts, name_servers), tuple((host,) for host in name_servers)
            )
        if self._shape is Shape.REPLICATION:
            return self._cut_within_groups(roles)
        if self._shape in (Shape.HALVES, Shape.RING, Shape.BRIDGE):
            return self._random_cut(hosts, roles, rng)
        return self._cut_around_targets(hosts, roles, rng)

    def _cut_between_components(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> Cut:
        """Return the cut between components that are written out, as in ``[[client-1],[leader]]``."""
        sides = tuple(_hosts_of_component(component, hosts, roles, rng) for component in self._components)
        return Cut(sides[0], grudge.split(sides), sides)

    def _cut_within_groups(self, roles: Mapping[str, RoleReport]) -> Cut:
        """Return the cut between all members of the named broker group, or within every group if none is named."""
        named_group = self._target_selector
        brokers = [report for report in roles.values() if report.role in BROKER_ROLES]
        hosts_by_group: dict[str, list[str]] = {}
        for replica in in_each_group(brokers):
            if replica.group and named_group in ("", replica.group):
                hosts_by_group.setdefault(replica.group, []).append(replica.host)
        if not hosts_by_group:
            raise FaultError(f"no broker group is called {named_group}" if named_group else "there are no brokers")
        pairs = frozenset(pair for members in hosts_by_group.values() for pair in grudge.isolate_each(members, members))
        members = tuple(dict.fromkeys(host for group in hosts_by_group.values() for host in group))
        return Cut(members, pairs, tuple((host,) for host in members))

    def _random_cut(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> Cut:
        """Return a random ring, bridge or pair of halves over all hosts that take part in the partition."""
        unaffected = self._hosts_placed(roles, (Stand.FREE,))
        members = [host for host in hosts if host not in unaffected]
        if self._shape is Shape.RING:
            pairs = grudge.majorities_ring(members, rng)
            return Cut(tuple(members), pairs, (tuple(members),))
        draw_sides = grudge.halves if self._shape is Shape.HALVES else grudge.bridge
        sides = tuple(tuple(side) for side in draw_sides(members, rng))
        return Cut(sides[0], grudge.split(sides), sides)

    def _cut_around_targets(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> Cut:
        """Return the cut that separates the targets, and the hosts placed with them, from the other hosts."""
        targets = {roles[node].host for node in resolve(self._target_selector, roles, rng)}
        unaffected = set(self._hosts_placed(roles, (Stand.FREE,))) - targets
        cut_off = targets | self._hosts_with_targets(roles, rng)
        members = [host for host in hosts if host not in unaffected]
        side = tuple(host for host in members if host in cut_off)
        other_side = tuple(host for host in members if host not in cut_off)
        if self._shape is Shape.ONE_WAY_IN:
            pairs = grudge.inward(members, side)
        elif self._shape is Shape.ONE_WAY_OUT:
            pairs = grudge.outward(members, side)
        else:
            pairs = grudge.isolate(members, side)
        ordered_targets = tuple(host for host in hosts if host in targets)
        return Cut(ordered_targets, pairs, (side, other_side))

    def _hosts_with_targets(self, roles: Mapping[str, RoleReport], rng: random.Random) -> set[str]:
        """Return the clients, proxies and name servers on the targets' side. ``split`` puts a random half there."""
        hosts = set(self._hosts_placed(roles, (Stand.WITH,)))
        for stand, role in self._placements():
            if stand is Stand.SPLIT:
                members = _hosts_of(roles, role)
                hosts.update(rng.sample(members, len(members) // 2))
        return hosts

    def _hosts_placed(self, roles: Mapping[str, RoleReport], stands: Sequence[Stand]) -> list[str]:
        """Return the hosts of the clients, name servers and proxies whose placement is one of `stands`."""
        return [host for stand, role in self._placements() if stand in stands for host in _hosts_of(roles, role)]

    def _placements(self) -> tuple[tuple[Stand, Role], ...]:
        """Return the side of the partition for clients, name servers and proxies. Proxies are placed like clients."""
        return (
            (self._client_side, Role.CLIENT),
            (self._name_server_side, Role.NAME_SERVER),
            (self._client_side, Role.PROXY),
        )


def _hosts_of_component(
    component: Sequence[str], hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random
) -> tuple[str, ...]:
    """Return the hosts that the host names and target words of one component mean, each once."""
    members = []
    for name in component:
        if name in hosts:
            members.append(name)
        else:
            members += [roles[node].host for node in resolve(name, roles, rng)]
    return tuple(dict.fromkeys(members))


def _render_bridge(left: Sequence[str], right: Sequence[str]) -> str:
    """Describe two sides that share one host, as in "a cut off from c; b hears both"."""
    (bridge_host,) = set(left) & set(right)
    only_left = [host for host in left if host != bridge_host]
    only_right = [host for host in right if host != bridge_host]
    return f"{_render_hosts(only_left)} cut off from {_render_hosts(only_right)}; {bridge_host} hears both"


def _render_hosts(hosts: Sequence[str]) -> str:
    """Return "a, b and c", or "5 hosts" if there are too many to name."""
    if len(hosts) > NAMED_MOST:
        return f"{len(hosts)} hosts"
    if len(hosts) < 2:
        return "".join(hosts)
    *others, last = hosts
    return f"{', '.join(others)} and {last}"


async def prove_matrix(world: World) -> Proof:
    """Return the proof that exactly those links between hosts are cut that the active faults intend to cut.

    All pairs of hosts are probed until that is so, or until a timeout. A measurement during which a fault begins or
    ends is repeated.
    """
    begin_ns = world.now_ns()
    holds, measurements = await _await_intended_cuts(world)
    if not measurements:
        return Proof.of(False, reason="the intended cuts changed during every measurement")
    matrix, mismatches = measurements[-1]
    return Proof.of(
        holds,
        looks=len(measurements),
        pairs_probed=len(matrix.pairs),
        proof_ms=round((world.now_ns() - begin_ns) / 1e6, 1),
        mismatch_count=len(mismatches),
        mismatches=list(mismatches[:MISMATCHES_SHOWN]),
        hosts=list(world.network.hosts()),
        new_flows=_render_matrix(world.network.hosts(), matrix.datagrams),
        established_flows=_render_matrix(world.network.hosts(), matrix.flows),
    )


class _Measurement(NamedTuple):
    """Which hosts reach each other, and how that differs from the intended cuts."""

    matrix: Matrix
    mismatches: tuple[str, ...]


async def _await_intended_cuts(world: World) -> tuple[bool, list[_Measurement]]:
    """Probe all links until exactly the intended ones are cut. Return whether they are, and the measurements."""
    measurements: list[_Measurement] = []
    async for _ in RepeatUntilTimeout(world, world.patience.matrix_s):
        generation_before = world.ledger.generation
        intended_cuts = world.ledger.intended()
        matrix = await world.network.matrix(intended_cuts)
        if world.ledger.generation != generation_before:  # a fault began or ended meanwhile
            continue
        mismatches = matrix.mismatches(intended_cuts)
        if not mismatches and not intended_cuts:  # without any cut, the filter rules must be those of the start
            mismatches = tuple(await world.network.baseline())
        measurements.append(_Measurement(matrix, mismatches))
        if not mismatches and world.ledger.generation == generation_before:
            return True, measurements
    return False, measurements


def _render_matrix(hosts: Sequence[str], passing: frozenset[Pair]) -> list[str]:
    """Return a row for each source with a character for each destination: 1 if packets pass, 0 if they are lost."""

    def cell(source: str, destination: str) -> str:
        if source == destination:
            return "-"
        return "1" if (source, destination) in passing else "0"

    def row(source: str) -> str:
        return "".join(cell(source, destination) for destination in hosts)

    return [row(source) for source in hosts]


def _hosts_of(roles: Mapping[str, RoleReport], role: Role) -> list[str]:
    return list(dict.fromkeys(report.host for report in roles.values() if report.role is role))


def _parse_stand(text: str, key: str, value: str) -> Stand:
    """Return the side of a partition that an option such as ``clients=split`` names. Raises CatalogueError."""
    try:
        return Stand(value)
    except ValueError:
        raise CatalogueError(
            f"{text}: {key}={value}{render_nearest(value, [stand.value for stand in Stand])}"
        ) from None


def _parse_stands(text: str, options: Mapping[str, str], shape: Shape) -> tuple[Stand, Stand]:
    """Return on which side of a partition the clients and the name servers are, from options such as ``clients=split``.

    Raises CatalogueError if the partition's shape does not allow that.
    """
    default = Stand.FREE if shape in _FREE_BY_DEFAULT else Stand.MEMBER
    placements = {key: _parse_stand(text, key, options.get(key, default.value)) for key in ("clients", "namesrvs")}
    if shape in (Shape.NAMED, Shape.NAME_SERVERS, Shape.REPLICATION) and options:
        raise CatalogueError(f"{text}: {shape.value} partitions have no options")
    if shape in (Shape.HALVES, *_FREE_BY_DEFAULT):
        for key, placement in placements.items():
            if placement not in (Stand.MEMBER, Stand.FREE):
                raise CatalogueError(f"{text}: {key}={placement.value} needs a partition around a target")
    return placements["clients"], placements["namesrvs"]


def _names_in_shape(text: str, shape: Shape, target: str, components: Sequence[Sequence[str]]) -> tuple[str, ...]:
    """Return the names of nodes, hosts and groups that a partition mentions, which the cluster must have."""
    if components:
        members = [name for component in components for name in component]
        return names_in(text, "+".join(members))
    if not target:
        return ()
    if shape is Shape.REPLICATION:
        return (target,)
    return names_in(text, target)


def _parse_partition(request: Request) -> FaultSpec:
    """Return the fault for a text such as ``partition:isolate-leader,clients=split``."""
    text = request.text
    shape, target, components = parse_shape(text, request.stated_target)
    clients, name_servers = _parse_stands(text, request.options, shape)

    def make(described: str) -> Fault:
        return Partition(
            described,
            shape,
            word=target,
            components=components,
            clients=clients,
            name_servers=name_servers,
            after_s=request.after_s,
            places_clients="clients" in request.options or names_clients(text),
        )

    return request.spec(make, names=_names_in_shape(text, shape, target, components))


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
    """Return the fault for a text such as ``blackhole:leader``: a partition that isolates its target."""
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
