"""Reads the options and configuration file of a NATS container, for its users and the settings that no port reports."""

import contextlib
import re
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from lab.plan.settings.formats.nats_conf import Parser
from lab.systems.compose.drivers.logins import Login, given_logins
from lab.systems.compose.drivers.mounted_files import mounted_texts
from lab.systems.compose.services import Service
from lab.systems.nats.settings import DECLARED


def configuration(path: str, text_of: Callable[[str], str | None], environment: Mapping[str, str]) -> dict[str, Any]:
    """Return a configuration file as nested tables with names in lower case, with its variables and included files."""
    return Parser(text_of, environment).file(path) if path else {}


def option(argv: Sequence[str], *names: str) -> str:
    """Return the last value of an option, which may have one dash or two; "" if it is not given."""
    value = ""
    for word, following in zip(argv, [*argv[1:], ""], strict=False):
        name, has_value, attached = word.lstrip("-").partition("=")
        if word.startswith("-") and name in names:
            value = attached if has_value else following
    return value


def jetstream_block(table: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the settings of JetStream; none if the configuration only switches it on."""
    block = table.get("jetstream")
    return block if isinstance(block, Mapping) else {}


def sync_interval(table: Mapping[str, Any]) -> str:
    """Return how often a server with this configuration syncs its files."""
    given = {DECLARED.name_of(f"jetstream.{key}"): value for key, value in jetstream_block(table).items()}
    return str(given.get("sync_interval") or DECLARED["sync_interval"].default).lower()


def logins(service: Service) -> list[Login]:
    """Return what a client might log in with, the likeliest first. A token is a password without a user."""
    words = list(service.argv)
    for script in (word for word in service.argv if " " in word):
        with contextlib.suppress(ValueError):
            words += [re.sub(r"\$\{?(\w+)}?", lambda name: service.environment.get(name[1], name[0]), word)
                      for word in shlex.split(script)]  # fmt: skip
    found = [*given_logins(service), Login(), Login(option(words, "user"), option(words, "pass", "auth"))]
    paths = [option(words, "c", "config"), *(path for path, _ in mounted_texts(service) if path.endswith(".conf"))]
    for path in paths:
        found += _logins_in(configuration(path, service.text_of, service.environment))
    return list(dict.fromkeys(found))


def _logins_in(table: Mapping[str, Any]) -> Iterator[Login]:
    accounts = table.get("accounts")
    for block in (table.get("authorization"), *(accounts.values() if isinstance(accounts, Mapping) else ())):
        if not isinstance(block, Mapping):
            continue
        users = block.get("users")
        for entry in (block, *(users if isinstance(users, list) else ())):
            if isinstance(entry, Mapping) and (
                secret := entry.get("password") or entry.get("pass") or entry.get("token")
            ):
                yield Login(str(entry.get("user") or entry.get("username") or ""), str(secret))
