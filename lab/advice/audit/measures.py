"""Turns a topic's guarantees, such as its number of replicas, into values by which two configurations can be compared.

`lab audit --baseline` uses them. Pure.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from checkers.declarations.loss_bounds import DeadLetters, HazardKind, Purpose
from lab.advice.audit.rules.service import QUORUM_RULES
from lab.advice.events.placement import known_zones, replica_zones
from lab.advice.events.user_topic import Subject
from lab.advice.findings.forecast import Forecast, Loss, duration_text
from lab.advice.findings.hazards import amount_text
from lab.plan.settings.deployment import Spread


class Measure(NamedTuple):
    """One guarantee of a topic, such as its number of replicas. A greater `value` promises more."""

    kind: str  # the name of an event or the id of a rule
    value: tuple[float, ...]
    text: str


Measures = Mapping[str, Measure]
"""By a title such as "replicas". Two clusters are compared in the titles that both have."""

SENDS_SURVIVE: Final = f"{Purpose.SENDS} after one failure"


def compute_measures(subject: Subject, forecasts: Sequence[Forecast]) -> Measures:
    """Return a topic's guarantees by title, as values that can be compared with those of another version: the possible
    loss in each failure event, and safety margins such as the number of replicas.

    An event with `gates_only_loss` gets no entry, since the margins cover it.
    """
    measures = {
        forecast.event: Measure(forecast.event, _safety_score(forecast), forecast.loss_text)
        for forecast in forecasts
        if not forecast.gates_only_loss
    }
    for margins in (_replication_measures, _quorum_measures, _hazard_measures, _placement_measures):
        measures.update(margins(subject))
    return measures


def _safety_score(forecast: Forecast) -> tuple[float, ...]:
    """Return a sort key that is greater the fewer messages a failure can lose. A loss that only the replication lag
    bounds counts as smaller than any loss that a timer bounds."""
    return (-forecast.loss, -(forecast.bound_s or 0) if forecast.loss is Loss.BOUNDED else 0)


def _replication_measures(subject: Subject) -> Iterator[tuple[str, Measure]]:
    """Yield the title and the comparable value of each guarantee about copies, failover, duplicates and the fsync, such
    as "replicas" and 3."""
    claims = subject.claims
    needed = claims.needed_replicas
    groups = claims.outlook.independent_groups
    yield "replicas", Measure("single-copy", (claims.replicas,), str(claims.replicas))
    yield "copies at the acknowledgement", Measure("lone-leader", (needed,), str(needed))
    yield "groups that take sends", Measure("manual-failover", (min(groups, 2),), str(groups))
    yield "automatic failover", Measure("manual-failover", (claims.fails_over,), "yes" if claims.fails_over else "no")
    yield "duplicates by retries", Measure("duplicates", (not claims.resends,), "yes" if claims.resends else "no")
    if claims.synced:
        seconds = 0.0
    else:
        seconds = claims.outlook.unsynced.seconds if claims.outlook.unsynced else math.inf
    text = "unbounded" if seconds == math.inf else duration_text(seconds)
    yield "time until the fsync", Measure("unsynced", (-seconds,), text)


def _quorum_measures(subject: Subject) -> Iterator[tuple[str, Measure]]:
    """Yield the title and the comparable value of each guarantee about quorums. For each purpose of a quorum, such as
    sends or failover, they say whether it survives one failure, and how many members it has."""
    claims = subject.claims
    for purpose, rule in QUORUM_RULES.items():
        kind = rule.id
        quorums = [quorum for quorum in claims.quorums if quorum.purpose is purpose]
        has_spare = all(quorum.spare > 0 for quorum in quorums)
        if max(subject.shape.cluster.nodes) > 1:
            yield (
                f"{purpose} after one failure",
                Measure(kind, (has_spare,), "available" if has_spare else "unavailable"),
            )
        if quorums and purpose is not Purpose.SENDS:
            first = quorums[0]
            yield f"{first.noun}s for {purpose}", Measure(kind, (first.members,), str(first.members))
            if purpose is Purpose.TRANSACTIONS:
                yield f"copies of {purpose} at a commit", Measure(kind, (first.needed,), str(first.needed))


def _hazard_measures(subject: Subject) -> Iterator[tuple[str, Measure]]:
    """Yield the title and the comparable value for the handling of dead letters, and for the tightest limit of each
    kind, such as retention. A limit with a dead-letter queue deletes nothing, and counts as no limit."""
    outlook = subject.claims.outlook
    if outlook.dead_letters is not None:
        safety = [*DeadLetters].index(outlook.dead_letters)
        yield "dead letters", Measure("dead-letters-dropped", (safety,), outlook.dead_letters.value)
    deleting = [hazard for hazard in outlook.hazards if not hazard.is_diverted]
    tightest = {hazard.kind: hazard for hazard in sorted(deleting, key=lambda hazard: -hazard.amount)}
    for kind in HazardKind:
        if kind is HazardKind.DUPLICATES:  # `_replication_measures` has these
            continue
        if (hazard := tightest.get(kind)) is None:
            yield kind.value, Measure(kind.value, (math.inf,), "no")
        else:
            yield kind.value, Measure(kind.value, (hazard.amount,), amount_text(hazard) if hazard.amount else "yes")


def _placement_measures(subject: Subject) -> Iterator[tuple[str, Measure]]:
    """Yield the title and the comparable value of each guarantee about where brokers run: the number of zones (more
    than three are no better), disruption budgets, and how strictly hosts and zones are kept apart."""
    zones = len({zone.value for zone in known_zones(subject) or subject.configuration.inventory.zones[:1]})
    yield "named zones", Measure("shared-zone", (min(zones, 3),), str(zones))
    if dumped := replica_zones(subject):
        zones = len(dumped.shares)
        yield "zones of the replicas", Measure("shared-zone", (min(zones, 3),), str(zones))
    brokers = subject.configuration.deployment.with_role()
    if pods := [nodes for nodes in brokers if nodes.is_pod]:
        has_budget = all(nodes.budget for nodes in pods)
        yield "disruption budget", Measure("disruption-budget", (has_budget,), "yes" if has_budget else "no")
    for domain in ("host", "zone"):
        facts = (nodes.hosts if domain == "host" else nodes.zones for nodes in brokers)
        if spreads := [fact.value for fact in facts if fact is not None]:
            worst = max(spreads, key=[*Spread].index)
            yield f"separate {domain}s", Measure(f"shared-{domain}", (-[*Spread].index(worst),), worst.value)
