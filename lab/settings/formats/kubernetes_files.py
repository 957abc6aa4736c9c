"""Reads containers, and the names of ConfigMaps, from manifests of Kubernetes."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from lab.settings.formats.containers import POD_NAMES, AnyContainer, Mount
from lab.settings.formats.embedded_files import CONFIG_MAP
from lab.settings.formats.yaml_documents import count_of, line_of, list_of, table_of, words_of

WORKLOADS: Final = ("StatefulSet", "Deployment", "ReplicaSet", "Pod")


def resources_of(document: Mapping[Any, Any]) -> Iterator[Mapping[Any, Any]]:
    """Yield the resource of a document, or those of a list."""
    if document.get("kind") == "List":
        yield from (item for item in list_of(document.get("items")) if isinstance(item, dict))
    else:
        yield document


def is_manifest(document: Mapping[Any, Any]) -> bool:
    """Return whether a document is one of Kubernetes."""
    return "kind" in document and "apiVersion" in document


def pod_containers(resource: Mapping[Any, Any], file: str, kind: type[AnyContainer]) -> Iterator[AnyContainer]:
    """Yield the containers of a workload, for each of its replicas."""
    if resource.get("kind") not in WORKLOADS:
        return
    specification = table_of(resource.get("spec"))
    name = str(table_of(resource.get("metadata")).get("name", ""))
    is_pod = resource.get("kind") == "Pod"
    pod = specification if is_pod else table_of(table_of(specification.get("template")).get("spec"))
    replicas = 1 if is_pod else count_of(specification.get("replicas", 1))
    claims = {
        str(table_of(table_of(claim).get("metadata")).get("name", ""))
        for claim in list_of(specification.get("volumeClaimTemplates"))
    }
    volumes = {str(volume["name"]): volume for volume in map(table_of, list_of(pod.get("volumes"))) if "name" in volume}
    for number in range(replicas):
        pod_name = name if is_pod else f"{name}-{number}"
        for container in list_of(pod.get("containers")):
            if not isinstance(container, dict):
                continue
            mounts = (table_of(mount) for mount in list_of(container.get("volumeMounts")))
            security = {**table_of(pod.get("securityContext")), **table_of(container.get("securityContext"))}
            environment = {
                str(variable["name"]): str(variable.get("value", f"$({variable['name']})"))  # valueFrom stays unknown
                for variable in map(table_of, list_of(container.get("env")))
                if "name" in variable and (variable.get("value") is not None or variable["name"] not in POD_NAMES)
            }
            yield kind(
                pod_name,
                f"{file}:{line_of(container) + 1}",
                " ".join(map(words_of, (container.get("command"), container.get("args")))),
                str(container.get("image", "")),
                str(security.get("runAsUser", "")),
                environment,
                tuple(place for mount in mounts for place in _mounts(mount, volumes, claims, pod_name)),
                names=(pod_name,),
                has_scripts=bool(pod.get("initContainers")),
            )


def _mounts(
    mount: Mapping[Any, Any], volumes: Mapping[str, Mapping[Any, Any]], claims: set[str], pod_name: str
) -> Iterator[Mount]:
    """Yield the folder that a container mounts, or each file of a ConfigMap that it takes under another name."""
    name, target, inner = str(mount.get("name", "")), str(mount.get("mountPath", "")), str(mount.get("subPath", ""))
    volume = volumes.get(name, {})
    if name in claims:
        yield Mount(target, _joined(f"{name}-{pod_name}", inner))
    elif "configMap" in volume:
        config_map = table_of(volume["configMap"])
        source = f"{CONFIG_MAP}/{config_map.get('name', '')}"
        for item in map(table_of, list_of(config_map.get("items"))):
            path, key = str(item.get("path", "")), str(item.get("key", ""))
            if inner in ("", path):
                yield Mount(target if inner else f"{target}/{path}", f"{source}/{key}")
        if not config_map.get("items"):
            yield Mount(target, _joined(source, inner))
    elif "persistentVolumeClaim" in volume:
        yield Mount(target, _joined(str(table_of(volume["persistentVolumeClaim"]).get("claimName", "")), inner))
    elif "hostPath" in volume:
        yield Mount(target, _joined(str(table_of(volume["hostPath"]).get("path", "")), inner))
    else:
        yield Mount(target, "" if "emptyDir" in volume or not volume else _joined(name, inner))


def _joined(source: str, inner: str) -> str:
    return f"{source}/{inner}" if inner else source
