"""Words the audit's fixes for node placement and storage to fit the deployment, such as Kubernetes or Compose. Pure."""

from lab.advice.config_parsing.unwrapping import Form
from lab.advice.events.placement import HOST
from lab.plan.settings.deployment import Fact, NodeSet, Spread, Storage


def separation_fix(nodes: NodeSet, form: Form | None, domain: str) -> str:
    """Return the advice for nodes that are known to share a ``domain``, which is "host" or "zone"."""
    if nodes.is_pod:
        return f"let the pods' selector or affinity allow three {domain}s, and require a podAntiAffinity between them"
    if nodes.pinned_to:
        return "give each service another node.hostname in its placement constraints"
    if form is Form.COMPOSE:
        return "Compose runs all services on one machine, so give each node a machine and a compose file of its own"
    return f"put each on its own {domain}"


def spreading_fix(nodes: NodeSet, spread: Fact[Spread], domain: str) -> str:
    """Return the advice for pods that the scheduler may put into one ``domain``, which is "host" or "zone"."""
    is_preferred = spread.value is Spread.PREFERRED and not spread.default_of
    verb = "use" if is_preferred else "add"
    in_pod_template = f" in {nodes.operator_terms.pod}" if nodes.operator_terms and not is_preferred else ""
    if domain == HOST:
        rule = "podAntiAffinity with requiredDuringSchedulingIgnoredDuringExecution"
        in_affinity = f"{in_pod_template}.affinity" if in_pod_template else ""
        return f"{verb} a {rule} and the topologyKey kubernetes.io/hostname{in_affinity}"
    rule = "spread constraint with whenUnsatisfiable: DoNotSchedule and minDomains: 3"
    return f"if you have three zones, {verb} a {rule}{in_pod_template}"


def persistence_fix(nodes: NodeSet, storage: Storage) -> str:
    """Return the advice for a store that is deleted together with its pod or container: where to mount a volume."""
    if nodes.operator_terms and storage is not Storage.CONTAINER:
        return f"set {nodes.operator_terms.volume}"
    volumes = nodes.missed_volumes if storage is Storage.CONTAINER else None
    if volumes is not None and volumes.mounts:
        is_mounted_above = any(volumes.store.startswith(f"{mount.value.rstrip('/')}/") for mount in volumes.mounts)
        reason = "; the image's own VOLUME hides one above it" if is_mounted_above else ""
        return f"mount the volume at {volumes.store}{reason}"
    kind = "a claim of volumeClaimTemplates" if nodes.is_pod else "a named volume"
    return f"mount {kind} at {volumes.store if volumes else 'the store'}"


def host_name_fix(nodes: NodeSet) -> str:
    """Return the advice for a node whose host name changes when its pod or container is replaced."""
    if nodes.is_pod:
        return "run the pods as a StatefulSet"
    return f"give the container a fixed name for its host, such as hostname: {nodes.name}"
