"""The fault ``partition:``: cuts the links between hosts at once, and verifies it by probing every pair of hosts."""

import contextlib
import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple

from nemesis.effects import Effect, Effects
from nemesis.fault import Done, FaultError, Proof, Verified
from nemesis.kind import Drawn, Kind, Option
from nemesis.network import grudge
from nemesis.network.cut_text import render_bridge, render_hosts, render_matrix, render_sides
from nemesis.network.degraded_link import prove_deferred_links
from nemesis.network.links import CutWords, ends_of, hosts_of_ends, lost_pairs, render_links, target_of
from nemesis.parsing.option_values import CatalogueError, render_nearest
from nemesis.parsing.request import FaultSpec, Request, names_in
from nemesis.parsing.shape_parsing import Link, parse_links, parse_shape
from nemesis.parsing.shapes import SHAPES, Shape, Stand
from nemesis.recorded_choices import RecordedChoices, recorded_choices, with_targets
from nemesis.targets import BROKER_ROLES, aimed_at, in_each_group, names_clients, resolve
from nemesis.waiting import await_election_target, network_measurements, roles_for
from nemesis.world import Matrix, Pair, Role, RoleReport, World

MAX_LISTED_MISMATCHES = 20
"""Bound of the list in the evidence; the count is given in full."""


_RANDOM_SHAPES = (Shape.HALVES, Shape.RING, Shape.BRIDGE)
_SHAPES_WITHOUT_OPTIONS = (Shape.NAMED, Shape.LINKS, Shape.NAME_SERVERS, Shape.REPLICATION)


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
        links: Sequence[Link] = (),
    ) -> None:
        """`asked` is the fault's text for the history, and `word` its target, such as "leader".

        `components`: explicitly listed sides, as in ``[[a,b],[c]]``.
        `clients`, `name_servers`: where these hosts are placed; `Stand.MEMBER` treats them like any other host.
        `places_clients`: False if `clients` is only a default.
        """
        self.kind = kind
        self.asked = asked
        self._shape = shape
        self._target_selector = word or "+".join(target_of(name) for side in components for name in side)
        self._listed_sides = components
        self._links = links
        self._client_side = clients
        self._is_client_side_explicit = places_clients
        self._name_server_side = name_servers
        self._delay_after_election_s = after_s  # for a target such as "elected"
        self._fault_id = ""
        self._cut_links: frozenset[Pair] = frozenset()
        self._was_injection_proven = False
        self._leaks_at_healing: tuple[str, ...] | None = ()  # links that were not cut; None if probing failed

    async def inject(self, world: World, fault_id: str) -> Done:
        """Choose the links by the nodes' current roles, cut them, and record that among the active faults.

        Raises FaultError if there is nothing to cut, and InjectorError if the network refuses.
        """
        cut, election_evidence = await self._choose_cut(world)
        async with world.ledger.network_lock:
            self._fault_id = fault_id
            self._cut_links = cut.pairs
            begun_ns = world.now_ns()
            network_report = await self._drop_packets(world)
            done_ns = world.now_ns()
        evidence = election_evidence | _cut_evidence(cut, network_report)
        return Done(
            targets=cut.targets,
            what=self._render_cut(cut),
            evidence=evidence,
            cut=cut.pairs,
            t_begun_ns=begun_ns,
            t_done_ns=done_ns,
        )

    async def _choose_cut(self, world: World) -> tuple[Cut, dict[str, object]]:
        """Return the links to cut, and the evidence of any awaited election.

        A target such as "elected" waits for the next election, and is then replaced by the node's name.
        """
        roles = await roles_for(self._target_selector, world)  # before the election, since asking takes time
        self._target_selector, evidence = await await_election_target(
            self._target_selector, world, self._delay_after_election_s
        )
        return self.plan(world, roles), evidence

    async def _drop_packets(self, world: World) -> str:
        """Cut this partition's links, record that among the active faults (`ledger`), and return a description."""
        # It is recorded first, so that other faults discard a measurement that overlaps with the change.
        world.ledger.cut(self._fault_id, self._cut_links)
        try:
            return await world.network.cut(self._fault_id, self._cut_links)
        except Exception:
            world.ledger.restore(self._fault_id)
            raise

    async def prove_injected(self, world: World) -> Proof:
        """Verify by probing all pairs of hosts that exactly the intended links are cut. Store the result."""
        proof = await prove_matrix(world)
        self._was_injection_proven = proof.verified is Verified.TRUE
        return proof

    async def heal(self, world: World) -> Done:
        """Restore the links that this partition has cut. The cuts of other faults stay.

        The links are probed once more before that, so that `prove_healed` can fail if the partition ended too early.
        """
        self._leaks_at_healing = await self._leaking_links(world) if self._was_injection_proven else ()
        async with world.ledger.network_lock:
            network_report = await world.network.restore(self._fault_id)
            world.ledger.restore(self._fault_id)
            done_ns = world.now_ns()
            other_cuts_remain = bool(world.ledger.cut_links())
        description = "this cut is over, others stay" if other_cuts_remain else "all hosts reach each other again"
        return Done((), description, done_ns, {"lever": network_report})

    async def prove_healed(self, world: World) -> Proof:
        """Verify that the partition is gone now, and that no packets leaked through it just before its healing.

        `heal` has stored the leaking links in `_leaks_at_healing`. The history lists them as "lapsed".
        """
        # Probe all pairs of hosts, then run other faults' link checks that this partition had prevented.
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
        match self._shape:
            case Shape.RING:
                return f"each of {render_hosts(cut.sides[0])} hears a majority, and no two the same one"
            case Shape.ONE_WAY_IN | Shape.ONE_WAY_OUT:
                return self._render_one_way(*cut.sides)
            case Shape.NAME_SERVERS:
                return f"{render_hosts(cut.targets)} cut off, each by itself"
            case Shape.REPLICATION:
                return f"{render_hosts(cut.targets)} do not reach the others of their group"
            case Shape.BRIDGE:
                return render_bridge(*cut.sides)
            case Shape.LINKS:
                return render_links(self._links, cut.sides)
            case _:
                return render_sides(cut.sides)

    def _render_one_way(self, isolated: Sequence[str], others: Sequence[str]) -> str:
        """Describe a one-way cut. The `others` are named only if clients or name servers are exempt from it."""
        has_exempt_hosts = Stand.FREE in (self._client_side, self._name_server_side)
        if self._shape is Shape.ONE_WAY_IN:
            sources = f" from {render_hosts(others)}" if has_exempt_hosts else ""
            return f"nothing reaches {render_hosts(isolated)}{sources}"
        destinations = f" to {render_hosts(others)}" if has_exempt_hosts else ""
        return f"nothing comes from {render_hosts(isolated)}{destinations}"

    async def _leaking_links(self, world: World) -> tuple[str, ...] | None:
        """Return the links of this cut on which packets pass, as ``a -> b``; None if they cannot be measured.

        Only this fault can end its cut, so other faults that begin or end during the measurement do not matter.
        """
        try:
            reachability = await world.network.matrix(world.ledger.cut_links())  # probes all pairs of hosts
        except Exception:  # a failed measurement must not prevent the healing
            return None
        passed_by_any_probe = reachability.datagrams | reachability.flows | reachability.connects
        leaks = sorted(passed_by_any_probe & self._cut_links)
        return tuple(f"{source} -> {destination}" for source, destination in leaks[:MAX_LISTED_MISMATCHES])

    def plan(self, world: World, roles: Mapping[str, RoleReport]) -> Cut:
        """Return the links to cut, given the nodes' current roles. Raises FaultError or TargetError.

        If the workload wants its clients connected, they are spared, unless the fault's text places them itself.
        """
        hosts = list(world.network.hosts())
        should_spare_clients = world.clients_stay_connected and not self._is_client_side_explicit
        if should_spare_clients:
            with contextlib.suppress(FaultError):  # without the clients, there may be too few hosts for this shape
                return self._exempt_clients_and_plan_cut(hosts, roles, world.rng)
        return self.cut_among(hosts, roles, world.rng)

    def _exempt_clients_and_plan_cut(
        self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random
    ) -> Cut:
        """Exempt the clients from this partition (`Stand.FREE`), and return the links to cut among the other hosts.

        The exemption stays, since the partition's description reads it. On FaultError it is undone, so that the caller
        can try again with the clients.
        """
        previous_side = self._client_side
        self._client_side = Stand.FREE
        try:
            return self.cut_among(hosts, roles, rng)
        except FaultError:
            self._client_side = previous_side
            raise

    def check_targets(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> None:
        """See `nemesis.reach.ChoosesTargets`."""
        self.cut_among(hosts, roles, rng)

    def cut_among(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> Cut:
        """Return the links that this partition would cut among `hosts`. Raises FaultError if there are none."""
        cut = self._cut_for_shape(hosts, roles, rng)
        recorded = recorded_choices(rng)
        if self._can_repeat(recorded, cut, hosts):
            return Cut(recorded.targets, recorded.cut, recorded.sides)
        if not cut.pairs:
            raise FaultError(f"{self.asked} cuts nothing between {', '.join(hosts)}")
        return cut

    def _can_repeat(self, recorded: RecordedChoices, drawn: Cut, hosts: Sequence[str]) -> bool:
        """Return whether a recorded cut fits these hosts, and differs from the `drawn` one only by chance."""
        cut_hosts = {host for pair in recorded.cut for host in pair}
        has_same_hosts = not recorded.hosts or recorded.hosts == set(hosts)
        if not (cut_hosts and cut_hosts.issubset(hosts) and has_same_hosts) or self._shape in _SHAPES_WITHOUT_OPTIONS:
            return False
        return self._shape in _RANDOM_SHAPES or drawn.targets == recorded.targets

    def _cut_for_shape(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> Cut:
        """Return the links to cut for this partition's shape, such as halves or a ring. There may be none."""
        if self._shape is Shape.NAMED:  # as in [[a,b],[c]]
            return self._cut_between_listed_sides(hosts, roles, rng)
        if self._shape is Shape.LINKS:  # the first end is recorded as the target
            ends = hosts_of_ends(self._links, hosts, roles, rng)
            return Cut(ends[self._links[0].left], lost_pairs(self._links, ends), tuple(ends.values()))
        if self._shape is Shape.NAME_SERVERS:  # each is a target, loses all its links, and forms its own side
            name_servers = _hosts_with_role(roles, Role.NAME_SERVER)
            return Cut(
                tuple(name_servers), grudge.isolate_each(hosts, name_servers), tuple((host,) for host in name_servers)
            )
        if self._shape is Shape.REPLICATION:
            return self._cut_within_groups(roles)
        if self._shape in _RANDOM_SHAPES:  # halves, ring, bridge
            return self._random_cut(hosts, roles, rng)
        return self._cut_around_targets(hosts, roles, rng)  # isolation, in one direction or both

    def _cut_between_listed_sides(
        self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random
    ) -> Cut:
        """Return the links to cut between explicitly listed sides, as in ``[[client-1],[leader]]``.

        The first side is recorded as the fault's targets.
        """
        recorded_sides = dict(enumerate(recorded_choices(rng).sides))
        words = CutWords(hosts, roles)
        sides = tuple(
            _hosts_of_side(side, words, with_targets(rng, recorded_sides.get(number, ())))
            for number, side in enumerate(self._listed_sides)
        )
        return Cut(sides[0], grudge.split(sides), sides)

    def _cut_within_groups(self, roles: Mapping[str, RoleReport]) -> Cut:
        """Return the cut between all members of the named broker group, or else within every group that is aimed at."""
        named_group = self._target_selector
        if not named_group:
            roles = {report.node: report for report in aimed_at([*roles.values()])}
        hosts_by_group = _hosts_by_broker_group(roles, only_group=named_group)
        if not hosts_by_group:
            raise FaultError(f"no broker group is called {named_group}" if named_group else "there are no brokers")
        return _cut_inside_each(list(hosts_by_group.values()))

    def _random_cut(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> Cut:
        """Return a random ring, bridge or pair of halves over the hosts of the present nodes and clients.

        Other hosts, such as those of spare nodes, are not drawn, since a half of them would separate nothing. They join
        the second half, and keep all their links in a ring.
        """
        occupied_hosts = {report.host for report in roles.values()}
        exempt_hosts = self._exempt_hosts(roles)
        members = [host for host in hosts if host in occupied_hosts and host not in exempt_hosts]
        if self._shape is Shape.RING:
            ring = tuple(members)
            return Cut(targets=ring, pairs=grudge.majorities_ring(members, rng), sides=(ring,))
        if self._shape is Shape.HALVES:
            first, second = map(tuple, grudge.halves(members, rng, _replica_hosts(roles)))
        else:
            first, second = map(tuple, grudge.bridge(members, rng))
        vacant_hosts = [host for host in hosts if host not in occupied_hosts]
        return Cut(targets=first, pairs=grudge.split([first, [*second, *vacant_hosts]]), sides=(first, second))

    def _exempt_hosts(self, roles: Mapping[str, RoleReport]) -> set[str]:
        """Return the hosts that keep all their links, by an option such as ``clients=free``."""
        return set(self._hosts_on_sides(roles, sides=(Stand.FREE,)))

    def _cut_around_targets(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> Cut:
        """Return the cut that separates the targets, and the hosts placed with them, from the other hosts."""
        targets = {roles[node].host for node in resolve(self._target_selector, roles, rng)}
        exempt_hosts = self._exempt_hosts(roles) - targets
        affected_hosts = [host for host in hosts if host not in exempt_hosts]
        return self._cut_off(affected_hosts, targets, companions=self._hosts_on_targets_side(roles, rng))

    def _cut_off(self, hosts: Sequence[str], targets: set[str], companions: set[str]) -> Cut:
        """Return the network partition between the `targets` with their `companions`, and all other `hosts`.

        Companions, such as clients, are on the targets' side but are not recorded as targets.
        """
        inside = tuple(host for host in hosts if host in targets or host in companions)
        outside = tuple(host for host in hosts if host not in inside)
        ordered_targets = tuple(host for host in hosts if host in targets)
        return Cut(targets=ordered_targets, pairs=self._links_around(hosts, inside), sides=(inside, outside))

    def _links_around(self, hosts: Sequence[str], inside: Sequence[str]) -> frozenset[Pair]:
        """Return the links between `inside` and the other hosts, in the directions that this partition cuts."""
        if self._shape is Shape.ONE_WAY_IN:
            return grudge.inward(hosts, inside)
        if self._shape is Shape.ONE_WAY_OUT:
            return grudge.outward(hosts, inside)
        return grudge.isolate(hosts, inside)

    def _hosts_on_targets_side(self, roles: Mapping[str, RoleReport], rng: random.Random) -> set[str]:
        """Return the clients, proxies and name servers that are cut off together with the partition's targets.

        The option ``clients=with`` puts all clients there, and ``clients=split`` a random half; likewise ``namesrvs``.
        """
        hosts = set(self._hosts_on_sides(roles, (Stand.WITH,)))
        for placement, role in self._placements():
            if placement is Stand.SPLIT:
                members = _hosts_with_role(roles, role)
                hosts.update(rng.sample(members, len(members) // 2))
        return hosts

    def _hosts_on_sides(self, roles: Mapping[str, RoleReport], sides: Sequence[Stand]) -> list[str]:
        """Return the client, name server and proxy hosts whose side of the network partition is one of `sides`.

        For example, `Stand.WITH` is the targets' side, and `Stand.FREE` stays connected to both sides.
        """
        return [host for side, role in self._placements() if side in sides for host in _hosts_with_role(roles, role)]

    def _placements(self) -> tuple[tuple[Stand, Role], ...]:
        """Return the side of the partition for clients, name servers and proxies. Proxies are placed like clients."""
        return (
            (self._client_side, Role.CLIENT),
            (self._name_server_side, Role.NAME_SERVER),
            (self._client_side, Role.PROXY),
        )


def _cut_evidence(cut: Cut, network_report: str) -> dict[str, object]:
    """Return what the history records about a partition."""
    return {"sides": [list(side) for side in cut.sides], "pairs_cut": len(cut.pairs), "lever": network_report}


def _hosts_by_broker_group(roles: Mapping[str, RoleReport], only_group: str) -> dict[str, list[str]]:
    """Return the hosts of each replication group, or just of `only_group` unless that is empty."""
    brokers = [report for report in roles.values() if report.role in BROKER_ROLES]
    hosts_by_group: dict[str, list[str]] = {}
    for replica in in_each_group(brokers):  # a broker may be in several groups
        if replica.group and only_group in ("", replica.group):
            hosts_by_group.setdefault(replica.group, []).append(replica.host)
    return hosts_by_group


def _replica_hosts(roles: Mapping[str, RoleReport]) -> list[list[str]]:
    """Return the hosts of each group that has several brokers; without such a group, those of all brokers."""
    groups = [hosts for hosts in _hosts_by_broker_group(roles, only_group="").values() if len(hosts) > 1]
    return groups or [[report.host for report in roles.values() if report.role in BROKER_ROLES]]


def _cut_inside_each(groups: Sequence[Sequence[str]]) -> Cut:
    """Return the cut of all links between hosts of the same group. Each host counts as a side of its own."""
    pairs = frozenset(pair for group in groups for pair in grudge.isolate_each(hosts=group, lonely=group))
    all_hosts = tuple(dict.fromkeys(host for group in groups for host in group))
    return Cut(targets=all_hosts, pairs=pairs, sides=tuple((host,) for host in all_hosts))


def _hosts_of_side(side: Sequence[str], words: CutWords, rng: random.Random) -> tuple[str, ...]:
    """Return the distinct hosts on one side of a partition, given as names or roles: ``["client-1", "leader"]``."""
    return tuple(dict.fromkeys(host for name in side for host in words.hosts_of(name, rng)))


async def prove_matrix(world: World) -> Proof:
    """Verify that the network drops packets on the links that the active faults have cut, and on no others.

    All pairs of hosts are probed until that is so, or until a timeout. The last measurement is the evidence.
    """
    begin_ns = world.now_ns()
    measurements = await network_measurements(
        world,
        measure=lambda: _measure_reachability(world),
        is_as_intended=lambda measurement: not measurement.mismatches,
        timeout_s=world.patience.matrix_s,
    )
    matrix, mismatches = measurements[-1]
    return Proof.of(
        not mismatches,
        looks=len(measurements),
        pairs_probed=len(matrix.pairs),
        proof_ms=round((world.now_ns() - begin_ns) / 1e6, 1),
        mismatch_count=len(mismatches),
        mismatches=list(mismatches[:MAX_LISTED_MISMATCHES]),
        hosts=list(world.network.hosts()),
        new_flows=render_matrix(world.network.hosts(), matrix.datagrams),
        established_flows=render_matrix(world.network.hosts(), matrix.flows),
    )


class _Measurement(NamedTuple):
    """Which hosts reach each other, and how that differs from the intended cuts."""

    matrix: Matrix
    mismatches: tuple[str, ...]


async def _measure_reachability(world: World) -> _Measurement:
    """Probe all pairs of hosts once, and list the mismatches with the links that the active faults should cut.

    If no link should be cut, leftover packet filter rules count as mismatches, too.
    """
    intended_cuts = world.ledger.cut_links()
    reachability = await world.network.matrix(intended_cuts)
    mismatches = reachability.mismatches(intended_cuts)
    if mismatches or intended_cuts:
        return _Measurement(reachability, mismatches)
    leftover_filter_rules = await world.network.baseline()
    return _Measurement(reachability, mismatches=tuple(leftover_filter_rules))


def _hosts_with_role(roles: Mapping[str, RoleReport], role: Role) -> list[str]:
    return list(dict.fromkeys(report.host for report in roles.values() if report.role is role))


def _parse_side(text: str, key: str, value: str) -> Stand:
    """Return the side of a partition that an option such as ``clients=split`` names. Raises CatalogueError."""
    try:
        return Stand(value)
    except ValueError:
        raise CatalogueError(
            f"{text}: {key}={value}{render_nearest(value, [stand.value for stand in Stand])}"
        ) from None


def _parse_sides(text: str, options: Mapping[str, str], shape: Shape) -> tuple[Stand, Stand]:
    """Return how a network partition places (clients, name servers), from options such as ``clients=split``.

    `Stand.FREE` keeps all their links, and `Stand.MEMBER` treats them like any other host. Raises CatalogueError if the
    partition's shape does not allow the placement.
    """
    default = Stand.FREE if shape in (Shape.RING, Shape.BRIDGE) else Stand.MEMBER
    sides = {key: _parse_side(text, key, options.get(key, default.value)) for key in ("clients", "namesrvs")}
    if options and shape in _SHAPES_WITHOUT_OPTIONS:
        raise CatalogueError(f"{text}: {shape.value} partitions have no options")
    if shape in _RANDOM_SHAPES:  # these have no target
        _reject_sides_relative_to_target(text, sides)
    return sides["clients"], sides["namesrvs"]


def _reject_sides_relative_to_target(text: str, side_by_option: Mapping[str, Stand]) -> None:
    """Raise CatalogueError for an option such as ``clients=with``, which places hosts relative to a target."""
    for option, side in side_by_option.items():
        if side in (Stand.WITH, Stand.AGAINST, Stand.SPLIT):
            raise CatalogueError(f"{text}: {option}={side.value} needs a partition around a target")


def _names_in_shape(
    text_for_errors: str, shape: Shape, target: str, listed_sides: Sequence[Sequence[str]]
) -> tuple[str, ...]:
    """Return the node, host and group names in a partition's sides or target, without keywords such as "leader".

    The sides ``[[client-1],[leader]]`` give ("client-1",), as does the target ``client-1+leader``.
    """
    if listed_sides:
        members = [target_of(name) for side in listed_sides for name in side]
        return names_in(text_for_errors, "+".join(members))
    if not target:
        return ()
    if shape is Shape.REPLICATION:  # its target is always the name of a group, and never a role
        return (target,)
    return names_in(text_for_errors, target)


def _parse_partition(request: Request) -> FaultSpec:
    """Return the fault for a text such as ``partition:isolate-leader,clients=split``.

    The returned spec has a factory for the fault, and the `names` of the nodes and groups that the cluster must have.
    """
    text = request.text
    shape, target, listed_sides = parse_shape(text, request.stated_target)
    links = parse_links(text, target) if shape is Shape.LINKS else ()
    target = "+".join(map(target_of, ends_of(links))) or target
    client_side, name_server_side = _parse_sides(text, request.options, shape)
    # Unless the text mentions the clients, the workload may exempt them from the partition.
    mentions_clients = "clients" in request.options or names_clients(text)
    build_fault = partial(
        Partition,
        shape=shape,
        word=target,
        components=listed_sides,
        clients=client_side,
        name_servers=name_server_side,
        after_s=request.after_s,
        places_clients=mentions_clients,
        links=links,
    )
    return request.spec(build_fault, names=_names_in_shape(text, shape, target, listed_sides))


PARTITION: Final = Kind(
    word="partition",
    phrase="partition",
    phrases_by_word={shape.prefix: shape.phrase for shape in SHAPES},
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
    phrase="network outage of {}",
    says="all packets from and to a host are lost; its process keeps running",
    healing="lets packets pass again",
    proven="every ordered pair of hosts, probed",
    example="blackhole:leader",
    target="leader",
    waits=True,
    effects=Effects.of(Effect.CUTS_NETWORK),
    parse=_parse_blackhole,
)
