"""Turns what a user names (configuration files, a compose file, a plan, or options alone) into a `Configuration`."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from checkers.claims import Claims
from checkers.report.passwords import declare_secrets
from lab.errors import PlanError, SetupError
from lab.plan_checks.checked_plan import check_tables, plan_of_tables
from lab.plan_checks.options import RunOptions, apply_options, default_tables, option_origins, parse_properties
from lab.plans.mistakes import OPTIONS, Source
from lab.plans.plan import Plan
from lab.plans.planfile import stands_for_default_plan
from lab.plans.shipped_plans import find_plan
from lab.plans.spellings import as_meant
from lab.plans.system_names import names_text
from lab.plans.toml_reader import read_source
from lab.settings.assignments import Layer, Origin, Origins, key_of, slots_in
from lab.settings.declared import Declarations
from lab.settings.resolved import Resolved
from lab.settings.sentences import deviation_sentences
from lab.sources.choice import Choice, NoSingleCluster, cluster_title
from lab.sources.found import Found, Survey
from lab.sources.listing import Listing, is_stream
from lab.sources.omissions import SourceOmissions
from lab.sources.preview import configuration_text as configuration_text
from lab.sources.user_files import (
    UnappliedFiles,
    UsersCluster,
    compose_file_in,
    is_compose_file,
    users_cluster,
    users_clusters,
)
from lab.sources.versions import current_release, fetched_instead_of, former_major_release, nearest_releases
from lab.sources.zones import with_zones
from lab.systems.configuration import Configuration, Location, Named
from lab.systems.fetching import obtain_server
from lab.systems.file_reading import NODES_MAX, printable
from lab.systems.inventory import Inventory
from lab.systems.modes import mode_named
from lab.systems.plan_settings import origins_in
from lab.systems.registry import product_named
from lab.systems.secret_settings import secret_keys
from lab.systems.unwrapping import Unwrapped

_OF_ONE_RUN: Final = ("name", "text", "seed", "time_limit", "fault", "nemesis", "versions")
"""The keys of a plan that an assessment sets for each event."""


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
) -> Configuration:
    """Return the cluster that ``source`` describes; without one, the default cluster of ``system``.

    ``settings`` are texts KEY=VALUE that overrule the source, as ``version``, ``mode`` and ``replicas`` do.
    ``cluster`` picks one of several.
    Without ``with_server``, nothing is checked that needs the server, and a compose file is read like any
    other. ``for_run`` replaces a version that cannot be had. Nothing is started and no file is changed. Raises
    PlanError with all mistakes.
    """
    _check_replicas(replicas)
    named = Named(source, system, version, tuple(settings), topic, cluster, replicas, mode)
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
    has_decider = any(cluster.is_sole_decider for cluster, _ in users)
    clusters = []
    for cluster, choice in users:
        decides = cluster.is_sole_decider or not has_decider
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
    try:
        read = _of_users_cluster(users, _options_of(named), named.topic, for_run=False)
        configuration = with_zones(replace(read, named=named), zones)
    except PlanError as refusal:
        error = refusal
    choice, title = Choice(named.system, named.cluster), printable(cluster_title(users.found))
    return SourceCluster(choice, title, users.found.system, configuration, error, users.inventory)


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
        if (users := users_cluster(source, wanted, builds=with_server, edited=edited)) is not None:
            return _of_users_cluster(users, _options_of(named), named.topic, for_run=for_run)
        source = compose_file_in(source, named.system, "lab assess" if with_server else "lab audit")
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
        return _of_options(Configuration(Path(system).stem, {}), options, topic)
    if stands_for_default_plan(source):
        return _of_containers(source, options, topic)
    return _of_plan(find_plan(source), options, topic)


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
        return _completed(users.configuration(own, topic), own, Source(str(users.listing.source)), None)

    if (count := parse_properties(options.settings).get("replicas")) is not None:
        raise PlanError(f"--set replicas is no setting of a server; --replicas {count} sets the number of nodes")
    try:
        configuration = read(options.version)
    except UnappliedFiles as error:
        if options != RunOptions() or (compose := users.runnable_compose_file()) is None:
            raise
        condition = f"The containers of {compose.name} run, since the lab's own servers cannot stand in for them."
        return replace(_of_containers(compose, options, topic), conditions=[condition, *error.mistakes[:1]])
    if for_run and not options.version:
        configuration = _obtainable(configuration, read)
    if not users.builds:
        return configuration
    if not options.version and configuration.deployment.version is None:
        configuration = _with_doubt_about_version(configuration)
    return _checked(configuration)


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
    plan = plan_of_tables(configuration.tables, _source_of(configuration))
    product = product_named(plan.cluster.system)
    claims = product.stated_claims(plan, product.resolved_settings(plan))
    losses = [plan.cluster.version in loss.affects for loss in product.known_losses()]
    return claims, [setting.assignment for setting in configuration.deciding_settings], losses


def _of_containers(compose: Path, options: RunOptions, topic: str | None) -> Configuration:
    if options.system:
        raise PlanError(f"{compose} is a compose file, and so the system; leave out --system")
    if not compose.is_file():
        raise PlanError(f"{compose} does not exist")
    name = compose.absolute().parent.name if compose.stem in ("compose", "docker-compose") else compose.stem
    return _of_options(Configuration(name, {}, files=[compose.name]), replace(options, system=str(compose)), topic)


def _checked(configuration: Configuration) -> Configuration:
    """Raise PlanError for what only the server or its system file can refuse. A missing server is only noted."""
    try:
        check_tables(configuration.tables, _source_of(configuration), may_start=False)
    except SetupError as error:
        return replace(configuration, missing=str(error))
    return configuration


def _source_of(configuration: Configuration) -> Source:
    tables = as_meant(configuration.tables)
    return Source(configuration.name, tables, what="files", origins=configuration.value_origins)


def _of_options(named: Configuration, options: RunOptions, topic: str | None) -> Configuration:
    return _completed(replace(named, tables=default_tables(options)), options, Source(OPTIONS), topic)


def _of_plan(path: Path, options: RunOptions, topic: str | None) -> Configuration:
    source = read_source(path)
    origins: dict[str, list[Location]] = {}
    value_origins = {slot: Origin(Layer.PLAN, path.name, source.lines.get(slot, 0)) for slot in slots_in(source.tables)}
    for slot, origin in value_origins.items():
        origins.setdefault(key_of(slot), []).append(Location(path, origin.line or None, slot[1]))
    has_faults = source.tables.get("fault") or source.tables.get("nemesis")
    left_out = ["The plan's faults: an assessment tries its own events."] if has_faults else []
    configuration = Configuration(
        path.stem, source.tables, left_out=left_out, origins=origins, value_origins=value_origins, files=[path.name]
    )
    return _completed(configuration, options, source, topic)


def _completed(configuration: Configuration, options: RunOptions, source: Source, topic: str | None) -> Configuration:
    """Lay the options over a configuration, check it, and say which defaults of the lab it relies on."""
    tables = apply_options({key: part for key, part in configuration.tables.items() if key not in _OF_ONE_RUN}, options)
    assumed = [*_with_version(tables, is_plan=bool(source.tables)), *configuration.assumed]
    if topic and isinstance(tables.setdefault("load", {}), dict):
        tables["load"]["topic"] = topic
    plan = plan_of_tables(tables, source)
    cluster = plan.cluster
    given: Mapping[str, Any] = tables.setdefault("cluster", {})
    if product_named(cluster.system).survey is not None:
        assumed.append("The services run as the file says. A first start tells the system, its version and its nodes.")
    elif not {"replicas", "sizes"} & set(given):
        assumed.append(f"The number of brokers is the lab's default, {sum(cluster.nodes)}.")
    tables["cluster"]["system"] = cluster.system  # a path is absolute now
    value_origins = origins_in(_source_of(configuration), tables) | option_origins(tables, options)
    settings = _resolved(plan, value_origins)
    declare_secrets(secret_keys(plan, settings.declared))
    for table, key in settings.replaced_slots():
        tables.get(table, {}).pop(key, None)
        value_origins.pop((table, key), None)
    overruled = {settings.declared.name_of(key) for key in parse_properties(options.settings)}
    origins = {key: at for key, at in configuration.origins.items() if settings.declared.name_of(key) not in overruled}
    assumed += deviation_sentences(settings)
    completed = replace(configuration, tables=tables, assumed=assumed, origins=origins, value_origins=value_origins)
    return completed.with_settings(settings)


def _resolved(plan: Plan, origins: Origins) -> Resolved:
    """Return the values in force, or none for a compose file, whose settings only a start tells."""
    product = product_named(plan.cluster.system)
    return Resolved(Declarations()) if product.survey is not None else product.resolved_settings(plan, origins)


def _with_version(tables: dict[str, Any], *, is_plan: bool) -> list[str]:
    """Give the tables a current release unless they have a version, and return the sentence about it. A plan gets
    the one that `lab run` gives it."""
    cluster = tables.get("cluster")
    if not isinstance(cluster, dict) or cluster.get("version"):
        return []
    product = product_named(str(cluster.get("system")))
    if (download := product.download()) is None:
        return []
    mode = mode_named(product.modes(), str(cluster.get("mode", "")))
    usual = download.default_version if is_plan else current_release(cluster["system"])
    cluster["version"] = (mode and mode.default_version) or usual
    return [f"The version is {cluster['version']}; --version names another."]
