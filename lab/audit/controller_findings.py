"""Findings about groups whose master is appointed by controllers (5.x), and about the controllers themselves. Pure."""

from collections import Counter
from collections.abc import Iterator

from lab.findings.finding import Finding, Severity
from lab.plans.topology import majority
from lab.systems.rocketmq.deployment.brokers import is_on
from lab.systems.rocketmq.deployment.cluster import Broker, Cluster, SettingPlace, host_of
from lab.systems.rocketmq.send_ok import in_sync_copies


def appointed(cluster: Cluster) -> Iterator[Finding]:
    """Report groups that answer SEND_OK with too few copies, and controllers whose failure leaves a group without a
    master."""
    controllers: dict[tuple[str, ...], Broker] = {}
    for name, members in cluster.groups.items():
        member = members[0]
        if not member.appointed:
            continue
        if len(members) > 1:
            yield from _promise(name, member, len(members))
        if (
            member.settings.get("fetchControllerAddrByDnsLookup", "").lower() != "true"
        ):  # with a DNS lookup, one name may stand for several controllers
            configured = member.settings.get("controllerAddr", "").split(";")
            controllers.setdefault(tuple(sorted(filter(None, map(str.strip, configured)))), member)
    for addresses, first_broker in controllers.items():
        yield from _controllers(addresses, first_broker.place("controllerAddr"))


def _promise(name: str, master: Broker, count: int) -> Iterator[Finding]:
    copies, all_in_sync = in_sync_copies(master.values), is_on(master.values, "allAckInSyncStateSet")
    if not all_in_sync and copies < count:
        yield Finding(
            "appointed-without-copy",
            Severity.LOSS,
            f"{name} answers SEND_OK when {copies} of its {count} brokers {'has' if copies == 1 else 'have'} it",
            master.place("allAckInSyncStateSet"),
            "the next master may lack acknowledged messages, and these are then lost",
            "allAckInSyncStateSet=true and minInSyncReplicas=2 in the file of every broker",
            subject=name,
        )
    elif all_in_sync and copies < 2:
        yield Finding(
            "one-copy-in-sync",
            Severity.LOSS,
            f"{name} answers SEND_OK from its master alone while no other broker is in sync",
            master.place("minInSyncReplicas"),
            "if the master's disk is lost then, so are these messages",
            "minInSyncReplicas=2 refuses new messages then, but still confirms those that wait; only "
            f"allAckInSyncStateSet=false with inSyncReplicas={count} confirms none while a broker is away",
            subject=name,
        )


def _controllers(addresses: tuple[str, ...], where: SettingPlace) -> Iterator[Finding]:
    count = len(addresses)
    advice = "three controllers on three hosts, all of them in controllerAddr of every broker"
    if not count:
        cost = "without a controller no master is appointed, and a group without a master takes no messages"
        yield Finding("no-controller", Severity.OUTAGE, "no broker names a controller", where, cost, advice)
        return
    spare = count - majority(count)
    host, on_host = Counter(map(host_of, addresses)).most_common(1)[0]
    if not spare:
        problem = (
            f"{addresses[0]} is the only controller"
            if count == 1
            else f"there are {count} controllers, and both must agree"
        )
        cost = f"while {'it' if count == 1 else 'one of them'} is away, a group that loses its master gets no other one"
        yield Finding("no-controller-to-spare", Severity.OUTAGE, problem, where, cost, advice)
    elif host and on_host > spare:
        problem = f"{on_host} of {count} controllers run on one host, {host}"
        cost = "when it is lost, a group that loses its master gets no other one"
        yield Finding("controllers-one-host", Severity.OUTAGE, problem, where, cost, "controllers on three hosts")
