"""Finds RabbitMQ in manifests of Kubernetes and in compose files."""

from collections.abc import Iterator

from lab.settings.formats.kubernetes_resources import Resources
from lab.systems.config_parsing.container_clusters import container_clusters
from lab.systems.config_parsing.unwrapping import SourceFiles, Unwrapped
from lab.systems.rabbitmq.manifests.images import IMAGES
from lab.systems.rabbitmq.manifests.operators import operated_clusters


def unwrap(files: SourceFiles) -> Iterator[Unwrapped]:
    """Yield the clusters of containers, and those of RabbitMQ's operators."""
    yield from container_clusters(files, IMAGES)
    yield from operated_clusters(files.parsed(Resources))
