"""Reads the services of Docker Compose files as containers with their images, variables and mounts."""

import posixpath
import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Final

from lab.plan.settings.deployment import Fact, NodeSet, Spread, Storage
from lab.plan.settings.formats.compose_projects import Projects, env_files_of, environment_of, path_of
from lab.plan.settings.formats.containers import CONFIGURATION, SCRIPT_CALL, Container, Mount, Workload
from lab.plan.settings.formats.dockerfiles import built
from lab.plan.settings.formats.go_durations import go_seconds
from lab.plan.settings.formats.kubernetes_resources import count_at
from lab.plan.settings.formats.placed_texts import Placed, whole_text
from lab.plan.settings.formats.shell_commands import split_words
from lab.plan.settings.formats.text_files import Place, TextFile
from lab.plan.settings.formats.yaml_documents import line_of, words_of
from lab.plan.settings.formats.yaml_tables import Table, Text

VOLUME: Final = re.compile(r"(?P<source>(?:[A-Za-z]:[\\/])?[^:]+):(?P<target>/[^:]*)(?::(?P<options>[\w,]+))?")
"""`source:target:options`. The source may begin with a drive of Windows."""
PUBLISHED_PORT: Final = re.compile(r"(?:.*:)?(\d+):(\d+)(?:/tcp)?")
HOOKS: Final = ("pre_start", "post_start")
SWARM: Final = ("placement", "endpoint_mode", "update_config", "rollback_config")
"""Keys of `deploy` that only `docker stack deploy` follows, which uses several machines."""


def services_in(projects: Projects) -> Iterator[Workload]:
    """Yield the services of all compose projects."""
    for project, document in projects.documents.items():
        services = document.table("services")
        is_swarm = _is_swarm(services)
        of_own_hosts = _with_profile_for_each_host(services)
        for name in services:
            service = services.table(name)
            container = _with_files_of_variables(_container(name, service, project), service, projects, project)
            container = replace(container, mounts=(*_borrowed_mounts(service, services, project), *container.mounts))
            container = _with_dockerfile(_with_drivers(container, document), service, projects.files)
            place = container.place
            host_name = service.text("hostname")
            together = None if is_swarm or name in of_own_hosts else Fact(Spread.TOGETHER, place)
            pin = _pinned_host(service)
            hosts = Fact(Spread.TOGETHER, pin.place) if pin else together
            is_stable = Fact(
                bool(host_name) or not container.own_network, host_name.placed.place if host_name else place
            )
            yield Workload(
                nodes=NodeSet(
                    name,
                    hosts=hosts,
                    zones=together,
                    has_stable_names=is_stable,
                    grace_s=_grace(service),
                    pinned_to=pin.text if pin else None,
                ),
                pins={"hosts": pin.text} if pin else {},
                place=place,
                containers=[container],
                count=partial(_count, service, place),
                files_at=partial(files_at, projects.files, document),
                scope=project,
                names=container.names,
                fixed_name=container.name,
                profiles=tuple(service.texts("profiles")),
                sources=projects.parts[project],
            )


def _grace(service: Table) -> Fact[float] | None:
    period = service.text("stop_grace_period")
    is_readable = re.fullmatch(r"(\d{1,9}(\.\d+)?(ms|s|m|h))+", period)
    return Fact(go_seconds(period), period.placed.place) if is_readable else None


def _is_swarm(services: Table) -> bool:
    return any(key in services.table(name, "deploy") for name in services for key in SWARM)


def _pinned_host(service: Table) -> Placed | None:
    """Return the only host on which Swarm may run a service."""
    for constraint in service.texts("deploy", "placement", "constraints"):
        if found := re.fullmatch(r"\s*node\.(?:hostname|id)\s*==\s*(\S+)\s*", constraint):
            return constraint.placed.with_text(found[1])
    return None


def _with_profile_for_each_host(services: Table) -> set[str]:
    """Return the services of a file that several hosts share: those of one image use the network of their host, all
    have profiles, and no profile starts them all."""
    by_image: dict[str, dict[str, set[str]]] = {}
    for name in services:
        if services.text(name, "network_mode") == "host":
            by_image.setdefault(services.text(name, "image"), {})[name] = {*services.texts(name, "profiles")}
    return {
        name
        for profiles in by_image.values()
        if all(profiles.values()) and not set.intersection(*profiles.values())
        for name in profiles
    }


def _count(service: Table, place: Place) -> Fact[int] | None:
    if service.text("deploy", "mode") == "global":
        return None
    if "replicas" in service.table("deploy"):
        return count_at(service.table("deploy"), "replicas")
    return count_at(service, "scale") if "scale" in service else Fact(1, place)


def _container(name: str, service: Table, file: str) -> Container:
    networks = [service.table("networks", network) for network in service.table("networks")]
    addresses = [str(one) for network in networks for one in (network.text("ipv4_address"), *network.texts("aliases"))]
    host_name = str(service.text("hostname") or service.text("container_name") or name)
    environment = environment_of(service)
    return Container(
        host_name,
        " ".join(map(words_of, (service.get("entrypoint"), service.get("command")))),
        str(service.text("image")),
        str(service.text("user")),
        {key: str(environment.text(key)) for key in environment},
        tuple(_mounts(service, file)),
        names=tuple(filter(None, (name, str(service.text("container_name")), host_name, *addresses))),
        own_network=service.get("network_mode") != "host",
        place=service.file.place(line_of(service)),
        image_place=service.text("image").placed.place,
        words=(*_words(service, "entrypoint"), *_words(service, "command")),
        published=tuple(_published_ports(service)),
        hooks=tuple(hook.place for key in HOOKS for hook in service.tables(key) if _may_configure(hook)),
    )


def _may_configure(hook: Table) -> bool:
    script = words_of(hook.get("command"))
    return bool(CONFIGURATION.search(script) or SCRIPT_CALL.search(script))


def _borrowed_mounts(service: Table, services: Table, file: str) -> Iterator[Mount]:
    """Yield the volumes that `volumes_from` takes from other services."""
    for name, _, mode in (text.partition(":") for text in service.texts("volumes_from")):
        for mount in _mounts(services.table(name), file):
            if mount.storage and mount.storage.value is not Storage.MEMORY:
                yield replace(mount, is_read_only=mount.is_read_only or mode == "ro")


def _published_ports(service: Table) -> Iterator[tuple[str, str]]:
    for text in service.texts("ports"):
        if found := PUBLISHED_PORT.fullmatch(text):
            yield found[1], found[2]
    for port in service.tables("ports"):
        yield str(port.text("published")), str(port.text("target"))


def _with_drivers(container: Container, document: Table) -> Container:
    """The options of its driver can make a named volume a tmpfs, or a folder of the host."""

    def as_defined(mount: Mount) -> Mount:
        options = document.table("volumes", mount.source, "driver_opts")
        if {options.text("type"), options.text("device")} & {"tmpfs", "ramfs"}:
            return Mount(mount.target, "", Fact(Storage.MEMORY, options.place))
        if "bind" in options.text("o") and "/" in options.text("device"):
            return _mount(mount.target, options.text("device"), options.file.name, options.place)
        return mount

    return replace(container, mounts=tuple(map(as_defined, container.mounts)))


def _words(service: Table, key: str) -> list[Placed]:
    is_line = isinstance(service.get(key), Text)
    return split_words(service.text(key).placed) if is_line else [word.placed for word in service.texts(key)]


def _with_files_of_variables(container: Container, service: Table, projects: Projects, project: str) -> Container:
    variables: dict[str, Placed] = {}
    missing = []
    for path, is_raw in env_files_of(service):
        if path_of(path) in projects.files:
            variables |= projects.variables_of(path_of(path), project, is_raw=is_raw)
        else:
            missing.append(path.placed)
    for name, value in environment_of(service).items():
        if isinstance(value, Text):
            variables[name] = value.placed
        else:
            variables[name] = projects.variables(project).get(name, Placed(f"${{{name}}}", service.place))
    spelled = {name: value.spelled(name) for name, value in variables.items()}
    return replace(container, variables=spelled, missing_variables=tuple(missing))


def _with_dockerfile(container: Container, service: Table, files: Mapping[str, TextFile]) -> Container:
    context = path_of(service.text("build") or service.text("build", "context"))
    name = posixpath.normpath(posixpath.join(context, service.text("build", "dockerfile") or "Dockerfile"))
    if "build" not in service or name not in files:
        return container
    return built(container, files[name], context, files, has_entrypoint="entrypoint" in service)


def files_at(files: Mapping[str, TextFile], document: Table, mount: Mount) -> dict[str, Placed] | None:
    """Return `Workload.files_at` for a mount of a service in this compose document."""
    source = mount.source
    if mount.storage is None:
        definition = document.table(*source.split("/", 1))
        if "content" in definition:
            return {"": definition.text("content").placed}
        source = path_of(definition.text("file")) if "file" in definition else source
    elif mount.storage.value is Storage.PERSISTENT or not source:
        return {}
    if source in files:
        return {"": whole_text(files[source])}
    folder = "" if source == "." else f"{source}/"
    below = {name.removeprefix(folder): whole_text(file) for name, file in files.items() if name.startswith(folder)}
    return below or None


def _mounts(service: Table, file: str) -> Iterator[Mount]:
    for text in service.texts("volumes"):
        yield from short_mounts(text, text.file.name or file, text.placed.place)
    for volume in (volume for volume in service.tables("volumes") if volume.text("target")):
        if volume.text("type") == "tmpfs":
            yield Mount(str(volume.text("target")), "", Fact(Storage.MEMORY, volume.place))
        else:
            mount = _mount(volume.text("target"), volume.text("source"), volume.file.name or file, volume.place)
            yield replace(mount, is_read_only=volume.text("read_only") == "true")
    for text in service.texts("tmpfs"):
        yield Mount(text.partition(":")[0], "", Fact(Storage.MEMORY, text.placed.place))
    for kind, folder in (("configs", "/"), ("secrets", "/run/secrets")):
        named = [(one.text("source"), one.text("target")) for one in service.tables(kind)]
        for source, target in (*named, *((name, name) for name in service.texts(kind))):
            yield Mount(posixpath.join(folder, str(target or source)), f"{kind}/{source}")


def long_mounts(options: str, file: str, place: Place) -> Iterator[Mount]:
    """Yield the mount that the value of `--mount` means in a file, if it has a target."""
    values = {key: value for key, _, value in (option.partition("=") for option in options.split(","))}
    if target := values.get("target") or values.get("destination") or values.get("dst"):
        if values.get("type") == "tmpfs":
            yield Mount(target, "", Fact(Storage.MEMORY, place))
        else:
            yield _mount(target, values.get("source") or values.get("src", ""), file, place)


def short_mounts(volume: str, file: str, place: Place) -> Iterator[Mount]:
    """Yield the mount that `source:target` means in a file, unless it has another form."""
    if match := VOLUME.fullmatch(volume):
        is_read_only = "ro" in (match["options"] or "").split(",")
        yield replace(_mount(match["target"], match["source"], file, place), is_read_only=is_read_only)
    elif volume.startswith("/"):
        yield _mount(volume, "", file, place)


def _mount(target: str, source: str, file: str, place: Place) -> Mount:
    """Relative paths begin in the folder of the compose file. A volume without a name ends with `compose down`."""
    path = re.sub(r"^\$\{?PWD\}?", ".", source.replace("\\", "/"))
    storage = Storage.HOST if re.search(r"^\.|/", path) else Storage.PERSISTENT if path else Storage.CONTAINER
    if path.startswith("."):
        path = posixpath.normpath(posixpath.join(posixpath.dirname(file), path))
    return Mount(str(target), path, Fact(storage, place))
