"""Manifests of StatefulSets, for tests of events that follow a deployment."""

import json

import yaml

NATS_CONF = """jetstream { store_dir: /data }
cluster { name: bus, port: 6222, routes: ["nats://bus-0:6222", "nats://bus-1:6222", "nats://bus-2:6222"] }
server_name: $POD_NAME
"""
RABBITMQ_CONF = "cluster_formation.peer_discovery_backend = k8s\ndefault_queue_type = quorum\n"
SERVERS = {
    "nats": ({"image": "nats:2.12.1", "args": ["-c", "/etc/nats/nats.conf"]}, NATS_CONF, "/data"),
    "rabbitmq": (
        {"env": [{"name": "RABBITMQ_ERLANG_COOKIE", "value": "$(COOKIE)"}], "image": "rabbitmq:4.2.5"},
        RABBITMQ_CONF,
        "/var/lib/rabbitmq",
    ),
}


def stateful_set(folder, system="nats", *, probe=None, spec=(), pod=(), container=(), volume=None, is_ephemeral=False):
    """Write three servers with these further keys, and return their folder."""
    server, conf, store = SERVERS[system]
    mounts = [{"name": "conf", "mountPath": f"/etc/{system}"}, {"name": "data", "mountPath": store}]
    server = {"name": system, **server, "volumeMounts": mounts, **dict(container)}
    server |= {"readinessProbe": probe} if probe else {}
    volumes = [{"name": "conf", "configMap": {"name": "bus"}}]
    if volume := {"emptyDir": {}} if is_ephemeral else volume:
        volumes.append({"name": "data", **volume})
    else:
        spec = {"volumeClaimTemplates": [{"metadata": {"name": "data"}}], **dict(spec)}
    template = {
        "metadata": {"labels": {"app": "bus"}},
        "spec": {"containers": [server], "volumes": volumes, **dict(pod)},
    }
    documents = [
        {"apiVersion": "v1", "kind": "ConfigMap", "data": {f"{system}.conf": conf}},
        {"apiVersion": "apps/v1", "kind": "StatefulSet", "spec": {"replicas": 3, "template": template, **dict(spec)}},
    ]
    (folder := folder / "bus").mkdir(parents=True)
    (folder / "bus.yaml").write_text(yaml.safe_dump_all({**one, "metadata": {"name": "bus"}} for one in documents))
    if system == "nats":
        stream = {"name": "ORDERS", "subjects": ["orders"], "retention": "limits", "num_replicas": 3}
        (folder / "orders.json").write_text(json.dumps(stream))
    return folder
