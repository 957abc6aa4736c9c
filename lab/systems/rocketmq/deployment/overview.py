"""What an audit says about a cluster's nodes beside its findings: its topology, and what is unknown about it."""

from collections.abc import Iterator, Mapping
from pathlib import Path

from lab.findings.omission import Omission, Omitted, Weight, digest_of
from lab.settings.formats.text_files import Place, TextFile
from lab.systems.rocketmq.deployment.cluster import SHARED, Cluster, stored_place


def overview(cluster: Cluster) -> Iterator[str]:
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
        yield f"{name}: {kind} ({', '.join(broker.address for broker in members)})"
    domains = (domain for domain in SHARED if domain != "disk")
    if lacking := [domain for domain in domains if not any(getattr(broker, domain) for broker in cluster.broker)]:
        yield f"unknown: which {', '.join(lacking)} they share; --save FILE writes the topology, which you can complete"


def omissions_of(cluster: Cluster, files: Mapping[str, TextFile]) -> Iterator[Omission]:
    """Yield the nodes whose settings are unknown, and the files that make no broker. ``files`` are the user's."""

    def omission(kind: Omitted, where: str, what: str, advice: str = "") -> Omission:
        stored = stored_place(where)
        file = files.get(stored.file)
        place = Place(stored.file, file.path, stored.line) if file else Place(where, Path())
        return Omission(kind, place, what, Weight.DECIDING, advice, digest=digest_of(file.text if file else what))

    yield from (omission(Omitted.NODE, where, problem) for where, problem in cluster.silent)
    yield from (omission(Omitted.FILE, one.where, one.what, one.advice) for one in cluster.unread if one.advice)
