"""Data classes for a service of a Docker Compose file: its definition, volumes and health check, and its live state."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath
from typing import Any, Final

from lab.container_spec import Container

FILE_BYTES_MAX: Final = 1_000_000
STARTED: Final = "service_started"
HEALTHY: Final = "service_healthy"
COMPLETED: Final = "service_completed_successfully"


@dataclass(frozen=True, slots=True)
class Volume:
    """Something that is mounted into a service."""

    kind: str  # bind, volume, tmpfs or content
    source: str  # the absolute path of a bind mount, or the name of a volume; empty for one without a name
    target: str
    read_only: bool = False
    content: str = field(default="", repr=False)  # of a config or a secret that is no file of the user


@dataclass(frozen=True, slots=True)
class HealthCheck:
    """A command in the container that tells whether the service is healthy."""

    argv: tuple[str, ...]
    interval_s: float = 30.0
    timeout_s: float = 30.0
    retries: int = 3
    start_period_s: float = 0.0
    start_interval_s: float = 5.0

    @property
    def first_s(self) -> float:
        """How long after a start an engine runs the first check."""
        return self.start_interval_s if self.start_period_s else self.interval_s


@dataclass(frozen=True, slots=True)
class Service:
    """One container of the file. What the file leaves to the image is filled in from the image."""

    name: str  # of its node: the service's name, with -1, -2, ... if it has several replicas
    key: str  # the service's name in the file
    image: str
    argv: tuple[str, ...] = field(default=(), repr=False)  # the entrypoint and the command
    command: tuple[str, ...] | None = field(default=None, repr=False)  # as the file has it; None if it has none
    entrypoint: tuple[str, ...] | None = field(default=None, repr=False)  # the same
    environment: Mapping[str, str] = field(default_factory=dict, repr=False)
    hostname: str = ""
    names: tuple[str, ...] = ()  # all names under which the other services reach it
    address: str = ""  # its fixed address, if the file gives one
    published: Mapping[int, int] = field(default_factory=dict)  # the container's TCP port for each one on localhost
    volumes: tuple[Volume, ...] = ()
    working_dir: str = ""
    depends_on: Mapping[str, str] = field(default_factory=dict)  # a condition, such as `HEALTHY`, by the node's name
    optional: frozenset[str] = frozenset()  # those of `depends_on` without which it starts, too
    health_check: HealthCheck | None = field(default=None, repr=False)
    restart: str = "no"  # no, always or on-failure
    restarts_max: int = 0  # 0: without a limit
    options: Mapping[str, Any] = field(default_factory=dict, repr=False)  # its x-brokerlab, laid over the file's
    image_root: Path | None = None  # the unpacked image
    container: Container | None = field(default=None, repr=False)  # how it runs; drivers need none

    def mounted_file(self, path: str) -> Path | None:
        """Return the user's file that the container sees at this path, or None if no bind mount provides it."""
        inside = self._absolute(path)
        covering = [volume for volume in self.volumes if inside.is_relative_to(volume.target)]
        volume = max(covering, key=lambda volume: len(volume.target), default=None)
        if volume is None or volume.kind != "bind":
            return None
        return Path(volume.source, inside.relative_to(volume.target))

    def text_of(self, path: str) -> str | None:
        """Return the beginning of the file that the container sees at this path before it starts, from a mount or
        from the image; None if there is none."""
        for volume in self.volumes:
            if volume.kind == "content" and self._absolute(path) == PurePosixPath(volume.target):
                return volume.content
        file = self.mounted_file(path)
        if file is None and self.image_root is not None:
            file = (self.image_root / self._absolute(path).relative_to("/")).resolve()
            if not file.is_relative_to(self.image_root.resolve()):  # a link of the image, read from outside it
                return None
        if file is None or not file.is_file():
            return None
        with file.open(errors="replace") as content:
            return content.read(FILE_BYTES_MAX)

    def _absolute(self, path: str) -> PurePosixPath:
        """Return a path of the container with one slash in front. With HOME=/, one below the home folder has two."""
        return PurePosixPath("/", str(PurePosixPath(self.working_dir or "/", path)).lstrip("/"))


@dataclass(frozen=True, slots=True)
class RunningService:
    """A service during the survey, which starts all services once to find out what they are."""

    service: Service
    address: str
    ports: tuple[int, ...]  # the TCP ports on which it listens now, beyond its own loopback
    commands: Sequence[Sequence[str]] = field(default=(), repr=False)  # the command lines of its processes
    text_of: Callable[[str], str | None] = lambda path: None
    """Returns a file as the running container sees it, such as a configuration that its entrypoint has written."""
