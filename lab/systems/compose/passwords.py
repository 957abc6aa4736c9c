"""Finds the passwords in the definition of a service, so that they can be masked in all that the lab keeps or shows."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from itertools import pairwise
from typing import Final
from urllib.parse import quote, unquote

from checkers.text.passwords import MASK, SHORTEST, is_secret
from lab.systems.compose.services import Service

_VALUE: Final = r"""(?:"([^"\n]+)"|'([^'\n]+)'|([^\s"',;]+))"""
_NAMED_VALUE: Final = re.compile(rf"""(?<![\w.$-])([\w.-]+)["']?(?:[ \t]*[=:][ \t]*|[ \t]+)(?={_VALUE})""")
_IN_TEXT: Final = tuple(
    re.compile(pattern)
    for pattern in (
        rf"auth-pass[ \t]+\S+[ \t]+{_VALUE}",  # of a Sentinel, after the name of its master
        rf"(?:--auth[ =]|-cli\b[^\n]{{0,200}}? -a |add_user \S+ ){_VALUE}",
        r'\buser_\w{1,100}="([^"\n]+)"',  # JAAS
        r"(?<=\s)>([^\s\"'/&>$][^\s\"'/]*)",  # an ACL rule of Redis
        r"://[^\s/:@]*:([^\s/@]+)@",
    )
)
_NO_PASSWORD: Final = re.compile(r"(?i)yes|no|true|false|on|off|none|null|\$[{(]?\w+[})]?|--[a-z-]+|[{\[]")


def passwords_of(service: Service, files: Mapping[str, str]) -> set[str]:
    """Return what looks like a password in a service's variables, commands and x-brokerlab, and in the mounted
    ``files``, which are given by their paths in the container."""
    found: set[str] = set()
    secret_files = {path for path in files if any(map(_names_secret_or_its_file, path.split("/")))}
    for name, value in {**service.environment, **service.options, **service.options.get("settings", {})}.items():
        if isinstance(value, str) and _names_secret_or_its_file(name):
            if value in files:
                secret_files.add(value)
            elif not name.upper().endswith(("PWD", "FILE", "PATH", "DIR")) or not value.startswith("/"):
                found |= {value, *value.split(",")}
    for path in secret_files:
        found |= {line.strip() for line in files[path].splitlines()}
    commands = (service.argv, service.health_check.argv if service.health_check else ())
    for argv in commands:
        found |= {value for name, value in pairwise(argv) if re.fullmatch(r"-[\w.-]+", name) and is_secret(name)}
    texts = (*map(" ".join, commands), *service.environment.values(), *files.values())
    found.update(password for text in texts for password in _in_text(text))
    return {password for password in found if not _NO_PASSWORD.fullmatch(password)}


def spellings(passwords: Iterable[str]) -> tuple[str, ...]:
    """Return the strings to mask, the longest first: each password, also as a URL has it."""
    strings = {string for one in passwords for string in (one, quote(one, safe=""), unquote(one))}
    return tuple(sorted((one for one in strings if len(one) >= SHORTEST), key=lambda one: (-len(one), one)))


def masked(text: str, secrets: Collection[str]) -> str:
    """Return a string without these secrets, which `spellings` has put in order."""
    for secret in secrets:
        text = text.replace(secret, MASK)
    return text


def _names_secret_or_its_file(name: str) -> bool:
    return is_secret(re.sub(r"(?i)[._-](?:file|path|dir|location)$", "", name))


def _in_text(text: str) -> Iterator[str]:
    without_comments = re.sub(r"(?m)^[ \t]*(#|//).*", "", text)
    for name, *values in _NAMED_VALUE.findall(without_comments):
        if is_secret(name) and not name.endswith("auth-pass"):  # the name of a Sentinel's master follows that
            yield "".join(values)
    for pattern in _IN_TEXT:
        for match in pattern.finditer(without_comments):
            yield next(filter(None, match.groups()))
