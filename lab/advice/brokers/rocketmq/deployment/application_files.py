"""Finds the RocketMQ name server addresses in applications' configuration and start-up files, for `lab audit`."""

import posixpath
import re
from collections.abc import Collection, Iterator, Sequence
from typing import Final

import msgspec

from lab.advice.brokers.rocketmq.deployment.brokers import BROKER_KEYS, keys_in
from lab.advice.brokers.rocketmq.deployment.cluster import Client, host_of, stored_place
from lab.advice.brokers.rocketmq.deployment.source_files import clients_in_programs
from lab.advice.config_parsing.unwrapping import Surroundings
from lab.plan.settings.formats.text_files import TextFile
from nodes.client.config import ClientConfigError, parse_name_servers

_MENTION: Final = re.compile(r"name-?_?s(?:erve|rv)|mqbroker|mqproxy", re.IGNORECASE)
_DOCUMENT: Final = re.compile(r"^(?:readme|notes|changelog|howto)\b|\.(?:example|sample|log)$", re.IGNORECASE)
_TENTATIVE: Final = re.compile(r"\$\{|\bmqbroker\b(?!.*(?:\W-c\b|\\$))")
"""Is found in a placeholder, whose default a deployment replaces, and in the start of a broker without any file."""
_NOT_OF_CLIENT: Final = re.compile(r"\$\{|\bmqbroker\b|\bdocker run\b.*broker")
"""Is found in a line whose addresses a client need not get: a placeholder's default, and the start of a broker."""
_SPRING_VARIABLE: Final = re.compile(r"ROCKETMQ_NAME_?SERVER\b|--rocketmq\.name-?[sS]erver")
_ADDRESS: Final = r"""(?:https?://)?[^"'\s#;,;,{}]+:\d+/?"""
_SEVERAL: Final = rf"{_ADDRESS}(?:\s*[;,;,]\s*{_ADDRESS})*"
APPLICATION: Final = re.compile(
    rf"""(?:rocketmq[\w.-]*\.name-?_?s(?:erve|rv)[\w.-]*|namesrv_?addr|name-?server(?:-?addr(?:ess)?)?)["']?\s*[:=]\s*
        ["']?(?:\$\{{[\w.-]+:)?(?P<value>{_SEVERAL})""",
    re.VERBOSE | re.IGNORECASE,
)
"""How applications set their name servers: in properties, or in the YAML of Spring, where a placeholder may have a
default."""
PROGRAM: Final = re.compile(
    rf"""(?:(?<![\w.-])namesrv_?addr["']?\s*[:=]\s*["']?|\bmq(?:broker|proxy)\b.*?[\s"',]-n[\s"',=]+)(?P<value>{_SEVERAL})""",
    re.IGNORECASE,
)
"""How brokers and proxies get their name servers if no broker's file sets them: by the environment, a container's
command or `mqbroker -n`."""
VARIABLE: Final = re.compile(r"""\bname:\s*["']?NAMESRV_ADDR["']?\s*$""")
VALUE: Final = re.compile(rf"""\bvalue:\s*["']?(?P<value>{_SEVERAL})""")
"""In Kubernetes an environment variable takes two lines: its name and its value."""


def clients_around(surroundings: Surroundings, of_brokers: Sequence[Client]) -> list[tuple[Client, bool]]:
    """Return `clients_of` for the files and programs around a cluster, apart from the lines ``of_brokers``.

    Beside other clusters, a client counts only if it shares a name server with these brokers. The same holds for
    localhost in a `_TENTATIVE` line.
    """
    files = [file for file in surroundings.files if _may_name_servers(file)]
    clients = [client for file in files for client in clients_of(file.text, file.name)]
    clients += [(client, False) for client in clients_in_programs(surroundings.unloaded)]
    broker_lines = {client.where for client in of_brokers}
    own_servers = {address for client in of_brokers for address in client.name_servers}
    lines = {
        f"{file.name}:{number}": line.partition("#")[0]
        for file in files
        for number, line in enumerate(file.text.splitlines(), 1)
    }
    tentative = {where for where, line in lines.items() if _TENTATIVE.search(line)}
    naming = {stored_place(client.where).file for client, _ in clients}
    has_variable = any(_SPRING_VARIABLE.search(file.text) for file in files)

    def marked(client: Client) -> Client:
        is_default = _has_defaults(stored_place(client.where).file, naming, has_variable=has_variable)
        is_tentative = is_default or _NOT_OF_CLIENT.search(lines.get(client.where, "")) is not None
        return msgspec.structs.replace(client, is_tentative=is_tentative)

    def may_be_foreign(client: Client) -> bool:
        is_local_default = client.where in tentative and not any(map(host_of, client.name_servers))
        return surroundings.has_other_clusters or is_local_default

    return [
        (marked(client), is_program)
        for client, is_program in clients
        if client.where not in broker_lines
        and not (may_be_foreign(client) and own_servers and own_servers.isdisjoint(client.name_servers))
    ]


def _has_defaults(name: str, naming: Collection[str], *, has_variable: bool) -> bool:
    """Return whether a deployment may replace the addresses in a file: in a Dockerfile, and in Spring's file if a
    variable or a profile's file beside it has others. ``naming`` are all files with such addresses."""
    folder, base = posixpath.split(name)
    if not base.startswith(("application", "bootstrap")):
        return "dockerfile" in base.lower()
    profiles = posixpath.join(folder, f"{base.partition('.')[0]}-")
    return has_variable or any(other.startswith(profiles) for other in naming)


def _may_name_servers(file: TextFile) -> bool:
    """Return whether a file is neither a document nor that of a broker, and has a word for name servers."""
    if not _MENTION.search(file.text) or _DOCUMENT.search(file.path.name):
        return False
    return file.name.lower().endswith((".yml", ".yaml", ".json", ".sh")) or not keys_in(file.text) & BROKER_KEYS


def clients_of(text: str, name: str) -> Iterator[tuple[Client, bool]]:
    """Yield a client for each line that names name servers, and whether the line is for the cluster's own programs."""
    previous_line = ""
    for number, line in enumerate(text.splitlines(), 1):
        if line.lstrip().startswith("#"):
            continue
        program_match = VALUE.search(line) if VARIABLE.search(previous_line) else PROGRAM.search(line)
        previous_line = line
        match = program_match or APPLICATION.search(line)
        if match is not None:
            try:
                yield (
                    Client(name_servers=parse_name_servers(match["value"]), where=f"{name}:{number}"),
                    program_match is not None,
                )
            except ClientConfigError:
                continue
