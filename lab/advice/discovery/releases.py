"""Replaces the release of a user's cluster if it is not available, and warns if an assumed release matters."""

from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple

import msgspec

from checkers.declarations.claims import Claims
from lab.advice.advisors import advisor_of
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.discovery.applied_options import mistake_source
from lab.advice.discovery.versions import former_major_release, nearest_releases
from lab.errors import PlanError
from lab.stages.checking.checked_plan import plan_of_tables
from lab.systems.fetching import obtain_server
from lab.systems.registry import driver_named


class _ReleaseBehaviour(NamedTuple):
    """What two releases must share, with the same files, for one to run in place of the other."""

    claims: Claims
    deciding_values: list[str]
    has_known_losses: list[bool]  # for each known loss of the system, whether this release is affected


def choose_available_release(wanted: Configuration, read: Callable[[str], Configuration]) -> Configuration:
    """Return ``wanted`` if its server can be obtained, or else the same files with the nearest available release that
    behaves the same. ``read`` reads the files with another release.

    Without such a release, ``wanted`` is returned, and the run says what is missing.
    """
    system = wanted.tables["cluster"]["system"]
    version = wanted.tables["cluster"]["version"]
    if obtain_server(system, version) or wanted.deployment.version is None:
        return wanted
    for release in nearest_releases(system, version):
        try:
            other = read(release)
            behaves_alike = _release_behaviour(other) == _release_behaviour(wanted)
        except PlanError, ValueError:
            continue
        if behaves_alike and obtain_server(system, release):
            sentence = (
                f"Version {release} runs in place of your {version} ({wanted.deployment.version.place}), which "
                "cannot be had here. With your settings both make the same claims, but their defects may differ."
            )
            return replace(other, conditions=[sentence, *other.conditions])
    return wanted


def warn_of_assumed_version(assumed: Configuration) -> Configuration:
    """Return a configuration whose version is only assumed, with a warning added if the previous major version would
    acknowledge messages at another point: with other numbers of copies, or before or after a write or an fsync."""
    cluster = assumed.tables["cluster"]
    if (former := former_major_release(cluster["system"], cluster["version"])) is None:
        return assumed
    older = replace(assumed, tables={**assumed.tables, "cluster": {**cluster, "version": former}})
    try:
        both_claims = [_release_behaviour(configuration).claims for configuration in (assumed, older)]
    except PlanError, ValueError:  # the settings need the newer one
        return assumed
    meanings = {(claims.copies, claims.written, claims.synced) for claims in both_claims}
    sentence = f"Version {cluster['version']} is assumed, and {former} confirms messages differently (`--version`)."
    return replace(assumed, conditions=[*assumed.conditions, sentence]) if len(meanings) > 1 else assumed


def _release_behaviour(configuration: Configuration) -> _ReleaseBehaviour:
    """Return what must be equal for one release to run in place of another: the guarantees, the values of the settings
    that affect message loss, and which known defects apply. All are for this configuration with its release."""
    plan = plan_of_tables(configuration.tables, mistake_source(configuration))
    product = driver_named(plan.cluster.system)
    claims = advisor_of(plan).stated_claims(plan, product.resolved_settings(plan))
    return _ReleaseBehaviour(
        claims=msgspec.structs.replace(claims, return_procedure=None),  # how the lab tests a return is no promise
        deciding_values=[setting.assignment for setting in configuration.deciding_settings],
        has_known_losses=[
            plan.cluster.version in loss.affects
            for loss in product.known_losses()
            if loss.loses_messages and not loss.is_only_named
        ],
    )
