"""Turns what a user names (configuration files, a compose file, a plan, or options alone) into a `Configuration`."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import msgspec

from checkers.claims import Claims
from checkers.text.escaping import printable
from lab.discovery.applied_options import (
    checked_with_server,
    completed_configuration,
    configuration_of_containers,
    configuration_of_options,
    configuration_of_plan,
    source_of,
)
from lab.discovery.choice import Choice, NoSingleCluster, cluster_title
from lab.discovery.found import Found, Survey
from lab.discovery.listing import Listing, is_stream
from lab.discovery.omissions import SourceOmissions
from lab.discovery.preview import configuration_text as configuration_text
from lab.discovery.user_files import (
    UnappliedFiles,
    UsersCluster,
    compose_file_in,
    is_compose_file,
    users_cluster,
    users_clusters,
)
from lab.discovery.versions import fetched_instead_of, former_major_release, nearest_releases
from lab.discovery.zones import with_zones
from lab.errors import PlanError
from lab.plan_checks.checked_plan import plan_of_tables
from lab.plan_checks.options import RunOptions, parse_properties
from lab.plans.mistakes import Source
from lab.plans.planfile import stands_for_default_plan
from lab.plans.shipped_plans import find_plan
from lab.plans.system_names import names_text
from lab.systems.config_parsing.configuration import Configuration, Named
from lab.systems.config_parsing.file_reading import NODES_MAX
from lab.systems.config_parsing.inventory import Inventory
from lab.systems.config_parsing.unwrapping import Unwrapped
from lab.systems.fetching import obtain_server
from lab.systems.registry import product_named


@dataclass(frozen=True, slots=True, eq=False)
class SourceCluster:
    """One of the clusters that an audit judges. It has either a configuration or an error."""

    choice: Choice  # picks it in commands
    title: str
    system: str
    configuration: Configuration | None
    error: PlanError | None = None  # why it cannot be read
    inventory: Inventory | None = None  # if its reader came to an end, even though a later check failed
    decides: bool = True  # whether it counts for the exit code
    paths: Sequence[Path] = ()  # of the files that were read, or that would have been


def configuration_of(
    source: Path | None,
    *,
    system: str | None = None,
    version: str | None = None,
    settings: Sequence[str] = (),
    topic: str | None = None,
    cluster: str | None = None,
    replicas: int | None = None,
    mode: str | None = None,
    zones: str | None = None,
    with_server: bool = True,
    for_run: bool = False,
    program: str = "",
) -> Configuration:
    """Return the cluster that ``source`` describes; without one, the default cluster of ``system``.

    ``settings`` are texts KEY=VALUE that overrule the source, as ``version``, ``mode`` and ``replicas`` do.
    ``cluster`` picks one of several; ``program`` begins the commands that a refusal suggests for them.
    Without ``with_server``, nothing is checked that needs the server, and a compose file is read like any
    other. ``for_run`` replaces a version that cannot be had. Nothing is started and no file is changed. Raises
    PlanError with all mistakes.
    """
    _check_replicas(replicas)
    named = Named(source, system, version, tuple(settings), topic, cluster, replicas, mode, program=program)
    configuration = replace(_of_named(named, None, with_server=with_server, for_run=for_run), named=named)
    return with_zones(_with_fetched_release(configuration, named) if with_server else configuration, zones)


def clusters_of(named: Named, zones: str | None) -> list[SourceCluster]:
    """Return the deployed clusters of a source for an audit; a plan, or options alone, give one. Raises PlanError if
    there is none, or the options do not fit them."""
    _check_replicas(named.replicas)
    source, wanted = named.source, Choice(named.system, named.cluster)
    has_files = source is not None and _has_users_files(source, runs_containers=False)
    if source is None or not has_files or not (users := users_clusters(source, wanted)):
        plan = compose_file_in(source, named.system, "lab audit") if source and has_files else source
        configuration = with_zones(replace(_without_users_files(named, plan), named=named), zones)
        system = configuration.tables["cluster"]["system"]
        return [SourceCluster(wanted, configuration.name, system, configuration, None, configuration.inventory)]
    described = [pair for pair in users if not pair[0].found.is_of_applications]
    if described and (named.settings or named.mode or named.replicas or named.version or named.topic or zones):
        users = described  # the options are meant for these
    has_decider = any(cluster.is_sole_decider for cluster, _ in users)
    clusters = []
    for cluster, choice in users:
        decides = cluster.is_sole_decider or not (has_decider or (described and cluster.found.is_of_applications))
        version = named.version if decides else None  # it is that of the system which decides
        picked = replace(named, system=choice.system, cluster=choice.cluster, version=version)
        clusters.append(replace(_source_cluster(cluster, picked, zones), decides=decides))
    clusters = _with_topic(clusters, named.topic) if named.topic else clusters
    if named.settings or named.mode or named.replicas or zones or (named.version and not has_decider):
        _require_one_system(source, clusters)
    if not any(cluster.decides for cluster in clusters):
        return [replace(cluster, decides=True) for cluster in clusters]
    return clusters


def cluster_of_unwrapped(system: str, unwrapped: Unwrapped, named: Named, zones: str | None) -> SourceCluster:
    """Return a cluster that does not come from a user's files, such as one that was asked while it runs."""
    _check_replicas(named.replicas)
    listing, found = Listing(named.source or Path(system)), Found(system, "", unwrapped, [*unwrapped.sources])
    omissions = SourceOmissions(listing, Survey([found], (), {}), system)
    return _source_cluster(UsersCluster(listing, found, False, {}, omissions), named, zones)


def _source_cluster(users: UsersCluster, named: Named, zones: str | None) -> SourceCluster:
    configuration, error = None, None
    users.guesses = named.guesses
    try:
        read = _of_users_cluster(users, _options_of(named), named.topic, for_run=False)
        configuration = with_zones(replace(read, named=named), zones)
    except PlanError as refusal:
        error = refusal
    choice, title = Choice(named.system, named.cluster), printable(cluster_title(users.found))
    found = users.found
    names = {*(configuration.files if configuration else (*found.names, *(file.name for file in found.beside)))}
    paths = [file.path for file in users.listing.files if file.name in names]
    return SourceCluster(choice, title, found.system, configuration, error, users.inventory, paths=paths)


def _with_topic(clusters: list[SourceCluster], topic: str) -> list[SourceCluster]:
    """Return the clusters whose files have a topic, or else those that take any topic, and those that are unknown."""
    read = [(cluster, cluster.inventory.topics) for cluster in clusters if cluster.inventory]
    having = [cluster for cluster, topics in read if any(known.name == topic for known in topics)]
    having = having or [cluster for cluster in clusters if cluster.configuration]
    if not having and len(clusters) > 1:
        reasons = (f"{cluster.title}: {' '.join(str(cluster.error).split())}" for cluster in clusters)
        raise PlanError("\n  ".join([printable(f"--topic: no cluster that the lab can read has {topic}"), *reasons]))
    return [cluster for cluster in clusters if cluster in having or cluster.inventory is None] or clusters


def _require_one_system(source: Path, clusters: Sequence[SourceCluster]) -> None:
    choices = [Choice(system) for system in dict.fromkeys(cluster.system for cluster in clusters)]
    if len(choices) > 1:
        lines = [f"{source} has clusters of several systems, and the options hold for one; add --system"]
        lines += [choice.command("lab audit", source) for choice in choices]
        raise NoSingleCluster("\n  ".join(map(printable, lines)), choices)


def _check_replicas(replicas: int | None) -> None:
    if replicas is not None and not 1 <= replicas <= NODES_MAX:
        raise PlanError(f"--replicas {replicas}: the lab builds 1 to {NODES_MAX} nodes")


def edited_configuration(named: Named, edited: Mapping[Path, bytes]) -> Configuration:
    """Return what an audit would read if the files with these resolved paths had this content. Raises PlanError."""
    return replace(_of_named(named, edited, with_server=False, for_run=False), named=named)


def _of_named(named: Named, edited: Mapping[Path, bytes] | None, *, with_server: bool, for_run: bool) -> Configuration:
    source, wanted = named.source, Choice(named.system, named.cluster)
    if source is not None and _has_users_files(source, runs_containers=with_server):
        program = named.program or ("lab assess" if with_server else "lab audit")
        if (users := users_cluster(source, wanted, builds=with_server, edited=edited, program=program)) is not None:
            return _of_users_cluster(users, _options_of(named), named.topic, for_run=for_run)
        source = compose_file_in(source, named.system, program)
    return _without_users_files(named, source)


def _options_of(named: Named) -> RunOptions:
    settings = tuple(named.settings)
    return RunOptions(
        system=named.system, version=named.version, mode=named.mode, replicas=named.replicas, settings=settings
    )


def _without_users_files(named: Named, source: Path | None) -> Configuration:
    """Return the cluster of a plan, of a compose file whose containers run, or of the options alone."""
    system, topic, cluster, options = named.system, named.topic, named.cluster, _options_of(named)
    if cluster:
        raise PlanError("--cluster picks one of the clusters in a folder or in manifests; leave it out")
    if source is None:
        if not system:
            raise PlanError(f"name your configuration files, a compose file or a plan; or --system: {names_text()}")
        return configuration_of_options(Configuration(Path(system).stem, {}), options, topic)
    if stands_for_default_plan(source):
        return configuration_of_containers(source, options, topic)
    return configuration_of_plan(find_plan(source), options, topic)


def _with_fetched_release(assumed: Configuration, named: Named) -> Configuration:
    """Return the same cluster with the release that `fetched_instead_of` gives, if nothing names a version and the
    settings work with that release. Otherwise return the configuration as it is."""
    cluster = assumed.tables["cluster"]
    is_plan = named.source is not None and not _has_users_files(named.source, runs_containers=True)
    if is_plan or named.version or assumed.deployment.version is not None or not cluster.get("version"):
        return assumed
    if (release := fetched_instead_of(cluster["system"], cluster["version"])) is None:
        return assumed
    named = replace(named, version=release)
    try:
        fetched = _of_named(named, None, with_server=True, for_run=False)
    except PlanError:
        return assumed
    sentence = (
        f"Version {release} is assumed, since it is on this machine and {cluster['version']} is not. "
        "Other versions may lose other messages, so name yours with `--version`."
    )
    return replace(fetched, named=named, conditions=[sentence, *fetched.conditions])


def _has_users_files(source: Path, *, runs_containers: bool) -> bool:
    if is_stream(source) or source.is_dir():
        return True
    return source.is_file() and source.suffix.lower() != ".toml" and not (runs_containers and is_compose_file(source))


def _of_users_cluster(users: UsersCluster, options: RunOptions, topic: str | None, *, for_run: bool) -> Configuration:
    def read(version: str | None) -> Configuration:
        own = replace(options, version=version)
        return completed_configuration(users.configuration(own, topic), own, Source(str(users.listing.source)), None)

    if (count := parse_properties(options.settings).get("replicas")) is not None:
        raise PlanError(f"--set replicas is no setting of a server; --replicas {count} sets the number of nodes")
    try:
        configuration = read(options.version)
    except UnappliedFiles as error:
        if options != RunOptions() or (compose := users.runnable_compose_file()) is None:
            raise
        condition = f"The containers of {compose.name} run, since the lab's own servers cannot stand in for them."
        return replace(
            configuration_of_containers(compose, options, topic), conditions=[condition, *error.mistakes[:1]]
        )
    if for_run and not options.version:
        configuration = _obtainable(configuration, read)
    if not users.builds:
        return configuration
    if not options.version and configuration.deployment.version is None:
        configuration = _with_doubt_about_version(configuration)
    return checked_with_server(configuration)


def _obtainable(wanted: Configuration, read: Callable[[str], Configuration]) -> Configuration:
    """Return a configuration whose server can be had: this one, or the same files with the nearest release that claims
    the same. Without such a release, the run says what is missing."""
    system, version = wanted.tables["cluster"]["system"], wanted.tables["cluster"]["version"]
    if obtain_server(system, version) or wanted.deployment.version is None:
        return wanted
    for release in nearest_releases(system, version):
        try:
            other = read(release)
            is_alike = _claimed(other) == _claimed(wanted)
        except (PlanError, ValueError):
            continue
        if is_alike and obtain_server(system, release):
            sentence = (
                f"Version {release} runs in place of your {version} ({wanted.deployment.version.place}), which "
                "cannot be had here. With your settings both make the same claims, but their defects may differ."
            )
            return replace(other, conditions=[sentence, *other.conditions])
    return wanted


def _with_doubt_about_version(assumed: Configuration) -> Configuration:
    """Put the assumed version into the first lines if an acknowledgement means more or less in the major one before."""
    cluster = assumed.tables["cluster"]
    if (former := former_major_release(cluster["system"], cluster["version"])) is None:
        return assumed
    other = replace(assumed, tables={**assumed.tables, "cluster": {**cluster, "version": former}})
    try:
        meanings = {(claims.copies, claims.written, claims.synced) for claims, _, _ in map(_claimed, (assumed, other))}
    except (PlanError, ValueError):  # the settings need the newer one
        return assumed
    sentence = f"Version {cluster['version']} is assumed, and {former} confirms messages differently (`--version`)."
    return replace(assumed, conditions=[*assumed.conditions, sentence]) if len(meanings) > 1 else assumed


def _claimed(configuration: Configuration) -> tuple[Claims, list[str], list[bool]]:
    """Return what two releases must share to stand for each other: claims, deciding values and known losses."""
    plan = plan_of_tables(configuration.tables, source_of(configuration))
    product = product_named(plan.cluster.system)
    claims = product.stated_claims(plan, product.resolved_settings(plan))
    claims = msgspec.structs.replace(claims, return_procedure=None)  # how the lab tests a return is no promise
    losses = [plan.cluster.version in loss.affects for loss in product.known_losses() if loss.loses_messages]
    return claims, [setting.assignment for setting in configuration.deciding_settings], losses
