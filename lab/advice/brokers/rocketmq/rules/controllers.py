"""Audit rules about RocketMQ 5's controllers, and about the broker groups whose master they appoint. Pure."""

from collections import Counter
from collections.abc import Iterator
from typing import Final

from lab.advice.brokers.rocketmq.deployment.brokers import controller_addresses, is_on, looks_up_controllers
from lab.advice.brokers.rocketmq.deployment.cluster import Broker, DeployedCluster, host_of
from lab.advice.findings.finding import Counted, Fix, Severity, Where
from lab.advice.findings.rule import Match, Rule
from lab.plan.topology import NAMESRV, majority
from lab.systems.rocketmq.send_ok import in_sync_copies

_SOURCE: Final = "RocketMQ, docs/en/QuorumACK.md and docs/en/controller/deploy.md"
_THREE: Final = "three controllers on three hosts, all of them in controllerAddr of every broker"
_ALL_IN_SYNC: Final = "allAckInSyncStateSet"
_TWO_IN_SYNC: Final = Fix("minInSyncReplicas", "2")


@Rule[DeployedCluster](
    id="appointed-without-copy",
    finds="with controllers, `SEND_OK` before every broker that may be appointed has the message",
    severity=Severity.LOSS,
    cost="the next master may lack acknowledged messages, and these are then lost",
    change="allAckInSyncStateSet=true and minInSyncReplicas=2 in the file of every broker",
    source=_SOURCE,
    replaces="failover-loses",
    counted=Counted.BY_MEASURE,
)
def appointed_without_copy(cluster: DeployedCluster) -> Iterator[Match]:
    for broker, size in _appointed_with_others(cluster):
        if not is_on(broker.values, _ALL_IN_SYNC) and (copies := in_sync_copies(broker.values)) < size:
            holders = f"{copies} of its {size} brokers {'has' if copies == 1 else 'have'}"
            problem = f"{broker.shown_group} answers SEND_OK when {holders} it"
            fixes = (Fix(_ALL_IN_SYNC, "true"), _TWO_IN_SYNC)
            yield Match(problem, broker.place(_ALL_IN_SYNC), fixes=fixes, subject=broker.group)


@Rule[DeployedCluster](
    id="one-copy-in-sync",
    finds="with controllers, a master that is alone in sync acknowledges",
    severity=Severity.LOSS,
    cost="if the master's disk is lost then, so are these messages",
    source=_SOURCE,
    replaces="lone-leader",
    counted=Counted.BY_MEASURE,
)
def one_copy_in_sync(cluster: DeployedCluster) -> Iterator[Match]:
    for broker, size in _appointed_with_others(cluster):
        if is_on(broker.values, _ALL_IN_SYNC) and in_sync_copies(broker.values) < 2:
            yield Match(
                f"{broker.shown_group} answers SEND_OK from its master alone while no other broker is in sync",
                broker.place("minInSyncReplicas"),
                change="minInSyncReplicas=2 refuses new messages then, but still confirms those that wait; only "
                f"allAckInSyncStateSet=false with inSyncReplicas={size} confirms none while a broker is away",
                fixes=(_TWO_IN_SYNC,),
                subject=broker.group,
            )


@Rule[DeployedCluster](
    id="no-controller",
    finds="`enableControllerMode` without `controllerAddr`",
    severity=Severity.OUTAGE,
    cost="without a controller no master is appointed, and a group without a master takes no messages",
    change=_THREE,
    source=_SOURCE,
    replaces="fragile-failover",
)
def no_controller(cluster: DeployedCluster) -> Iterator[Match]:
    if place := _controller_lists(cluster).get(()):
        yield Match("no broker names a controller", place, role=NAMESRV)


@Rule[DeployedCluster](
    id="no-controller-to-spare",
    finds="one or two controllers",
    severity=Severity.OUTAGE,
    cost="while {amount} is away, a group that loses its master gets no other one",
    change=_THREE,
    source=_SOURCE,
    replaces="fragile-failover",
)
def no_controller_to_spare(cluster: DeployedCluster) -> Iterator[Match]:
    for addresses, place in _controller_lists(cluster).items():
        count = cluster.controllers or len(addresses)
        if addresses and count == 1:
            yield Match(f"{addresses[0]} is the only controller", place, amount="it", role=NAMESRV)
        elif addresses and count == 2:
            yield Match("there are 2 controllers, and both must agree", place, amount="one of them", role=NAMESRV)


@Rule[DeployedCluster](
    id="controllers-one-host",
    finds="a majority of the controllers on one host",
    severity=Severity.OUTAGE,
    cost="when it is lost, a group that loses its master gets no other one",
    change="controllers on three hosts",
    source=_SOURCE,
)
def controllers_one_host(cluster: DeployedCluster) -> Iterator[Match]:
    for addresses, place in _controller_lists(cluster).items():
        count = len(addresses)
        for host, on_host in Counter(map(host_of, addresses)).most_common(1):
            if host and 0 < count - majority(count) < on_host:
                yield Match(f"{on_host} of {count} controllers run on one host, {host}", place, role=NAMESRV)


def _appointed_with_others(cluster: DeployedCluster) -> Iterator[tuple[Broker, int]]:
    """Yield each broker that controllers may appoint in a group of several, with the size of that group."""
    for members in cluster.groups.values():
        yield from ((one, len(members)) for one in members if one.appointed and one.settings_known and members[1:])


def _controller_lists(cluster: DeployedCluster) -> dict[tuple[str, ...], Where]:
    """Return each list of controllers that a group names, with its first place."""
    lists: dict[tuple[str, ...], Where] = {}
    for first, *_ in cluster.groups.values() if cluster.tells_addresses else ():
        if first.appointed and not looks_up_controllers(first.settings):
            lists.setdefault(controller_addresses(first.settings), first.place("controllerAddr"))
    return lists
