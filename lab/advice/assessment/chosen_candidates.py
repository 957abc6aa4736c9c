"""Reads the configuration of the clusters that a user names for `lab assess`, and downloads their servers."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final

from lab.advice.assessment.weakest_topic import with_weakest_topic
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.discovery.reading import read_configuration
from lab.errors import PlanError
from lab.plan.plan_from_tables import plan_from_tables
from lab.stages.checking.options import version_named
from lab.systems.fetching import fetch_missing

MOST_CANDIDATES: Final = 8


def read_candidates(
    sources: Sequence[Path],
    system: str | None,
    version: str | None,
    settings: Sequence[str],
    topic: str | None,
    *,
    cluster: str | None = None,
    replicas: int | None = None,
    mode: str | None = None,
    zones: str | None = None,
    simulated: bool = False,
    for_run: bool = False,
    has_programs: bool = False,
) -> list[Configuration]:
    """Return the configuration of each cluster to assess: one for each source, or without a source one for `system`.

    `version`, `cluster` and `mode` have one value for all, or one for each, separated by commas. A single source is
    read once for each of several modes. Without `topic`, each gets its weakest one, unless the user's programs take
    part, which send to a topic of their own choice. Raises PlanError with the mistakes of all clusters.
    """
    paths: list[Path | None] = [*sources] or [None]
    if len(paths) == 1 and mode:
        paths *= len(mode.split(","))
    if len(paths) > MOST_CANDIDATES:
        raise PlanError(f"{len(paths)} candidates: at most {MOST_CANDIDATES} fit side by side")
    modes = _split_per_candidate(mode, len(paths), "--mode")
    versions = _split_per_candidate(version, len(paths), "--version")
    clusters = _split_per_candidate(cluster, len(paths), "--cluster")
    read = partial(
        read_configuration,
        system=system,
        topic=topic,
        replicas=replicas,
        zones=zones,
        simulated=simulated,
        for_run=for_run,
    )

    configurations = []
    mistakes = []
    for path, its_version, its_cluster, its_mode in zip(paths, versions, clusters, modes, strict=True):
        assignments = _select_assignments(path, sources, settings)
        read_one = partial(read, path, version=its_version, settings=assignments, cluster=its_cluster, mode=its_mode)
        try:
            configuration = read_one()
        except PlanError as error:
            mistakes.append(str(error))
            continue
        if topic is None and not has_programs:
            configuration = with_weakest_topic(configuration, read_one)
        is_read_in_several_modes = len(set(modes)) > 1 and paths.count(path) > 1
        if its_mode and is_read_in_several_modes:
            configuration = replace(configuration, name=f"{configuration.name}-{its_mode}")
        configurations.append(configuration)

    if mistakes and settings and configurations:
        mistakes.append("--set applies to all candidates; --set CANDIDATE:KEY=VALUE applies to one")
    if mistakes:
        raise PlanError("\n".join(mistakes))
    return configurations


def _select_assignments(source: Path | None, sources: Sequence[Path], settings: Sequence[str]) -> list[str]:
    """Return the values of --set that apply to one of the `sources`, as texts KEY=VALUE.

    "nats/:KEY=VALUE" is only for the source nats/. Raises PlanError if there is no such source, since the setting would
    reach no cluster.
    """
    selected = []
    for text in settings:
        prefix = text.partition("=")[0].rpartition(":")[0]
        assignment = text.removeprefix(f"{prefix}:")
        if not prefix or "=" not in text:
            selected.append(text)
        elif Path(prefix) not in sources:
            known = f"the candidates are {', '.join(map(str, sources))}" if sources else "write --set KEY=VALUE"
            raise PlanError(f"--set: no candidate is called {prefix!r}; {known}")
        elif Path(prefix) == source:
            selected.append(assignment)
    return selected


def _split_per_candidate(text: str | None, count: int, option: str) -> list[str | None]:
    """Return an option's value for each of `count` candidates. "a,b" names one for each, and "a" one for all.

    An empty value becomes None, so that the candidate's files decide. Raises PlanError for any other number of values.
    """
    values = [value.strip() or None for value in (text or "").split(",")]
    if len(values) not in (1, count):
        raise PlanError(f"{option} {text}: name one for all, or one for each candidate; you have {count}")
    return values * (count // len(values))


def upgrade_versions(configurations: Sequence[Configuration], upgrade_to: str | None) -> list[str | None]:
    """Return the version to which --upgrade-to upgrades each cluster; None for a cluster without an upgrade."""
    texts = _split_per_candidate(upgrade_to, len(configurations), "--upgrade-to")
    systems = (configuration.tables["cluster"]["system"] for configuration in configurations)
    return [text and version_named(system, text) for system, text in zip(systems, texts, strict=True)]


def fetch_servers(configurations: Sequence[Configuration], upgrade_to: str | None) -> None:
    """Download the server programs that the clusters need, also in the versions of --upgrade-to.

    Call it within `with fetching(...)`, which permits downloads. Raises PlanError and SetupError.
    """
    for configuration, upgrade in zip(configurations, upgrade_versions(configurations, upgrade_to), strict=True):
        plan, _ = plan_from_tables(configuration.tables)
        fetch_missing(plan, [upgrade] if upgrade else [])
