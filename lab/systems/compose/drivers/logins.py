"""Finds the users and passwords of a Docker Compose service: in x-brokerlab, in its secrets and in its commands."""

import re
from typing import Final, NamedTuple

from lab.systems.compose.drivers.mounted_files import mounted_texts
from lab.systems.compose.services import Service

PASSWORD_HINT: Final = "write `x-brokerlab: {user: NAME, password: PASSWORD}` into the compose file"
_INSERTED_FILE: Final = re.compile(r"""(?:\$\(|`)\s*(?:cat\s+|<\s*)["']?([\w./-]+)""")


class Login(NamedTuple):
    """A user and a password, either of which may be empty."""

    user: str = ""
    password: str = ""

    def __repr__(self) -> str:
        return f"Login({self.user!r}, ***)"


def given_logins(service: Service) -> list[Login]:
    """Return the login that x-brokerlab gives for a service, if it gives one."""
    user, password = (str(service.options.get(key) or "") for key in Login._fields)
    return [Login(user, password)] if user or password else []


def secret_texts(service: Service) -> list[str]:
    """Return the contents of a service's `secrets`, and of the files that its commands insert with ``$(cat FILE)``."""
    scripts = " ".join((*service.argv, *service.environment.values()))
    texts = [service.text_of(path) or "" for path in _INSERTED_FILE.findall(scripts)]
    texts += [text for path, text in mounted_texts(service) if path.startswith("/run/secrets/")]
    return [text for text in dict.fromkeys(map(str.strip, texts)) if text and "\n" not in text]
