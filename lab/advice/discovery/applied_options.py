"""Applies options such as --set to the cluster that was read from a user's files, and validates the result.

The cluster may also come from a test plan, a compose file or the broker's defaults.
"""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from checkers.text.passwords import declare_secrets
from lab.advice.config_parsing.configuration import Configuration, Location
from lab.advice.discovery.weakest_values import with_weakest_in_common
from lab.errors import PlanError, SetupError
from lab.plan.key_overrides import place_in_plan
from lab.plan.mistakes import OPTIONS, ParsedToml
from lab.plan.plan import Plan
from lab.plan.settings.assignments import Layer, Origin, Origins, key_of, slots_in
from lab.plan.settings.declared import Declarations
from lab.plan.settings.resolved import Resolved
from lab.plan.settings.sentences import deviation_sentences
from lab.plan.spellings import as_meant
from lab.plan.toml_reader import read_source
from lab.stages.checking.checked_plan import check_tables, plan_of_tables
from lab.stages.checking.options import RunOptions, apply_options, default_tables, option_origins, parse_properties
from lab.systems.interface.modes import mode_named
from lab.systems.interface.plan_settings import origins_in
from lab.systems.interface.secret_settings import secret_keys
from lab.systems.registry import driver_named

_PER_EVENT_KEYS: Final = ("name", "text", "seed", "time_limit", "fault", "nemesis", "versions", "save_cpu")
"""The keys of a plan that an assessment sets for each event."""
_DEPLOYMENT_KEYS: Final = (
    "groups", "replicas", "sizes", "namesrvs", "roles", "ephemeral", "node_values",
    "promote_as", "promote_by", "returns",
)  # fmt: skip
"""The keys of [cluster] for which findings and assumptions describe what was read in a user's files."""


def containers_configuration(compose: Path, options: RunOptions, topic: str | None) -> Configuration:
    """Return the configuration that runs the containers of a compose file, with the options applied. Raises PlanError
    if the file is missing, or --system is given too."""
    if options.system:
        raise PlanError(f"{compose} is a compose file, and so the system; leave out --system")
    if not compose.is_file():
        raise PlanError(f"{compose} does not exist")
    name = compose.absolute().parent.name if compose.stem in ("compose", "docker-compose") else compose.stem
    return default_configuration(
        Configuration(name, {}, files=[compose.name]), replace(options, system=str(compose)), topic
    )


def check_against_server(configuration: Configuration) -> Configuration:
    """Return the configuration after the checks that need the installed server, or the Python file that defines a
    custom system. Raises PlanError if a check fails. If the server is not installed, that is only noted in
    `missing`."""
    try:
        check_tables(configuration.tables, mistake_source(configuration), may_start=False)
    except SetupError as error:
        return replace(configuration, missing=str(error))
    return configuration


def mistake_source(configuration: Configuration) -> ParsedToml:
    """Return the `ParsedToml` by which messages about mistakes in a configuration name the user's files and lines."""
    tables = as_meant(configuration.tables)
    return ParsedToml(configuration.name, tables, what="files", origins=configuration.value_origins)


def default_configuration(empty: Configuration, options: RunOptions, topic: str | None) -> Configuration:
    """Return the configuration of the system's default cluster, with the command-line options applied. ``empty`` is a
    configuration without settings, which supplies the name and the list of files."""
    return complete_configuration(replace(empty, tables=default_tables(options)), options, ParsedToml(OPTIONS), topic)


def plan_configuration(path: Path, options: RunOptions, topic: str | None) -> Configuration:
    """Return the cluster of a plan file with the options applied. The plan's faults are left out."""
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
    return complete_configuration(configuration, options, source, topic)


def complete_configuration(
    configuration: Configuration, options: RunOptions, source: ParsedToml, topic: str | None
) -> Configuration:
    """Return the configuration with the command-line options applied, validated, and with sentences about the lab's
    defaults that it relies on. Raises PlanError; ``source`` lets its message name the files and lines of the
    mistakes."""
    cluster_tables = {key: table for key, table in configuration.tables.items() if key not in _PER_EVENT_KEYS}
    tables = apply_options(cluster_tables, options)
    if configuration.files and not source.tables:
        _refuse_deployment_keys(tables, options)
    assumed = [*_fill_in_version(tables), *configuration.assumed]
    if topic and isinstance(tables.setdefault("load", {}), dict):
        tables["load"]["topic"] = topic
    plan = plan_of_tables(tables, source)
    assumed += _assumed_nodes_sentences(plan, tables.setdefault("cluster", {}))
    tables["cluster"]["system"] = plan.cluster.system  # a path is absolute now
    if plan.files:
        tables |= {"files": [*plan.files], "judge": {**tables.get("judge", {}), "add": [*plan.judge.add]}}

    value_origins = origins_in(mistake_source(configuration), tables) | option_origins(tables, options)
    settings = _resolve_settings(plan, value_origins)
    declare_secrets(secret_keys(plan, settings.declared))
    for table, key in settings.replaced_slots():
        tables.get(table, {}).pop(key, None)
        value_origins.pop((table, key), None)
    # A setting that --set overrules does not come from its line in a file.
    overruled = {settings.declared.name_of(key) for key in parse_properties(options.settings)}
    origins = {
        key: places for key, places in configuration.origins.items() if settings.declared.name_of(key) not in overruled
    }
    assumed += deviation_sentences(settings)
    completed = replace(configuration, tables=tables, assumed=assumed, origins=origins, value_origins=value_origins)
    if plan.nodes and configuration.form is not None:
        completed = with_weakest_in_common(completed, plan, settings)
        settings = _resolve_settings(plan_of_tables(completed.tables, source), completed.value_origins)
    return completed.with_settings(settings)


def _refuse_deployment_keys(tables: Mapping[str, Any], options: RunOptions) -> None:
    """Raise PlanError if --set names a key of the plan that follows from a user's files, or from the event."""
    for name in parse_properties(options.settings):
        place = place_in_plan(tables, name)
        if place is None:
            continue
        if place[0] in ("sites", *_PER_EVENT_KEYS) or (place[0] == "cluster" and place[1] in _DEPLOYMENT_KEYS):
            raise PlanError(
                f"--set {name}: for a cluster from your files, the lab sets this key itself; to change it, write "
                "a plan with `lab new mine.toml --from FOLDER`"
            )


def _assumed_nodes_sentences(plan: Plan, cluster_table: Mapping[str, Any]) -> list[str]:
    """Return a sentence that tells the user where the number of nodes comes from, as a list. The list is empty if the
    plan's [cluster] section, ``cluster_table``, states the number."""
    if driver_named(plan.cluster.system).survey is not None:
        return ["The services run as the file says. A first start tells the system, its version and its nodes."]
    if "replicas" in cluster_table or "sizes" in cluster_table:
        return []
    return [f"The number of brokers is the lab's default, {sum(plan.cluster.nodes)}."]


def _resolve_settings(plan: Plan, origins: Origins) -> Resolved:
    """Return the effective value of each setting of a plan. For a compose file the result is empty, since its settings
    are known only after its containers have started."""
    product = driver_named(plan.cluster.system)
    return Resolved(Declarations()) if product.survey is not None else product.resolved_settings(plan, origins)


def _fill_in_version(tables: dict[str, Any]) -> list[str]:
    """Write a default version into the plan data ``tables`` if it names none. Return a sentence that tells the user
    this version, as a list; empty if nothing was written."""
    cluster = tables.get("cluster")
    if not isinstance(cluster, dict) or cluster.get("version"):
        return []
    product = driver_named(str(cluster.get("system")))
    if (download := product.download()) is None:
        return []
    mode = mode_named(product.modes(), str(cluster.get("mode", "")))
    cluster["version"] = (mode and mode.default_version) or download.default_version
    return [f"The version is {cluster['version']}; --version names another."]
