"""Finds the name servers that programs have in their sources, in Java and the other languages of RocketMQ's clients."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final

from lab.systems.rocketmq.deployment.cluster import Client
from nodes.client.config import ClientConfigError, parse_name_servers

SOURCES: Final = (
    ".java", ".kt", ".scala", ".groovy", ".go", ".py", ".cs", ".js", ".ts", ".php", ".rs", ".c", ".cc", ".cpp", ".h",
)  # fmt: skip
TESTS: Final = re.compile(r"(?:^|/)tests?/|(?:Test|Tests|_test|\.test|\.spec)\.\w+$")
"""Sources of tests, which run against another cluster."""
COMMENT: Final = re.compile(
    r"""("(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*')   # a text, which may contain what looks like a comment
        |/\*.*?\*/|//[^\n]*|(?<!\S)\#[^\n]*""",
    re.DOTALL | re.VERBOSE,
)
STRINGS: Final = r"""(?P<strings>(?:["'][^"'\n]*["'][\s,+]*)+)"""
SETTER: Final = re.compile(
    rf"""(?:set_?name_?(?:srv|server)_?addr(?:ess)?|\bWithNameServer|\bNewPassthroughResolver
        |["']rocketmq\.namesrv\.addr["']\s*,)
        [\s(\[\]{{}}]*(?:string\s*{{\s*)?(?:{STRINGS}|(?P<constant>[A-Za-z_][\w.]*)\s*[,)}}])""",
    re.IGNORECASE | re.VERBOSE,
)
"""A call that sets the name servers of a client: to texts, or to a constant."""
CONSTANT: Final = re.compile(rf"(?P<constant>\w+)\s*(?::\s*\w+\s*)?:?=\s*{STRINGS}")


@dataclass(frozen=True, slots=True)
class Source:
    """The text of a program's file without its comments, with its name in reports."""

    name: str
    text: str


def source_of(text: str, name: str) -> Source | None:
    """Return a program's source without its comments, or None for other files and for tests."""
    if not name.lower().endswith(SOURCES) or TESTS.search(name):
        return None
    return Source(name, COMMENT.sub(lambda match: match[1] or "\n" * match[0].count("\n"), text))


def clients_in(sources: Iterable[Source]) -> Iterator[Client]:
    """Yield a client for each place that sets its name servers. A constant counts if a client takes it."""
    sources = [*sources]
    constants = {
        match["constant"]: (match["strings"], _place(source, match.start()))
        for source in sources
        for match in CONSTANT.finditer(source.text)
    }
    seen: set[str] = set()
    for source in sources:
        for match in SETTER.finditer(source.text):
            constant = (match["constant"] or "").rpartition(".")[2]
            strings, where = constants.get(constant, (match["strings"], _place(source, match.start())))
            addresses = re.findall(r"""["']([^"'\n]*)["']""", strings or "")
            if where in seen or not addresses:
                continue
            seen.add(where)
            try:
                yield Client(name_servers=parse_name_servers(";".join(addresses)), where=where)
            except ClientConfigError:
                continue


def _place(source: Source, position: int) -> str:
    return f"{source.name}:{source.text.count(chr(10), 0, position) + 1}"
