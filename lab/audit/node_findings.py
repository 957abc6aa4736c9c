"""Joins the findings about RocketMQ's single nodes to those that every system has, so that nothing is said twice."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from lab.audit import findings as of_nodes
from lab.audit.deployment_findings import WITH_CONTAINER
from lab.findings.finding import Finding, Severity
from lab.findings.forecast import Failure
from lab.settings.formats.text_files import TextFile, places_text
from lab.systems.inventory import Location
from lab.systems.rocketmq.deployment.cluster import SHARED, Cluster

OF_CLAIMS: Final = {
    "master-alone": "single-copy",
    "async-master": "failover-loses",
    "in-sync-replicas": "failover-loses",
    "in-sync-replicas-shrink": "failover-loses",
    "appointed-without-copy": "failover-loses",
    "one-copy-in-sync": "lone-leader",
    "async-flush": "unsynced",
}
"""Findings that the claims give, too, with the id that they have for other systems."""
SAME_AS: Final = OF_CLAIMS | {
    "one-name-server": "fragile-failover",
    "no-name-server": "fragile-failover",
    "no-controller": "fragile-failover",
    "no-controller-to-spare": "fragile-failover",
    "messages-outside-volume": "ephemeral-store",
    "progress-outside-volume": "ephemeral-store",
    "one-host": "shared-host",
}
_OF_SETTINGS: Final = (*OF_CLAIMS, "slave-refuses-reads", "transient-pool", "sync-without-slave", "even-members")
_WITH_DISK: Final = (frozenset({Failure.DISK_LOST}),)
_HARMED_BY: Final = {
    "messages-outside-volume": WITH_CONTAINER,
    "progress-outside-volume": WITH_CONTAINER,
    **dict.fromkeys(("one-host", "one-disk", "one-port", "one-address", "one-folder", "slave-without-id"), _WITH_DISK),
}
_SOURCE: Final = "RocketMQ, BrokerStartup.java, BrokerConfig.java and MessageStoreConfig.java"


def node_findings(
    cluster: Cluster, path_of: Callable[[str], Path | None], unwrapped: Mapping[str, TextFile] | None = None
) -> list[Finding]:
    """Return the findings about the nodes. Each is an error, as in all releases. ``path_of`` finds a named file."""
    found = []
    own = of_nodes.findings(cluster)
    for one in _in_users_files(own, unwrapped) if unwrapped else own:
        place = re.match(r"([^:,]*)(?::(\d+))?", one.where)
        path = path_of(place[1]) if place else None
        location = Location(path, int(place[2]) if place[2] else None, "") if place and path else None
        harmed_by = _HARMED_BY.get(one.kind, ()) if one.severity is Severity.LOSS else ()
        found.append(replace(one, location=location, harmed_by=harmed_by, source=_SOURCE, is_error=True))
    return found


def _in_users_files(findings: Sequence[Finding], unwrapped: Mapping[str, TextFile]) -> Iterator[Finding]:
    """Yield the findings at the lines of the manifests or dumps. The files that are made of these have the settings,
    and not all addresses and folders."""

    def original(place: re.Match[str]) -> str:
        return unwrapped[place[1]].where(int(place[2] or 0)) if place[1] in unwrapped else place[0]

    for one in (one for one in findings if one.kind in _OF_SETTINGS):
        yield replace(one, place=places_text([re.sub(r"([^\s:,]+)(?::(\d+))?", original, one.where)]))


def joined(own: Sequence[Finding], common: Sequence[Finding], *, only_own_count: bool) -> list[Finding]:
    """Return the findings about the nodes, with the fixes and commands of their twins, and the other common ones. With
    ``only_own_count``, these are warnings."""
    twins = {one.kind: one for one in reversed(common)}
    result = []
    for one in own:
        if (twin := twins.get(SAME_AS.get(one.kind, ""))) is None:
            result.append(one)
        else:
            result.append(replace(one, fixes=twin.fixes, event=twin.event, source=twin.source))
    said = {SAME_AS.get(one.kind) for one in own}
    others = [one for one in common if one.kind not in said]
    return result + [replace(one, is_error=False) if only_own_count else one for one in others]


def overview(cluster: Cluster) -> Iterator[str]:
    """Yield the topology as the audit has understood it, with one line for each group."""
    servers = ", ".join(server.address for server in cluster.name_server) or "none"
    yield f"name servers: {servers}"
    for name, members in cluster.groups.items():
        kind = ", ".join(broker.role for broker in members)
        if members[0].members:
            kind = f"DLedger group of {members[0].members}"
        elif members[0].appointed:
            kind = f"group of {len(members)}, controllers appoint its master"
        where = ", ".join(broker.address for broker in members)
        yield f"{name}: {kind} ({where})"
    if skipped := [remark.where for remark in cluster.unread if not remark.advice]:
        yield f"not read as files of brokers, since they are documents or programs: {places_text(skipped)}"
    lacking = [
        domain
        for domain in SHARED
        if domain != "disk" and not any(getattr(broker, domain) for broker in cluster.broker)
    ]
    if lacking:
        yield f"unknown: which {', '.join(lacking)} they share; --save FILE writes the topology, which you can complete"
