"""Reads from a Kubernetes pod specification its placement rules, its shutdown and its readiness probe, for the audit.

The resources of operators use the same keys.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from lab.plan.settings.deployment import Fact, NodeSet, Spread, Storage
from lab.plan.settings.formats.yaml_tables import Table, Text

KUBERNETES: Final = "Kubernetes"
GRACE_S: Final = 30.0
HOST: Final = "hostname"
ZONE: Final = "zone"
"""The ends of the labels that name a node's host and its zone."""
REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"
SELECTING: Final = ("In", "Exists")
PROBES: Final = {"tcpSocket": "a port opens", "httpGet": "an HTTP request succeeds", "exec": "a command succeeds"}
ENOUGH_ZONES: Final = 3
OF_MANY_HOSTS: Final = re.compile(r"(.*\.)?(kubernetes|k8s)\.io/(?!hostname$).*")
"""The labels that Kubernetes itself gives to whole groups of hosts, such as kubernetes.io/os."""

Labels = Mapping[str, object]


def with_pod_facts(nodes: NodeSet, pod: Table, labels: Sequence[Labels], replicas: str = "") -> NodeSet:
    """Return the nodes with what a pod says. The facts that they have already are an operator's defaults.

    The ``labels`` are those of the pods to keep apart. A rule that selects none of them does not count. The
    ``replicas`` of a workload stand in for a count that the nodes do not have yet.
    """
    count = nodes.count.value if nodes.count else int(_number(replicas))
    pods = count if count > 1 else ENOUGH_ZONES  # a single pod is kept apart from those of other workloads
    anywhere = Fact(Spread.NONE, pod.place, KUBERNETES)
    hosts = _spread(pod, HOST, labels, pods)
    zones = _spread(pod, ZONE, labels)
    if hosts and hosts.value is Spread.TOGETHER:
        zones = hosts
    elif zones and zones.value is not Spread.TOGETHER and not (hosts and hosts.value is Spread.REQUIRED):
        # Pods that share a zone may share a host. Brokers with racks keep no two replicas in one zone.
        implied = (zones if nodes.names_racks else _spread(pod, ZONE, labels, pods)) or zones
        hosts = implied if implied.value is Spread.REQUIRED else hosts or implied
    grace = pod.text("terminationGracePeriodSeconds")
    usual_grace = nodes.grace_s or Fact(GRACE_S, pod.place, KUBERNETES)
    return replace(
        nodes,
        is_pod=True,
        pinned_to=str(_pinned(pod, ZONE) or _pinned(pod, HOST) or "") or None,
        allowed_hosts=_allowed(pod, HOST),
        allowed_zones=_allowed(pod, ZONE),
        keeps_host=nodes.keeps_host or _pinned(pod, HOST) is not None,
        idle_selectors=tuple(_idle_selectors(pod, labels)) or None,
        hosts=hosts or nodes.hosts or anywhere,
        zones=zones or nodes.zones or anywhere,
        grace_s=Fact(float(grace), grace.placed.place) if grace.isdecimal() else usual_grace,
    )


def host_storage(pod: Table) -> Storage:
    """Return what a folder of the host is to a pod. A label of the user's own may select a single host."""
    terms = pod.tables("affinity", "nodeAffinity", REQUIRED, "nodeSelectorTerms")
    rules = (rule for term in terms for key in ("matchExpressions", "matchFields") for rule in term.tables(key))
    keys = [*pod.table("nodeSelector"), *(rule.text("key") for rule in rules if rule.text("operator") in SELECTING)]
    is_tied = pod.text("nodeName") or not all(map(OF_MANY_HOSTS.fullmatch, keys))
    return Storage.HOST if is_tied else Storage.ANY_HOST


def with_pins_compared(sets: Sequence[NodeSet]) -> list[NodeSet]:
    """Return the sets of one cluster. One that is tied to a host or a zone no longer counts as having all nodes there
    if another with its role is not tied to the same."""
    compared = []
    for nodes in sets:
        peers = [other for other in sets if nodes.roles[0] in other.roles]
        hosts = {other.allowed_hosts and other.allowed_hosts.value for other in peers}
        zones = {other.allowed_zones and other.allowed_zones.value for other in peers}
        is_host_apart = len(hosts) > 1 and _is_together(nodes.hosts)
        is_zone_apart = is_host_apart or (len(zones) > 1 and _is_together(nodes.zones))
        compared.append(
            replace(
                nodes,
                hosts=None if is_host_apart else nodes.hosts,
                zones=None if is_zone_apart else nodes.zones,
                pinned_host=nodes.allowed_hosts.value[0] if is_host_apart and nodes.allowed_hosts else None,
            )
        )
    return compared


def _is_together(spread: Fact[Spread] | None) -> bool:
    return spread is not None and spread.value is Spread.TOGETHER


def pins_of(pod: Table) -> dict[str, str]:
    """Return the `Workload.pins` of a pod."""
    return {name: str(pin) for name, domain in (("hosts", HOST), ("zones", ZONE)) if (pin := _pinned(pod, domain))}


def readiness_of(container: Table) -> Fact[str]:
    """Return when a container counts as ready."""
    probe = container.table("readinessProbe")
    return Fact(next((phrase for key, phrase in PROBES.items() if key in probe), ""), probe.place)


def probe_of(container: Table) -> str:
    """Return the `Container.probe`, with the number of a named port."""
    probe = container.table("readinessProbe")
    if port := probe.text("tcpSocket", "port"):
        numbers = (one.text("containerPort") for one in container.tables("ports") if one.text("name") == port)
        return f"tcp {next(numbers, port)}"
    if "httpGet" in probe:
        return f"http {probe.text('httpGet', 'path')}"
    return " ".join(["exec", *probe.texts("exec", "command")]) if probe else ""


def with_rollout(nodes: NodeSet, kind: str, spec: Table, pod: Table) -> NodeSet:
    """Return the nodes with how a workload of this kind replaces and starts its pods."""
    containers = pod.tables("containers")
    policy = spec.text("podManagementPolicy")
    probes = (one.table(key) for one in containers for key in ("readinessProbe", "startupProbe"))
    delay_s = max((_number(probe.text("initialDelaySeconds")) for probe in probes), default=0.0)
    hooks = [hook for one in containers if (hook := one.table("lifecycle", "preStop"))]
    own = next((Fact("your preStop hook", hook.place) for hook in hooks), None)
    if (strategy := spec.text("updateStrategy", "type")) == "OnDelete":
        own = Fact("a rollout by OnDelete", strategy.placed.place)
    is_ordered = kind == "StatefulSet" and policy != "Parallel"
    order = Fact(is_ordered, policy.placed.place) if policy else Fact(is_ordered, spec.place, KUBERNETES)
    delay_s += _number(spec.text("minReadySeconds"))
    prepares_stop = not all(map(_only_sleeps, hooks))
    return replace(nodes, ready_delay_s=delay_s, own_rollout=own, prepares_stop=prepares_stop, starts_in_order=order)


def _only_sleeps(hook: Table) -> bool:
    """Return whether a lifecycle hook does nothing but wait, as many do until a Service has dropped the pod."""
    command = " ".join(hook.texts("exec", "command")).strip()
    return "sleep" in hook or re.fullmatch(r"(\S*sh -\w+ )?(\S*/)?sleep [\w.]+;?", command) is not None


def _number(text: str) -> float:
    return float(text) if text.isdecimal() and len(text) < 10 else 0.0


def _spread(pod: Table, domain: str, labels: Sequence[Labels], pods: int = 0) -> Fact[Spread] | None:
    """Return how the rules keep pods apart. With a number of ``pods``, each needs a host or a zone of its own."""
    if pin := _pinned(pod, domain):
        return Fact(Spread.TOGETHER, pin.placed.place)
    apart = pod.table("affinity", "podAntiAffinity")
    constraints = pod.tables("topologySpreadConstraints")
    strict = [constraint for constraint in constraints if _is_strict(constraint, pod, domain, pods)]
    rules = {
        Spread.REQUIRED: [*apart.tables(REQUIRED), *strict],
        Spread.PREFERRED: [*(one.table("podAffinityTerm") for one in apart.tables(PREFERRED)), *constraints],
    }
    for spread, terms in rules.items():
        for term in terms:
            key = term.text("topologyKey")
            if key.endswith(domain) and any(selects(term.at("labelSelector"), of_pod) for of_pod in labels):
                return Fact(spread, key.placed.place)
    return None


def _idle_selectors(pod: Table, labels: Sequence[Labels]) -> Iterator[Fact[str]]:
    """Yield the labels in spread constraints for which all of the pods have another value, each with one of those."""
    for constraint in pod.tables("topologySpreadConstraints") if labels else ():
        wanted = constraint.table("labelSelector", "matchLabels")
        for key in wanted:
            if all(key in of_pod and of_pod[key] != wanted.text(key) for of_pod in labels):
                yield Fact(f"{key}: {labels[0][key]}", wanted.text(key).placed.place)


def _is_strict(constraint: Table, pod: Table, domain: str, pods: int) -> bool:
    """Return whether a spread constraint keeps pods apart. The scheduler counts only the hosts and zones that exist, so
    a single one satisfies it, unless minDomains or a list says that there are more."""
    if constraint.text("whenUnsatisfiable") == "ScheduleAnyway" or constraint.text("maxSkew") != "1":
        return False
    least = _number(constraint.text("minDomains"))
    listed = len(_listed(pod, domain))
    return max(least, listed) >= pods if pods else least >= ENOUGH_ZONES or listed > 0


def selects(selector: object, labels: Labels) -> bool:
    """Return whether a label selector matches a pod. One that is missing matches none."""
    return (
        isinstance(selector, Table)
        and all(labels.get(key) == value for key, value in selector.table("matchLabels").items())
        and all(_holds(expression, labels) for expression in selector.tables("matchExpressions"))
    )


def _holds(expression: Table, labels: Labels) -> bool:
    key = expression.text("key")
    is_listed = key in labels and labels[key] in expression.texts("values")
    results = {"In": is_listed, "NotIn": not is_listed, "Exists": key in labels, "DoesNotExist": key not in labels}
    return results.get(expression.text("operator"), True)


def _pinned(pod: Table, domain: str) -> Text | None:
    """Return the only host, or the only zone, that the pods may have."""
    names = _listed(pod, domain)
    return names[0] if len(names) == 1 else None


def _allowed(pod: Table, domain: str) -> Fact[tuple[str, ...]] | None:
    names = _listed(pod, domain)
    return Fact(tuple(map(str, names)), names[0].placed.place) if names else None


def _listed(pod: Table, domain: str) -> list[Text]:
    """Return the hosts or zones that the pods may have; nothing if any will do. Each term of an affinity adds some."""
    if domain == HOST and pod.text("nodeName"):
        return [pod.text("nodeName")]
    for key in pod.table("nodeSelector"):
        if key.endswith(domain):
            return [pod.text("nodeSelector", key)]
    terms = pod.tables("affinity", "nodeAffinity", REQUIRED, "nodeSelectorTerms")
    of_terms = [_listed_by_term(term, domain) for term in terms]
    return [*dict.fromkeys(name for names in of_terms for name in names)] if all(of_terms) else []


def _listed_by_term(term: Table, domain: str) -> list[Text]:
    """Return the names that all rules of a term allow."""
    rules = [rule for rule in term.tables("matchExpressions") if rule.text("key").endswith(domain)]
    rules += term.tables("matchFields") if domain == HOST else []  # the only field is the name of the host
    lists = [rule.texts("values") for rule in rules if rule.text("operator") == "In"]
    excluded = {name for rule in rules if rule.text("operator") == "NotIn" for name in rule.texts("values")}
    common = set.intersection(*map(set, lists)) - excluded if lists else set()
    return [name for names in lists[:1] for name in names if name in common]
