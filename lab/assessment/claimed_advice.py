"""The advice that follows from the claims alone. Nothing runs here, and no server is needed."""

from collections.abc import Iterable, Mapping
from typing import Final, Protocol

from checkers.claims import Claims
from checkers.remedy import Remedy, combined
from lab.assessment.events import Event, Victim
from lab.errors import PlanError

REMEDY_ROUNDS: Final = 3
"""A remedy may show only once another is applied."""


class Claiming(Protocol):
    """A cluster whose claims are known, also with other settings."""

    @property
    def claims(self) -> Claims:
        """What it promises."""

    def lacking(self, settings: Mapping[str, str]) -> dict[str, str]:
        """Return those of these settings that it does not have yet."""

    def changed(self, changes: Mapping[str, str]) -> "Claiming":
        """Return the user's cluster with just these changes. Raises PlanError if the system refuses them."""


def claimed_advice(users: Claiming, events: Iterable[Event]) -> dict[str, str]:
    """Return the settings for all these events together, without those that the system refuses beside earlier ones."""
    advice: dict[str, str] = {}
    for event in events:
        more = advice | advice_for(users, event)
        if more != advice and _changed(users, more) is not None:
            advice = more
    return advice


def advice_for(users: Claiming, event: Event) -> dict[str, str]:
    """Return the fewest settings with which the claims promise an event; if there are none, those that make its loss
    rarer. Empty if it is promised already."""
    if event.is_promised(users.claims):
        return {}
    remedies = all_remedies(users, event)
    is_helped_by_copies = event.victim is Victim.PART_OF_CLUSTER
    helping = users.lacking((users.claims.to_copy or Remedy()).settings) if is_helped_by_copies else remedies
    return fewest_promising(users, event, remedies) or helping


def all_remedies(users: Claiming, event: Event) -> dict[str, str]:
    """Return every setting that the claims name against a loss, and that the cluster lacks."""
    remedies: dict[str, str] = {}
    cluster: Claiming | None = users
    for _ in range(REMEDY_ROUNDS):
        if cluster is None or not (further := cluster.lacking(_remedy_of(cluster.claims).settings)):
            break
        remedies |= further
        cluster = _changed(users, remedies)
    if cluster is not None and not event.is_promised(cluster.claims):
        despite_lag = remedies | cluster.claims.to_copy_despite_lag.settings
        if _promises(users, event, despite_lag):  # it stops sends while a replica is down, so it is the last resort
            return despite_lag
    return remedies


def fewest_promising(users: Claiming, event: Event, remedies: Mapping[str, str]) -> dict[str, str]:
    """Return remedies with which the claims promise the event, and without any one of which they do not. Earlier ones
    are kept rather than later ones. Empty if the promise holds already, or with no remedy."""
    kept = dict(remedies)
    if event.is_promised(users.claims) or not _promises(users, event, kept):
        return {}
    for key in reversed(list(remedies)):
        fewer = {other: value for other, value in kept.items() if other != key}
        kept = fewer if _promises(users, event, fewer) else kept
    return kept


def _remedy_of(claims: Claims) -> Remedy:
    return combined(filter(None, (claims.to_copy, claims.to_write, claims.to_sync, claims.to_acknowledge_late)))


def _promises(users: Claiming, event: Event, changes: Mapping[str, str]) -> bool:
    cluster = _changed(users, changes)
    return cluster is not None and event.is_promised(cluster.claims)


def _changed(users: Claiming, changes: Mapping[str, str]) -> Claiming | None:
    try:
        return users.changed(changes)
    except PlanError:
        return None
