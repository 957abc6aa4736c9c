"""Lists the known message-losing bugs of a user's broker version and topology, and whether the settings avoid them.

The failure scenarios of an assessment need not provoke them.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from checkers.declarations.remedy import Remedy
from checkers.results.figure_names import KNOWN_DEFECT, UNKNOWN
from checkers.results.summary import Cause
from lab.advice.events.added_defects import added_defects
from lab.advice.events.claimed_advice import Claiming
from lab.plan.plan import Plan
from lab.systems.interface.known_losses import KnownLoss
from lab.systems.registry import driver_named, driver_of


class Configured(Claiming, Protocol):
    """A cluster whose plan and settings are known."""

    @property
    def plan(self) -> Plan:
        """The cluster without faults."""

    def given_value(self, setting: str) -> str | None:
        """Return the value that the user's files or options give a setting."""


@dataclass(frozen=True, slots=True)
class Exposure:
    """A known loss that the version and the mode of a cluster may have."""

    loss: KnownLoss
    remedies: tuple[Remedy, ...] = ()  # those of the loss that work for a cluster of this size
    is_remedied: bool = False  # the cluster has one of them
    protective_settings: Mapping[str, str] = field(default_factory=dict)  # the part of it that the user has set
    is_remedied_by_advice: bool = False  # it has one only with the advice
    is_added_by_upgrade: bool = False  # it has none, and its present version is known to be free of the loss
    breaks_promise: bool = False  # it has none, and the settings promise to keep the messages that are lost
    added_by_sound_version: tuple[KnownLoss, ...] = ()  # the defects that the cluster would get with `sound_version`
    version: str = ""  # the cluster's

    @property
    def first_fixed(self) -> str:
        """The next release with a fix after the cluster's version; empty if none is known."""
        return self.loss.first_fixed_after(self.version)

    @property
    def is_open_defect(self) -> bool:
        """Whether the loss is not by design, and the cluster lacks a remedy."""
        return not self.loss.affects.is_by_design and not self.is_remedied

    @property
    def is_unavoidable(self) -> bool:
        """Whether nothing is known to avoid the loss in this cluster."""
        return not self.remedies and not self.loss.procedure

    @property
    def sound_version(self) -> str:
        """A version that does not have the loss; empty if none is known."""
        return _move_to_sound_version(self.remedies).version

    @property
    def drawback_of_sound_version(self) -> str:
        """A sentence about what that version does worse, apart from its known losses; it may be empty."""
        return _move_to_sound_version(self.remedies).drawback


def exposures_of(users: Configured, advice: Mapping[str, str], upgrade_to: str = "") -> tuple[Exposure, ...]:
    """Return those of `all_exposures_of` that threaten the messages of topics in use, and the lasting outages
    that the upgrade adds. Results rest on these alone."""
    return tuple(
        each
        for each in all_exposures_of(users, advice, upgrade_to)
        if each.loss.threatens_topics_in_use or (each.loss.ends_service and each.is_added_by_upgrade)
    )


def all_exposures_of(users: Configured, advice: Mapping[str, str], upgrade_to: str = "") -> tuple[Exposure, ...]:
    """Return the known losses of the mode and version of the user's cluster, and of the version after its upgrade.

    `users` must not have the settings that the lab adds for its own runs, since these protect no real cluster.
    """
    plan = users.plan
    driver = driver_of(users.plan)
    versions = [driver.version(plan), *filter(None, [upgrade_to])]
    mode = _mode_of(users)
    return tuple(
        _exposure(loss, users, advice, versions, mode)
        for loss in driver_named(driver.server_system(plan)).known_losses()
        if loss.fits_mode(mode) and any(version in loss.affects for version in versions)
        if users.claims.replicas >= loss.least_replicas and not loss.library
    )


def unavoidable_loss(
    cluster: Configured, event: str, causes: Sequence[Cause], matched: Sequence[str] = ()
) -> KnownLoss | None:
    """Return the known loss without a remedy that has caused all losses of a run of this event, if there is one.
    `matched` has the ids of those that the run's verdict names."""
    if any(cause.settings for cause in causes):
        return None
    unavoidable = [exposure.loss for exposure in exposures_of(cluster, {}) if exposure.is_unavoidable]
    named = [loss for loss in unavoidable if loss.id in matched]
    explained = {UNKNOWN, KNOWN_DEFECT, *(loss.cause for loss in named)}
    if named and len(named) == len(matched) and all(cause.name in explained for cause in causes):
        return named[0]
    names = {cause.name for cause in causes}
    return next((loss for loss in unavoidable if event in loss.events and names == {loss.cause}), None)


def defects_after_advice(before: Configured, after: Configured, upgrade_to: str = "") -> tuple[Exposure, ...]:
    """Return the defects that a cluster has only with some advice, or that break a promise which only it makes."""
    former = {each.loss.id: each for each in exposures_of(before, {}, upgrade_to) if each.is_open_defect}
    return tuple(
        each
        for each in exposures_of(after, {}, upgrade_to)
        if each.is_open_defect
        and (each.loss.id not in former or (each.breaks_promise and not former[each.loss.id].breaks_promise))
    )


def _mode_of(users: Configured) -> str:
    mode = driver_of(users.plan).mode(users.plan)
    return "" if mode is None else mode.name


def _exposure(
    loss: KnownLoss, users: Configured, advice: Mapping[str, str], versions: list[str], mode: str
) -> Exposure:
    remedies = loss.remedies if loss.remedies_replicas in (None, users.claims.replicas) else ()
    is_mode_certain = loss.mode in ("", mode)
    are_obeyed = all(loss.remedies_work_in(version) for version in versions if version in loss.affects)
    working = remedies if are_obeyed and is_mode_certain else ()
    applied = next((remedy for remedy in working if _has(users, remedy, {})), None)
    if applied is not None:
        chosen = {key: value for key, value in applied.settings.items() if users.given_value(key) is not None}
        return Exposure(loss, remedies, is_remedied=True, protective_settings=chosen)
    return Exposure(
        loss,
        remedies,
        is_remedied_by_advice=any(_has(users, remedy, advice) for remedy in working),
        is_added_by_upgrade=is_mode_certain and loss.is_added(versions[0], versions[-1]),
        breaks_promise=loss.breaks_promise_of(users.claims),
        added_by_sound_version=added_defects(users.plan, _move_to_sound_version(remedies)),
        version=versions[0],
    )


def _move_to_sound_version(remedies: Sequence[Remedy]) -> Remedy:
    return next((remedy for remedy in remedies if remedy.version), Remedy())


def _has(cluster: Configured, remedy: Remedy, changes: Mapping[str, str]) -> bool:
    """Return whether the cluster has a remedy after these changes. One that has a loss lacks the version without it."""
    has_client = remedy.client in ("", cluster.plan.load.client)
    if not has_client or remedy.version:
        return False
    return cluster.lacking(remedy.changes).items() <= (cluster.lacking(changes) if changes else {}).items()
