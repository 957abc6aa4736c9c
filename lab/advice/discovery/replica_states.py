"""Assigns the replica states in a running cluster's saved admin output to its topics and zones, for `lab audit`.

A cluster is degraded if a Kafka partition has no leader or a replica outside of its ISR, if clusterList lacks a
RocketMQ broker, or if a RabbitMQ member is stopped or partitioned. For NATS, a stream or the metadata has no leader, or
a replica is offline or was not heard for 10 s. For Valkey, fewer replicas are connected than the Sentinels know, a link
is broken, or a Sentinel calls a node down.
"""

from lab.advice.config_parsing.inventory import Inventory, ReplicaZones
from lab.plan.settings.deployment import Deployment


def apply_replica_states(deployment: Deployment, inventory: Inventory) -> None:
    """Record in ``inventory``, for each topic in a dump, the zones of the partition whose replicas are most
    concentrated in one zone.

    Topics with equal settings may be judged only once. Their replicas' zones and outages are therefore added to the
    values in `Inventory.topics`, so that topics which differ in these are each judged.
    """
    for replicas in deployment.replica_lists:
        if all(node in inventory.zones_by_node for node in replicas.nodes):
            zones = tuple(inventory.zones_by_node[node] for node in replicas.nodes)
            placed = ReplicaZones(replicas.title, zones, replicas.place)
            worst = inventory.replica_zones.get(replicas.topic, placed)
            inventory.replica_zones[replicas.topic] = max(worst, placed, key=lambda known: known.shares)
    states: dict[str, set[object]] = {name: {placed.shares} for name, placed in inventory.replica_zones.items()}
    for outage in deployment.outages:
        states.setdefault(outage.topic, set()).add(outage.leaves_one_copy)
    inventory.topics = {
        topic: (settings, frozenset(states[topic.name])) if topic.name in states else settings
        for topic, settings in inventory.topics.items()
    }
