"""Turns what a user names (configuration files, a compose file, a plan, or options alone) into a `Configuration`."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from checkers.report.passwords import declare_secrets, masked_tables
from lab.errors import PlanError, SetupError
from lab.plan_checks.checked_plan import check_tables, plan_of_tables
from lab.plan_checks.options import RunOptions, apply_options, default_tables, option_origins, parse_properties
from lab.plans.mistakes import OPTIONS, Source
from lab.plans.plan import Cluster, Plan
from lab.plans.planfile import stands_for_default_plan, tables_text
from lab.plans.shipped_plans import find_plan
from lab.plans.spellings import as_meant
from lab.plans.system_names import names_text
from lab.plans.toml_reader import read_source
from lab.settings.assignments import Layer, Origin, Origins, key_of, slots_in
from lab.settings.declared import Declarations
from lab.settings.resolved import Resolved
from lab.settings.sentences import deviation_sentences
from lab.sources.user_files import compose_file_in, configuration_of_files, is_compose_file
from lab.systems.configuration import Configuration, Location
from lab.systems.file_reading import printable
from lab.systems.plan_settings import origins_in
from lab.systems.registry import product_named
from lab.systems.secret_settings import secret_keys

_OF_ONE_RUN: Final = ("name", "text", "seed", "time_limit", "fault", "nemesis", "versions")
"""The keys of a plan that an assessment sets for each event."""


def configuration_of(
    source: Path | None,
    *,
    system: str | None = None,
    version: str | None = None,
    settings: Sequence[str] = (),
    topic: str | None = None,
    with_server: bool = True,
) -> Configuration:
    """Return the cluster that ``source`` describes; without one, the default cluster of ``system``.

    ``settings`` are texts KEY=VALUE that overrule the source, as ``version`` does. Nothing is started and no file is
    changed. Without ``with_server``, nothing is checked that needs the server. Raises PlanError with all mistakes.
    """
    options = RunOptions(system=system, version=version, settings=tuple(settings))
    if source is None:
        if not system:
            raise PlanError(f"name your configuration files, a compose file or a plan; or --system: {names_text()}")
        return _of_options(options, Path(system).stem, topic)
    if source.is_dir() or (source.is_file() and source.suffix.lower() != ".toml" and not is_compose_file(source)):
        if (configuration := configuration_of_files(source, options, topic, builds=with_server)) is not None:
            configuration = _completed(configuration, options, Source(str(source)), None)
            return _checked(configuration) if with_server else configuration
        source = compose_file_in(source)
    if stands_for_default_plan(source):
        if system:
            raise PlanError(f"{source} is a compose file, and so the system; leave out --system")
        if not source.is_file():
            raise PlanError(f"{source} does not exist")
        name = source.absolute().parent.name if source.stem in ("compose", "docker-compose") else source.stem
        return _of_options(replace(options, system=str(source)), name, topic)
    return _of_plan(find_plan(source), options, topic)


def configuration_text(configuration: Configuration) -> str:
    """Return what --dry-run prints: what was assumed, replaced and left out, and the tables that every event gets."""
    lists = {
        "Files that were read": configuration.files,
        "Settings that decide": [*map(str, configuration.deciding_settings)],
        "Settings without effect": configuration.without_effect,
        "Assumed": configuration.assumed,
        "Replaced by the lab's values": configuration.replaced,
        "Left out": configuration.left_out,
        "Missing on this machine": [*filter(None, [configuration.missing])],
    }
    parts = [f"{configuration.name}: {Path(configuration.tables['cluster'].get('system', Cluster().system)).name}"]
    parts += [
        "\n".join([f"{title}:", *(f"  - {printable(line)}" for line in lines)])
        for title, lines in lists.items()
        if lines
    ]
    tables = tables_text(masked_tables(configuration.tables))
    return "\n\n".join([*parts, f"The cluster in the lab:\n\n{tables}"]).rstrip()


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


def _of_options(options: RunOptions, name: str, topic: str | None) -> Configuration:
    return _completed(Configuration(name, default_tables(options)), options, Source(OPTIONS), topic)


def _of_plan(path: Path, options: RunOptions, topic: str | None) -> Configuration:
    source = read_source(path)
    origins: dict[str, list[Location]] = {}
    value_origins = {slot: Origin(Layer.PLAN, path.name, source.lines.get(slot, 0)) for slot in slots_in(source.tables)}
    for slot, origin in value_origins.items():
        origins.setdefault(key_of(slot), []).append(Location(path, origin.line or None, slot[1]))
    has_faults = source.tables.get("fault") or source.tables.get("nemesis")
    left_out = ["The plan's faults: an assessment tries its own events."] if has_faults else []
    configuration = Configuration(
        path.stem, source.tables, left_out=left_out, origins=origins, value_origins=value_origins
    )
    return _completed(configuration, options, source, topic)


def _completed(configuration: Configuration, options: RunOptions, source: Source, topic: str | None) -> Configuration:
    """Lay the options over a configuration, check it, and say which defaults of the lab it relies on."""
    tables = apply_options({key: part for key, part in configuration.tables.items() if key not in _OF_ONE_RUN}, options)
    assumed = [*_with_version(tables), *configuration.assumed]
    if topic and isinstance(tables.setdefault("load", {}), dict):
        tables["load"]["topic"] = topic
    plan = plan_of_tables(tables, source)
    cluster = plan.cluster
    given: Mapping[str, Any] = tables.setdefault("cluster", {})
    if product_named(cluster.system).survey is not None:
        assumed.append("The services run as the file says. A first start tells the system, its version and its nodes.")
    elif not {"replicas", "sizes"} & set(given):
        assumed.append(f"{sum(cluster.nodes)} nodes hold the messages, as is the lab's default.")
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


def _with_version(tables: dict[str, Any]) -> list[str]:
    """Give the tables the default version of their system unless they have one, and return the sentence about it."""
    cluster = tables.get("cluster")
    if not isinstance(cluster, dict) or cluster.get("version"):
        return []
    download = product_named(str(cluster.get("system"))).download()
    if download is None:
        return []
    cluster["version"] = download.default_version
    return [f"The version is {download.default_version}; --version names another."]
