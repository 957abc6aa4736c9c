"""Finds the name servers that applications, and what starts programs, are configured with."""

import re
from collections.abc import Iterator
from typing import Final

from lab.systems.rocketmq.deployment.cluster import Client
from nodes.client.config import ClientConfigError, parse_name_servers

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
