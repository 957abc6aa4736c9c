"""Finds NATS in manifests of Kubernetes and in compose files."""

from collections.abc import Iterator

from lab.settings.formats.kubernetes_resources import Resources
from lab.systems.config_parsing.container_clusters import container_clusters
from lab.systems.config_parsing.unwrapping import SourceFiles, Unwrapped
from lab.systems.nats.manifests.images import IMAGES
from lab.systems.nats.manifests.nack import nack_streams


def unwrap(files: SourceFiles) -> Iterator[Unwrapped]:
    """Yield the clusters of containers, and the streams of NACK."""
    yield from container_clusters(files, IMAGES)
    yield from nack_streams(files.parsed(Resources))
