"""Makes the lines with which Bitnami's images start a server or a Sentinel, from their variables and mounted files.

The passwords in the variables are compared with overrides.conf and the ACL file, unless a file of variables is missing.
A whole file in mounted-etc replaces the variables, also REPLICATION_MODE. A node with such a file elsewhere is not
judged.
"""

import json
import re
from collections.abc import Iterator, Sequence
from typing import Final

from checkers.text.formatting import many
from lab.advice.config_parsing.container_servers import Server
from lab.advice.config_parsing.identities import is_literal
from lab.advice.findings.setup_mistakes import Damage, MistakeKind, SetupMistake
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.plan.settings.deployment import BROKER
from lab.plan.settings.formats.placed_texts import Placed, defaults, text_of
from lab.systems.valkey.settings import SENTINEL

BITNAMI: Final = "Bitnami's image"
MASTERS_PASSWORD: Final = ("PRIMARY_PASSWORD", "MASTER_PASSWORD")
MASTERS_USER: Final = ("PRIMARY_USER", "MASTER_USER")
WHOLE_FILES: Final = re.compile(
    r"/opt/bitnami/\w+/mounted-etc/(redis|valkey)\.conf|/bitnami/\w+-sentinel/conf/sentinel\.conf"
)
"""With a file at such a path, the image writes none of its variables into the configuration."""
_FOLLOWS: Final = re.compile(r"(?im)^[ \t]*(replicaof|slaveof)[ \t]")


def variable(server: Server, name: str, default: str = "") -> Placed:
    """Return a variable of the container, with the prefix of Valkey or of Redis."""
    variables = server.start.variables
    return (
        variables.get(f"VALKEY_{name}") or variables.get(f"REDIS_{name}") or defaults(BITNAMI, server.place, default)[0]
    )


def server_lines(server: Server, of_options: Sequence[Placed]) -> Iterator[Placed]:
    """Yield the lines that come before those of the server's options."""
    if "cluster" in server.start.container.image_name:
        yield Placed("cluster-enabled yes", server.start.container.image_place)
    mode = variable(server, "REPLICATION_MODE")
    follows = [mode.with_text(f"replicaof {_master(server)} 6379")] if mode.text in ("slave", "replica") else []
    if not (path := _mounted_path(server, "redis.conf", "valkey.conf")):
        yield from (*_of_variables(server), *_overrides(server), *follows)
        return
    whole = server.required_file(path)
    yield from whole
    if follows and not _FOLLOWS.search(text_of([*whole, *of_options])):
        yield from follows  # the server belongs to the cluster of that master, even if it does not copy it
        if WHOLE_FILES.fullmatch(path) and not re.search(r"(?im)^[ \t]*include[ \t]", text_of(whole)):
            server.ignored_role = mode.place


def _of_variables(server: Server) -> Iterator[Placed]:
    yield variable(server, "AOF_ENABLED", "yes").behind("appendonly ")
    policy = variable(server, "RDB_POLICY")
    yield policy.with_text(policy.text.replace("#", " ") or '""').behind("save ")
    disabled = variable(server, "DISABLE_COMMANDS")
    yield from (disabled.with_text(f'rename-command {name} ""') for name in re.findall(r"[^\s,]+", disabled.text))
    yield from _login_line(server, "requirepass", "PASSWORD")
    role = variable(server, "REPLICATION_MODE").text
    if role in ("master", "primary"):
        yield from _login_line(server, "masterauth", "PASSWORD")
    elif role:
        yield from _login_line(server, "masterauth", *MASTERS_PASSWORD)
    if (users := variable(server, "ACLFILE")).text:
        yield users.behind("aclfile ")


def _overrides(server: Server) -> list[Placed]:
    if named := variable(server, "OVERRIDES_FILE").text:
        return server.optional_file(named) or []
    path = _mounted_path(server, "overrides.conf")
    return server.required_file(path) if path else []


def sentinel_lines(server: Server) -> list[Placed]:
    """Return the file of a Sentinel."""
    if path := _mounted_path(server, "sentinel.conf"):
        return server.required_file(path)
    name = variable(server, "PRIMARY_SET").text or variable(server, "MASTER_SET", "mymaster").text
    down = variable(server, "SENTINEL_DOWN_AFTER_MILLISECONDS", "60000")
    tls = variable(server, "SENTINEL_TLS_ENABLED")
    return [
        variable(server, "SENTINEL_QUORUM", "2").behind(f"sentinel monitor {name} {_master(server)} 6379 "),
        down.behind(f"sentinel down-after-milliseconds {name} "),
        variable(server, "SENTINEL_FAILOVER_TIMEOUT", "180000").behind(f"sentinel failover-timeout {name} "),
        variable(server, "SENTINEL_RESOLVE_HOSTNAMES", "yes").behind("sentinel resolve-hostnames "),
        *([tls.behind("tls-replication ")] if tls.text else []),
        *_login_line(server, "requirepass", "SENTINEL_PASSWORD"),
        *_login_line(server, f"sentinel auth-pass {name}", *MASTERS_PASSWORD),
        *_login_line(server, f"sentinel auth-user {name}", *MASTERS_USER),
    ]


def _mounted_path(server: Server, *names: str) -> str:
    """Return the path of a mounted file with one of these names; empty if there is none."""
    paths = [path for name in names for path in server.start.paths(f"*/bitnami/*/{name}")]
    paths += [mount.target for mount in server.start.missing_mounts if mount.target.rpartition("/")[2] in names]
    return next(iter(paths), "")


def _master(server: Server) -> str:
    return variable(server, "PRIMARY_HOST").text or variable(server, "MASTER_HOST", "redis").text


def _login_line(server: Server, setting: str, *names: str) -> list[Placed]:
    """Return the line that the image makes of the first of these variables that is set. The content of a file that
    NAME_FILE names is unknown, so it becomes a placeholder."""
    prefix = "VALKEY" if "valkey" in server.start.container.image else "REDIS"
    for name in (f"{prefix}_{name}" for name in names):
        if server.start.value(f"{name}_FILE"):
            return [server.start.variables[f"{name}_FILE"].with_text(f"{setting} ${name}")]
        if value := server.start.value(name):
            return [server.start.variables[name].with_text(f"{setting} {json.dumps(value, ensure_ascii=False)}")]
    return []


def _is_plain(server: Server) -> bool:
    """Return whether the container is Bitnami's own, and runs no script of the user."""
    return "bitnami" in server.start.container.image and server.has_vendors_image and len(server.start.commands) <= 1


def _doubtful_file(server: Server) -> str:
    """Return the path of a whole file that the image may edit or ignore; empty if there is none."""
    path = _mounted_path(server, *(["sentinel.conf"] if SENTINEL in server.roles else ["redis.conf", "valkey.conf"]))
    return "" if WHOLE_FILES.fullmatch(path) else path


def has_known_logins(server: Server) -> bool:
    """Return whether the lines of this module have all users and passwords of a container."""
    container = server.start.container
    if "bitnami" not in container.image or not server.has_vendors_image or container.missing_variables:
        return False
    names_user = BROKER in server.roles and any(variable(server, name).text for name in MASTERS_USER)
    return is_literal(variable(server, "REPLICATION_MODE").text) and not names_user and not _doubtful_file(server)


def note_doubtful_file(server: Server) -> None:
    """Name a file that competes with the variables of a node in a cluster."""
    is_in_cluster = SENTINEL in server.roles or variable(server, "REPLICATION_MODE").text
    if is_in_cluster and _is_plain(server) and (path := _doubtful_file(server)):
        what = f"Bitnami's image may edit or ignore {path}, so the passwords and the role of this node are not judged"
        folder = "/bitnami/IMAGE/conf" if SENTINEL in server.roles else "/opt/bitnami/IMAGE/mounted-etc"
        step = f"audit a dump, or mount the file in {folder.replace('IMAGE', server.start.container.image_name)}"
        server.unjudged_items.append(
            UnjudgedItem(UnjudgedKind.NODE, server.place, what, Relevance.DECIDING, step, "", digest_of(what))
        )


def note_ignored_roles(cluster: Sequence[Server]) -> None:
    """Note the replicas that follow no master, since the image ignores their variables beside a whole file."""
    followers = [server for server in cluster if BROKER in server.roles and server.is_follower]
    alone = [server for server in followers if server.ignored_role and server.is_exact and _is_plain(server)]
    if alone:
        count = sum(server.count.value if server.count else 1 for server in alone)
        problem = (
            f"{many(count, 'replica follows', 'replicas follow')} no master, since Bitnami's image ignores "
            "REPLICATION_MODE beside a whole configuration file"
        )
        damage = Damage.NO_CLUSTER if len(alone) == len(followers) else Damage.FEWER_NODES
        places = tuple(dict.fromkeys(server.ignored_role for server in alone if server.ignored_role))
        change = "mount the file as overrides.conf, or write replicaof and the passwords into it"
        alone[0].mistakes.append(SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places, change))
