"""Turns what a user names (configuration files, a compose file, a plan, or options alone) into a `Configuration`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from checkers.text.escaping import printable
from lab.advice.config_parsing.configuration import Configuration, Named
from lab.advice.config_parsing.file_reading import NODES_MAX
from lab.advice.config_parsing.inventory import Inventory
from lab.advice.config_parsing.unwrapping import Unwrapped
from lab.advice.discovery.applied_options import (
    check_against_server,
    complete_configuration,
    containers_configuration,
    default_configuration,
    plan_configuration,
)
from lab.advice.discovery.choice import Choice, NoSingleCluster, cluster_title
from lab.advice.discovery.found import FoundCluster, Survey
from lab.advice.discovery.listing import Listing, is_stream
from lab.advice.discovery.releases import choose_available_release, warn_of_assumed_version
from lab.advice.discovery.unjudged import UnjudgedFiles
from lab.advice.discovery.user_files import (
    find_compose_file,
    find_users_cluster,
    find_users_clusters,
    is_compose_file,
)
from lab.advice.discovery.users_cluster import UnappliedFiles, UsersCluster
from lab.advice.discovery.zones import apply_zones_option
from lab.errors import PlanError
from lab.plan.mistakes import ParsedToml
from lab.plan.plan import ROCKETMQ
from lab.plan.planfile import stands_for_default_plan
from lab.plan.shipped_plans import find_plan
from lab.plan.system_names import asks_for_built_in_broker, names_text
from lab.stages.checking.options import RunOptions, parse_properties
lazy from lab.advice.brokers.rocketmq.built_in_cluster import on_built_in_broker, refuse_other_brokers


@dataclass(frozen=True, slots=True, eq=False, kw_only=True)
class SourceCluster:
    """One of the clusters that an audit judges. It has either a configuration or an error."""

    choice: Choice  # picks it in commands
    title: str
    system: str
    configuration: Configuration | None
    error: PlanError | None = None  # why it cannot be read
    inventory: Inventory | None = None  # if its reader came to an end, even though a later check failed
    paths: Sequence[Path] = ()  # of the files that were read, or that would have been


def read_configuration(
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
    simulated: bool = False,
    with_server: bool = True,
    for_run: bool = False,
    program: str = "",
) -> Configuration:
    """Return the cluster that ``source`` (configuration files, a compose file or a plan) describes; without a source,
    the default cluster of ``system``. Nothing is started and no file is changed. Raises PlanError with all mistakes.

    ``settings`` are texts KEY=VALUE that overrule the source, as ``version``, ``mode`` and ``replicas`` do. ``cluster``
    picks one of several clusters. ``program``, such as "lab assess", begins the commands that an error message
    suggests.

    Without ``with_server``, nothing is checked that needs the server, and a compose file is read as text instead of
    being run. With ``for_run``, a version that cannot be obtained is replaced by a similar one.

    RocketMQ's files get the built-in broker if that is the ``system``, or if the cluster is ``simulated``.
    """
    _check_replicas(replicas)
    has_files = source is not None and _has_users_files(source, runs_containers=with_server)
    is_built_in = has_files and asks_for_built_in_broker(system, simulated=simulated)
    named = Named(
        source,
        system=ROCKETMQ if is_built_in and system else system,
        version=version,
        settings=tuple(settings),
        topic=topic,
        cluster=cluster,
        replicas=replicas,
        mode=mode,
        program=program,
    )
    if is_built_in and with_server:
        configuration = _read_for_built_in_broker(named)
    else:
        configuration = _read_named(named, None, with_server=with_server, for_run=for_run)
    if simulated and with_server:
        configuration = check_against_server(replace(configuration, tables={**configuration.tables, "simulated": True}))
    return apply_zones_option(replace(configuration, named=named), zones)


def _read_for_built_in_broker(named: Named) -> Configuration:
    """Return the cluster of RocketMQ's files on the built-in broker, which needs no download. Raises PlanError."""
    assert named.source is not None
    wanted = Choice(named.system, named.cluster)
    cluster = find_users_cluster(named.source, wanted, program=named.program)
    refuse_other_brokers(named.source, cluster.found.system if cluster else None)
    assert cluster is not None
    options = _run_options(named)
    source = ParsedToml(str(named.source))
    of_apache = complete_configuration(cluster.configuration(options, named.topic), options, source, None)
    if not options.version and of_apache.deployment.version is None:
        of_apache = warn_of_assumed_version(of_apache)
    built_in = complete_configuration(on_built_in_broker(of_apache), RunOptions(), source, None)
    return check_against_server(replace(built_in, assumed=[*dict.fromkeys(built_in.assumed)]))


def read_clusters(named: Named, zones: str | None) -> list[SourceCluster]:
    """Read each deployed cluster of a source for an audit. A plan, or options alone, give one cluster. Raises PlanError
    if there is none, or if the options do not fit them."""
    _check_replicas(named.replicas)
    source = named.source
    if source is None or not _has_users_files(source, runs_containers=False):
        return [_read_single_cluster(named, source, zones)]
    candidates = find_users_clusters(source, Choice(named.system, named.cluster))
    if not candidates:
        return [_read_single_cluster(named, find_compose_file(source, named.system, "lab audit"), zones)]
    clusters = _read_candidates(candidates, named, zones)
    if named.topic:
        clusters = _select_by_topic(clusters, named.topic)
    if named.settings or named.mode or named.replicas or named.version or zones:
        _require_one_system(source, clusters)
    return clusters


def _read_single_cluster(named: Named, source: Path | None, zones: str | None) -> SourceCluster:
    """Return the one cluster of a plan, of a compose file whose containers run, or without ``source`` of the options
    alone. Raises PlanError."""
    configuration = apply_zones_option(replace(_read_plan_or_options(named, source), named=named), zones)
    return SourceCluster(
        choice=Choice(named.system, named.cluster),
        title=configuration.name,
        system=configuration.tables["cluster"]["system"],
        configuration=configuration,
        inventory=configuration.inventory,
    )


def _read_candidates(
    candidates: Sequence[tuple[UsersCluster, Choice]], named: Named, zones: str | None
) -> list[SourceCluster]:
    """Read the clusters that were found in the user's files.

    One that is known only from client libraries is skipped if options such as --set are given, since these are meant
    for the clusters that files describe.
    """
    described = [(cluster, choice) for cluster, choice in candidates if not cluster.found.is_of_applications]
    if described and (named.settings or named.mode or named.replicas or named.version or named.topic or zones):
        candidates = described
    return [
        _try_reading(cluster, replace(named, system=choice.system, cluster=choice.cluster), zones)
        for cluster, choice in candidates
    ]


def read_unwrapped_cluster(system: str, unwrapped: Unwrapped, named: Named, zones: str | None) -> SourceCluster:
    """Read a cluster that does not come from a user's files, such as one whose running nodes were asked."""
    _check_replicas(named.replicas)
    listing = Listing(named.source or Path(system))
    found_cluster = FoundCluster(system=system, unwrapped=unwrapped, names=[*unwrapped.sources])
    unjudged_items = UnjudgedFiles(listing, Survey(clusters=[found_cluster], unread=(), environments={}), system)
    cluster = UsersCluster(
        listing=listing, found=found_cluster, builds=False, wrong_spaces={}, unjudged_items=unjudged_items
    )
    return _try_reading(cluster, named, zones)


def _try_reading(cluster: UsersCluster, named: Named, zones: str | None) -> SourceCluster:
    """Read one cluster for an audit. If it is refused, the result has the error in place of a configuration, so that
    the source's other clusters can still be judged."""
    configuration = None
    error = None
    cluster.guesses = named.guesses
    try:
        read = _read_users_cluster(cluster, _run_options(named), named.topic, for_run=False)
        configuration = apply_zones_option(replace(read, named=named), zones)
    except PlanError as refusal:
        error = refusal
    found_cluster = cluster.found
    names = (
        {*configuration.files}
        if configuration
        else {*found_cluster.names, *(file.name for file in found_cluster.beside)}
    )
    return SourceCluster(
        choice=Choice(named.system, named.cluster),
        title=printable(cluster_title(found_cluster)),
        system=found_cluster.system,
        configuration=configuration,
        error=error,
        inventory=cluster.inventory,
        paths=[file.path for file in cluster.listing.files if file.name in names],
    )


def _select_by_topic(clusters: list[SourceCluster], topic: str) -> list[SourceCluster]:
    """Return the clusters that --topic selects: those whose files have the topic. If none has it, return all clusters
    that could be read, since these accept any topic name. Clusters whose topics are unknown are always included.

    Raises PlanError if there are several clusters and none has the topic or can be read.
    """
    read = [(cluster, cluster.inventory.topics) for cluster in clusters if cluster.inventory]
    selected = [cluster for cluster, topics in read if any(known.name == topic for known in topics)]
    selected = selected or [cluster for cluster in clusters if cluster.configuration]
    if not selected and len(clusters) > 1:
        reasons = (f"{cluster.title}: {' '.join(str(cluster.error).split())}" for cluster in clusters)
        raise PlanError("\n  ".join([printable(f"--topic: no cluster that the lab can read has {topic}"), *reasons]))
    return [cluster for cluster in clusters if cluster in selected or cluster.inventory is None] or clusters


def _require_one_system(source: Path, clusters: Sequence[SourceCluster]) -> None:
    """Raise NoSingleCluster, with a command for each system, if the clusters are of several systems. Options such as
    --set can hold only for one."""
    choices = [Choice(system) for system in dict.fromkeys(cluster.system for cluster in clusters)]
    if len(choices) > 1:
        lines = [f"{source} has clusters of several systems, and the options hold for one; add --system"]
        lines += [choice.command("lab audit", source) for choice in choices]
        raise NoSingleCluster("\n  ".join(map(printable, lines)), choices)


def _check_replicas(replicas: int | None) -> None:
    """Raise PlanError if the value of --replicas is beyond what the lab builds."""
    if replicas is not None and not 1 <= replicas <= NODES_MAX:
        raise PlanError(f"--replicas {replicas}: the lab builds 1 to {NODES_MAX} nodes")


def edited_configuration(named: Named, edited: Mapping[Path, bytes]) -> Configuration:
    """Return the configuration that an audit would read if some files had another content, as after a patch. ``edited``
    has that content by resolved path. Raises PlanError."""
    return replace(_read_named(named, edited, with_server=False, for_run=False), named=named)


def configuration_with_code(named: Named) -> Configuration | None:
    """Return the cluster that an assessment has chosen from a folder, as an audit reads it: with its applications'
    code. None if the source is no folder with a broker's files. Raises PlanError."""
    if named.source is None or not named.source.is_dir():
        return None
    cluster = find_users_cluster(named.source, Choice(named.system, named.cluster), builds=False, is_assessed=True)
    if cluster is None:
        return None
    return replace(_read_users_cluster(cluster, _run_options(named), named.topic, for_run=False), named=named)


def _read_named(
    named: Named, edited: Mapping[Path, bytes] | None, *, with_server: bool, for_run: bool
) -> Configuration:
    """Return the one cluster that the user has named: from configuration files if the source has any, and else from a
    compose file, a plan or the options.

    ``edited`` replaces the content of files. ``with_server`` allows checks that need the server, and running a compose
    file. With ``for_run``, a version that cannot be obtained is replaced.
    """
    source = named.source
    if source is not None and _has_users_files(source, runs_containers=with_server):
        wanted = Choice(named.system, named.cluster)
        program = named.program or ("lab assess" if with_server else "lab audit")
        cluster = find_users_cluster(source, wanted, builds=with_server, edited=edited, program=program)
        if cluster is not None:
            is_assessed = not named.program  # the other commands take a folder for its settings only
            options = _run_options(named)
            return _read_users_cluster(cluster, options, named.topic, for_run=for_run, may_run_containers=is_assessed)
        source = find_compose_file(source, named.system, program)
    return _read_plan_or_options(named, source)


def _run_options(named: Named) -> RunOptions:
    """Return those of the user's options that change the cluster: its system, version, mode, size and settings."""
    settings = tuple(named.settings)
    return RunOptions(
        system=named.system, version=named.version, mode=named.mode, replicas=named.replicas, settings=settings
    )


def _read_plan_or_options(named: Named, source: Path | None) -> Configuration:
    """Return the cluster of a plan, of a compose file whose containers run, or without ``source`` of the options alone.
    Raises PlanError."""
    options = _run_options(named)
    if named.cluster:
        raise PlanError("--cluster picks one of the clusters in a folder or in manifests; leave it out")
    if source is None:
        if not named.system:
            raise PlanError(f"name your configuration files, a compose file or a plan; or --system: {names_text()}")
        return default_configuration(Configuration(Path(named.system).stem, {}), options, named.topic)
    if stands_for_default_plan(source):
        return containers_configuration(source, options, named.topic)
    return plan_configuration(find_plan(source), options, named.topic)


def _has_users_files(source: Path, *, runs_containers: bool) -> bool:
    """Return whether a source is to be searched for configuration files. A plan is not, and with ``runs_containers``
    neither is a compose file."""
    if is_stream(source) or source.is_dir():
        return True
    return source.is_file() and source.suffix.lower() != ".toml" and not (runs_containers and is_compose_file(source))


def _read_users_cluster(
    cluster: UsersCluster, options: RunOptions, topic: str | None, *, for_run: bool, may_run_containers: bool = False
) -> Configuration:
    """Read a cluster from the user's files, apply the options, and check it. Raises PlanError.

    With ``may_run_containers``, those of a compose file run if the lab's own servers cannot stand in for them. With
    ``for_run``, a release that cannot be obtained is replaced.
    """

    def read(version: str | None) -> Configuration:
        """Read the cluster with this version in place of that of the options."""
        versioned = replace(options, version=version)
        source = ParsedToml(str(cluster.listing.source))
        return complete_configuration(cluster.configuration(versioned, topic), versioned, source, None)

    if (count := parse_properties(options.settings).get("replicas")) is not None:
        raise PlanError(f"--set replicas is no setting of a server; --replicas {count} sets the number of nodes")
    try:
        configuration = read(options.version)
    except UnappliedFiles as error:
        compose = cluster.runnable_compose_file()
        if compose is None or options != RunOptions() or not may_run_containers:
            raise
        condition = f"The containers of {compose.name} run, since the lab's own servers cannot stand in for them."
        return replace(containers_configuration(compose, options, topic), conditions=[condition, *error.mistakes[:1]])
    if for_run and not options.version:
        configuration = choose_available_release(configuration, read)
    if not cluster.builds:
        return configuration
    if not options.version and configuration.deployment.version is None:
        configuration = warn_of_assumed_version(configuration)
    return check_against_server(configuration)
