"""What a cluster promises for one topic, as values that can be compared with those of another cluster. Pure."""

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from checkers.loss_bounds import DeadLetters, HazardKind, Purpose
from lab.audit.rules.service import QUORUM_RULES
from lab.events.placement import known_zones, replica_zones
from lab.events.user_topic import Subject
from lab.findings.forecast import Forecast, Loss, duration_text
from lab.findings.hazards import amount_text
from lab.settings.deployment import Spread


class Measure(NamedTuple):
    """One thing that is promised. A greater `value` promises more."""

    kind: str  # the name of an event or the id of a rule
    value: tuple[float, ...]
    text: str


Measures = Mapping[str, Measure]
"""By a title such as "replicas". Two clusters are compared in the titles that both have."""

SENDS_SURVIVE: Final = f"{Purpose.SENDS} after one failure"


def measures_of(subject: Subject, forecasts: Sequence[Forecast]) -> Measures:
    """Return the possible loss of each event, and the margins that no single event uses up. These also cover the
    events that `gates_only_loss`."""
    forecasts = [one for one in forecasts if not one.gates_only_loss]
    of_events = {one.event: Measure(one.event, _safety(one), one.loss_text) for one in forecasts}
    return of_events | dict([*_of_copies(subject), *_of_quorums(subject), *_of_hazards(subject), *_of_places(subject)])


def _safety(forecast: Forecast) -> tuple[float, ...]:
    """A loss that only the replication lag bounds is taken to be shorter than any timer."""
    return (-forecast.loss, -(forecast.bound_s or 0) if forecast.loss is Loss.BOUNDED else 0)


def _of_copies(subject: Subject) -> Iterator[tuple[str, Measure]]:
    claims = subject.claims
    groups, needed, bound = claims.outlook.independent_groups, claims.needed_replicas, claims.outlook.unsynced
    yield "replicas", Measure("single-copy", (claims.replicas,), str(claims.replicas))
    yield "copies at the acknowledgement", Measure("lone-leader", (needed,), str(needed))
    yield "groups that take sends", Measure("manual-failover", (min(groups, 2),), str(groups))
    yield "automatic failover", Measure("manual-failover", (claims.fails_over,), "yes" if claims.fails_over else "no")
    yield "duplicates by retries", Measure("duplicates", (not claims.resends,), "yes" if claims.resends else "no")
    seconds = 0.0 if claims.synced else bound.seconds if bound else math.inf
    text = "unbounded" if seconds == math.inf else duration_text(seconds)
    yield "time until the fsync", Measure("unsynced", (-seconds,), text)


def _of_quorums(subject: Subject) -> Iterator[tuple[str, Measure]]:
    claims = subject.claims
    for purpose, rule in QUORUM_RULES.items():
        kind = rule.id
        quorums = [quorum for quorum in claims.quorums if quorum.purpose is purpose]
        holds = all(quorum.spare > 0 for quorum in quorums)
        if max(subject.shape.cluster.nodes) > 1:
            yield f"{purpose} after one failure", Measure(kind, (holds,), "available" if holds else "unavailable")
        if quorums and purpose is not Purpose.SENDS:
            first = quorums[0]
            yield f"{first.noun}s for {purpose}", Measure(kind, (first.members,), str(first.members))
            if purpose is Purpose.TRANSACTIONS:
                yield f"copies of {purpose} at a commit", Measure(kind, (first.needed,), str(first.needed))


def _of_hazards(subject: Subject) -> Iterator[tuple[str, Measure]]:
    """A limit with a dead-letter queue deletes nothing."""
    deleting = [hazard for hazard in subject.claims.outlook.hazards if not hazard.is_diverted]
    if (dead_letters := subject.claims.outlook.dead_letters) is not None:
        yield "dead letters", Measure("dead-letters-dropped", ([*DeadLetters].index(dead_letters),), dead_letters.value)
    least = {hazard.kind: hazard for hazard in sorted(deleting, key=lambda hazard: -hazard.amount)}
    for kind in (kind for kind in HazardKind if kind is not HazardKind.DUPLICATES):  # `_of_copies` measures these
        if (hazard := least.get(kind)) is None:
            yield kind.value, Measure(kind.value, (math.inf,), "no")
        else:
            yield kind.value, Measure(kind.value, (hazard.amount,), amount_text(hazard) if hazard.amount else "yes")


def _of_places(subject: Subject) -> Iterator[tuple[str, Measure]]:
    zones = len({zone.value for zone in known_zones(subject) or subject.configuration.inventory.zones[:1]})
    yield "named zones", Measure("shared-zone", (min(zones, 3),), str(zones))
    if dumped := replica_zones(subject):
        zones = len(dumped.shares)
        yield "zones of the replicas", Measure("shared-zone", (min(zones, 3),), str(zones))
    if pods := [nodes for nodes in subject.configuration.deployment.with_role() if nodes.is_pod]:
        has_budget = all(nodes.budget for nodes in pods)
        yield "disruption budget", Measure("disruption-budget", (has_budget,), "yes" if has_budget else "no")
    for domain in ("host", "zone"):
        facts = (one.hosts if domain == "host" else one.zones for one in subject.configuration.deployment.with_role())
        if spreads := [fact.value for fact in facts if fact is not None]:
            worst = max(spreads, key=[*Spread].index)
            yield f"separate {domain}s", Measure(f"shared-{domain}", (-[*Spread].index(worst),), worst.value)
