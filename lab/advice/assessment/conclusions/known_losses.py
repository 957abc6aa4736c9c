"""For `lab assess`: selects and groups the known ways to lose messages that may affect the tested clusters."""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.advice.assessment.result import Candidate, Exposure
from lab.systems.interface.known_losses import KnownLoss


@dataclass(frozen=True, slots=True)
class SharedLoss:
    """A known loss with the names of the candidates that have a remedy, and of those for which none is known."""

    loss: KnownLoss
    remedied: tuple[str, ...]
    unavoidable_for: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class SystemLosses:
    """The known losses that any candidate of one system may have."""

    title: str
    versions: tuple[str, ...]
    losses: tuple[SharedLoss, ...]


def losses_by_system(candidates: Sequence[Candidate]) -> list[SystemLosses]:
    """Return the known losses that the tested clusters may have, grouped by system. A known loss is one that the lab
    has reproduced in other tests."""
    by_title: dict[str, list[Candidate]] = {}
    for candidate in candidates:
        if candidate.exposures:
            by_title.setdefault(candidate.title, []).append(candidate)
    return [SystemLosses(title, _tested_versions(tested), _shared_losses(tested)) for title, tested in by_title.items()]


def losses_added_by_upgrade(candidate: Candidate) -> list[Exposure]:
    """Return the known losses and lasting outages that the version of --upgrade-to has, and the cluster's present one
    lacks."""
    return [exposure for exposure in candidate.exposures if exposure.is_added_by_upgrade]


def defects_added_by_move(candidate: Candidate, first: Candidate) -> list[KnownLoss]:
    """Return the open defects that `candidate` has and `first` lacks, which a user gets by moving to it."""
    present = [exposure.loss for exposure in first.exposures if exposure.is_open_defect]
    return [
        exposure.loss for exposure in candidate.exposures if exposure.is_open_defect and exposure.loss not in present
    ]


def unavoidable_known_losses(candidate: Candidate) -> list[KnownLoss]:
    """Return the losses that the lab has reproduced in other tests, and that this cluster may have with any
    settings."""
    return [exposure.loss for exposure in candidate.exposures if exposure.is_unavoidable]


def losses_avoided_by_advice(candidate: Candidate) -> list[KnownLoss]:
    """Return the known losses that the cluster may have with its present settings, and that the advice prevents."""
    return [exposure.loss for exposure in candidate.exposures if exposure.is_remedied_by_advice]


def protective_settings(candidate: Candidate) -> dict[str, str]:
    """Return the cluster's settings that protect it against known losses, and that a new cluster may lack."""
    return {key: value for exposure in candidate.exposures for key, value in exposure.protective_settings.items()}


def _tested_versions(candidates: Sequence[Candidate]) -> tuple[str, ...]:
    """Return the versions of these clusters and of their upgrades, each once."""
    versions = (version for candidate in candidates for version in (candidate.version, candidate.upgrade_to))
    return tuple(dict.fromkeys(filter(None, versions)))


def _shared_losses(candidates: Sequence[Candidate]) -> tuple[SharedLoss, ...]:
    """Return each known loss of these clusters once, with the names of those that have a remedy against it, and of
    those that cannot avoid it."""
    exposures = [(candidate.name, exposure) for candidate in candidates for exposure in candidate.exposures]
    losses_by_run = {exposure.loss.run: exposure.loss for _, exposure in exposures}
    shared = []
    for loss in losses_by_run.values():
        exposed = [(name, exposure) for name, exposure in exposures if exposure.loss == loss]
        remedied = tuple(name for name, exposure in exposed if exposure.is_remedied)
        unavoidable_for = tuple(name for name, exposure in exposed if exposure.is_unavoidable)
        shared.append(SharedLoss(loss, remedied, unavoidable_for))
    return tuple(shared)
