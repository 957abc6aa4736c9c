"""Recognizes the system of a folder with configuration files, and lets the reader of that system read them."""

import re
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from lab.errors import PlanError
from lab.plan_checks.options import RunOptions, parse_properties
from lab.plans.mistakes import Mistake, Source, refusal
from lab.plans.planfile import stands_for_default_plan
from lab.settings.formats.entries import FormatError
from lab.settings.formats.text_files import TextFile, name_below, paths_below, places_text, text_file, text_files
from lab.sources.clusters import Found, clusters_in
from lab.systems.configuration import Configuration
from lab.systems.file_reading import Reading, printable
from lab.systems.registry import product_named

COMPOSE_NAMES: Final = ("compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml")
NO_BREAK: Final = "\N{NO-BREAK SPACE}"
UNREAD_MAX: Final = 10  # names in the sentence about the files that were not read


def configuration_of_files(
    source: Path, options: RunOptions, topic: str | None, *, builds: bool = True
) -> Configuration | None:
    """Return the cluster of a configuration file or of a folder with such files, without the options laid over it.
    None if no system has such files. Raises PlanError with all mistakes."""
    paths = paths_below(source)
    files = [*text_files(source, paths)]
    wrong_spaces = {file.path: lines for file in files if (lines := _lines_with_wrong_spaces(file))}
    files = [
        replace(file, text=file.text.replace(NO_BREAK, " ")) if file.path in wrong_spaces else file for file in files
    ]
    try:
        found = _chosen(source, [*clusters_in(files)], options.system)
    except FormatError as error:
        raise PlanError(printable(f"{error.where}: {error}")) from None
    if found is None:
        return None
    system, unwrapped = found.system, found.unwrapped
    if unwrapped.mistakes:
        raise refusal([*map(Mistake, unwrapped.mistakes)], Source("", what="files"))
    product = product_named(system)
    reader, download = product.reader(), product.download()
    assert reader is not None
    reading = Reading(
        source,
        [*unwrapped.servers, *unwrapped.topics, *found.beside],
        version=options.version or "",
        default_version="" if download is None else download.default_version,
        topic=topic or "",
        overruled=parse_properties(options.settings),
        declared=product.declared_settings(),
        deployment=unwrapped.deployment,
        builds=builds,
    )
    reading.used |= {*unwrapped.sources}
    reading.assumed += unwrapped.assumed
    reading.conditions += unwrapped.conditions
    if (version := unwrapped.deployment.version) and not options.version:
        reading.set_version(version.value, f"The version is {version.value}, as {version.place} says.")
    reading.tables["cluster"]["system"] = system
    reader.read(reading)
    for file in (file for file in files if file.path in wrong_spaces and file.name in reading.used):
        where = places_text(f"{file.name}:{line}" for line in wrong_spaces[file.path])
        reading.refuse(where, "a no-break space stands beside the key, as in text from a web page; write a space")
    if reading.mistakes:
        raise refusal([*map(Mistake, reading.mistakes)], Source("", what="files"))
    empty = {file.name: f"{file.name} (empty)" for file in files if not file.text.strip()}
    unread = [empty.get(name, name) for path in paths if (name := name_below(source, path)) not in reading.used]
    return Configuration(
        source.resolve().name if source.is_dir() else source.stem,
        {name: table for name, table in reading.tables.items() if table},
        [*map(printable, dict.fromkeys(reading.assumed))],
        [*map(printable, reading.replaced)],
        [*map(printable, [*unwrapped.left_out, *reading.left_out, *_unread_sentences(unread)])],
        reading.origins,
        conditions=reading.conditions,
        value_origins=reading.value_origins,
        files=[printable(file.name) for file in files if file.name in reading.used],
        deployment=reading.deployment,
        inventory=reading.inventory,
    )


def is_compose_file(path: Path) -> bool:
    """Return whether a file has the ending of a compose file and services, unlike Spring's or Kubernetes' YAML."""
    file = text_file(path, path.name) if stands_for_default_plan(path) else None
    return file is not None and any(re.match(r"""["']?(services|include)["']?\s*:""", line) for line in file.lines)


def compose_file_in(source: Path) -> Path:
    """Return the compose file of a source in which no system has files of its own. Raises PlanError without one."""
    for name in COMPOSE_NAMES:
        if (source / name).is_file():
            return source / name
    raise PlanError(
        f"{source} {'has' if source.is_dir() else 'is'} no file that the lab recognizes: Kafka's server.properties, "
        "the file of a RocketMQ broker, that of a NATS server or stream, redis.conf or sentinel.conf, rabbitmq.conf "
        "or definitions, a compose file, or a plan (NAME.toml)"
    )


def _lines_with_wrong_spaces(file: TextFile) -> list[int]:
    """Return the numbers of the lines whose key a server would not recognize, because of a no-break space."""
    lines = file.lines if NO_BREAK in file.text else ()
    return [number for number, line in enumerate(lines, 1) if re.match(rf'[ \t]*(?:[\w."-]+ ?[:=]?)?{NO_BREAK}', line)]


def _chosen(source: Path, clusters: Sequence[Found], system: str | None) -> Found | None:
    found = "; ".join(f"{one.system}: {one.unwrapped.name}" for one in clusters)
    wanted = [one for one in clusters if system in (None, one.system)]
    if clusters and not wanted:
        raise PlanError(printable(f"{source} has no files of {system}, but of {found}"))
    if len(wanted) > 1:
        raise PlanError(printable(f"{source} has files of several systems ({found}); choose one with --system"))
    return next(iter(wanted), None)


def _unread_sentences(names: Sequence[str]) -> list[str]:
    composed = [name for name in names if re.search(r"compose[^/]*\.ya?ml$", name)]
    others = [name for name in names if name not in composed]
    why = "its options and variables may overrule the files; name the compose file itself to assess its containers"
    return [
        *([f"{places_text(composed)}: {why}."] if composed else []),
        *([f"Files that were not read: {places_text(others, UNREAD_MAX)}."] if others else []),
    ]
