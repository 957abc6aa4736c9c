"""A user's cluster as the lab will build it, with all that differs from the user's files or that these do not say."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from lab.settings.assignments import Origins
from lab.settings.declared import Declarations
from lab.settings.resolved import Resolved


@dataclass(frozen=True, slots=True)
class Location:
    """Where a setting of a plan stands in the user's files, or where it belongs if they do not have it."""

    file: Path
    line: int | None  # None if the file does not have the setting
    key: str  # as that file spells it


Origin = Location  # its released name


@dataclass(frozen=True, slots=True)
class Configuration:
    """One cluster to assess. The texts are sentences for its owner, and contain no password."""

    name: str  # of the folder or file, or of the system
    tables: Mapping[str, Any]
    """The tables of a plan without faults: cluster, load, and the settings of servers, topic and clients."""
    assumed: Sequence[str] = ()
    """What the files do not say: the version, the number of nodes, the topic, how clients confirm and commit."""
    replaced: Sequence[str] = ()
    """The keys whose values give way to the lab's, such as addresses, paths and passwords."""
    left_out: Sequence[str] = ()
    """The keys that are not applied, each with the reason."""
    origins: Mapping[str, Sequence[Location]] = field(default_factory=dict)
    """By the name under which --set takes a setting, and under which advice names it: its places in the files."""
    missing: str = ""
    """What this machine lacks to run the cluster of a user's files, such as its server."""
    conditions: Sequence[str] = ()
    """What decides whether the verdict holds for the user, such as a doubtful assumption. It is in the first lines."""
    value_origins: Origins = field(default_factory=dict)
    """Where each value in the tables of settings comes from."""
    settings: Resolved = field(default_factory=lambda: Resolved(Declarations()), compare=False)
    """The values in force, as far as they are known without a server."""
