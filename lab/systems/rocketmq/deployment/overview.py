"""What an audit says about a cluster's nodes beside its findings: its topology, and what is unknown about it."""

from collections.abc import Iterator

from lab.systems.rocketmq.deployment.cluster import SHARED, Cluster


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
