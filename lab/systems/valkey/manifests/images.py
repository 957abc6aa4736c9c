"""Makes the file of a server or Sentinel in a container from its files, its options and Bitnami's variables."""

import json
import re
import shlex
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from lab.findings.setup_mistakes import Damage, MistakeKind, SetupMistake
from lab.settings.deployment import BROKER, Ready
from lab.settings.formats.entries import FormatError
from lab.settings.formats.placed_texts import Placed, common_length, defaults, text_of
from lab.settings.formats.shell_commands import split_words
from lab.systems.interface.versions import version_numbers
from lab.systems.reading.container_servers import Images, Server
from lab.systems.reading.identities import is_literal
from lab.systems.valkey.settings import KEEPS_SNAPSHOTS_SINCE, USUAL_SNAPSHOTS

SENTINEL: Final = "sentinel"
MAJORS: Final = range(3, 12)
INCLUDES_MAX: Final = 100
INCLUDE: Final = re.compile(r"""\s*include\s+["']?([^\s"']+)["']?\s*""", re.IGNORECASE)
MONITOR: Final = re.compile(r"sentinel monitor (\S+) (\S+) \S+ ([^\s\\/]+)", re.IGNORECASE)
MASTER: Final = re.compile(r"(?im)^[ \t]*(?:replicaof|slaveof|sentinel[ \t]+monitor[ \t]+\S+)[ \t]+(?!no one)(\S+)")
FOLDER: Final = re.compile(r"""(?im)^[ \t]*dir[ \t]+["']?([^\s"']+)""")
SNAPSHOT: Final = re.compile(r"""(?im)^[ \t]*dbfilename[ \t]+["']?([^\s"']+)""")
SHARDED: Final = re.compile(r"(?im)^[ \t]*cluster-enabled[ \t]+yes")
UNKNOWN_OPTIONS: Final = re.compile(r"\$[({]?\w*(ARGS|OPTS|OPTIONS|FLAGS)[)}]?")
MASTERS_PASSWORD: Final = ("PRIMARY_PASSWORD", "MASTER_PASSWORD")
BITNAMI: Final = "Bitnami's image"


def _read(server: Server) -> None:
    start = server.start
    calls, arguments = start.calls(IMAGES.program), IMAGES.arguments(start)
    program = calls[-1][0].text if calls else start.container.image_name
    is_sentinel = program.endswith(SENTINEL) or any(word.text == "--sentinel" for word in arguments)
    is_bitnami = not calls and ("bitnami" in start.container.image or bool(_variable(server, "REPLICATION_MODE").text))
    lines: list[Placed] = []
    if is_bitnami:
        lines += _of_bitnami_sentinel(server) if is_sentinel else _of_bitnami_server(server)
        arguments = [*split_words(_variable(server, "EXTRA_FLAGS")), *arguments]
    elif "redis-stack" in program:
        lines += server.optional_file("/redis-stack.conf") or ()
        arguments = split_words(_variable(server, "ARGS"))
    elif "VALKEY_EXTRA_FLAGS" in start.variables:
        arguments = [*arguments, *split_words(_variable(server, "EXTRA_FLAGS"))]
    elif not calls and not arguments and not server.has_vendors_image:
        lines += _of_unknown_image(server, is_sentinel=is_sentinel)
    lines = [*_with_includes(server, [*lines, *of_arguments(arguments)], [])]
    if is_sentinel:
        server.roles, lines = (SENTINEL,), _with_monitor(server, lines)
        server.mistakes += () if is_bitnami else _read_only_file(server, arguments)
    text = text_of(lines)
    server.link = [*MASTER.findall(text), ""][0].strip("\"'")
    server.is_follower = bool(server.link)
    folder = ["", *FOLDER.findall(text)][-1]
    server.product = "" if "valkey" in f"{start.container.image} {program}" else "redis"
    usual = f"/bitnami/{server.product or 'valkey'}/data" if is_bitnami else "/data"
    server.stores = () if is_sentinel else [usual if folder in ("", ".", "./") else folder]
    server.store_name = ["dump.rdb", *SNAPSHOT.findall(text)][-1]
    if is_bitnami:
        server.has_unread_settings = not _has_known_logins(server)
    elif not (calls or server.has_vendors_image):  # the image's script may add passwords from variables
        server.has_unread_settings = True
    server.has_unread_settings |= any(UNKNOWN_OPTIONS.fullmatch(word.text) for word in arguments)
    server.take_version(MAJORS)
    if not lines and server.version and version_numbers(server.version.value) < KEEPS_SNAPSHOTS_SINCE:
        lines = defaults("a server without arguments", server.place, f"save {USUAL_SNAPSHOTS}")
    server.add_file(f"{server.product or 'valkey'}{'-sentinel' * is_sentinel}.conf", lines)


def _read_only_file(server: Server, arguments: Sequence[Placed]) -> Iterator[SetupMistake]:
    """A Sentinel keeps its state in its file, and exits if it cannot write there."""
    path = next((word for word in arguments if word.text.endswith(".conf")), None)
    mount = path and server.start.container.mount_of(path.text)
    if not (path and mount):
        return
    if mount.is_read_only or (mount.storage is None and server.start.workload.resource is not None):
        problem = f"the Sentinels exit at once, since {path.text} is mounted read-only"
        place = mount.storage.place if mount.storage else path.place
        yield SetupMistake(MistakeKind.READ_ONLY_FILE, Damage.NO_FAILOVER, problem, (place,), role=SENTINEL)


def _complete(cluster: Sequence[Server]) -> None:
    """The replicas of a workload copy each other only if a setting, a Sentinel or a script makes them."""
    server, *others = cluster
    if all(node.start.container.own_network and node.start.workload.resource is None for node in cluster):
        for node in cluster:
            node.files = [replace(file, has_own_loopback=True) for file in node.files]
    is_plain = server.has_vendors_image and server.is_exact and not server.start.workload.init_containers
    has_role = server.is_follower or _variable(server, "REPLICATION_MODE").text
    is_sharded = any(SHARDED.search(file.text) for file in server.files)
    if is_plain and not (others or has_role or is_sharded) and len(server.start.commands) <= 1:
        server.run_alone("none has replicaof, and no Sentinel watches them")


def of_arguments(arguments: Sequence[Placed]) -> Iterator[Placed]:
    """Yield the lines that mean the same as the arguments: first the file, then each option."""
    options: list[list[Placed]] = []
    for word in arguments:
        if word.text.startswith("--"):
            options.append([word])
        elif options and not (options[-1][0].text == "--sentinel" and word.text.endswith(".conf")):
            options[-1].append(word)
        elif word.text and not re.fullmatch(r"\$[\w{}]+", word.text):
            yield word.behind("include ")
    for name, *values in options:
        is_list = name.text in ("--save", "--replicaof", "--slaveof", "--client-output-buffer-limit")
        texts = [value.text if is_list and value.text else shlex.quote(value.text) for value in values]
        if values or name.text != "--sentinel":
            yield name.with_text(" ".join([name.text[2:], *texts])).behind("")


def _with_includes(server: Server, lines: Sequence[Placed], included: list[str]) -> Iterator[Placed]:
    for line in lines:
        if (found := INCLUDE.fullmatch(line.text)) is None:
            yield line
            continue
        for path in server.start.paths(found[1]) if "*" in found[1] else [found[1]]:
            included.append(path)
            if len(included) > INCLUDES_MAX:
                raise FormatError(str(line.place), f"files include each other, or more than {INCLUDES_MAX} others")
            yield from _with_includes(server, server.required_file(path), included)


def _with_monitor(server: Server, lines: list[Placed]) -> list[Placed]:
    """Return the file of a Sentinel with its master and quorum, which a script may write once it knows the master."""
    if MASTER.search(text_of(lines)):
        return lines
    for command in server.start.script_words:
        if found := MONITOR.search(command.text):
            return [command.with_text(f"sentinel monitor {found[1]} {found[2]} 6379 {found[3]}"), *lines]
    raise FormatError(str(server.place), "the files do not tell what this Sentinel watches; assess a dump of it")


def _of_unknown_image(server: Server, *, is_sentinel: bool) -> list[Placed]:
    """Return the only file that an image with its own command can mean."""
    paths = [path for path in server.start.paths("*.conf") if (SENTINEL in path.rpartition("/")[2]) == is_sentinel]
    if paths[1:]:
        raise FormatError(str(server.place), "the lab cannot tell which file this image reads; assess a dump of it")
    return server.required_file(paths[0]) if paths else []


def _variable(server: Server, name: str, default: str = "") -> Placed:
    variables = server.start.variables
    return (
        variables.get(f"VALKEY_{name}") or variables.get(f"REDIS_{name}") or defaults(BITNAMI, server.place, default)[0]
    )


def _mounted(server: Server, name: str) -> list[Placed]:
    paths = server.start.paths(f"*/bitnami/*/{name}")
    paths += [one.target for one in server.start.missing_mounts if one.target.endswith(f"/{name}")]
    return server.required_file(paths[0]) if paths else []


def _master(server: Server) -> str:
    return _variable(server, "PRIMARY_HOST").text or _variable(server, "MASTER_HOST", "redis").text


def _of_bitnami_server(server: Server) -> Iterator[Placed]:
    if "cluster" in server.start.container.image_name:
        yield Placed("cluster-enabled yes", server.start.container.image_place)
    if whole := _mounted(server, "redis.conf") or _mounted(server, "valkey.conf"):
        yield from whole
    else:
        yield _variable(server, "AOF_ENABLED", "yes").behind("appendonly ")
        policy = _variable(server, "RDB_POLICY")
        yield policy.with_text(policy.text.replace("#", " ") or '""').behind("save ")
        disabled = _variable(server, "DISABLE_COMMANDS")
        yield from (disabled.with_text(f'rename-command {name} ""') for name in re.findall(r"[^\s,]+", disabled.text))
        yield from _login_line(server, "requirepass", "PASSWORD")
        role = _variable(server, "REPLICATION_MODE").text
        if role in ("master", "primary"):
            yield from _login_line(server, "masterauth", "PASSWORD")
        elif role:
            yield from _login_line(server, "masterauth", *MASTERS_PASSWORD)
        yield from _mounted(server, "overrides.conf")
    if (mode := _variable(server, "REPLICATION_MODE")).text in ("slave", "replica"):
        yield mode.with_text(f"replicaof {_master(server)} 6379")


def _of_bitnami_sentinel(server: Server) -> list[Placed]:
    name = _variable(server, "PRIMARY_SET").text or _variable(server, "MASTER_SET", "mymaster").text
    down = _variable(server, "SENTINEL_DOWN_AFTER_MILLISECONDS", "60000")
    return _mounted(server, "sentinel.conf") or [
        _variable(server, "SENTINEL_QUORUM", "2").behind(f"sentinel monitor {name} {_master(server)} 6379 "),
        down.behind(f"sentinel down-after-milliseconds {name} "),
        _variable(server, "SENTINEL_FAILOVER_TIMEOUT", "180000").behind(f"sentinel failover-timeout {name} "),
        *_login_line(server, "requirepass", "SENTINEL_PASSWORD"),
        *_login_line(server, f"sentinel auth-pass {name}", *MASTERS_PASSWORD),
        *_login_line(server, f"sentinel auth-user {name}", "PRIMARY_USER", "MASTER_USER"),
    ]


def _login_line(server: Server, setting: str, *names: str) -> list[Placed]:
    """Return the line that Bitnami's image makes of the first of these variables that is set. The content of a file
    that NAME_FILE names is unknown, so it becomes a placeholder."""
    prefix = "VALKEY" if "valkey" in server.start.container.image else "REDIS"
    for name in (f"{prefix}_{name}" for name in names):
        if server.start.value(f"{name}_FILE"):
            return [server.start.variables[f"{name}_FILE"].with_text(f"{setting} ${name}")]
        if value := server.start.value(name):
            return [server.start.variables[name].with_text(f"{setting} {json.dumps(value, ensure_ascii=False)}")]
    return []


def _has_known_logins(server: Server) -> bool:
    """Return whether the lines of `_login_line` and the user's own are all that a container of Bitnami's image has.
    With a whole file, or with a masterauth among the overrides, the lab does not know which password counts."""
    container = server.start.container
    if "bitnami" not in container.image or not server.has_vendors_image or container.missing_variables:
        return False
    has_whole_file = any(_mounted(server, f"{name}.conf") for name in ("redis", "valkey", SENTINEL))
    overrides_login = re.search(r"(?im)^[ \t]*(master|primary)auth\b", text_of(_mounted(server, "overrides.conf")))
    has_unknown_role = not is_literal(_variable(server, "REPLICATION_MODE").text)
    return not (has_whole_file or overrides_login or has_unknown_role or _variable(server, "ACLFILE").text)


def _cluster_of(server: Server, servers: Sequence[Server]) -> Hashable:
    """Return the workload of a server's master. If the master's address is no known name, such as that of a Service or
    of the host, the most similar name decides. The nodes of Redis Cluster name no master, and all belong together."""
    if any(SHARDED.search(file.text) for file in server.files):
        return SHARDED
    own = server.start.workload
    of_pod = {role for other in servers if other.start.workload is own for role in other.roles}
    brokers = [other for other in servers if BROKER in other.roles]
    masters = [other.start.workload for other in [one for one in brokers if not one.is_follower] or brokers]
    if not server.link or len(of_pod) > 1 or not masters:
        return own
    hosts = {server.link, server.link.partition(".")[0]}

    def likeness(name: str) -> tuple[int, ...]:
        return common_length(name, server.link), common_length(name, own.name), "master" in name

    return max(masters, key=lambda master: (not hosts.isdisjoint(master.names), likeness(master.name)))


IMAGES: Final[Images] = Images(
    mark=r"image\W[^\n]{0,200}(redis|valkey)|(redis|valkey)-(server|sentinel)",
    names=r"(.*[-_])?(redis|valkey)(-(sentinel|server|cluster|stack|stack-server|bundle|\d+.*))?",
    program=r"(redis|valkey)-(server|sentinel)",
    read=_read,
    probes={Ready.PORT: r"^tcp 6379$|(?i:^(?![\s\S]*\b(info|role)\b)[\s\S]*\bping\b)"},
    cluster_of=_cluster_of,
    complete=_complete,
)
