"""Finds the Erlang cookie and the accounts of RabbitMQ in the definitions of its services. Pure, apart from reading
mounted files."""

import contextlib
import json
import re
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Final

from lab.systems.compose.drivers.logins import Login, given_logins
from lab.systems.compose.drivers.mounted_files import mounted_texts
from lab.systems.compose.services import Service
from lab.systems.rabbitmq.erlang import PORT_MAPPER

COOKIE_FILE: Final = ".erlang.cookie"
COOKIE_VARIABLES: Final = ("RABBITMQ_ERLANG_COOKIE", "RABBITMQ_ERL_COOKIE")
HOMES: Final = ("/var/lib/rabbitmq", "/opt/bitnami/rabbitmq/.rabbitmq")
ACCOUNT_VARIABLES: Final = (
    ("RABBITMQ_DEFAULT_USER", "guest", "RABBITMQ_DEFAULT_PASS", "guest"),
    ("RABBITMQ_USERNAME", "user", "RABBITMQ_PASSWORD", "bitnami"),
)
"""The variables of the official image and of Bitnami's, each with its default."""


def port_mapper(service: Service) -> int:
    """Return the port at which Erlang's port mapper would listen in a service."""
    given = service.environment.get("ERL_EPMD_PORT", "")
    return int(given) if given.isdecimal() else PORT_MAPPER


def cookies(service: Service, text_of: Callable[[str], str | None]) -> list[str]:
    """Return what may be the service's cookie, the likeliest first. ``text_of`` reads a file of its container."""
    environment = service.environment
    found = re.findall(r"-setcookie\s+[\"']?([^\s\"']+)", " ".join((*environment.values(), *service.argv)))
    found += [environment[name] for name in COOKIE_VARIABLES if name in environment]
    homes = dict.fromkeys((environment.get("HOME", HOMES[0]), *HOMES))
    found += [(text_of(f"{home}/{COOKIE_FILE}") or "").strip() for home in homes]
    return [cookie for cookie in dict.fromkeys(found) if cookie]


def stored_cookies(store: Path) -> Iterator[str]:
    """Yield the cookies that a container has written to its disk, as a single node does at its first start."""
    for path in store.glob(f"**/{COOKIE_FILE}"):
        if path.is_file() and not path.is_symlink():
            with path.open(errors="replace") as file:
                yield file.read(1024).strip()


def accounts(services: Iterable[Service]) -> list[Login]:
    """Return the accounts that may exist, in an order that depends on the definitions alone: those of x-brokerlab if
    there are any, and else those of the environment, of mounted files, and the images' defaults."""
    services = list(services)
    if given := [login for service in services for login in given_logins(service)]:
        return list(dict.fromkeys(given))
    found = [account for service in services for account in written_accounts(service)]
    return list(dict.fromkeys([*found, *(Login(user, password) for _, user, _, password in ACCOUNT_VARIABLES)]))


def written_accounts(service: Service) -> Iterator[Login]:
    """Yield the accounts in a service's environment, in its rabbitmq.conf and in its definitions."""
    environment = service.environment
    for user, default_user, password, default_password in ACCOUNT_VARIABLES:
        if user in environment or password in environment:
            yield Login(environment.get(user, default_user), environment.get(password, default_password))
    for path, text in mounted_texts(service):
        if path.endswith(".json"):
            with contextlib.suppress(ValueError, KeyError, TypeError):  # it has no definitions
                users = [user for user in json.loads(text)["users"] if "password" in user]
                yield from (Login(str(user["name"]), str(user["password"])) for user in users)
        elif values := dict(re.findall(r"^\s*default_(user|pass)\s*=\s*'?(.*?)'?\s*$", text, re.MULTILINE)):
            yield Login(values.get("user", "guest"), values.get("pass", "guest"))
