"""Makes the configuration of a NATS server in a container from its options, its files and its variables."""

import json
import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final
from urllib.parse import unquote

from lab.advice.brokers.nats.configuration import DEFAULT_STORE
from lab.advice.brokers.nats.vendor_keys import OPTIONS
from lab.advice.config_parsing.container_servers import Images, Server, option_of
from lab.advice.config_parsing.ledger import Effect, Unjudged, unjudged_items_of
from lab.advice.findings.unjudged_item import digest_of
from lab.advice.formats.docker_run import SCRIPTS
from lab.plan.settings.deployment import Ready
from lab.plan.settings.formats.placed_texts import Placed, text_of
from lab.systems.nats.compose.configuration import configuration, jetstream_block

IMAGE_FILES: Final = (
    "/etc/nats/nats-server.conf", "/nats-server.conf", "/opt/bitnami/nats/conf/nats-server.conf",
    "/bitnami/nats/conf/nats-server.conf",
)  # fmt: skip
"""The files with which the images start if they get no arguments."""
VARIABLE: Final = re.compile(r"(?<=[\s:=\[,])\$(\w+)(?=[\s,;\]}]|$)")


def _read(server: Server) -> None:
    start = server.start
    extra = start.variables.get("NATS_EXTRA_ARGS", Placed("", server.place))
    options = [*IMAGES.arguments(start), *map(extra.with_text, extra.text.split())]
    if start.workload.resource is None and start.workload.scope.lower().endswith(SCRIPTS):
        server.count = None  # a script may run on several hosts
        if not _describe_cluster_node(options):
            server.roles = ()
            return
    if server.has_vendors_image or start.calls(IMAGES.program):
        server.unjudged_items += unjudged_items_of([*_unknown_options(options)])
    path = _path(server, options)
    files = dict[str, list[Placed]]()

    def text_at(included: str) -> str:
        lines = files[posixpath.normpath(included)] = _filled_in(server, server.required_file(included))
        return text_of(lines)

    table = configuration(path, text_at, {})
    lines = [*_of_options(server, options)]
    if path:
        lines.append(Placed(f"include {json.dumps(posixpath.basename(path))}", server.place))
    if server_name := option_of(options, "n", "name", "server_name"):  # it overrules the file
        lines.append(server_name.with_text(f"server_name: {json.dumps(server_name.text)}"))
    listener = option_of(options, "cluster", "cluster_listen")
    if listener or isinstance(table.get("cluster"), dict):
        lines += _of_cluster_options(options)
    server.has_unread_settings = "bitnami" in start.container.image or bool(path and listener and "@" in listener.text)
    origin = files[path][0].place if files.get(path) else server.place
    server.add_file(posixpath.join(posixpath.dirname(path), "command-line.conf"), lines, origin)
    for name, own in files.items():
        server.add_file(name, own)
    blocks = (jetstream_block(table), table)
    stores = [str(block[key]) for block in blocks for key in ("store_dir", "storedir", "store") if key in block]
    store = option_of(options, "sd", "store_dir")
    if store and stores:
        why = "the file has store_dir, too, and nats-server refuses a second one"
        server.unjudged_items += unjudged_items_of(
            [Unjudged("--store_dir", why, Effect.UNKNOWN, store.place, digest_of(store.text))]
        )
    server.stores = [store.text if store else [*stores, DEFAULT_STORE][0]]
    _link(server, options, table.get("cluster"))
    server.take_version((2,))


def _unknown_options(options: Sequence[Placed]) -> Iterator[Unjudged]:
    """Yield the options that the server lacks. A word behind an option may be its value, such as a password."""
    for before, word in zip([None, *options], options, strict=False):
        is_value = before is not None and before.text.lstrip("-") in ("pass", "auth", "user")
        if (found := re.match(r"--?([A-Za-z][\w-]*)(?:=|$)", word.text)) and found[1] not in OPTIONS and not is_value:
            why = "nats-server has no such option"
            yield Unjudged(found[0].rstrip("="), why, Effect.UNKNOWN, word.place, digest_of(word.text))


def _describe_cluster_node(options: Sequence[Placed]) -> bool:
    """Return whether the options alone describe a node of a JetStream cluster. Other `docker run` commands mostly start
    a server for development, or depend on what the script computes."""
    is_node = option_of(options, "js", "jetstream") and option_of(options, "cluster", "cluster_listen")
    return bool(is_node) and not option_of(options, "c", "config") and "$" not in text_of(options)


def _complete(cluster: Sequence[Server]) -> None:
    """Note that the containers share no loopback, if each has a network of its own."""
    if all(node.is_alone_on_loopback for node in cluster):
        for node in cluster:
            node.files = [replace(file, has_own_loopback=True) for file in node.files]


def _path(server: Server, options: Sequence[Placed]) -> str:
    """Return the path of the file with which the server starts; empty if it has none, or that of its image."""
    if named := option_of(options, "c", "config"):
        is_of_image = named.text in (*IMAGE_FILES, "nats-server.conf") and server.has_vendors_image
        return "" if is_of_image and server.optional_file(named.text) is None else posixpath.normpath(named.text)
    is_default = not options or "bitnami" in server.start.container.image
    return next((path for path in IMAGE_FILES if is_default and server.optional_file(path) is not None), "")


def _filled_in(server: Server, lines: Sequence[Placed]) -> list[Placed]:
    """Return lines with the variables of the environment, unless the file defines them itself."""
    defined = set(re.findall(r"(?m)^[ \t]*(\w+)[ \t]*[:=]", text_of(lines)))

    def value(found: re.Match[str]) -> str:
        text = found[0] if found[1] in defined else server.start.public_value(found[1], found[0])
        return text if re.fullmatch(r'\$?[\w.-]+|\[.*\]|".*"', text) else json.dumps(text)

    return [line.with_text(VARIABLE.sub(value, line.text)) for line in lines]


def _of_options(server: Server, options: Sequence[Placed]) -> Iterator[Placed]:
    """Yield the lines that mean the same as the options. The blocks of the server's file replace them."""
    switch = option_of(options, "js", "jetstream") or Placed("false", server.place)
    yield switch.with_text(f"jetstream: {'disabled' if switch.text == 'false' else 'enabled'}")
    if store := option_of(options, "sd", "store_dir"):
        yield store.with_text(f"store_dir: {json.dumps(store.text)}")


def _of_cluster_options(options: Sequence[Placed]) -> Iterator[Placed]:
    """Yield the lines for the options that overrule single keys of the block cluster. A second block would replace the
    file's, so the keys have dots, as the reader's own names do."""
    if listener := option_of(options, "cluster", "cluster_listen"):
        login, _, address = listener.text.rpartition("//")[2].rpartition("@")
        yield listener.with_text(f"cluster.listen: {json.dumps(address or '6222')}")
        user, _, password = (json.dumps(unquote(part)) for part in login.partition(":"))  # none clears the file's
        yield listener.with_text(f"cluster.authorization: {{user: {user}, password: {password}}}")
    if name := option_of(options, "cluster_name"):
        yield name.with_text(f"cluster.name: {json.dumps(name.text)}")
    if routes := option_of(options, "routes"):
        yield routes.with_text(f"cluster.routes: {json.dumps(_routes(options))}")


def _routes(options: Sequence[Placed]) -> list[str]:
    routes = option_of(options, "routes")
    return routes.text.split(",") if routes else []


def _link(server: Server, options: Sequence[Placed], block: object) -> None:
    cluster = block if isinstance(block, dict) else {}
    if not cluster and not option_of(options, "cluster", "cluster_listen"):
        server.run_alone("they have no block cluster")
        return
    name = option_of(options, "cluster_name")
    routes = _routes(options) or cluster.get("routes")
    server.link = f"cluster {name.text if name else cluster.get('name', '')}"
    server.peers = len(routes) if isinstance(routes, list) else 0
    if server.count and 1 < server.peers == server.count.value:  # its routes lead to its own replicas
        server.link = ""


IMAGES: Final[Images] = Images(
    mark=r"image\W[^\n]{0,200}nats|nats-server",
    names=r"(.*[-_])?nats(-server|-jetstream)?",
    program=r"nats-server",
    read=_read,
    complete=_complete,
    runs_in_scripts=True,
    probes={
        Ready.PORT: r"^tcp [468]222$|^http /?(varz)?$|js-(server|enabled)-only=(true|1)",
        Ready.CAUGHT_UP: r"^http /healthz$",
    },
)
