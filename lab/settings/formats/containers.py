"""A container as deployment files describe it, whichever program it runs."""

import posixpath
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final, TypeVar

POD_NAMES: Final = ("HOSTNAME", "MY_POD_NAME", "POD_NAME")


@dataclass(frozen=True, slots=True)
class Mount:
    """A folder or file in a container. ``source`` is where it really is, and empty if it is lost with the container."""

    target: str
    source: str


@dataclass(frozen=True, slots=True)
class Container:
    """A container as a compose file, a manifest of Kubernetes or a `docker run` describes it.

    ``where`` is the place of the description. ``machine`` names the machine if several containers are known to share
    it. ``names`` are the names by which other containers reach it. Replicas have a container each.
    """

    name: str
    where: str
    command: str = ""
    image: str = ""
    user: str = ""
    environment: Mapping[str, str] = field(default_factory=dict)
    mounts: tuple[Mount, ...] = ()
    machine: str = ""
    names: tuple[str, ...] = ()
    own_network: bool = True
    """Whether the container has ports of its own."""
    has_scripts: bool = False
    """Whether something else may write files before the program starts, as init containers do."""
    resource: str = ""
    """The resource from which an operator makes such containers, in words."""

    def source_of(self, path: str) -> str | None:
        """Return where a path in the container really is. Empty if it is lost with the container, and None if it is a
        part of the image or written there."""
        absolute = posixpath.normpath(path)
        for mount in sorted(self.mounts, key=lambda mount: -len(mount.target)):
            target = posixpath.normpath(mount.target)
            if absolute == target or absolute.startswith(f"{target.rstrip('/')}/"):
                rest = absolute.removeprefix(target).lstrip("/")
                return f"{mount.source}/{rest}".rstrip("/") if mount.source else ""
        return None

    def filled_in(self, path: str) -> str:
        """Return a path with variables of the environment replaced. In a replica the name of its pod is known."""
        values = {**dict.fromkeys(POD_NAMES, self.name), **self.environment}
        return re.sub(r"\$\((\w+)\)|\$\{(\w+)\}|\$(\w+)", lambda match: _value(match, values), path)


AnyContainer = TypeVar("AnyContainer", bound=Container)
"""A reader builds the subclass in which a broker says what its containers do."""


def _value(match: re.Match[str], values: Mapping[str, str]) -> str:
    name = next(filter(None, match.groups()))
    return values.get(name, match[0])
