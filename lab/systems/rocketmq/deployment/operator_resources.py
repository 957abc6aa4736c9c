"""Reads the resources of RocketMQ's operator for Kubernetes."""

from collections.abc import Iterator, Mapping
from typing import Any

from lab.settings.formats.containers import Mount
from lab.settings.formats.embedded_files import CONFIG_MAP
from lab.settings.formats.yaml_documents import line_of, list_of, table_of
from lab.systems.rocketmq.deployment.containers import Container


def operator_containers(resource: Mapping[Any, Any], file: str) -> Iterator[Container]:
    """Yield one container that stands for all brokers of an operator's resource, with the ConfigMaps that they get."""
    kind = str(resource.get("kind"))
    if "rocketmq" not in str(resource.get("apiVersion")) or not kind.lower().endswith(("broker", "cluster", "mq")):
        return
    specification = table_of(resource.get("spec"))
    name = str(table_of(resource.get("metadata")).get("name", ""))
    config_maps = (table_of(table_of(volume).get("configMap")) for volume in list_of(specification.get("volumes")))
    is_volatile = specification.get("storageMode") == "EmptyDir"
    yield Container(
        name,
        f"{file}:{line_of(resource) + 1}",
        mounts=tuple(Mount("/", f"{CONFIG_MAP}/{one['name']}") for one in config_maps if "name" in one),
        resource=f"a {kind} resource of the RocketMQ operator"
        + (" (with storageMode EmptyDir, all its messages are lost with their pods)" if is_volatile else ""),
    )
