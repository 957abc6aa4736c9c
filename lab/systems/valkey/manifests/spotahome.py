"""Reads the resource RedisFailover of Spotahome's operator: servers, and Sentinels in pods of their own."""

from collections.abc import Iterator
from typing import Final

from lab.settings.deployment import BROKER, Deployment, Fact, NodeSet, Spread, Storage
from lab.settings.formats.kubernetes_resources import Resource, Resources, count_at
from lab.settings.formats.placed_texts import defaults, native_file
from lab.settings.formats.pod_facts import with_pod_facts
from lab.settings.formats.yaml_tables import Table
from lab.systems.reading.container_clusters import operator_clusters
from lab.systems.reading.container_servers import image_version
from lab.systems.reading.unwrapping import Form, Unwrapped
from lab.systems.valkey.manifests.images import MAJORS, SENTINEL

OPERATOR: Final = "Spotahome's operator"
REPLICAS: Final = 3
SERVER_FILE: Final = ("save 900 1", "save 300 10")
SENTINEL_FILE: Final = ("down-after-milliseconds 1000", "failover-timeout 3000", "parallel-syncs 2")
SENTINEL_SETTINGS: Final = ("down-after-milliseconds 5000", "failover-timeout 10000")
"""The operator sets these only if the resource has no customConfig for its Sentinels."""


def failover_clusters(resources: Resources) -> Iterator[Unwrapped]:
    """Yield the cluster of each RedisFailover."""
    return operator_clusters(resources.of_operator("databases.spotahome.com", "RedisFailover"), _cluster)


def _cluster(resource: Resource) -> Unwrapped:
    redis, sentinel = resource.spec.table("redis"), resource.spec.table("sentinel")
    of_server = [*defaults(OPERATOR, redis.place, *SERVER_FILE), *(one.placed for one in redis.texts("customConfig"))]
    quorum = count_at(sentinel, "replicas", REPLICAS).value // 2 + 1
    options = defaults(OPERATOR, sentinel.place, f"monitor master 6379 {quorum}", *SENTINEL_FILE)
    own = [one.placed for one in sentinel.texts("customConfig")]
    options += own or defaults(OPERATOR, sentinel.place, *SENTINEL_SETTINGS)
    of_sentinel = [one.with_text(one.text.replace(" ", " mymaster ", 1)).behind("sentinel ") for one in options]
    storage, image = redis.table("storage"), redis.text("image")
    kind = Storage.PERSISTENT if "persistentVolumeClaim" in storage else Storage.POD
    nodes = (_nodes(BROKER, redis, Fact(kind, storage.place, "" if storage else OPERATOR)), _nodes(SENTINEL, sentinel))
    version = image_version(image.placed, MAJORS)
    servers = [
        native_file(f"{resource.name}/redis.conf", redis.place, of_server),
        native_file(f"{resource.name}/sentinel.conf", sentinel.place, of_sentinel),
    ]
    deployment = Deployment(version, "" if "valkey" in image else "redis", nodes)
    return Unwrapped(Form.MANIFEST, resource.name, [resource.body.file.name], servers, deployment=deployment)


def _nodes(role: str, pod: Table, storage: Fact[Storage] | None = None) -> NodeSet:
    hosts = None if "affinity" in pod else Fact(Spread.PREFERRED, pod.place, OPERATOR)
    scripts = tuple(word.placed.place for word in pod.texts("command")[:1])
    count = count_at(pod, "replicas", REPLICAS, OPERATOR)
    return with_pod_facts(NodeSet(role, (role,), count, storage, hosts, start_scripts=scripts), pod)
