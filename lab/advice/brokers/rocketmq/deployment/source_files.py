"""Finds the name servers that programs have in their sources, in Java and the other languages of RocketMQ's clients."""

import contextlib
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lab.advice.brokers.rocketmq.deployment.cluster import Client
from lab.plan.settings.formats.text_files import decoded_file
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
_SETTER_WORD: Final = re.compile(rb"[nN]ame_?[sS](?:rv|erver)|PassthroughResolver")
SOURCE_MAX: Final = 1 << 20
"""In bytes. Larger programs are generated."""
CONSTANT: Final = re.compile(rf"(?P<constant>\w+)\s*(?::\s*\w+\s*)?:?=\s*{STRINGS}")


@dataclass(frozen=True, slots=True)
class ProgramText:
    """The text of a program's file without its comments, with its name in reports."""

    name: str
    text: str


def clients_in_programs(paths: Mapping[str, Path]) -> Iterator[Client]:
    """Yield `clients_in` the programs among these files, without tests. Only files that can matter are parsed."""
    programs = {name: path for name, path in paths.items() if name.lower().endswith(SOURCES) and not TESTS.search(name)}
    setting = _sources_with(_SETTER_WORD, programs)
    constants = {match["constant"] for source in setting for match in SETTER.finditer(source.text) if match["constant"]}
    names = "|".join(re.escape(constant.rpartition(".")[2]) for constant in constants)
    defining = _sources_with(re.compile(rf"\b(?:{names})\b[^\n]*=".encode()), programs) if names else []
    return clients_in(dict.fromkeys((*setting, *defining)))


def _sources_with(mark: re.Pattern[bytes], programs: Mapping[str, Path]) -> list[ProgramText]:
    """Return the programs in which a pattern is found, without their comments."""
    sources = []
    for name, path in programs.items():
        with contextlib.suppress(OSError):
            if path.is_file() and path.stat().st_size <= SOURCE_MAX and mark.search(content := path.read_bytes()):
                text = decoded_file(content, name, path).text
                sources.append(
                    ProgramText(name, COMMENT.sub(lambda match: match[1] or "\n" * match[0].count("\n"), text))
                )
    return sources


def clients_in(sources: Iterable[ProgramText]) -> Iterator[Client]:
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


def _place(source: ProgramText, position: int) -> str:
    return f"{source.name}:{source.text.count(chr(10), 0, position) + 1}"
