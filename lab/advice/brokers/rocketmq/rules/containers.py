"""Audit rules about RocketMQ brokers in containers: what is lost when an update replaces a container. Pure."""

from collections.abc import Iterator
from typing import Final

from lab.advice.brokers.rocketmq.deployment.brokers import STORE_KEYS
from lab.advice.brokers.rocketmq.deployment.cluster import Broker, DeployedCluster, stored_place
from lab.advice.findings.finding import Severity, joined_places
from lab.advice.findings.forecast import WITH_CONTAINER
from lab.advice.findings.rule import Match, Rule

_ROOT, _LOG = STORE_KEYS
_DEFAULT_PLACE: Final = "the folder store in the home of the program's user (/home/rocketmq/store in Apache's image)"
_SOURCE: Final = "RocketMQ, MessageStoreConfig.java: storePathRootDir"


@Rule[DeployedCluster](
    id="messages-outside-volume",
    finds="a commit log outside of its container's volumes",
    severity=Severity.LOSS,
    cost="when the container is replaced, by an update for example, this copy is gone",
    source=_SOURCE,
    replaces="ephemeral-store",
    harmed_by=WITH_CONTAINER,
)
def messages_outside_volume(cluster: DeployedCluster) -> Iterator[Match]:
    for broker in _in_containers(cluster):
        if not broker.folders.get(_LOG):
            yield _lost_with_container(broker, "its messages", _LOG if _LOG in broker.settings else _ROOT)


@Rule[DeployedCluster](
    id="progress-outside-volume",
    finds="topics and consumer offsets outside of their container's volumes",
    severity=Severity.LOSS,
    cost="when the container is replaced, consumers begin anew: some messages come again, or never",
    source=_SOURCE,
    harmed_by=WITH_CONTAINER,
)
def progress_outside_volume(cluster: DeployedCluster) -> Iterator[Match]:
    for broker in _in_containers(cluster):
        if broker.folders.get(_LOG) and not broker.folders.get(_ROOT):
            yield _lost_with_container(broker, "consumer progress and topics", _ROOT)


def _in_containers(cluster: DeployedCluster) -> Iterator[Broker]:
    """Yield the brokers that have a container, and whose folders are known."""
    return (broker for broker in cluster.broker if broker.container and not {*broker.placeholders} & {*STORE_KEYS})


def _lost_with_container(broker: Broker, content: str, key: str) -> Match:
    """Return the match for a folder outside of all volumes, with its path and with those of the volumes."""
    folder = broker.settings.get(key) or broker.default_store or _DEFAULT_PLACE
    volumes = broker.other_volumes if not any(broker.folders.values()) else {}
    beside = f"but its volume is at {' and '.join([*volumes][:2])}" if volumes else "where it has no persistent volume"
    places = [*map(stored_place, [*volumes.values()][:1] or [broker.container])]
    return Match(
        f"{broker.name} keeps {content} in {folder}, {beside}",
        joined_places([*places, *([broker.place(key)] if key in broker.settings else [])]),
        change=f"mount {'the' if volumes else 'a persistent'} volume at {folder}",
        subject=broker.name,
    )
