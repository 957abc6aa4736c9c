"""Relates what a dump shows about replicas to the topics and the zones that a reader has found."""

from lab.settings.deployment import Deployment
from lab.systems.config_parsing.inventory import Inventory, ReplicaZones


def apply_replica_states(deployment: Deployment, inventory: Inventory) -> None:
    """Fill `Inventory.replica_zones`, and keep topics with equal settings apart if their replicas fare differently."""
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
