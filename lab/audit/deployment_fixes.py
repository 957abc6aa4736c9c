"""The fixes for placement and storage, in the terms of the form in which an owner deploys the nodes. Pure."""

from lab.events.placement import HOST
from lab.settings.deployment import Fact, NodeSet, Spread, Storage
from lab.systems.config_parsing.unwrapping import Form


def to_separate(nodes: NodeSet, form: Form | None, domain: str) -> str:
    """Return the fix for nodes that are known to share a host or a zone."""
    if nodes.is_pod:
        return f"let the pods' selector or affinity allow three {domain}s, and require a podAntiAffinity between them"
    if nodes.pinned_to:
        return "give each service another node.hostname in its placement constraints"
    if form is Form.COMPOSE:
        return "Compose runs all services on one machine, so give each node a machine and a compose file of its own"
    return f"put each on its own {domain}"


def to_spread(nodes: NodeSet, spread: Fact[Spread], domain: str) -> str:
    """Return the fix for pods that the scheduler may put into one host or zone."""
    is_preferred = spread.value is Spread.PREFERRED and not spread.default_of
    verb = "use" if is_preferred else "add"
    member = f" in {nodes.operator_terms.pod}" if nodes.operator_terms and not is_preferred else ""
    if domain == HOST:
        rule = "podAntiAffinity with requiredDuringSchedulingIgnoredDuringExecution"
        return f"{verb} a {rule} and the topologyKey kubernetes.io/hostname{member and f'{member}.affinity'}"
    rule = "spread constraint with whenUnsatisfiable: DoNotSchedule and minDomains: 3"
    return f"if you have three zones, {verb} a {rule}{member}"


def to_persist(nodes: NodeSet, storage: Storage) -> str:
    """Return the fix for a store that goes with its pod or container."""
    if nodes.operator_terms and storage is not Storage.CONTAINER:
        return f"set {nodes.operator_terms.volume}"
    volumes = nodes.missed_volumes if storage is Storage.CONTAINER else None
    if volumes is not None and volumes.mounts:
        is_above = any(volumes.store.startswith(f"{mount.value.rstrip('/')}/") for mount in volumes.mounts)
        return f"mount the volume at {volumes.store}" + ("; the image's own VOLUME hides one above it" * is_above)
    kind = "a claim of volumeClaimTemplates" if nodes.is_pod else "a named volume"
    return f"mount {kind} at {volumes.store if volumes else 'the store'}"


def to_keep_host_name(nodes: NodeSet) -> str:
    """Return the fix for a node whose host name changes with its pod or container."""
    if nodes.is_pod:
        return "run the pods as a StatefulSet"
    return f"give the container a fixed name for its host, such as hostname: {nodes.name}"
