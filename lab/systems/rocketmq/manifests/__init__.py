"""Finds RocketMQ in manifests of Kubernetes, in compose files and in scripts with `docker run`."""

from collections.abc import Iterator

from lab.settings.formats.kubernetes_resources import Resources
from lab.systems.config_parsing.container_clusters import container_clusters
from lab.systems.config_parsing.unwrapping import SourceFiles, Unwrapped
from lab.systems.rocketmq.manifests.hosts import with_hosts_joined
from lab.systems.rocketmq.manifests.images import IMAGES
from lab.systems.rocketmq.manifests.operator import operated_clusters
from lab.systems.rocketmq.manifests.samples import with_samples


def unwrap(files: SourceFiles) -> Iterator[Unwrapped]:
    """Yield the clusters of containers, and those of RocketMQ's operator."""
    for cluster in with_hosts_joined([*container_clusters(files, IMAGES)], files.files):
        yield with_samples(cluster, files.files)
    yield from operated_clusters(files.parsed(Resources))
