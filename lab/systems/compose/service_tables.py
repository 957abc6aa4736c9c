"""Turns one service's entry in the output of `docker compose config` into a `Service` for each of its containers."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from lab.container_spec import HOST_GATEWAY, Container, Image, Mount, MountKind
from lab.plan.settings.formats.go_durations import go_seconds
from lab.systems.compose.services import HealthCheck, Service, Volume

Table = Mapping[str, Any]
FOLLOWED: Final = (
    "image build command entrypoint environment env_file user group_add working_dir hostname domainname container_name "
    "networks links ports volumes volumes_from tmpfs secrets configs read_only ulimits sysctls cap_add cap_drop "
    "extra_hosts shm_size stop_signal depends_on healthcheck restart deploy scale profiles extends"
)
WITHOUT_EFFECT: Final = (
    "annotations attach develop dns dns_opt dns_search expose external_links init isolation label_file labels logging "
    "mac_address oom_kill_disable oom_score_adj platform pull_policy pull_refresh_after security_opt stdin_open "
    "stop_grace_period storage_opt tty cgroup_parent pre_stop"
)
NOTICEABLE: Final = (
    "init stop_grace_period pre_stop tty stdin_open dns dns_opt dns_search external_links mac_address "
    "oom_kill_disable oom_score_adj storage_opt security_opt"
)
"""The keys without effect by which a service may behave otherwise in an engine, so that the user must be told."""
_NO_NEW_PRIVILEGES: Final = re.compile(r"no-new-privileges([:=]true)?")
LIMITS: Final = re.compile(r"cpu\w*|mem\w+|pids_limit|blkio_config")
"""The keys that limit a container's resources. The lab sets no such limits."""
_RESTART_CONDITIONS: Final = {"any": "always", "unless-stopped": "always", "none": "no"}


def refused_keys(table: Table) -> list[str]:
    """Return the keys of a service that the lab cannot follow, and must not ignore."""
    known = {*FOLLOWED.split(), *WITHOUT_EFFECT.split()}
    refused = [key for key in table if table[key] and key not in known and not LIMITS.fullmatch(key)]
    refused = [key for key in refused if not key.startswith("x-") and (key, table[key]) != ("network_mode", "bridge")]
    for volume in table.get("volumes", ()):
        if volume["type"] not in ("bind", "volume", "tmpfs"):
            refused.append(f"a mount of the type {volume['type']}")
        if volume.get("volume", {}).get("subpath"):
            refused.append("a volume with a subpath")
    if any(source.startswith("container:") for source in table.get("volumes_from", ())):
        refused.append("volumes_from a container outside the file")
    return refused


def has_limits(table: Table) -> bool:
    """Return whether the file limits the resources of a service."""
    return any(map(LIMITS.fullmatch, table)) or bool(table.get("deploy", {}).get("resources", {}).get("limits"))


def unapplied_keys(table: Table) -> list[str]:
    """Return the keys of a service that the lab does not follow, although an engine would."""
    options = [option for option in table.get("security_opt", ()) if not _NO_NEW_PRIVILEGES.fullmatch(option)]
    return [key for key in NOTICEABLE.split() if (options if key == "security_opt" else table.get(key))]


def node_count(table: Table) -> int:
    """Return how many containers a service has."""
    return int(table.get("scale", table.get("deploy", {}).get("replicas", 1)))


def outline_of(key: str, table: Table, image: str, options: Table) -> Service:
    """Return what the file alone says about a service, whose image is missing."""
    argv = (*(table.get("entrypoint") or ()), *(table.get("command") or ()))
    return Service(key, key, image, argv, published=dict(_published(table, 0)), options=options)


def node_names(key: str, table: Table) -> list[str]:
    """Return the names of the nodes of a service: its own, with a number if it has several containers."""
    count = node_count(table)
    return [key] if count == 1 else [f"{key}-{number}" for number in range(1, count + 1)]


def services_of(key: str, tables: Table, image: Image, options: Table) -> Iterator[Service]:
    """Yield the containers of one service. ``tables`` is the whole file. Raises ValueError for what cannot work."""
    table = tables["services"][key]
    container = _container(key, tables, image)
    networks = [network or {} for network in table.get("networks", {}).values()]
    links = [link.partition(":") for other in tables["services"].values() for link in other.get("links", ())]
    aliases = [alias for network in networks for alias in network.get("aliases", ())]
    aliases += [alias for target, _, alias in links if target == key]
    policy = table.get("deploy", {}).get("restart_policy", {})
    restart, _, restarts_max = (table.get("restart") or policy.get("condition", "no")).partition(":")
    dependencies = {
        node: dependency
        for other, dependency in table.get("depends_on", {}).items()
        if other in tables["services"]
        for node in node_names(other, tables["services"][other])
    }
    for number, name in enumerate(node_names(key, table)):
        hostname = table.get("hostname", name)
        full_name = f"{hostname}.{table['domainname']}" if table.get("domainname") else ""
        container_name = table.get("container_name") or f"{tables['name']}-{key}-{number + 1}"
        in_networks = [
            f"{own}.{tables['networks'][network]['name']}"
            for network in table.get("networks", ())
            for own in (container_name, key, *aliases)
        ]
        names = (full_name, hostname, name, key, container_name, *aliases, *in_networks)
        yield Service(
            name=name,
            key=key,
            image=image.name,
            argv=container.argv,
            command=container.command,
            entrypoint=container.entrypoint,
            environment={**image.environment, **container.environment},
            hostname=hostname,
            names=tuple(dict.fromkeys(filter(None, names))),
            address=next((network["ipv4_address"] for network in networks if "ipv4_address" in network), ""),
            published=dict(_published(table, number)),
            volumes=tuple(
                Volume(mount.kind.value, mount.source, mount.target, mount.read_only, mount.content.decode())
                for mount in container.all_mounts
            ),
            working_dir=container.working_folder or image.working_folder,
            depends_on={node: dependency["condition"] for node, dependency in dependencies.items()},
            optional=frozenset(node for node, one in dependencies.items() if not one.get("required", True)),
            health_check=_health_check(table.get("healthcheck", {}), image),
            restart=_RESTART_CONDITIONS.get(restart, restart),
            restarts_max=int(restarts_max or policy.get("max_attempts", 0)),
            options=options,
            image_root=image.root,
            container=replace(container, host_name=hostname, domain_name=table.get("domainname", "")),
        )


def _container(key: str, tables: Table, image: Image) -> Container:
    table = tables["services"][key]
    entrypoint = table.get("entrypoint")
    command = table.get("command")
    extra_hosts = dict(re.split("[=:]", pair, maxsplit=1) for pair in _pairs(table.get("extra_hosts", ())))
    return Container(
        image,
        entrypoint=None if entrypoint is None else tuple(entrypoint),
        command=None if command is None else tuple(command),
        environment={name: value for name, value in table.get("environment", {}).items() if value is not None},
        user=table.get("user", ""),
        groups=tuple(map(str, table.get("group_add", ()))),
        working_folder=table.get("working_dir", ""),
        mounts=(*_volumes(key, tables), *_memory_folders(table), *_files(table, tables)),
        read_only=bool(table.get("read_only")),
        ulimits={
            name: (limit.get("soft", 0), limit.get("hard", 0)) if isinstance(limit, dict) else (limit, limit)
            for name, limit in table.get("ulimits", {}).items()
        },
        sysctls=table.get("sysctls", {}),
        cap_add=tuple(table.get("cap_add", ())),
        cap_drop=tuple(table.get("cap_drop", ())),
        extra_hosts={name: HOST_GATEWAY if at == "host-gateway" else at for name, at in extra_hosts.items()},
        shm_bytes=int(table.get("shm_size") or Container(image).shm_bytes),
        stop_signal=table.get("stop_signal", ""),
        no_new_privileges=any(map(_NO_NEW_PRIVILEGES.fullmatch, table.get("security_opt", ()))),
    )


def _pairs(hosts: Any) -> list[str]:
    """Return extra_hosts as a list; early releases of Compose write a table."""
    return [f"{name}={address}" for name, address in hosts.items()] if isinstance(hosts, dict) else list(hosts)


def _volumes(key: str, tables: Table) -> Iterator[Mount]:
    table = tables["services"][key]
    for other, _, mode in (source.partition(":") for source in table.get("volumes_from", ())):
        if other not in tables["services"]:
            raise ValueError(f"it takes the volumes of {other}, which is left out")
        yield from (replace(mount, read_only=mount.read_only or mode == "ro") for mount in _volumes(other, tables))
    for volume in table.get("volumes", ()):
        kind = MountKind(volume["type"])
        source = volume.get("source", "")
        if kind is MountKind.VOLUME and (given := tables.get("volumes", {}).get(source, {}).get("driver_opts")):
            if given.get("type") == "tmpfs":
                kind = MountKind.TMPFS
                source = ""
            elif "bind" in given.get("o", ""):
                kind = MountKind.BIND
                source = given.get("device", "")
            else:
                raise ValueError(f"its volume {source} lies on {given.get('type', 'another device')}")
        options = tuple(
            f"mode={int(value):o}" if name == "mode" else f"{name}={value}"
            for name, value in volume.get("tmpfs", {}).items()
        )
        options += ("noexec",) if volume["type"] == "tmpfs" else ()
        yield Mount(kind, volume["target"], source, bool(volume.get("read_only")), options=options)


def _memory_folders(table: Table) -> Iterator[Mount]:
    given = table.get("tmpfs", ())
    for target, _, options in (text.partition(":") for text in ([given] if isinstance(given, str) else given)):
        yield Mount(MountKind.TMPFS, target, options=("noexec", *filter(None, options.split(","))))


def _files(table: Table, tables: Table) -> Iterator[Mount]:
    """Yield the mounts of a service's `secrets` and `configs`."""
    for kind, folder in (("secrets", "/run/secrets"), ("configs", "/")):
        for use in table.get(kind, ()):
            defined = tables[kind][use["source"]]
            target = str(Path(folder, use.get("target", use["source"])))
            if "file" in defined:
                yield Mount(MountKind.BIND, target, defined["file"], read_only=True)
            elif "content" in defined:
                yield Mount(MountKind.CONTENT, target, read_only=True, content=defined["content"].encode())
            else:
                raise ValueError(f"{kind}.{use['source']} is neither a file nor a variable that is set")


def _published(table: Table, number: int) -> Iterator[tuple[int, int]]:
    """Yield the ports on localhost of the container with this number, each with its own. Containers take the ports of
    a range in their order."""
    for port in table.get("ports", ()):
        first, _, last = str(port.get("published", "")).partition("-")
        if first and port.get("protocol", "tcp") == "tcp" and 0 < int(first) + number <= int(last or first):
            yield int(first) + number, int(port["target"])


def _health_check(given: Table, image: Image) -> HealthCheck | None:
    of_image = image.health_check
    kind, *words = given.get("test") or of_image.get("Test") or ["NONE"]
    if given.get("disable") or kind == "NONE":
        return None
    times = {
        f"{name}_s": seconds
        for name in ("interval", "timeout", "start_period", "start_interval")
        if (seconds := go_seconds(given.get(name, "")) or of_image.get(name.title().replace("_", ""), 0) / 1e9)
    }
    argv = ("/bin/sh", "-c", " ".join(words)) if kind == "CMD-SHELL" else tuple(words)
    return HealthCheck(argv, retries=int(given.get("retries") or of_image.get("Retries") or 3), **times)
