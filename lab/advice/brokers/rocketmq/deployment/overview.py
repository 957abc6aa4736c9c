"""Words the audit's overview of a RocketMQ cluster: one line for each broker group, and what is unknown about it."""

from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from msgspec.structs import replace

from lab.advice.brokers.rocketmq.deployment.cluster import SHARED, DeployedCluster, Unread, stored_place
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.plan.settings.formats.text_files import Place, TextFile


def overview(cluster: DeployedCluster) -> Iterator[str]:
    """Yield the topology as the audit has understood it, with one line for each group."""
    if not cluster.tells_addresses:
        return
    servers = ", ".join(server.address for server in cluster.name_server) or "none"
    yield f"name servers: {servers}"
    for name, members in cluster.groups.items():
        kind = ", ".join(broker.role for broker in members)
        if members[0].members:
            kind = f"DLedger group of {members[0].members}"
        elif members[0].appointed:
            kind = f"group of {len(members)}, controllers appoint its master"
        yield f"{name}: {kind} ({', '.join(broker.shown_address for broker in members)})"
    domains = (domain for domain in SHARED if domain != "disk")
    if lacking := [domain for domain in domains if not any(getattr(broker, domain) for broker in cluster.broker)]:
        yield f"unknown: which {', '.join(lacking)} they share; --save FILE writes the topology, which you can complete"


def unjudged_items_of(cluster: DeployedCluster, files: Mapping[str, TextFile]) -> Iterator[UnjudgedItem]:
    """Yield the nodes whose settings are unknown, and the files that make no broker. ``files`` are the user's."""

    def unjudged_item(kind: UnjudgedKind, where: str, what: str, advice: str = "") -> UnjudgedItem:
        stored = stored_place(where)
        file = files.get(stored.file)
        place = Place(stored.file, file.path, stored.line) if file else Place(where, Path())
        return UnjudgedItem(
            kind, place, what, Relevance.DECIDING, advice, digest=digest_of(file.text if file else what)
        )

    yield from (unjudged_item(UnjudgedKind.NODE, remark.where, remark.problem) for remark in cluster.silent)
    yield from (
        unjudged_item(UnjudgedKind.FILE, one.where, one.what, one.advice) for one in cluster.unread if one.advice
    )


def with_unjudged(cluster: DeployedCluster, unjudged_items: Iterable[UnjudgedItem]) -> DeployedCluster:
    """Return the cluster to save: with the files that may decide and were not read, so that its audit names them."""
    files = (one for one in unjudged_items if one.kind is UnjudgedKind.FILE and one.relevance is Relevance.DECIDING)
    unread = (Unread(where=str(one.place), what=one.what, advice=one.next_step or "audit the files") for one in files)
    return replace(cluster, unread=tuple(dict.fromkeys((*cluster.unread, *unread))))
