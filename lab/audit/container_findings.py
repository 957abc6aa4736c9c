"""Findings about brokers in containers: what is lost when a container is replaced, as every update does. Pure."""

from collections.abc import Iterator
from typing import Final

from lab.findings.finding import Finding, Severity, joined_places
from lab.systems.rocketmq.deployment.brokers import STORE_KEYS
from lab.systems.rocketmq.deployment.cluster import Cluster

DEFAULT_PLACE: Final = "the folder store in the home of the program's user (/home/rocketmq/store in Apache's image)"


def folders_lost_with_containers(cluster: Cluster) -> Iterator[Finding]:
    """Report brokers whose messages, or topics and consumer progress, lie outside of their container's volumes."""
    root_key, log_key = STORE_KEYS
    for broker in cluster.broker:
        if not broker.container or (broker.folders.get(root_key) and broker.folders.get(log_key)):
            continue
        has_log = bool(broker.folders.get(log_key))
        key = root_key if has_log or log_key not in broker.settings else log_key
        yield Finding(
            "progress-outside-volume" if has_log else "messages-outside-volume",
            Severity.LOSS,
            f"{'consumer progress and topics' if has_log else 'all messages'} of {broker.name} are lost with its "
            "container: they lie outside of its volumes",
            joined_places((broker.container, broker.place(key))),
            "when the container is replaced, consumers begin anew: some messages come again, or never"
            if has_log
            else "when the container is replaced, by an update for example, this copy is gone",
            f"a volume at {broker.settings.get(key) or DEFAULT_PLACE}",
            subject=broker.name,
        )
