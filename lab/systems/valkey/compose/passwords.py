"""Finds the passwords of a Valkey server or a Sentinel in the definition of its service."""

import re
from typing import Final

from lab.systems.compose.drivers.logins import Login, given_logins, secret_texts
from lab.systems.compose.drivers.mounted_files import mounted_texts
from lab.systems.compose.services import Service

VALUE: Final = r"""(?:"([^"\n]+)"|'([^'\n]+)'|([^\s"']+))"""
PASSWORD: Final = re.compile(rf"(?im)^[^#\n]*?\brequirepass[ \t]+{VALUE}")
ACL_USER: Final = re.compile(r"(?m)(?:^|--)user[ \t]+(\S+)[ \t][^>\n]*>(\S+)")


def logins(service: Service) -> list[Login]:
    """Return what a client might log in with, the likeliest first."""
    argv = service.argv
    texts = dict(mounted_texts(service))
    passwords = [argv[at + 1] for at, word in enumerate(argv[:-1]) if word == "--requirepass"]
    scripts = [*argv, *service.environment.values(), *texts.values()]
    passwords += ["".join(found) for text in scripts for found in PASSWORD.findall(text)]
    for name, value in service.environment.items():
        if re.search(r"PASS(WORD|WD)?$|_AUTH$", name) and not name.startswith("ALLOW_EMPTY"):
            passwords.append(value)
        elif name.endswith("PASSWORD_FILE"):
            passwords.append((service.text_of(value) or "").strip())
    users = [Login(*found) for text in (" ".join(argv), *scripts) for found in ACL_USER.findall(text)]
    inserted = secret_texts(service)
    users += [Login(user, text) for user in dict.fromkeys(["", *(one.user for one in users)]) for text in inserted]
    return list(dict.fromkeys([*given_logins(service), Login(), *(Login("", one) for one in passwords), *users]))


def login_arguments(login: Login) -> dict[str, str]:
    """Return a login as arguments of redis.Redis."""
    return {name: value for name, value in zip(("username", "password"), login, strict=True) if value}
