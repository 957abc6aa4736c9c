"""Types for extracting a broker's own configuration files from manifests, compose files and admin commands' output.

This step, *unwrapping*, comes before those files are parsed. A broker has an `Unwrapper` for each such form
(`Advisor.unwrappers`). It gets the files of one environment, and yields an `Unwrapped` for each cluster that it can
tell apart. It executes nothing and opens no connection.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, StrEnum, auto
from pathlib import Path
from typing import Any

from lab.advice.config_parsing.dump_commands import DumpCommand
from lab.advice.findings.setup_mistakes import SetupMistake
from lab.advice.findings.unjudged_item import UnjudgedItem
from lab.plan.settings.deployment import Deployment
from lab.plan.settings.formats.containers import Container
from lab.plan.settings.formats.text_files import TextFile


class Form(StrEnum):
    """How an owner keeps a cluster."""

    NATIVE = "configuration files"
    DUMP = "dumps"
    MANIFEST = "Kubernetes manifests"
    COMPOSE = "compose file"
    SCRIPT = "script with docker run"


class BeyondLab(str):
    """Among the mistakes of a cluster, one that is a limit of the lab: the files may well be right. An assessment stops
    at it like at any other, but an audit reports the cluster as not judged."""

    __slots__ = ()


class Lack(Enum):
    """What a dump does not tell. Other files or options may tell all but a detail."""

    SERVERS = auto()
    TOPICS = auto()
    VERSION = auto()
    NODES = auto()
    DETAIL = auto()


@dataclass(frozen=True, slots=True)
class Gap:
    """An output that a dump lacks."""

    lack: Lack
    command: DumpCommand
    where: str  # the files of the dump
    stops: bool = False  # without it the lab would build another cluster, so it is a mistake and not a condition
    is_filled_by: Callable[[TextFile], object] = lambda file: False  # the files of servers that serve as well

    def __str__(self) -> str:
        return f"The dump lacks {self.command.shows}; add the output of `{self.command.command}`."


@dataclass(frozen=True, slots=True)
class Unwrapped:
    """One cluster, or without ``servers`` and nodes only topics, which join the cluster beside them.

    The files are made by `text_files.unwrapped_file`, or are the user's own where a container mounts them. One file
    may stand for all nodes of its role, since the deployment tells their number.
    """

    form: Form
    name: str  # what --cluster takes, such as the name of the workload
    sources: Collection[str]
    """The names of the user's files that were read for it. No reader gets these, unless they are listed below."""
    servers: Sequence[TextFile] = ()
    topics: Sequence[TextFile] = ()  # the files of topics, streams, queues, policies and consumers
    deployment: Deployment = field(default_factory=Deployment)
    assumed: Sequence[str] = ()  # these three are sentences as in `Configuration`
    conditions: Sequence[str] = ()
    left_out: Sequence[str] = ()
    mistakes: Sequence[str] = ()
    """Texts "FILE:LINE: what is wrong; the next command". They stop the reading if this cluster is the chosen one."""
    gaps: Sequence[Gap] = ()
    unjudged_items: Sequence[UnjudgedItem] = ()
    containers: Mapping[str, Container] = field(default_factory=dict)  # by the name of the server's file
    nodes: object = None  # as in `Inventory`, if they are known without a reader
    owner: str = ""  # of topics alone: the name of the cluster that their resources give
    setup_mistakes: Sequence[SetupMistake] = ()  # those that only the containers show

    @property
    def has_servers(self) -> bool:
        """Whether it describes servers, and not only topics."""
        return bool(self.servers or self.deployment.nodes or (self.mistakes and not self.topics))


@dataclass(frozen=True, slots=True)
class Surroundings:
    """The files around a cluster, in which its applications may name it."""

    files: Sequence[TextFile] = ()
    unloaded: Mapping[str, Path] = field(default_factory=dict)  # by name; the sources of programs are among them
    has_other_clusters: bool = False  # of the same system, which an application may mean instead


class SourceFiles:
    """The files of one environment, which the unwrappers of all systems share."""

    def __init__(self, files: Sequence[TextFile]) -> None:
        self.files = files
        self._parsed: dict[object, Any] = {}

    def parsed[T](self, parse: Callable[[Sequence[TextFile]], T]) -> T:
        """Return ``parse(files)``, which is called only once, so that five systems do not parse a manifest each."""
        if parse not in self._parsed:
            self._parsed[parse] = parse(self.files)
        result: T = self._parsed[parse]
        return result


Unwrapper = Callable[[SourceFiles], Iterable[Unwrapped]]
"""It may raise `FormatError` for a file that stops the reading of every cluster, such as one beyond a limit."""
