"""Lays the options over the tables of files, a plan or a compose file, and checks the result."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from checkers.text.passwords import declare_secrets
from lab.discovery.versions import current_release
from lab.errors import PlanError, SetupError
from lab.plan_checks.checked_plan import check_tables, plan_of_tables
from lab.plan_checks.options import RunOptions, apply_options, default_tables, option_origins, parse_properties
from lab.plans.mistakes import OPTIONS, Source
from lab.plans.plan import Plan
from lab.plans.spellings import as_meant
from lab.plans.toml_reader import read_source
from lab.settings.assignments import Layer, Origin, Origins, key_of, slots_in
from lab.settings.declared import Declarations
from lab.settings.resolved import Resolved
from lab.settings.sentences import deviation_sentences
from lab.systems.config_parsing.configuration import Configuration, Location
from lab.systems.interface.modes import mode_named
from lab.systems.interface.plan_settings import origins_in
from lab.systems.interface.secret_settings import secret_keys
from lab.systems.registry import product_named

_OF_ONE_RUN: Final = ("name", "text", "seed", "time_limit", "fault", "nemesis", "versions")
"""The keys of a plan that an assessment sets for each event."""


def configuration_of_containers(compose: Path, options: RunOptions, topic: str | None) -> Configuration:
    """Return the cluster of a compose file whose containers run."""
    if options.system:
        raise PlanError(f"{compose} is a compose file, and so the system; leave out --system")
    if not compose.is_file():
        raise PlanError(f"{compose} does not exist")
    name = compose.absolute().parent.name if compose.stem in ("compose", "docker-compose") else compose.stem
    return configuration_of_options(
        Configuration(name, {}, files=[compose.name]), replace(options, system=str(compose)), topic
    )


def checked_with_server(configuration: Configuration) -> Configuration:
    """Raise PlanError for what only the server or its system file can refuse. A missing server is only noted."""
    try:
        check_tables(configuration.tables, source_of(configuration), may_start=False)
    except SetupError as error:
        return replace(configuration, missing=str(error))
    return configuration


def source_of(configuration: Configuration) -> Source:
    """Return the source that mistakes in a configuration name."""
    tables = as_meant(configuration.tables)
    return Source(configuration.name, tables, what="files", origins=configuration.value_origins)


def configuration_of_options(named: Configuration, options: RunOptions, topic: str | None) -> Configuration:
    """Return the default cluster with the options laid over it."""
    return completed_configuration(replace(named, tables=default_tables(options)), options, Source(OPTIONS), topic)


def configuration_of_plan(path: Path, options: RunOptions, topic: str | None) -> Configuration:
    """Return the cluster of a plan, without its faults."""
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
    return completed_configuration(configuration, options, source, topic)


def completed_configuration(
    configuration: Configuration, options: RunOptions, source: Source, topic: str | None
) -> Configuration:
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
    value_origins = origins_in(source_of(configuration), tables) | option_origins(tables, options)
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
