"""Audit rules about a host, disk, link or zone that several RocketMQ replicas, or all name servers, share. Pure."""

from collections.abc import Iterator
from typing import Final

from lab.advice.brokers.rocketmq.deployment.cluster import Broker, DeployedCluster, by_domain, stored_place
from lab.advice.findings.finding import ONE_HOST_CAUSE, Counted, Severity, Where, joined_places
from lab.advice.findings.forecast import WITH_DISK
from lab.advice.findings.rule import Check, Match, Rule
from lab.plan.topology import NAMESRV, majority

_SOURCE: Final = "RocketMQ, docs/en/Deployment.md"


def _replicas_check(domain: str, phrase: str, cost: str) -> Check[DeployedCluster]:
    """Return a check for groups that fail with one domain. ``cost`` may have {group} and {copies}."""

    def check(cluster: DeployedCluster) -> Iterator[Match]:
        for name, members in cluster.groups.items():
            voters = members[0].members
            fatal = max(2, voters - majority(voters) + 1) if voters else len(members)  # so many failed members
            change = f"spread the members over three {domain}s" if voters else f"move a slave to another {domain}"
            for shared, replicas in by_domain(members, domain).items():
                if len(members) > 1 and len(replicas) >= fatal:
                    yield Match(
                        f"{name} has {len(replicas)} of its replicas {phrase}, {shared}",
                        joined_places(map(_place_of, replicas)),
                        cost=cost.format(group=name, copies="its majority" if voters else "all of its copies"),
                        change=change,
                        cause=_cause(domain),
                        subject=name,
                    )

    return check


def _cause(domain: str) -> str:
    return ONE_HOST_CAUSE if domain == "host" else domain


def _place_of(broker: Broker) -> Where:
    """Return the place that decides where a broker runs: its container, or else its file."""
    return stored_place(broker.container) if broker.container else Where(broker.file or broker.address, broker.file)


def _name_servers_rule(domain: str, phrase: str, replaces: str = "") -> Rule[DeployedCluster]:
    def check(cluster: DeployedCluster) -> Iterator[Match]:
        for shared, servers in by_domain(cluster.name_server, domain).items():
            if len(servers) == len(cluster.name_server) > 1:
                places = joined_places(stored_place(server.where) for server in servers)
                yield Match(
                    f"all name servers share one {domain}, {shared}", places, role=NAMESRV, cause=_cause(domain)
                )

    return Rule(
        id=f"name-servers-one-{domain}",
        finds=f"all name servers {phrase}",
        severity=Severity.OUTAGE,
        cost="when it fails no new client finds a broker, and no running one learns of another master",
        change=f"move one to another {domain}",
        source=_SOURCE,
        replaces=replaces,
        check=check,
    )


ONE_HOST = Rule(
    id="one-host",
    finds="all copies of a group, or its majority, on one host",
    severity=Severity.LOSS,
    source=_SOURCE,
    replaces="shared-host",
    counted=Counted.IF_NEW_WITH_REPLICAS,
    harmed_by=WITH_DISK,
    check=_replicas_check("host", "on one host", "when this machine is lost {group} loses {copies}"),
)
ONE_DISK = Rule(
    id="one-disk",
    finds="the same on one `disk` of a saved topology",
    severity=Severity.LOSS,
    source=_SOURCE,
    harmed_by=WITH_DISK,
    check=_replicas_check("disk", "on one disk", "when this storage fails {group} loses {copies}"),
)
ONE_LINE = Rule(
    id="one-line",
    finds="the same behind one network link (`line`)",
    severity=Severity.OUTAGE,
    source=_SOURCE,
    check=_replicas_check("line", "behind one link", "when this link fails, {group} cannot be reached"),
)
ONE_ROOM = Rule(
    id="one-room",
    finds="the same in one availability zone (`room`)",
    severity=Severity.LOSS,
    source=_SOURCE,
    check=_replicas_check(
        "room", "in one zone", "if this zone loses power, {group} is unavailable and loses what was not yet on disk"
    ),
)
NAME_SERVERS_ONE_HOST = _name_servers_rule("host", "on one host", replaces="shared-host")
NAME_SERVERS_ONE_LINE = _name_servers_rule("line", "behind one network link")
NAME_SERVERS_ONE_ROOM = _name_servers_rule("room", "in one availability zone")
