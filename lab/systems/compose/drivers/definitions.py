"""Helpers that read mounted files and passwords from a Docker Compose service, and word where to change a setting."""

import itertools
import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path, PurePosixPath
from typing import Final, NamedTuple

from checkers.text.formatting import capitalized, joined
from lab.systems.compose.services import Service

ENTRIES_MAX: Final = 200  # of a mounted folder; one with more holds data
CONFIGURATION_BYTES_MAX: Final = 200_000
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


def mounted_texts(service: Service) -> Iterator[tuple[str, str]]:
    """Yield the path in the container and the content of each small text file that is mounted, alone or directly in a
    mounted folder."""
    for volume in service.volumes:
        if volume.kind == "content":
            yield volume.target, volume.content
        if volume.kind != "bind":
            continue
        source = Path(volume.source)
        names = [""]
        try:
            if source.is_dir():
                with os.scandir(source) as entries:
                    names = sorted(entry.name for entry in itertools.islice(entries, ENTRIES_MAX))
            for name in names:
                if (file := source / name).is_file() and file.stat().st_size <= CONFIGURATION_BYTES_MAX:
                    text = file.read_text(errors="replace")
                    if "\0" not in text:
                        yield str(PurePosixPath(volume.target, name)), text
        except PermissionError:  # a container has taken over the folder, so it holds data
            continue


def secret_texts(service: Service) -> list[str]:
    """Return the contents of a service's `secrets`, and of the files that its commands insert with ``$(cat FILE)``."""
    scripts = " ".join((*service.argv, *service.environment.values()))
    texts = [service.text_of(path) or "" for path in _INSERTED_FILE.findall(scripts)]
    texts += [text for path, text in mounted_texts(service) if path.startswith("/run/secrets/")]
    return [text for text in dict.fromkeys(map(str.strip, texts)) if text and "\n" not in text]


def listed(services: Iterable[Service]) -> str:
    """Return the names that these services have in the compose file, as part of a sentence."""
    return all_of(service.key for service in services)


def all_of(names: Iterable[str]) -> str:
    """Return names as part of a sentence, each once, and none left out."""
    distinct = list(dict.fromkeys(names))
    return joined(distinct, len(distinct))


def shown_path(path: Path) -> str:
    """Return the path of a user's file, relative to the working folder if it lies below that."""
    return str(path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path)


def sentence(steps: Iterable[str]) -> str:
    """Return steps such as "add X to Y" as one sentence."""
    return capitalized("; ".join(steps)) + "."
