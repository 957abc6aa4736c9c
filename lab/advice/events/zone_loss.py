"""The failure scenario lose-zone of `lab assess`: the zone or shared host whose failure is the worst loses power."""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from checkers.declarations.claims import Claims
from checkers.declarations.loss_bounds import Purpose, Quorum
from checkers.text.formatting import listed, many
from lab.advice.events import evidence, promises
from lab.advice.events.event import Event, Operator, Victim
from lab.advice.events.forecasts import forecast_of
from lab.advice.events.placement import EVEN, ZONE, Placement, Zones, most_together, placement_of
from lab.advice.events.promises import Promised
from lab.advice.events.user_topic import Subject
from lab.advice.findings.forecast import Failure, Forecast, Service
from lab.apps.fault_steps import faults
from lab.apps.fault_steps.faults import Step
from lab.apps.fault_steps.target import RESUMING_S, NotApplicableError, Target
from lab.plan.fault_tables import SERVICE
from lab.plan.schedules.tolerated_faults import with_promotion
from lab.plan.settings.deployment import BROKER
from lab.plan.topology import NAMESRV, PROXY, Group, majority
from nemesis.timing.risk_window import FSYNC_AND_OUTSIDE, Stopped

WITHOUT_QUORUM_S: Final = 20.0
"""A zone without which the cluster cannot serve is away for at most so long, whatever the timers are."""
_OF_ALL: Final = (Failure.ALL_DOWN, Failure.PROCESS_ENDS, Failure.REBOOT)
_OF_SOME: Final = (Failure.BROKER_DOWN, Failure.PROCESS_ENDS, Failure.REBOOT)


@dataclass(frozen=True, slots=True)
class _Zone:
    """The lab's nodes that stand for those of one zone."""

    name: str
    replicas: Mapping[Group, Sequence[str]]  # only of the groups that have some here
    others: Mapping[str, Sequence[str]]  # by role

    @property
    def most_replicas(self) -> int:
        return max(map(len, self.replicas.values()), default=0)


def _without_placement(_: Target) -> list[Step]:
    raise NotApplicableError("The files name no zones and no shared host; --zones does.")


def _fitted(event: Event, subject: Subject) -> Event:
    if (placement := placement_of(subject)) is None:
        return event
    spread = _with_placement(event, EVEN) if _is_crowded(placement, subject.claims) else None
    return replace(_with_placement(event, placement), spread=spread)


def _is_crowded(placement: Placement, claims: Claims) -> bool:
    """Return whether an even placement would lose fewer replicas, quorums or masters with one zone."""
    loses_quorum = any(_most_members(EVEN, one) <= one.spare < _most_members(placement, one) for one in claims.quorums)
    has_more_replicas = placement.most_replicas(claims.replicas) > EVEN.most_replicas(claims.replicas)
    masters = [zones[0] for zones in placement.groups] if claims.successor == "by-hand" else []
    has_all_masters = 1 < len(masters) == most_together(tuple(masters))
    return placement.holds_all_brokers or has_more_replicas or loses_quorum or has_all_masters


def _with_placement(event: Event, placement: Placement) -> Event:
    event = replace(
        event,
        title=event.title if placement.domain == ZONE else "A shared host loses power",
        needs_root=True,
        faults=partial(_power_cut, placement),
        promise=partial(_promised, placement),
        forecast=partial(_forecast, placement),
        setup_notes=partial(_notes, placement),
    )
    if placement.holds_all_brokers:
        return replace(event, failures=_OF_ALL, victim=Victim.ALL_BROKERS, accepted_with="power-all")
    return event


LOSE_ZONE: Final = Event(
    name="lose-zone",
    gates_only_loss=True,
    failures=_OF_SOME,
    title="An availability zone loses power",
    help="the worst zone or shared host loses power, if the files or --zones give a placement",
    details="""
        The placement comes from `--zones`, a plan's `sites.hosts`, or the files: `broker.rack`, NATS' tags `az:` and
        `zone:`, or Valkey's `availability-zone`, if every broker has one.

        Nodes share a host if routes, voters, node names, `brokerIP1` or `namesrvAddr` name the same one, or if they are
        services of one compose file.

        In Kubernetes, `nodeName` counts, or the zones that selectors and affinities list. Without a list, three zones
        are assumed for a rule that spreads pods.

        The worst zone is one with several replicas of a group, else one without which another role has no quorum, else
        one with a master.

        With more brokers than replicas, the lab assumes the worst choice of brokers, unless a dump lists the replicas,
        or the system spreads them by `broker.rack` or `unique_tag`.

        Nodes without a known place, including those that advice adds, go to the emptiest of at least three zones, or
        get their own hosts. If one zone has all brokers, further nodes join it, and `--accept power-all` also accepts
        this event.
    """,
    faults=_without_placement,
    promise=promises.on_one_node(faults.POWER),
    evidence=(evidence.queue_had_messages,),
    operator=Operator.WAITS,  # its faults have their own promotion, since it depends on who is left
    fit=_fitted,
)


def _may_hold_all_copies(together: int, claims: Claims) -> bool:
    """Return whether `together` replicas that fail at once may hold every copy of an acknowledged message.

    It is false for a single replica of several, which `promises.on_one_node` judges.
    """
    return together == claims.replicas or together >= max(2, claims.copies)


def _promised(placement: Placement, claims: Claims) -> Promised:
    together = placement.most_replicas(claims.replicas)
    if together < claims.replicas:
        claims = with_promotion(claims)
    rule = promises.on_all_nodes if _may_hold_all_copies(together, claims) else promises.on_one_node
    promised = rule(faults.POWER)(claims)
    share = f"One {placement.domain} has {together} of {many(claims.replicas, 'replica')}."
    return Promised(promised.holds, f"{share} {promised.why}")


def _forecast(placement: Placement, event: Event, claims: Claims) -> Forecast:
    """Return the forecast for the worst zone.

    With all replicas it is like a power cut of all brokers, and else like one of the leader.
    """
    together = placement.most_replicas(claims.replicas)
    if together == claims.replicas:
        return forecast_of(replace(event, forecast=None, failures=_OF_ALL), claims)
    forecast = forecast_of(replace(event, forecast=None, operator=Operator.PROMOTES), claims)
    if _may_hold_all_copies(together, claims):  # so a store that a reboot empties contradicts the promise
        forecast = replace(forecast, failures=forecast.failures | {Failure.ALL_DOWN})
    outages = (_service_without(one, claims) for one in claims.quorums if _most_members(placement, one) > one.spare)
    return replace(forecast, service=max([forecast.service, *outages, _service_of_groups(placement, claims)]))


def _service_of_groups(placement: Placement, claims: Claims) -> Service:
    """Return the service of the least affected group, without the worst zone.

    Producers can turn to another group only if the zone has left one that takes sends.
    """
    count = max(claims.outlook.independent_groups, len(placement.groups))
    groups = [placement.of_replicas(number, claims.replicas) for number in range(count)]

    def without(zone: str, group: Zones) -> Service:
        if len(group) - group.count(zone) < claims.needed_replicas:
            return Service.STOPS
        return Service.NEEDS_OPERATOR if claims.successor == "by-hand" and group[0] == zone else Service.CONTINUES

    return max(min(without(zone, group) for group in groups) for zone in groups[0])


def _most_members(placement: Placement, quorum: Quorum) -> int:
    if quorum.role == BROKER and quorum.purpose is not Purpose.FAILOVER:
        return placement.most_replicas(quorum.members)
    return most_together(placement.of_role(quorum.role, quorum.members))


def _service_without(quorum: Quorum, claims: Claims) -> Service:
    stops_group = quorum.purpose in (Purpose.SENDS, Purpose.FAILOVER)
    return Service.STOPS if stops_group and claims.outlook.independent_groups == 1 else Service.DEGRADED


def _worst_zone(placement: Placement, target: Target) -> _Zone:
    """Return the zone whose loss does the most harm.

    Several replicas of a group weigh most, then a quorum of another role, and then a master.
    """

    def harm(zone: _Zone) -> tuple[int, ...]:
        size = sum(map(len, (*zone.replicas.values(), *zone.others.values())))
        quorums = _lost_quorums(zone, target)
        masters = sum(group.master in nodes for group, nodes in zone.replicas.items() if target.needs_operator)
        has_all = zone.most_replicas == target.claims.replicas
        return has_all, max(zone.most_replicas, 1), quorums * (size > 1), zone.most_replicas, masters, size

    return max(_zones(placement, target), key=harm)


def _lost_quorums(zone: _Zone, target: Target) -> int:
    """Return how many of the other roles cannot work without a zone."""
    topology = target.topology
    lost = 0
    for role, nodes in zone.others.items():
        size = len(topology.roles[role])
        has_no_votes = role == PROXY or (role == NAMESRV and not topology.has_controllers)
        lost += size - len(nodes) < (1 if has_no_votes else majority(size))
    return lost


def _can_serve_without(zone: _Zone, target: Target) -> bool:
    """Return whether enough replicas and voters are left without a zone.

    Where no other role votes, the brokers do.
    """
    claims = target.claims
    topology = target.topology
    lacks_votes = claims.fails_over and len(topology.roles) == 1 and 2 * zone.most_replicas >= len(topology.brokers)
    lacks_replicas = claims.replicas - zone.most_replicas < claims.needed_replicas
    return not (lacks_votes or lacks_replicas or _lost_quorums(zone, target))


def _zones(placement: Placement, target: Target) -> Iterator[_Zone]:
    """Yield each zone with the lab's nodes in it.

    Partitions share their nodes, so the first one stands for all.
    """
    topology = target.topology
    groups = [group for group in topology.groups if group == topology.group_of(group.master)]
    of_groups = {
        group: placement.of_replicas(number, min(len(group.nodes), target.claims.replicas))
        for number, group in enumerate(groups)
    }
    roles = {role: nodes for role, nodes in topology.roles.items() if role != topology.broker_role}
    of_roles = {role: placement.of_role(role, len(nodes)) for role, nodes in roles.items()}
    for name in dict.fromkeys(zone for zones in (*of_groups.values(), *of_roles.values()) for zone in zones):
        yield _Zone(
            name,
            {group: _nodes_in(name, group.nodes, zones) for group, zones in of_groups.items() if name in zones},
            {role: _nodes_in(name, roles[role], zones) for role, zones in of_roles.items() if name in zones},
        )


def _nodes_in(name: str, nodes: Sequence[str], zones: Zones) -> list[str]:
    return [node for node, zone in zip(nodes, zones, strict=False) if zone == name]


def _target_words(zone: _Zone, placement: Placement, target: Target) -> Iterator[str]:
    """Yield the targets of the fault that cuts the power of a zone.

    Any replica may be elected, so the leader of the moment stands for one of those in the zone.
    """
    if placement.holds_all_brokers:
        yield "all"
    elif target.needs_operator or target.claims.successor == "leaderless":
        yield from (node for nodes in zone.replicas.values() for node in nodes)
    else:
        for group, nodes in zone.replicas.items():
            yield f"{group.name}/leader"
            yield from [f"{group.name}/follower"] * (len(nodes) - 1)
    for role, nodes in zone.others.items():
        yield from [f"{role}/leader"] if len(nodes) == 1 and role in target.led_roles else nodes


def _power_cut(placement: Placement, target: Target) -> list[Step]:
    zone = _worst_zone(placement, target)
    claims = target.claims
    faults.refuse_untried(claims, faults.POWER)
    fault = faults.POWER.format("+".join(_target_words(zone, placement, target)))
    led = {group: nodes for group, nodes in zone.replicas.items() if group.master in nodes or not target.needs_operator}
    longest_s = math.inf if _can_serve_without(zone, target) else WITHOUT_QUORUM_S
    if not led:
        lasting = faults.duration(min(max(claims.lag_s, claims.recovery_s) + RESUMING_S, longest_s))
        return [faults.first_step(ZONE, fault, until=SERVICE, **{"for": lasting})]
    if zone.most_replicas == claims.replicas:
        fault = faults.with_window(target, fault, Stopped.FSYNC)
        return [faults.first_step(ZONE, fault, **{"for": faults.duration(faults.BRIEF_S)})]
    fault = faults.with_window(target, fault, _stopped(zone, claims))
    steps = faults.loss_of_leader(target, faults.first_step(faults.LEADER, fault))
    if claims.fails_over and target.failover_s > longest_s:
        steps[0]["for"] = faults.duration(longest_s)
    orphaned = [group.name for group, nodes in led.items() if len(nodes) < len(group.nodes)]
    if target.needs_operator and orphaned:
        steps.append(faults.promotion(target, orphaned))
    return steps


def _stopped(zone: _Zone, claims: Claims) -> str:
    """Return that on which the newest messages depend: a copy outside the zone, and perhaps the disks inside it."""
    if zone.most_replicas == 1:
        return Stopped.REPLICATION
    rests_on_disks = claims.synced and claims.successor_has_all and _may_hold_all_copies(zone.most_replicas, claims)
    return FSYNC_AND_OUTSIDE if rests_on_disks else Stopped.OUTSIDE_REPLICATION


def _notes(placement: Placement, target: Target) -> Iterator[str]:
    zone = _worst_zone(placement, target)
    topology = target.topology
    replicas = f"{zone.most_replicas} of {many(target.claims.replicas, 'replica')}"
    if len(zone.replicas) > 1:
        replicas = f"up to {replicas} of {len(zone.replicas)} groups"
    others = (f"{len(nodes)} of {many(len(topology.roles[role]), role)}" for role, nodes in zone.others.items())
    if placement.holds_all_brokers:
        yield f"One {placement.domain} has {listed(['all brokers', *others])} ({placement.source})."
        return
    yield f"The worst {placement.domain}, {zone.name}, has {listed([replicas, *others])} ({placement.source})."
    placed = {role: len(zones) for role, zones in placement.others.items()}
    placed[topology.broker_role] = sum(map(len, placement.groups))
    if any(count > placed.get(role, 0) for role, count in topology.role_counts.items()):
        where = "spread over at least three zones" if placement.domain == ZONE else "on hosts of their own"
        yield f"Nodes without a known place are assumed to be {where}."
    if len(topology.groups[0].nodes) > target.claims.replicas:
        yield "Brokers without a replica of the first partition kept their power, so your outage may be longer."
