"""Reads containers from compose files and from `docker run` in shell scripts."""

import posixpath
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from lab.settings.formats.containers import AnyContainer, Mount
from lab.settings.formats.yaml_documents import count_of, line_of, list_of, table_of, words_of

VOLUME: Final = re.compile(r"(?P<source>(?:[A-Za-z]:[\\/])?[^:]+):(?P<target>/[^:]*)(?::[\w,]+)?")
"""`source:target:options`. The source may begin with a drive of Windows."""
SWARM: Final = ("placement", "endpoint_mode", "update_config", "rollback_config")
"""Keys of `deploy` that only `docker stack deploy` follows, which uses several machines."""
FLAGS: Final = frozenset(
    {"-d", "--detach", "-i", "-t", "-it", "-ti", "-itd", "-dit", "-id", "-td", "-P", "--init", "--privileged", "--rm"}
)
"""Options of `docker run` without a value."""


def composed_containers(document: Mapping[Any, Any], file: str, kind: type[AnyContainer]) -> Iterator[AnyContainer]:
    """Yield the containers of a compose file. ``file`` is its name in reports; paths in the result begin where its path
    does."""
    services = table_of(document.get("services")) or (table_of(document) if "version" not in document else {})
    deploys = [table_of(table_of(service).get("deploy")) for service in services.values()]
    machine = "" if any(key in deploy for deploy in deploys for key in SWARM) else f"the machine that runs {file}"
    for name, service in services.items():
        if not isinstance(service, dict):
            continue
        deploy = table_of(service.get("deploy"))
        replicas = count_of(deploy.get("replicas", service.get("scale", 1)))
        addresses = [
            str(table_of(network).get("ipv4_address", "")) for network in table_of(service.get("networks")).values()
        ]
        host_name = str(service.get("hostname") or service.get("container_name") or name)
        for number in range(replicas):
            yield kind(
                host_name if replicas == 1 else f"{host_name}-{number + 1}",
                f"{file}:{line_of(service)}",
                " ".join(map(words_of, (service.get("entrypoint"), service.get("command")))),
                str(service.get("image", "")),
                str(service.get("user", "")),
                _environment(service.get("environment")),
                tuple(_mounts(service, posixpath.dirname(file))),
                machine,
                tuple(filter(None, (str(name), str(service.get("container_name", "")), host_name, *addresses))),
                own_network=service.get("network_mode") != "host",
            )


def run_containers(text: str, file: str, kind: type[AnyContainer]) -> Iterator[AnyContainer]:
    """Yield the containers that a shell script starts with `docker run`."""
    joined = re.sub(r"\\\r?\n", lambda match: " " * 2 + "\0", text)  # keeps the number of lines
    line = 1
    for command in joined.split("\n"):
        match = re.match(r"\s*(?:sudo\s+)?(?:docker|podman|nerdctl)\s+run\s+(?P<rest>.*)", command)
        if match is not None:
            try:
                words = shlex.split(match["rest"].replace("\0", ""), comments=True)
            except ValueError:
                words = []
            yield from _run_container(words, f"{file}:{line}", kind)
        line += 1 + command.count("\0")


def _run_container(words: list[str], where: str, kind: type[AnyContainer]) -> Iterator[AnyContainer]:
    options: dict[str, list[str]] = {}
    rest = iter(words)
    image = ""
    for word in rest:
        if not word.startswith("-"):
            image = word
            break
        key, has_value, value = word.partition("=")
        if word not in FLAGS:
            options.setdefault(key, []).append(value if has_value else next(rest, ""))
    entrypoint = options.get("--entrypoint", [])
    name = (options.get("--hostname") or options.get("-h") or options.get("--name") or [""])[0]
    volumes = [*options.get("-v", []), *options.get("--volume", [])]
    if image:
        yield kind(
            name or where,
            where,
            " ".join([*entrypoint, *rest]),
            image,
            (options.get("-u") or options.get("--user") or [""])[0],
            _environment([*options.get("-e", []), *options.get("--env", [])]),
            tuple(_mounts({"volumes": volumes}, "")),
            names=tuple(options.get("--name", [])),
            own_network="host" not in (*options.get("--network", []), *options.get("--net", [])),
        )


def _mounts(service: Mapping[Any, Any], folder: str) -> Iterator[Mount]:
    for volume in list_of(service.get("volumes")):
        if isinstance(volume, str):
            match = VOLUME.fullmatch(volume)
            if match is not None:
                yield Mount(match["target"], _source(match["source"], folder))
            elif volume.startswith("/"):
                yield Mount(volume, "")
        elif isinstance(volume, dict) and volume.get("target"):
            is_kept = volume.get("type", "volume") != "tmpfs" and bool(volume.get("source"))
            yield Mount(str(volume["target"]), _source(str(volume.get("source")), folder) if is_kept else "")
    for target in list_of(service.get("tmpfs")) or [service.get("tmpfs")]:
        if target:
            yield Mount(str(target).partition(":")[0], "")


def _source(source: str, folder: str) -> str:
    """Return the path of a volume's source. Relative paths begin in the folder of the compose file."""
    path = source.replace("\\", "/")
    return posixpath.normpath(posixpath.join(folder, path)) if path.startswith(".") else path


def _environment(value: Any) -> dict[str, str]:
    if isinstance(value, dict):
        return {str(key): "" if item is None else str(item) for key, item in table_of(value).items()}
    pairs: Iterable[tuple[str, str, str]] = (str(item).partition("=") for item in list_of(value))
    return {key: text for key, _, text in pairs}
