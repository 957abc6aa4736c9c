"""Reads workloads from manifests of Kubernetes: their containers, with variables and volumes."""

import re
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import Final

from lab.advice.formats.disruption_budgets import with_budget
from lab.advice.formats.pod_facts import (
    KUBERNETES,
    host_storage,
    pins_of,
    probe_of,
    readiness_of,
    with_pod_facts,
    with_rollout,
)
from lab.advice.formats.volume_sizes import mounted_sizes
from lab.plan.settings.deployment import Fact, NodeSet, Spread, Storage
from lab.plan.settings.formats.containers import (
    CONFIGURATION,
    HOST_NAME,
    ORDINAL,
    SCRIPT_CALL,
    Container,
    Mount,
    Workload,
)
from lab.plan.settings.formats.kubernetes_resources import CONFIG_MAP, SECRET, Resource, Resources, count_at
from lab.plan.settings.formats.placed_texts import Placed
from lab.plan.settings.formats.yaml_tables import Table

WORKLOADS: Final = ("StatefulSet", "Deployment", "DeploymentConfig", "DaemonSet", "ReplicaSet",
                    "ReplicationController", "Pod")  # fmt: skip
HOLDERS: Final = {"configMap": CONFIG_MAP, "secret": SECRET}
FIELDS: Final = {
    "metadata.name": HOST_NAME,
    "metadata.labels['statefulset.kubernetes.io/pod-name']": HOST_NAME,
    "metadata.labels['apps.kubernetes.io/pod-index']": ORDINAL,
}
NO_PASSWORD: Final = re.compile(r"-?\d+|true|false|yes|no|(broker|controller)(,broker|,controller)?")
"""A variable from a Secret is read only if it has such a value."""


def workloads_in(resources: Resources, mark: str) -> Iterator[Workload]:
    """Yield the workloads whose text has the pattern ``mark``, without those that another resource among the files has
    made. Raises FormatError."""
    for resource in (one for kind in WORKLOADS for one in resources.find(kind, mark)):
        if not any(_has_owner(resources, resource, one) for one in resource.body.tables("metadata", "ownerReferences")):
            yield _workload(resource, resources)


def _has_owner(resources: Resources, resource: Resource, owner: Table) -> bool:
    kind = owner.text("kind")
    name = owner.text("name")
    if kind == "ReplicaSet" and resources.named("Deployment", name.rpartition("-")[0], resource):
        return True
    return kind == "Job" or bool(resources.named(kind, name, resource))


def _workload(resource: Resource, resources: Resources) -> Workload:
    is_pod = resource.kind == "Pod"
    template = resource.body if is_pod else resource.spec.table("template")
    pod = template.table("spec")
    place = resource.body.text("kind").placed.place
    is_stable = is_pod or resource.kind == "StatefulSet" or bool(pod.text("hostname"))
    nodes = NodeSet(resource.name, has_stable_names=Fact(is_stable, place))
    nodes = with_rollout(nodes, resource.kind, resource.spec, pod)
    if resource.kind == "DaemonSet":
        nodes = replace(nodes, hosts=Fact(Spread.REQUIRED, place), keeps_host=True)
    when_scaled = resource.spec.text("persistentVolumeClaimRetentionPolicy", "whenScaled")
    if when_scaled == "Delete" and resource.spec.tables("volumeClaimTemplates"):
        nodes = replace(nodes, scaling_deletes=Fact(True, when_scaled.placed.place))
    is_single = resource.spec.text("replicas") in ("", "1")  # its rules can only be about other workloads
    labels = template.table("metadata", "labels")
    nodes = with_budget(nodes, resources, resource, labels)
    return Workload(
        nodes=with_pod_facts(nodes, pod, [labels], resource.spec.text("replicas")),
        labels=labels,
        nodes_among=partial(with_pod_facts, nodes, pod) if is_single else None,
        pins=pins_of(pod),
        place=place,
        containers=[_container(one, pod, resource, resources) for one in pod.tables("containers")],
        init_containers=[_container(one, pod, resource, resources) for one in pod.tables("initContainers")],
        count=lambda: None if resource.kind == "DaemonSet" else count_at(resource.spec, "replicas", 1, KUBERNETES),
        files_at=partial(_files_at, resources, resource),
        scope=resource.namespace,
        names=(resource.name, f"{resource.name}-0", str(resource.spec.text("serviceName"))),
        fixed_name=resource.name if is_pod else "",
        resource=resource,
        has_cluster_ip=partial(_has_cluster_ip, resources, resource),
    )


def _has_cluster_ip(resources: Resources, user: Resource, name: str) -> bool:
    specs = [service.spec for service in resources.named("Service", name, user)] if name else []
    return any(spec.text("clusterIP") != "None" and spec.text("type") != "ExternalName" for spec in specs)


def _files_at(resources: Resources, user: Resource, mount: Mount) -> dict[str, Placed] | None:
    kind, name, key = [*mount.source.split("/", 2), "", ""][:3]
    if kind not in HOLDERS.values():
        return {}
    data = resources.data(kind, name, user)
    if data is None or not key:
        return data
    return {"": data[key]} if key in data else None


def _container(container: Table, pod: Table, resource: Resource, resources: Resources) -> Container:
    words = tuple(word.placed for word in (*container.texts("command"), *container.texts("args")))
    variables, missing = _variables(container, resource, resources)
    hook = container.table("lifecycle", "postStart", "exec")
    script = " ".join(hook.texts("command"))
    return Container(
        str(container.text("name")),
        " ".join(word.text for word in words),
        str(container.text("image")),
        str(container.text("securityContext", "runAsUser") or pod.text("securityContext", "runAsUser")),
        {name: value.text for name, value in variables.items()},
        tuple(mount for one in container.tables("volumeMounts") for mount in _mounts(one, pod, resource)),
        place=container.place,
        image_place=container.text("image").placed.place,
        words=words,
        variables=variables,
        missing_variables=tuple(missing),
        readiness=readiness_of(container),
        probe=probe_of(container),
        volume_sizes=mounted_sizes(container, pod, resource, resources),
        hooks=(hook.place,) if CONFIGURATION.search(script) or SCRIPT_CALL.search(script) else (),
    )


def _variables(container: Table, user: Resource, resources: Resources) -> tuple[dict[str, Placed], list[Placed]]:
    """Return the variables, of which an unknown one has a placeholder, and the names of missing sets of them."""
    variables: dict[str, Placed] = {}
    missing = []
    for source in container.tables("envFrom"):
        for key, kind in HOLDERS.items():
            if name := source.text(f"{key}Ref", "name"):
                if (data := resources.data(kind, name, user)) is None:
                    missing.append(Placed(f"{kind}/{name}", source.place))
                variables |= {source.text("prefix") + inner: value for inner, value in (data or {}).items()}
    for variable in container.tables("env"):
        variables[str(variable.text("name"))] = _value(variable, user, resources)
    for label, value in variables.items():
        is_hidden = value.place.is_secret and not NO_PASSWORD.fullmatch(value.text.strip())
        variables[label] = (value.with_text(f"$({label})") if is_hidden else value).spelled(label)
    return variables, missing


def _value(variable: Table, user: Resource, resources: Resources) -> Placed:
    if not (source := variable.table("valueFrom")):
        return variable.text("value").placed
    for key, kind in HOLDERS.items():
        if reference := source.table(f"{key}KeyRef"):
            data = resources.data(kind, reference.text("name"), user) or {}
            if reference.text("key") in data:
                return data[reference.text("key")]
    return Placed(f"$({FIELDS.get(source.text('fieldRef', 'fieldPath'), variable.text('name'))})", variable.place)


def _mounts(mount: Table, pod: Table, resource: Resource) -> Iterator[Mount]:
    """Yield the folder that a container mounts, or each file of a ConfigMap that it takes under another name."""
    name = str(mount.text("name"))
    target = str(mount.text("mountPath"))
    inner = str(mount.text("subPath") or mount.text("subPathExpr"))
    claims = [one for one in resource.spec.tables("volumeClaimTemplates") if one.text("metadata", "name") == name]
    volume = next((one for one in pod.tables("volumes") if one.text("name") == name), mount.with_members({}))
    holders = [(kind, one.table(key)) for one in (volume, *volume.tables("projected", "sources"))
               for key, kind in HOLDERS.items() if key in one]  # fmt: skip
    is_read_only = "true" in (mount.text("readOnly"), volume.text("persistentVolumeClaim", "readOnly"))
    if claims:
        storage = Fact(Storage.PERSISTENT, claims[0].place)
        source = _joined(f"{name}-$({HOST_NAME})", inner)
        yield Mount(target, source, storage, _joined(name, inner), is_read_only=is_read_only)
    elif not holders:
        storage = storage_of(volume, Storage.HOST if resource.kind == "DaemonSet" else host_storage(pod))
        source = _joined(_source_of(volume, resource), inner) if storage.value.is_outside_pod else ""
        is_claim = "persistentVolumeClaim" in volume
        yield Mount(target, source, storage, _joined(name, inner), is_claim=is_claim, is_read_only=is_read_only)
    for kind, holder in holders:
        source = f"{kind}/{holder.text('name') or holder.text('secretName')}"
        for item in holder.tables("items"):
            if inner in ("", item.text("path")):
                yield Mount(target if inner else f"{target}/{item.text('path')}", f"{source}/{item.text('key')}")
        if not holder.tables("items"):
            yield Mount(target, _joined(source, inner))


def _source_of(volume: Table, resource: Resource) -> str:
    """Return a name that is equal for the volumes of two workloads only if they are the same."""
    if server := volume.text("nfs", "server"):
        return f"{server}:{volume.text('nfs', 'path').replace('/', ':')}"  # a slash would begin a folder in it
    named = volume.text("persistentVolumeClaim", "claimName") or volume.text("hostPath", "path")
    return named or f"{volume.text('name')} of {resource.name}"


def storage_of(volume: Table, of_host_path: Storage) -> Fact[Storage]:
    """Return what a volume of a pod is. One without a source is an emptyDir, and an "ephemeral" one is like that."""
    if volume.text("emptyDir", "medium") == "Memory":
        return Fact(Storage.MEMORY, volume.place)
    if {key for key in volume if volume[key] is not None} <= {"name", "emptyDir", "ephemeral"}:
        return Fact(Storage.POD, volume.place)
    return Fact(of_host_path if "hostPath" in volume else Storage.PERSISTENT, volume.place)


def _joined(source: str, inner: str) -> str:
    return f"{source}/{inner}" if inner else str(source)
