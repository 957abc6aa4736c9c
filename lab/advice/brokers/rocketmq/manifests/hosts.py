"""Joins into one RocketMQ cluster the hosts that each have a compose file, a script or a broker's file of their own."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.advice.brokers.rocketmq.deployment.brokers import BROKER_KEYS, ELECTS, broker_fields, is_on, keys_in
from lab.advice.brokers.rocketmq.deployment.cluster import APPOINTED, loopback
from lab.advice.brokers.rocketmq.deployment.started_brokers import settings_in
from lab.advice.config_parsing.candidate_files import may_be_configuration
from lab.advice.config_parsing.unwrapping import Form, Unwrapped
from lab.plan.settings.deployment import NodeSet
from lab.plan.settings.formats.text_files import TextFile


class _Part:
    """Brokers that are known to belong together, and what ties them to others."""

    def __init__(self, unwrapped: Unwrapped) -> None:
        self.unwrapped = unwrapped
        self.ties: set[tuple[str, str]] = set()  # the cluster's name with each name server that runs elsewhere
        self.members: set[tuple[object, ...]] = set()
        own_hosts = {name for container in unwrapped.containers.values() for name in container.names}
        for file in (file for file in unwrapped.servers if keys_in(file.text) & BROKER_KEYS):
            settings = settings_in(file, ()).settings
            broker, _ = broker_fields(settings, file.name)
            hosts = (address.rpartition(":")[0] for address in broker["name_servers"])
            self.ties |= {(broker["cluster"], host) for host in hosts if host not in own_hosts and not loopback(host)}
            own_id = settings.get("dLegerSelfId") if is_on(settings, ELECTS) else broker["id"]
            self.members.add((broker["group"], settings.get("brokerIP1") if broker["role"] == APPOINTED else own_id))

    def complements(self, other: _Part) -> bool:
        """Return whether both register with one name server and no broker is in both, as it is in alternatives."""
        return not self.ties.isdisjoint(other.ties) and self.members.isdisjoint(other.members)


def with_hosts_joined(clusters: Sequence[Unwrapped], files: Sequence[TextFile]) -> Iterator[Unwrapped]:
    """Yield the clusters of compose files and scripts, each with the others and the free files that complement it."""
    yield from (cluster for cluster in clusters if not _is_of_one_host(cluster))
    parts = [_Part(cluster) for cluster in clusters if _is_of_one_host(cluster)]
    taken = {name for cluster in clusters for name in cluster.sources}
    free = [file for file in files if file.name not in taken and _is_broker_file(file)] if parts else []
    natives = [_Part(Unwrapped(Form.NATIVE, "", [file.name], [file])) for file in free]
    while parts:
        whole = parts.pop(0)
        for others in (parts, natives):
            while (other := next(filter(whole.complements, others), None)) is not None:
                others.remove(other)
                whole = _Part(_joined(whole.unwrapped, other.unwrapped))
        yield whole.unwrapped


def _is_of_one_host(cluster: Unwrapped) -> bool:
    return cluster.form in (Form.COMPOSE, Form.SCRIPT) and not cluster.mistakes


def _is_broker_file(file: TextFile) -> bool:
    is_named = re.search(r"\.(?:conf|properties)$", file.name) and may_be_configuration(file)
    return bool(is_named) and "brokerName" in file.text and "brokerName" in keys_in(file.text)


def _joined(first: Unwrapped, second: Unwrapped) -> Unwrapped:
    """Return both as one cluster. Only the brokers themselves still tell which of them share a host."""
    nodes = (*first.deployment.nodes, *(second.deployment.nodes or [NodeSet(second.servers[0].name)]))
    unplaced = tuple(replace(node_set, hosts=None, zones=None) for node_set in nodes)
    return replace(
        first,
        sources=[*first.sources, *second.sources],
        servers=[*first.servers, *second.servers],
        deployment=replace(first.deployment, nodes=unplaced),
        assumed=[*first.assumed, *second.assumed],
        conditions=[*first.conditions, *second.conditions],
        left_out=[*first.left_out, *second.left_out],
        unjudged_items=[*first.unjudged_items, *second.unjudged_items],
        setup_mistakes=[*first.setup_mistakes, *second.setup_mistakes],
        containers={**first.containers, **second.containers},
    )
