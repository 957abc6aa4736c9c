"""Recognizes containers that start a program which the lab cannot read, and says whether that may start a server."""

import posixpath
import re
from collections.abc import Sequence
from typing import Final

from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.advice.formats.container_start import EDITORS, Start
from lab.plan.settings.formats.containers import Container
from lab.plan.settings.formats.placed_texts import Placed

_TOOL: Final = re.compile(
    r"(?:cli|admin|ctl|tools?)\b|exporter|proxy|console|dashboard|bench|topic|backup|connect|mirror|zookeeper"
    r"|produce|consume|^kafka-(?:acls|configs|run-class)|^rabbitmq-(?:plugins|diagnostics|queues)|^nats$"
)
"""Is found in the names of the clients and tools that come in a server's image."""
_VENDORS_TOOL: Final = re.compile(
    r"mqadmin|mqproxy|tools\.sh|nats|(?:redis|valkey)-(?:cli|benchmark)|rabbitmq(?:ctl|admin|-\w+)"
    r"|(?:kafka|connect|zookeeper)-.*|.*exporter"
)
_UTILITY: Final = re.compile(
    r"cub|sleep|tail|true|exit|wait|(?:ba|a|da)?sh|curl|wget|nc|tar|rsync|find|date|gzip|crond?|openssl|trap|set|cd|du|df"
    r"|(?:redis|valkey)-check-(?:aof|rdb)|connect-(?:standalone|distributed|mirror-maker)(?:\.sh)?"
    r"|kafka-(?:storage|topics|acls|configs|cluster|features|dump-log|log-dirs|get-offsets|delete-records|transactions"
    r"|reassign-partitions|leader-election|metadata-(?:quorum|shell)|broker-api-versions)(?:\.sh)?"
)
"""Programs that start no server, whichever files and volumes they get."""
_IDLING: Final = frozenset({"sleep", "tail", "wait"})
"""At the end of a script, they keep a container running for a program in the background."""
_PORT_WAIT: Final = re.compile(r"(?:\S*/)?wait-for(?:-it)?(?:\.sh)?(?: (?:--?\w[\w=]*|(?:[^\s:]+:)?\d+))+")
"""The usual script that waits for a port, without a command that it starts afterwards."""
_FILE_OR_KEYS: Final = re.compile(r"(?:key|trust)store|\.(?:jsonl?|csv|txt|sh|ya?ml|jks|p12|pem)$")
_APPLICATION: Final = re.compile(
    r"java (?:\S+ )*-jar (?!\S*broker|(?:\S*/)?(?:kafka|rocketmq))|(?:node|npm|yarn|dotnet|gunicorn|uvicorn|celery) "
)
_SETUP: Final = re.compile(r"(?:init|seed|setup|import|migrate)(?:[-_](?:data|db))?")
_SCRIPT: Final = re.compile(r"/|\.(?:sh|py)$")
_SERVER_FILE: Final = re.compile(r"(?:broker|server|nats|rabbitmq|redis|valkey)[^/]*\.(?:conf|properties)$")


def unknown_call(start: Start) -> list[Placed]:
    """Return the words of the command that keeps a container running, unless it is a known tool or utility.

    Of a script's commands, those count that `may_start_server`. So does the last one that does not just idle, unless
    the script calls a tool.
    """
    commands = [words for words in start.commands if words is start.commands[-1] or not _waits_for_port(words)]
    others = [words for words in commands if not _is_tool(words) or _may_serve_store(start, words)]
    last = next((words for words in reversed(others) if _name(words) not in _IDLING), None)
    for words in reversed(others):
        is_main = words is last and len(others) == len(commands)
        if not _UTILITY.fullmatch(_name(words)) and (is_main or may_start_server(words)):
            return words
    return []


def _name(words: Sequence[Placed]) -> str:
    return posixpath.basename(words[0].text) if words else ""


def _waits_for_port(words: Sequence[Placed]) -> bool:
    return _PORT_WAIT.fullmatch(" ".join(word.text for word in words)) is not None


def _is_tool(words: Sequence[Placed]) -> bool:
    """A program that gets a server's file may start that server, and so does one such as mqbroker-with-exporter."""
    name = _name(words).partition("with")[0]
    return name.startswith("-") or "reload" in name or (bool(_TOOL.search(name)) and not _gets_server_file(words))


def _gets_server_file(words: Sequence[Placed]) -> bool:
    return any(_SERVER_FILE.search(word.text) for word in words[1:])


def may_start_server(words: Sequence[Placed]) -> bool:
    """Return whether a command calls a file that the lab has not read, or gets a server's file and is no editor."""
    return bool(_SCRIPT.search(words[0].text)) or (_gets_server_file(words) and _name(words) not in EDITORS)


def _may_serve_store(start: Start, words: Sequence[Placed]) -> bool:
    """Return whether a user's program with the name of a tool, such as `mqctl start`, may start a server: it has the
    server's file and a volume for data, and is either first in its pod or told to start something."""
    if words is not start.commands[-1] or _name(words).startswith("-") or _VENDORS_TOOL.fullmatch(_name(words)):
        return False
    is_first = start.workload.resource is not None and start.container is start.workload.containers[0]
    is_main = is_first or any("start" in word.text for word in words[:2])
    return is_main and has_data_volume(start.container) and any(map(_SERVER_FILE.search, start.paths("*")))


def has_data_volume(container: Container) -> bool:
    """Return whether a container can write to a volume whose path is that of a store."""
    paths = (mount.target for mount in container.mounts if mount.storage and not mount.is_read_only)
    return any(re.search(r"data|store|^/var/lib/|^/bitnami", path) and not _FILE_OR_KEYS.search(path) for path in paths)


def calls_wrapper(start: Start, program: str) -> bool:
    """Return whether the unknown program of a container is named after another, as `mqbroker-traced` is."""
    name = _name(unknown_call(start))
    return bool(re.search(program, name)) and not re.search("wait|check|test|stop", name)


def is_equipped_as_server(start: Start) -> bool:
    """Return whether a container has a server's file, belongs to a StatefulSet, or has a volume for data and is no
    client."""
    resource = start.workload.resource
    paths = [*start.paths("*"), *(word.text for word in unknown_call(start))]
    return (
        (resource is not None and resource.kind == "StatefulSet")
        or any(map(_SERVER_FILE.search, paths))
        or (has_data_volume(start.container) and not _is_client(start))
    )


def _is_client(start: Start) -> bool:
    """Return whether a container's only command is that of an application, or a setup script such as `seed.sh` in a
    service of Compose that is named alike and publishes no port."""
    if len(start.commands) != 1:
        return False
    (words,) = start.commands
    if _APPLICATION.match(" ".join([_name(words), *(word.text for word in words[1:])])):
        return True
    if start.workload.resource is not None or start.container.published or words[1:]:
        return False
    return bool(_SETUP.fullmatch(_name(words).partition(".")[0]) and _SETUP.search(start.workload.name))


def unjudged_container(start: Start, *, may_be_server: bool) -> UnjudgedItem:
    """Return the unjudged item for a container with an unknown program, which the lab has not taken for a node."""
    what = f"the container {start.container.name} has the server's image, and starts a program that the lab cannot read"
    relevance = Relevance.DECIDING if may_be_server else Relevance.MINOR
    step = "if it runs a node, add its start script or a dump of the running cluster"
    return UnjudgedItem(
        UnjudgedKind.FILE, start.container.place, what, relevance, step, digest=digest_of(start.container.command)
    )


def unread_container(start: Start, reason: str) -> UnjudgedItem:
    """Return the unjudged item for a container that may be a server, and that cannot be read for this ``reason``."""
    what = f"the container {start.container.name} may run a server, and cannot be read"
    step = f"{reason}; if it runs no node, add --accept {UnjudgedKind.FILE}"
    digest = digest_of(start.container.command)
    return UnjudgedItem(UnjudgedKind.FILE, start.container.place, what, Relevance.DECIDING, step, digest=digest)


def foreign_container(start: Start) -> UnjudgedItem:
    """Return the unjudged item for a container of another image that only mounts the settings of a server."""
    what = f"the container {start.container.name} mounts the settings of a server, but has another image"
    step = "if it runs a node, name the server in its command"
    return UnjudgedItem(
        UnjudgedKind.FILE, start.container.place, what, Relevance.MINOR, step, digest=digest_of(start.container.image)
    )
