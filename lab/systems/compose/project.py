"""Reads a user's Docker Compose file into the services and images to run, and lists what is left out or refused.

Docker Compose itself parses the file, so that variables, anchors, profiles and includes mean what they mean there. Its
command ``config`` needs no engine. The result holds the user's passwords, so it is never stored.
"""

import hashlib
import json
import os
import re
import subprocess
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cache
from itertools import islice
from pathlib import Path
from typing import Any, Final

import yaml

from checkers.text.formatting import joined
from lab.container_spec import Container, Endpoint, Image, MountKind
from lab.errors import PlanError, SetupError
from lab.hosts.containers.bundle import refusal_of, rights_of
from lab.hosts.containers.images import MissingImageError, load_image
from lab.plan.plan import HELPER
from lab.plan.spellings import dotted
from lab.plan.synonyms import nearest
from lab.plan.system_names import is_system_file, system_named
from lab.plan.topology import property_text
from lab.systems.compose.drivers import shipped_compose_drivers
from lab.systems.compose.passwords import masked, passwords_of, spellings
from lab.systems.compose.service_tables import (
    Table,
    has_limits,
    node_count,
    node_names,
    outline_of,
    refused_keys,
    services_of,
    unapplied_keys,
)
from lab.systems.compose.services import FILE_BYTES_MAX, HEALTHY, Service
from lab.systems.system_files.attribute_checks import ROLE_NAME
from lab.systems.system_files.system_file import digest_of, source_of

EXTENSION: Final = "x-brokerlab"
STANDALONE: Final = "docker-compose"
ANSWER_S: Final = 60.0
BYTES_MAX: Final = 4_000_000
MEMORY_MAX_KB: Final = 700_000
"""For Compose, which expands anchors without a limit."""
OVERRIDDEN: Final = ("compose", "docker-compose")
"""Compose lays the first NAME.override.yml over a file with any of these names, unless the user names the files."""
UNSET: Final = "unset variables"
"""Under this key, `resolved` adds the names of those that the file uses without a default."""
ABOUT_FILES: Final = "about files"
"""Under this key it adds sentences about the other files that Compose has read, or that the user may expect it to."""
_OUT_OF_MEMORY: Final = re.compile(r"out of memory|cannot allocate memory")
# A name with small letters is more likely the rest of a password that has a dollar sign.
_UNSET_WARNING: Final = re.compile(r'The \\?"([A-Z][A-Z0-9_]+)\\?" variable is not set')
_BEFORE_QUOTED_INPUT: Final = re.compile(r"(?s)(unterminated quoted value|in variable name|with another \$\.)\s.*")
"""After these words, an error of Compose repeats a line of the user, which may have a password."""


class _Loader(yaml.SafeLoader):
    """Compose writes YAML 1.2, in which = and << are strings like any other."""


for _tag in ("value", "merge", "timestamp"):
    _Loader.add_constructor(f"tag:yaml.org,2002:{_tag}", lambda _, node: node.value)


def resolved(path: Path) -> dict[str, Any]:
    """Return the tables of a compose file in their long form, with the tables x-brokerlab; those have only strings as
    values. Raises PlanError, and SetupError if Compose is not installed."""
    if not path.is_file():
        raise PlanError(f"cannot read the compose file {path}: there is no such file")
    folder, files, remarks = _files_of(path)
    tables = _config(path, [word for file in files for word in ("--file", str(file))], folder=folder)
    tables[ABOUT_FILES] = remarks
    _add_contents_of_variables(path, tables, folder)
    for table in (tables, *tables.setdefault("services", {}).values()):
        table[EXTENSION] = _as_strings(table.get(EXTENSION) or {})
    return tables


def _unset_text(names: Sequence[str]) -> str:
    """Return the sentence about variables that the file uses and that have no value."""
    hint = " (`sudo lab` drops yours; `lab COMMAND --sudo` keeps them)" if "SUDO_UID" in os.environ else ""
    return f"these variables are not set{hint}, and count as empty: {joined(names, len(names))}"


def _files_of(path: Path) -> tuple[Path, list[Path], list[str]]:
    """Return the folder in which to call Compose, the files to name to it, and sentences for the user.

    If COMPOSE_FILE lists the file, no file is named, and Compose follows that variable. Otherwise the file's override
    file is laid over it, as `docker compose up` would do.
    """
    remarks = []
    for folder in dict.fromkeys((path.parent.absolute(), Path.cwd())):
        listed = _listed_files(path, folder)
        places = [os.path.realpath(file) for file in listed]
        if os.path.realpath(path) in places:
            own = places.index(os.path.realpath(path))
            remarks = [f"it is laid over {file.name}, as Compose does" for file in listed[:own]]
            return folder, [], [*remarks, *map(_override_text, listed[own + 1 :])]
        if listed:
            remarks = [f"COMPOSE_FILE is not followed, since it does not list {path.name}"]
    names = [f"{stem}.override{suffix}" for stem in OVERRIDDEN for suffix in (".yml", ".yaml")]
    overrides = [file for file in map(path.with_name, names) if path.stem in OVERRIDDEN and file.is_file()][:1]
    return path.parent, [path, *overrides], [*remarks, *map(_override_text, overrides)]


def _override_text(file: Path) -> str:
    return f"{file.name} is laid over it, as Compose does"


def _listed_files(path: Path, folder: Path) -> list[Path]:
    """Return the files in COMPOSE_FILE, as Compose reads that from the environment and from the .env of a folder."""
    is_mentioned = "COMPOSE_FILE" in os.environ or "COMPOSE_ENV_FILES" in os.environ
    with suppress(OSError):
        is_mentioned = is_mentioned or b"COMPOSE_FILE" in (folder / ".env").read_bytes()
    if not is_mentioned:
        return []
    values = _variables(path, ["COMPOSE_FILE", "COMPOSE_PATH_SEPARATOR"], folder)
    names = (values.get("COMPOSE_FILE") or "").split(values.get("COMPOSE_PATH_SEPARATOR") or os.pathsep)
    return [folder / name for name in names if name]


def _variables(path: Path, names: Sequence[str], folder: Path) -> dict[str, str | None]:
    """Return the values that variables have for Compose in a folder. It prints only those that a service gets."""
    text = json.dumps({"name": "variables", "services": {"all": {"image": "none", "environment": names}}})
    tables = _config(path, ["--project-directory", ".", "--file", "-"], text, folder=folder)
    return dict(tables["services"]["all"]["environment"])


@cache
def compose_command() -> tuple[str, ...]:
    """Return the command of Compose, version 2 or later. Raises SetupError."""
    for command in (("docker", "compose"), (STANDALONE,)):
        with suppress(OSError, subprocess.TimeoutExpired):
            done = subprocess.run([*command, "version", "--short"], capture_output=True, timeout=ANSWER_S, check=False)
            if not done.returncode and not done.stdout.lstrip(b"v").startswith(b"1."):
                return command
    raise SetupError(
        f"reading a compose file needs `docker compose` or `{STANDALONE}`, version 2 or later; it needs no engine, and "
        f"conda-forge has it as the package {STANDALONE}"
    )


def _add_contents_of_variables(path: Path, tables: dict[str, Any], folder: Path) -> None:
    """Give the secrets and configs that come from variables their content, which Compose does not print."""
    defined = [one for kind in ("secrets", "configs") for one in tables.get(kind, {}).values() if "environment" in one]
    if defined:
        values = _variables(path, [one["environment"] for one in defined], folder)
        for one in defined:
            if values.get(one["environment"]) is not None:
                one["content"] = values[one["environment"]]


def _config(path: Path, options: Sequence[str], standard_input: str = "", *, folder: Path) -> dict[str, Any]:
    """Return the tables that Compose prints as YAML; it leaves the extensions of services out of its JSON."""
    script = f'ulimit -d {MEMORY_MAX_KB} 2>/dev/null; exec env "$@"'  # the shell itself sets PWD to `folder`
    limited = ["/bin/sh", "-c", script, "sh", f"PWD={os.environ.get('PWD') or os.getcwd()}"]
    try:
        done = subprocess.run(
            [*limited, *compose_command(), *options, "config"], cwd=folder, input=standard_input.encode(),
            capture_output=True, timeout=ANSWER_S, check=False,
        )  # fmt: skip
    except subprocess.TimeoutExpired:
        raise PlanError(f"{path}: Compose has not read it within {ANSWER_S:g} s") from None
    errors = done.stderr.decode(errors="replace")
    unset = sorted(set(_UNSET_WARNING.findall(errors)))
    if done.returncode and _OUT_OF_MEMORY.search(errors):
        raise PlanError(f"{path} is too large: Compose needs more than {MEMORY_MAX_KB // 1000} MB to expand it")
    if done.returncode:
        lines = [line for line in errors.splitlines() if "level=warning" not in line]
        reason = _BEFORE_QUOTED_INPUT.sub(r"\1", " ".join(lines).strip())
        hints = [_unset_text(unset)] if unset else []
        raise PlanError("\n  ".join([f"{path}: Compose refuses it: {reason[-800:]}", *hints]))
    if len(done.stdout) > BYTES_MAX:
        raise PlanError(f"{path} is too large: it comes to more than {BYTES_MAX:,} bytes")
    tables: dict[str, Any] = _with_single_dollars(yaml.load(done.stdout, _Loader))
    return tables | {UNSET: unset}


def _as_strings(value: Any) -> Any:
    if isinstance(value, dict):
        return {str(key): _as_strings(inner) for key, inner in value.items()}
    return property_text(value) if isinstance(value, str | int | float) else value


def _with_single_dollars(value: Any) -> Any:
    """Undo the doubling by which Compose keeps a dollar sign from being read as a variable again."""
    if isinstance(value, dict):
        return {key: _with_single_dollars(inner) for key, inner in value.items()}
    if isinstance(value, list):
        return [_with_single_dollars(inner) for inner in value]
    return value.replace("$$", "$") if isinstance(value, str) else value


FILE_OPTIONS: Final = ("system", "settings", "user", "password", "port")
SERVICE_OPTIONS: Final = ("ignore", "role", "port", "user", "password")
CONTAINERS_MAX: Final = 64
FILES_MAX: Final = 200
"""How many files of one mounted folder are read. A folder with more holds data, and no configuration."""
LOG_NAME: Final = re.compile(r"\.(log|aof|out)\b")
DATA_NAME: Final = re.compile(r"\.(aof|rdb|blk|wal|rdq)$|^\d{20}|^meta\.(properties|inf)$")
CONFIGURATION_SUFFIXES: Final = ".acl .cfg .cnf .conf .config .env .ini .properties .sh .toml .xml .yaml .yml"
TRUTH: Final = {"yes": "true", "on": "true", "no": "false", "off": "false"}
LAB_HOSTS: Final = ("client-", "monitor-")
TO_IGNORE: Final = f"`{EXTENSION}: {{ignore: true}}` in a service leaves it out"


@dataclass(frozen=True, slots=True)
class Project:
    """All that is known of a compose file before anything has started."""

    path: Path
    services: Mapping[str, Service]  # by the names of their nodes
    options: Mapping[str, Any] = field(repr=False)  # the file's own table x-brokerlab
    without_image: Mapping[str, Service]  # those that are left out because their image is missing
    remarks: tuple[str, ...]  # where the lab differs from the file
    omissions: tuple[str, ...]  # the remarks about missing services and variables, which may explain a failed start
    secrets: tuple[str, ...] = field(repr=False)
    digest: str  # of the file, its mounted files and its images, without the passwords

    @property
    def system_file(self) -> Path | None:
        """The user's own system file, if x-brokerlab names one."""
        return _system_file(self.path, self.options)

    def container(self, name: str) -> Container:
        """Return how a service runs."""
        return replace(_container(self.services[name]), secrets=self.secrets)

    def endpoints(self) -> dict[str, Endpoint]:
        """Return how each service is reached."""
        return {name: Endpoint(one.names, one.address, one.published) for name, one in self.services.items()}

    def given_roles(self) -> dict[str, str]:
        """Return the roles in the cluster that x-brokerlab gives to services."""
        roles = {name: service.options.get("role", HELPER) for name, service in self.services.items()}
        return {name: role for name, role in roles.items() if role != HELPER}

    def image_ids(self) -> dict[str, str]:
        """Return the id of each image by its name."""
        return {service.image: _container(service).image.id for service in self.services.values()}

    def announcement(self) -> list[str]:
        """Return sentences that say which images will run with which rights, and which files they can read."""
        users: dict[tuple[str, str, str], list[str]] = defaultdict(list)
        for name, service in self.services.items():
            container = _container(service)
            users[service.image, container.image.id.rpartition(":")[2][:12], rights_of(container)].append(name)
        lines = [
            f"{self.path.name} runs the image {image} ({digest}) for {joined(names)}: {rights}"
            for (image, digest, rights), names in users.items()
        ]
        mounted = {volume.source for one in self.services.values() for volume in one.volumes if volume.kind == "bind"}
        if paths := sorted(self._shown(source) for source in mounted if os.path.exists(source)):
            lines.append(f"its containers can read {joined(paths, len(paths))}; they write to copies only")
        if self.system_file is not None:
            lines.append(f"it runs the code in the system file {self.system_file}")
        return lines

    def _shown(self, source: str) -> str:
        folder = self.path.parent
        return f"./{Path(source).relative_to(folder)}" if Path(source).is_relative_to(folder) else source


def read_project(path: Path) -> Project:
    """Read a compose file and load its images. Raises PlanError with all that cannot work, and SetupError if Compose or
    a needed image is missing."""
    tables = resolved(path)
    options = _options(tables, FILE_OPTIONS, path.name)
    own = {key: _options(one, SERVICE_OPTIONS, f"{path.name}: {key}") for key, one in tables["services"].items()}
    ignored = [key for key in own if own[key].get("ignore") == "true"]
    wanted = {key: one for key, one in tables["services"].items() if key not in ignored and node_count(one)}
    if not 0 < (count := sum(map(node_count, wanted.values()))) <= CONTAINERS_MAX:
        raise PlanError(f"{path.name} has {count} containers to run; the lab runs 1 to {CONTAINERS_MAX}")
    images, without_image = _images(path, tables["name"], wanted)
    kept = tables | {"services": {key: wanted[key] for key in images}}
    services = _services(path, kept, images, {key: options | own[key] for key in images})
    files = {name: _mounted_files(service) for name, service in services.items()}
    passwords = {password for name, one in services.items() for password in passwords_of(one, files[name])}
    for driver in shipped_compose_drivers().values():
        passwords.update(*map(driver.passwords, services.values()))
    secrets = spellings(passwords)
    digest = hashlib.sha256()
    configurations = {name: _without_data(services[name], texts) for name, texts in files.items()}
    for string in _strings([kept, configurations, [image.id for image in images.values()]]):
        digest.update(json.dumps(masked(string, secrets)).encode())
    if (system_file := _system_file(path, options)) is not None:
        digest.update(source_of(system_file))
    left_out = (
        *([f"left out, as {EXTENSION} says: {joined(ignored)}"] if ignored else []),
        *(f"left out: {key}, because its image {image} is missing" for key, image in without_image.items()),
    )
    unset = [_unset_text(tables[UNSET])] if tables[UNSET] else []
    remarks = (*tables[ABOUT_FILES], *left_out, *_differences(kept), *unset, *_old_data(services))
    absent = {key: outline_of(key, wanted[key], image, own[key]) for key, image in without_image.items()}
    return Project(path, services, options, absent, remarks, (*left_out, *unset), secrets, digest_of(digest.digest()))


def _container(service: Service) -> Container:
    assert service.container is not None, "`services_of` gives one to each"
    return service.container


def _system_file(path: Path, options: Table) -> Path | None:
    name = options.get("system", "")
    return path.parent / name if is_system_file(name) else None


def _options(table: Table, known: tuple[str, ...], place: str) -> dict[str, Any]:
    """Return the checked table x-brokerlab of the file or of a service. Raises PlanError."""
    options = table[EXTENSION]
    place = f"{place}: {EXTENSION}"
    if not isinstance(options, dict):
        raise PlanError(f"{place} must be a table with some of the keys {', '.join(known)}")
    options = _as_meant(options)
    for key, value in options.items():
        if key not in known:
            raise PlanError(f"{place} has no key {key!r}{nearest(key, known)}")
        values = list(value.values()) if key == "settings" and isinstance(value, dict) else [value]
        if isinstance(value, dict) != (key == "settings") or not all(isinstance(one, str) for one in values):
            raise PlanError(f"{place}.{key} must be {'a table of single values' if key == 'settings' else 'one value'}")
    if options.get("ignore", "true") not in ("true", "false"):
        raise PlanError(f"{place}.ignore must be true or false")
    if not ROLE_NAME.fullmatch(options.get("role", HELPER)):
        raise PlanError(f"{place}.role must be one word in lower case, such as broker, controller or {HELPER}")
    if not ((port := options.get("port", "1")).isdecimal() and len(port) < 6 and 0 < int(port) < 65536):
        raise PlanError(f"{place}.port must be a number from 1 to 65535")
    if (
        "system" in options
        and not is_system_file(options["system"])
        and options["system"] not in shipped_compose_drivers()
    ):
        known_systems = f"{', '.join(shipped_compose_drivers())}, or a system file NAME.py"
        raise PlanError(f"{place}.system: {options['system']!r} is unknown; known: {known_systems}")
    return options


def _as_meant(options: Table) -> dict[str, Any]:
    """Return a table x-brokerlab with one spelling for each value, and with nested settings joined by dots."""
    meant = dict(options)
    if isinstance(settings := options.get("settings"), dict):
        meant["settings"] = dict(dotted(settings))
    for key in (key for key in ("ignore", "role", "system") if isinstance(options.get(key), str)):
        word = options[key].lower()
        meant[key] = {"ignore": TRUTH.get(word, word), "role": word, "system": system_named(options[key])}[key]
    return meant


def _images(path: Path, project: str, services: Mapping[str, Table]) -> tuple[dict[str, Image], dict[str, str]]:
    """Return the image of each service, and the names of the missing ones. Raises SetupError if a service that could
    run waits for one that cannot, or if none can."""
    images: dict[str, Image] = {}
    names = {key: table.get("image") or f"{project}-{key}" for key, table in services.items()}
    missing: dict[str, str] = {}
    for key, name in names.items():
        try:
            images[key] = load_image(name)
        except MissingImageError as error:
            missing[key] = f"{error}{'; `docker compose build` builds it' if 'build' in services[key] else ''}"
    for key in images:
        for other, dependency in services[key].get("depends_on", {}).items():
            if other in missing and dependency.get("required", True):
                raise SetupError(f"{path.name}: {key} depends on {other}, and {missing[other]}; {TO_IGNORE}")
    if not images:
        raise SetupError(f"{path.name}: " + "\n  ".join(dict.fromkeys(missing.values())))
    return images, {key: names[key] for key in missing}


def _services(path: Path, tables: Table, images: Mapping[str, Image], options: Table) -> dict[str, Service]:
    """Return the services by the names of their nodes. Raises PlanError with all that cannot work."""
    services: dict[str, Service] = {}
    refusals = []
    for key, table in tables["services"].items():
        if refused := refused_keys(table):
            refusals.append(f"{key} has {joined(refused)}, which the lab cannot provide")
            continue
        try:
            for service in services_of(key, tables, images[key], options[key]):
                if service.name in services or (service.name.startswith(LAB_HOSTS) and service.name[-1].isdigit()):
                    raise ValueError(f"another host has the name {service.name}")
                if reason := refusal_of(_container(service)):
                    raise ValueError(reason)
                services[service.name] = service
        except ValueError as error:
            refusals.append(f"{key} cannot run: {error}")
    refusals += [
        f"{service.key} waits until {other} is healthy, which has no health check"
        for service in services.values()
        for other, condition in service.depends_on.items()
        if condition == HEALTHY and other in services and services[other].health_check is None
    ]
    if refusals:
        raise PlanError("\n  ".join([*(f"{path.name}: {refusal}" for refusal in dict.fromkeys(refusals)), TO_IGNORE]))
    return services


def _mounted_files(service: Service) -> dict[str, str]:
    """Return the small text files that are mounted into a service, by their paths in its container."""
    files = {}
    for mount in _container(service).mounts:
        if mount.kind is MountKind.CONTENT:
            files[mount.target] = mount.content.decode()
        elif mount.kind is MountKind.BIND:
            source = Path(mount.source)
            below = (file for file in islice(_files_below(source), FILES_MAX) if not LOG_NAME.search(file.name))
            for file in (source, *below):
                if os.path.isfile(file) and os.access(file, os.R_OK) and file.stat().st_size <= FILE_BYTES_MAX:
                    with file.open("rb") as opened:
                        content = opened.read(FILE_BYTES_MAX)
                    if b"\0" not in content:
                        files[str(mount.target / file.relative_to(source))] = content.decode(errors="replace")
    return files


def _without_data(service: Service, files: Mapping[str, str]) -> dict[str, str]:
    """Return those of the mounted files that may configure a service. In a writable folder, the others are its data,
    which the user's own running cluster may change at any time."""
    folders = [volume.target for volume in service.volumes if not volume.read_only and volume.target not in files]
    return {
        path: text
        for path, text in files.items()
        if Path(path).suffix in CONFIGURATION_SUFFIXES.split() or not any(map(Path(path).is_relative_to, folders))
    }


def _old_data(services: Mapping[str, Service]) -> Iterator[str]:
    """Yield a sentence about the services whose writable folders have the files of a server that has run before."""
    names = [
        name
        for name, service in services.items()
        for volume in service.volumes
        if volume.kind == "bind" and not volume.read_only
        if any(DATA_NAME.search(file.name) for file in islice(_files_below(Path(volume.source)), FILES_MAX))
    ]
    if names := list(dict.fromkeys(names)):
        yield f"the mounted folders of {joined(names)} have data of earlier starts, with which the copies begin"


def _files_below(folder: Path) -> Iterator[Path]:
    """Yield the files of a folder, those near its top first."""
    folders = [folder]
    for parent in islice(folders, FILES_MAX):
        _, inner, names = next(os.walk(parent), ("", [], []))
        folders += [parent / name for name in sorted(inner) if not (parent / name).is_symlink()]
        yield from (parent / name for name in sorted(names) if not (parent / name).is_symlink())


def _strings(value: object) -> Iterator[str]:
    """Yield the keys and values of nested tables and lists."""
    if isinstance(value, dict | list | tuple):
        for inner in sorted(value.items()) if isinstance(value, dict) else value:
            yield from _strings(inner)
    else:
        yield str(value)


def _differences(tables: Table) -> Iterator[str]:
    """Yield a sentence for each thing in the file that the lab does otherwise than an engine."""
    services = tables["services"]
    if limited := [key for key, table in services.items() if has_limits(table)]:
        yield f"the limits on memory and CPUs of {joined(limited)} are not applied"
    unapplied = {name: unapplied_keys(table) for name, table in services.items()}
    for key in dict.fromkeys(key for keys in unapplied.values() for key in keys):
        yield f"the key {key} of {joined([name for name, keys in unapplied.items() if key in keys])} is not applied"
    networks = [set(table.get("networks", ())) for table in services.values()]
    if any(first.isdisjoint(second) for first in networks for second in networks if first and second):
        yield "all services are in one network, although the file separates some"
    for volume in tables.get("volumes", ()):
        users = [
            name
            for key, table in services.items()
            if any(one.get("source") == volume for one in table.get("volumes", ()))
            for name in node_names(key, table)
        ]
        if len(users) > 1:
            yield f"{joined(users)} do not share the volume {volume}; each has its own copy"
    if external := [name for name, volume in tables.get("volumes", {}).items() if volume.get("external")]:
        yield f"external volumes begin empty: {joined(external)}"
