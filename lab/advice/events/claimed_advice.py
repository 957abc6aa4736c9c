"""Finds the fewest changes of settings with which a broker guarantees to survive given failure scenarios.

The advice has two steps: surviving one failed node or zone, and then a power cut of all nodes. It follows from the
broker's stated guarantees alone. Nothing runs here, and no server is needed.

All changes are in the flat form of a `Remedy`, so they may have a topology beside their settings.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum, auto
from typing import Final, Protocol

from checkers.declarations.claims import Claims
from checkers.declarations.loss_bounds import Purpose, Quorum
from checkers.declarations.remedy import MODE, REPLICAS, ROLE, SPREAD, Remedy, combined, is_of_topology
from lab.advice.events.event import Event
from lab.advice.events.forecasts import forecast_of
from lab.advice.findings.forecast import Failure, Service
from lab.errors import PlanError
from lab.plan.settings.declared import Declarations
from lab.systems.interface.modes import Mode

REMEDY_ROUNDS: Final = 3
"""A remedy may show only once another is applied."""


class Goal(StrEnum):
    """What a step of the advice is for."""

    ONE_NODE = auto()  # the first step: no loss and no lasting downtime when one node or zone fails
    POWER_CUT = auto()  # the second step, on top of the first: no loss when all nodes lose power
    SERVERS_ALONE = auto()  # in place of the first step, if that changes the application


class Claiming(Protocol):
    """A cluster whose claims are known, also after changes."""

    @property
    def claims(self) -> Claims:
        """What it promises."""

    def lacking(self, settings: Mapping[str, str]) -> dict[str, str]:
        """Return those of these changes that it does not have yet."""

    def changed(self, changes: Mapping[str, str]) -> Claiming:
        """Return the user's cluster with just these changes. Raises PlanError if the system refuses them."""


@dataclass(frozen=True, slots=True)
class _After:
    """The user's cluster after earlier advice, to which further changes are added."""

    users: Claiming
    earlier: Mapping[str, str]

    @property
    def claims(self) -> Claims:
        return self.changed({}).claims

    def lacking(self, settings: Mapping[str, str]) -> dict[str, str]:
        return self.changed({}).lacking(settings)

    def changed(self, changes: Mapping[str, str]) -> Claiming:
        return self.users.changed({**self.earlier, **changes}) if self.earlier or changes else self.users


def goal_of(event: Event) -> Goal:
    """Return the step of the advice that is meant for an event."""
    failures = {*(event.spread or event).failures}
    return Goal.POWER_CUT if {Failure.ALL_DOWN, Failure.REBOOT} <= failures else Goal.ONE_NODE


def claimed_steps(users: Claiming, events: Sequence[Event]) -> dict[Goal, dict[str, str]]:
    """Return the changes of both steps for these events. Those of the second include the first."""
    of_first = [event.spread or event for event in events if goal_of(event) is Goal.ONE_NODE]
    first = claimed_advice(users, of_first)
    if any(Failure.BROKER_DOWN in event.failures for event in of_first):
        first = with_service(users, first)
    if any(event.spread for event in events) and _After(users, first).claims.replicas > 1:
        first |= SPREAD
    for event in events:
        first = _with_serving_group(users, event.after(first), first)
    second = claimed_advice(_After(users, first), (event for event in events if goal_of(event) is Goal.POWER_CUT))
    return {Goal.ONE_NODE: first, Goal.POWER_CUT: first | second}


def claimed_advice(users: Claiming, events: Iterable[Event]) -> dict[str, str]:
    """Return the changes for all these events together, without those that the system refuses beside earlier ones."""
    advice: dict[str, str] = {}
    for event in events:
        if _promises(users, event, advice):
            continue
        further = advice_for(_After(users, advice), event)
        more = advice | further if further else advice_for(users, event) | advice  # part of a remedy may hide its rest
        if more != advice and _changed(users, more) is not None:
            advice = more
    return advice


def advice_for(users: Claiming, event: Event) -> dict[str, str]:
    """Return the fewest changes of an event's step with which the claims promise it; if there are none, those that make
    its loss rarer. Empty if it is promised already."""
    if event.is_promised(users.claims):
        return {}
    return promising_advice(users, event) or _gathered(users, lambda claims: _reducing_risk(claims, event))


def promising_advice(users: Claiming, event: Event) -> dict[str, str]:
    """Return `advice_for` if the claims promise the event with it, and else nothing."""
    if goal_of(event) is Goal.POWER_CUT:
        of_disk = _gathered(users, lambda claims: (claims.to_write, claims.to_sync))
        return fewest_promising(users, event, of_disk) or fewest_promising(users, event, all_remedies(users, event))
    remedies = _gathered(users, lambda claims: (claims.to_copy, _to_write(claims), claims.to_acknowledge_late))
    if (despite_lag := _despite_lag(users, event, remedies)) and _serves(users, with_service(users, despite_lag)):
        remedies = with_service(users, despite_lag)
    fewest = fewest_promising(users, event, remedies)
    if fewest and Failure.BROKER_DOWN in event.failures and not _serves(users, fewest):
        fewest = with_service(users, fewest)
    if any(map(is_of_topology, fewest)):  # the new cluster can have failures that the user's has no events for
        return _gathered(users, lambda claims: (claims.to_copy,)) | fewest
    return fewest


def all_remedies(users: Claiming, event: Event) -> dict[str, str]:
    """Return every change that the claims name against a loss, and that the cluster lacks."""
    remedies = _gathered(users, lambda one: (one.to_copy, one.to_write, one.to_sync, one.to_acknowledge_late))
    return _despite_lag(users, event, remedies) or remedies


def fewest_promising(users: Claiming, event: Event, remedies: Mapping[str, str]) -> dict[str, str]:
    """Return remedies with which the claims promise the event, and without any one of which they do not, or sends stop
    in it. Earlier ones are kept rather than later ones. Empty if the promise holds already, or with no remedy."""
    kept = dict(remedies)
    if event.is_promised(users.claims) or not _promises(users, event, kept):
        return {}
    must_serve = Failure.BROKER_DOWN in event.failures and _serves(users, kept)
    for key in reversed(list(remedies)):
        fewer = {other: value for other, value in kept.items() if other != key}
        if _promises(users, event, fewer) and (not must_serve or _serves(users, fewer)):
            kept = fewer
    return kept


def stops_sends(claims: Claims) -> bool:
    """Return whether no send is acknowledged while one of the replicas is down."""
    return any(quorum.purpose is Purpose.SENDS for quorum in _fragile_quorums(claims))


def with_service(users: Claiming, changes: Mapping[str, str]) -> dict[str, str]:
    """Return these changes and those with which clients are served while one node is down, as far as any are known."""
    if _changed(users, changes) is None:
        return dict(changes)
    served = {**changes, **_gathered(_After(users, changes), _keeping_service)}
    if (cluster := _changed(users, served)) is None:
        return dict(changes)
    if stops_sends(cluster.claims) and cluster.claims.fails_over:
        larger = served | _one_more_replica(cluster.claims)
        if _serves(users, larger) and users.changed(larger).claims.successor_has_all:
            return larger
    return served


def without_mode_for_other_clients(
    changes: Mapping[str, str], modes: Sequence[Mode], declared: Declarations
) -> dict[str, str]:
    """Return the changes without a move to a mode that needs other clients, and without its roles and settings."""
    of_mode: set[str] = set()
    for mode in modes:
        if mode.needs_of_clients and mode.name == changes.get(f"--{MODE}"):
            of_mode = {f"--{MODE}", *(f"--{ROLE}{role}" for role in mode.roles)}
            of_mode.update(key for key in changes if mode.name in declared[key].modes)
    return {key: value for key, value in changes.items() if key not in of_mode}


def stops_all_groups(event: Event, claims: Claims) -> bool:
    """Return whether there are several groups, and the loss of some brokers leaves none that takes sends."""
    has_groups = claims.outlook.independent_groups > 1 and Failure.BROKER_DOWN in event.failures
    return has_groups and forecast_of(event, claims).service > Service.DEGRADED


def _with_serving_group(users: Claiming, event: Event, changes: dict[str, str]) -> dict[str, str]:
    """Add a replica if a group then goes on. Two synchronous pairs both stop with a zone that has a broker of each."""
    if (cluster := _changed(users, changes)) is None or not stops_all_groups(event, cluster.claims):
        return changes
    larger = changes | _one_more_replica(cluster.claims)
    is_enough = _promises(users, event, larger) and not stops_all_groups(event, users.changed(larger).claims)
    return larger if is_enough else changes


def _one_more_replica(claims: Claims) -> dict[str, str]:
    return Remedy(topology={REPLICAS: str(claims.replicas + 1)}).changes


def _fragile_quorums(claims: Claims) -> list[Quorum]:
    has_other_groups = claims.outlook.independent_groups > 1
    return [one for one in claims.quorums if one.spare <= 0 and not (one.purpose is Purpose.SENDS and has_other_groups)]


def _keeping_service(claims: Claims) -> Iterable[Remedy]:
    return (*(quorum.remedy for quorum in _fragile_quorums(claims)), claims.outlook.to_keep_serving)


def _reducing_risk(claims: Claims, event: Event) -> Iterable[Remedy | None]:
    if goal_of(event) is Goal.POWER_CUT:
        return claims.to_write, claims.to_sync
    if Failure.CONSUMER_DOWN in event.failures:
        return (claims.to_acknowledge_late,)
    if Failure.QUICK_RESTART in event.failures or Failure.ALL_DOWN in event.failures:
        return (_to_write(claims),)
    return (claims.to_copy,) if Failure.BROKER_DOWN in event.failures else ()


def _to_write(claims: Claims) -> Remedy | None:
    """Return the remedy that gets messages out of memory; None if that takes an fsync.

    An fsync for each message belongs to the second step, unless a run shows that the first one needs it.
    """
    return None if claims.to_write == claims.to_sync else claims.to_write


def _gathered(users: Claiming, remedies_of: Callable[[Claims], Iterable[Remedy | None]]) -> dict[str, str]:
    """Return the changes of some remedies that the cluster lacks, and those that it then still lacks."""
    changes: dict[str, str] = {}
    cluster: Claiming | None = users
    for _ in range(REMEDY_ROUNDS):
        if cluster is None:
            break
        if not (further := cluster.lacking(combined(filter(None, remedies_of(cluster.claims))).changes)):
            break
        changes |= further
        cluster = _changed(users, changes)
    return changes


def _despite_lag(users: Claiming, event: Event, remedies: Mapping[str, str]) -> dict[str, str]:
    """Return the remedies with those that wait for followers that have dropped out, if just that gives the promise."""
    if (cluster := _changed(users, remedies)) is None or event.is_promised(cluster.claims):
        return {}
    despite_lag = {**remedies, **cluster.claims.to_copy_despite_lag.changes}
    return despite_lag if _promises(users, event, despite_lag) else {}


def _promises(users: Claiming, event: Event, changes: Mapping[str, str]) -> bool:
    cluster = _changed(users, changes)
    return cluster is not None and event.after(changes).is_promised(cluster.claims)


def _serves(users: Claiming, changes: Mapping[str, str]) -> bool:
    cluster = _changed(users, changes)
    return cluster is not None and not stops_sends(cluster.claims)


def _changed(users: Claiming, changes: Mapping[str, str]) -> Claiming | None:
    try:
        return users.changed(changes) if changes else users
    except PlanError:
        return None
