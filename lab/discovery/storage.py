"""Gives the lab's nodes ephemeral storage where the user's pods have it, and says what follows from that."""

from collections.abc import Sequence
from typing import Final

from lab.settings.deployment import BROKER, Fact, NodeSet, Storage
from lab.systems.config_parsing.file_reading import Reading

KINDS: Final = {
    Storage.ANY_HOST: "a folder of whichever host runs the pod",
    Storage.POD: "ephemeral storage",
    Storage.MEMORY: "a volume in memory",
    Storage.CONTAINER: "no volume",
}
UNTRIED: Final = {
    Storage.ANY_HOST: " A pod that happens to get its former host finds its data.",
    Storage.MEMORY: " A power cut empties it too, which the lab does not try.",
    Storage.CONTAINER: " Without a volume a crash empties it too, which the lab does not try.",
}


def apply_storage(reading: Reading) -> None:
    """Fill ``cluster.ephemeral`` from the deployment, after a reader has set the numbers of nodes."""
    cluster = reading.tables["cluster"]
    for role, size in {BROKER: cluster.get("replicas", 0), **cluster.get("roles", {})}.items():
        sets = reading.deployment.with_role(role)
        emptied = [(nodes, nodes.storage) for nodes in sets if nodes.storage and _is_emptied(nodes, nodes.storage)]
        if emptied and size:
            count = _share(size, [nodes for nodes, _ in emptied], sets)
            cluster.setdefault("ephemeral", {})[role] = count
            if reading.builds:  # an audit has a finding instead
                reading.conditions.append(_sentence(role, *emptied[0], count=count if count < size else 0))


def _is_emptied(nodes: NodeSet, storage: Fact[Storage]) -> bool:
    """Kubernetes restarts a pod by replacing it. Docker keeps the container, with all but its tmpfs."""
    return not storage.value.outlives_pod if nodes.is_pod else storage.value is Storage.MEMORY


def _share(size: int, emptied: Sequence[NodeSet], sets: Sequence[NodeSet]) -> int:
    """Return how many of the last nodes in a group of this size are emptied. The first set may have the masters, which
    are the lab's first nodes, so with that one all are."""
    if emptied[0] is sets[0]:
        return size
    part, whole = (sum(one.count.value if one.count else 1 for one in some) for some in (emptied, sets))
    return max(1, size * part // whole)


def _sentence(role: str, nodes: NodeSet, storage: Fact[Storage], *, count: int) -> str:
    unit = "pod" if nodes.is_pod else "container"
    data = "The messages vanish with their" if role == BROKER else f"The data of the {role}s vanishes with their"
    which = f"{count} of the {role}s of a group return{'s' * (count == 1)}" if count else f"each {role} returns"
    return (
        f"{data} {unit}s: {nodes.name} has {KINDS[storage.value]} for its store ({storage.place}). In `restart`, "
        f"{which} empty, as a replaced {unit} does.{UNTRIED.get(storage.value, '')}"
    )
