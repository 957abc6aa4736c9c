"""Makes the file of a server or Sentinel in a container from its files, its options and Bitnami's variables."""

import re
import shlex
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from lab.advice.brokers.valkey.addresses import HOST_NAME
from lab.advice.brokers.valkey.manifests import bitnami
from lab.advice.brokers.valkey.manifests.bitnami import variable
from lab.advice.config_parsing.container_servers import Images, Server
from lab.advice.findings.setup_mistakes import Damage, MistakeKind, SetupMistake
from lab.plan.settings.deployment import BROKER, Ready
from lab.plan.settings.formats.entries import FormatError
from lab.plan.settings.formats.placed_texts import Placed, common_length, defaults, text_of
from lab.plan.settings.formats.shell_commands import split_words
from lab.systems.interface.versions import version_numbers
from lab.systems.valkey.settings import KEEPS_SNAPSHOTS_SINCE, USUAL_SNAPSHOTS

SENTINEL: Final = "sentinel"
MAJORS: Final = range(3, 12)
INCLUDES_MAX: Final = 100
USERS: Final = "mounted-users.acl"
INCLUDE: Final = re.compile(r"""\s*include\s+["']?([^\s"']+)["']?\s*""", re.IGNORECASE)
MONITOR: Final = re.compile(r"sentinel monitor (\S+) (\S+) \S+ ([^\s\\/]+)", re.IGNORECASE)
MASTER: Final = re.compile(r"(?im)^[ \t]*(?:replicaof|slaveof|sentinel[ \t]+monitor[ \t]+\S+)[ \t]+(?!no one)(\S+)")
FOLDER: Final = re.compile(r"""(?im)^[ \t]*dir[ \t]+["']?([^\s"']+)""")
SNAPSHOT: Final = re.compile(r"""(?im)^[ \t]*dbfilename[ \t]+["']?([^\s"']+)""")
SHARDED: Final = re.compile(r"(?im)^[ \t]*cluster-enabled[ \t]+yes")
UNKNOWN_OPTIONS: Final = re.compile(r"\$[({]?\w*(ARGS|OPTS|OPTIONS|FLAGS)[)}]?")
ACL_FILE: Final = re.compile(r"""\s*aclfile\s+["']?([^\s"']+)["']?\s*""", re.IGNORECASE)


def _read(server: Server) -> None:
    start = server.start
    calls = start.calls(IMAGES.program)
    arguments = IMAGES.arguments(start)
    program = calls[-1][0].text if calls else start.container.image_name
    is_sentinel = program.endswith(SENTINEL) or any(word.text == "--sentinel" for word in arguments)
    is_bitnami = not calls and ("bitnami" in start.container.image or bool(variable(server, "REPLICATION_MODE").text))
    lines: list[Placed] = []
    if is_bitnami:
        arguments = [*split_words(variable(server, "EXTRA_FLAGS")), *arguments]
        of_options = [*of_arguments(arguments)]
        lines += bitnami.sentinel_lines(server) if is_sentinel else bitnami.server_lines(server, of_options)
    elif "redis-stack" in program:
        lines += server.optional_file("/redis-stack.conf") or ()
        arguments = split_words(variable(server, "ARGS"))
    elif "VALKEY_EXTRA_FLAGS" in start.variables:
        arguments = [*arguments, *split_words(variable(server, "EXTRA_FLAGS"))]
    elif not calls and not arguments and not server.has_vendors_image:
        lines += _of_unknown_image(server, is_sentinel=is_sentinel)
    lines = [*_with_includes(server, [*lines, *of_arguments(arguments)], [])]
    if is_sentinel:
        lines = _with_monitor(server, lines)
        server.roles = (SENTINEL,)
        server.mistakes += () if is_bitnami else _read_only_file(server, arguments)
    text = text_of(lines)
    server.link = [*MASTER.findall(text), ""][0].strip("\"'")
    server.is_follower = bool(server.link)
    folder = ["", *FOLDER.findall(text)][-1]
    server.product = "" if "valkey" in f"{start.container.image} {program}" else "redis"
    usual = f"/bitnami/{server.product or 'valkey'}/data" if is_bitnami else "/data"
    server.stores = () if is_sentinel else [usual if folder in ("", ".", "./") else folder]
    server.needs_store = "appendonly yes" in text.lower()
    server.store_name = ["dump.rdb", *SNAPSHOT.findall(text)][-1]
    if is_bitnami:
        server.has_unread_settings = not bitnami.has_known_logins(server)
        bitnami.note_doubtful_file(server)
    elif not (calls or server.has_vendors_image):  # the image's script may add passwords from variables
        server.has_unread_settings = True
    server.has_unread_settings |= any(UNKNOWN_OPTIONS.fullmatch(word.text) for word in arguments)
    server.take_version(MAJORS)
    if not lines and server.version and version_numbers(server.version.value) < KEEPS_SNAPSHOTS_SINCE:
        lines = defaults("a server without arguments", server.place, f"save {USUAL_SNAPSHOTS}")
    lines, users = _with_acl_file(server, lines)
    server.add_file(f"{server.product or 'valkey'}{'-sentinel' * is_sentinel}.conf", lines)
    if users:
        server.add_file(USERS, users)


def _with_acl_file(server: Server, lines: Sequence[Placed]) -> tuple[list[Placed], list[Placed]]:
    """Return the lines of a server, and those of its ACL file if that is mounted. The server's then name `USERS`."""
    paths = [found[1] for line in lines if (found := ACL_FILE.fullmatch(line.text))]
    if not paths or not (users := server.start.file(paths[-1])):
        return [*lines], []
    return [line.with_text(f"aclfile {USERS}") if ACL_FILE.fullmatch(line.text) else line for line in lines], users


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
    bitnami.note_ignored_roles(cluster)
    _note_unknown_master(cluster)
    if all(node.is_alone_on_loopback for node in cluster):
        for node in cluster:
            node.files = [replace(file, has_own_loopback=True) for file in node.files]
    is_plain = server.has_vendors_image and server.is_exact and not server.start.workload.init_containers
    has_role = server.is_follower or variable(server, "REPLICATION_MODE").text
    is_sharded = any(SHARDED.search(file.text) for file in server.files)
    if is_plain and not (others or has_role or is_sharded) and len(server.start.commands) <= 1:
        server.run_alone("none has replicaof, and no Sentinel watches them")


def _note_unknown_master(cluster: Sequence[Server]) -> None:
    """Note the Sentinels of a compose file that all monitor a bare name which nothing else in that file mentions. With
    an external network or a name server of its own, the name may be that of something else."""
    sentinels = [node for node in cluster if SENTINEL in node.roles]
    hosts = {node.link.lower() for node in sentinels}
    if len(hosts) != 1 or not all(node.is_exact and node.is_alone_on_loopback for node in sentinels):
        return
    host = hosts.pop()
    text = sentinels[0].workload_text.lower()
    if not HOST_NAME.fullmatch(host) or "." in host or re.search(r"\b(external|dns\w*|include|extends)\W*:", text):
        return
    names = {name.lower() for node in cluster for name in node.start.workload.names}
    is_container_name = any(re.search(rf"[-_]{re.escape(name)}([-_]\d+)?$", host) for name in names)
    definitions = re.sub(r"(monitor\s+\S+\s|(master|primary)_host\W)\W*[\w.-]+", "", text)
    if host in names or is_container_name or re.search(rf"(?<![\w-]){re.escape(host)}(?![\w-])", definitions):
        return
    problem = "the Sentinels monitor a host name that no service of the compose file has"
    places = tuple(node.place for node in sentinels)
    change = "monitor the name of the master's service"
    sentinels[0].mistakes.append(
        SetupMistake(MistakeKind.NOT_ADMITTED, Damage.NO_FAILOVER, problem, places, change, SENTINEL)
    )


def of_arguments(arguments: Sequence[Placed]) -> Iterator[Placed]:
    """Yield the lines that mean the same as the arguments: first the file, then each option."""
    options: list[list[Placed]] = []
    for word in arguments:
        # With a blank behind its name, an option takes the next word for its value, whatever that is.
        awaits_value = bool(options) and not options[-1][1:] and re.fullmatch(r"\S+ ", options[-1][0].text)
        if word.text.startswith("--") and not awaits_value:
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
