"""What the specification of a pod says about its place, its end and its probe. Operators use the same keys."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from lab.settings.deployment import Fact, NodeSet, Spread
from lab.settings.formats.yaml_tables import Table, Text

KUBERNETES: Final = "Kubernetes"
GRACE_S: Final = 30.0
HOST: Final = "hostname"
ZONE: Final = "zone"
"""The ends of the labels that name a node's host and its zone."""
REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"
PROBES: Final = {"tcpSocket": "a port opens", "httpGet": "an HTTP request succeeds", "exec": "a command succeeds"}


def with_pod_facts(nodes: NodeSet, pod: Table, labels: Sequence[Table] | None = None) -> NodeSet:
    """Return the nodes with what a pod says. The facts that they have already are an operator's defaults.

    If the ``labels`` of the pods to keep apart are known, a rule that selects none of them does not count.
    """
    anywhere = Fact(Spread.NONE, pod.place, KUBERNETES)
    hosts, zones = _spread(pod, HOST, labels), _spread(pod, ZONE, labels)
    if hosts and hosts.value is Spread.TOGETHER:
        zones = hosts
    elif zones and (zones.value is Spread.REQUIRED or (zones.value is Spread.PREFERRED and not hosts)):
        hosts = zones
    grace = pod.text("terminationGracePeriodSeconds")
    usual_grace = nodes.grace_s or Fact(GRACE_S, pod.place, KUBERNETES)
    return replace(
        nodes,
        is_pod=True,
        pinned_to=str(_pinned(pod, ZONE) or _pinned(pod, HOST) or "") or None,
        hosts=hosts or nodes.hosts or anywhere,
        zones=zones or nodes.zones or anywhere,
        grace_s=Fact(float(grace), grace.placed.place) if grace.isdecimal() else usual_grace,
    )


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
    containers, policy = pod.tables("containers"), spec.text("podManagementPolicy")
    probes = (one.table(key) for one in containers for key in ("readinessProbe", "startupProbe"))
    delay_s = max((_seconds(probe.text("initialDelaySeconds")) for probe in probes), default=0.0)
    hooks = filter(None, (one.table("lifecycle", "preStop") for one in containers))
    own = next((Fact("your preStop hook", hook.place) for hook in hooks), None)
    if (strategy := spec.text("updateStrategy", "type")) == "OnDelete":
        own = Fact("a rollout by OnDelete", strategy.placed.place)
    is_ordered = kind == "StatefulSet" and policy != "Parallel"
    order = Fact(is_ordered, policy.placed.place) if policy else Fact(is_ordered, spec.place, KUBERNETES)
    delay_s += _seconds(spec.text("minReadySeconds"))
    return replace(nodes, ready_delay_s=delay_s, own_rollout=own, starts_in_order=order)


def _seconds(text: str) -> float:
    return float(text) if text.isdecimal() and len(text) < 10 else 0.0


def _spread(pod: Table, domain: str, labels: Sequence[Table] | None) -> Fact[Spread] | None:
    if pin := _pinned(pod, domain):
        return Fact(Spread.TOGETHER, pin.placed.place)
    apart, constraints = pod.table("affinity", "podAntiAffinity"), pod.tables("topologySpreadConstraints")
    strict = [one for one in constraints if one.text("whenUnsatisfiable") != "ScheduleAnyway"]
    rules = {
        Spread.REQUIRED: [*apart.tables(REQUIRED), *(one for one in strict if one.text("maxSkew") == "1")],
        Spread.PREFERRED: [*(one.table("podAffinityTerm") for one in apart.tables(PREFERRED)), *constraints],
    }
    for spread, terms in rules.items():
        for term in terms:
            key = term.text("topologyKey")
            if key.endswith(domain) and (labels is None or any(_selects(term, of_pod) for of_pod in labels)):
                return Fact(spread, key.placed.place)
    return None


def _selects(term: Table, labels: Table) -> bool:
    selector = term.table("labelSelector")
    return (
        "labelSelector" in term
        and all(labels.get(key) == value for key, value in selector.table("matchLabels").items())
        and all(_holds(expression, labels) for expression in selector.tables("matchExpressions"))
    )


def _holds(expression: Table, labels: Table) -> bool:
    key = expression.text("key")
    is_listed = key in labels and labels.text(key) in expression.texts("values")
    results = {"In": is_listed, "NotIn": not is_listed, "Exists": key in labels, "DoesNotExist": key not in labels}
    return results.get(expression.text("operator"), True)


def _pinned(pod: Table, domain: str) -> Text | None:
    """Return the only host, or the only zone, that the pods may have."""
    if domain == HOST and pod.text("nodeName"):
        return pod.text("nodeName")
    for key in pod.table("nodeSelector"):
        if key.endswith(domain):
            return pod.text("nodeSelector", key)
    terms = pod.tables("affinity", "nodeAffinity", REQUIRED, "nodeSelectorTerms")
    for rule in terms[0].tables("matchExpressions") if len(terms) == 1 else ():
        if rule.text("key").endswith(domain) and rule.text("operator") == "In" and len(rule.texts("values")) == 1:
            return rule.texts("values")[0]
    return None
