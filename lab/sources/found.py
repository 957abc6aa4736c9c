"""The clusters that a source has, before any of them is read."""

import posixpath
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from lab.settings.formats.text_files import TextFile
from lab.sources.layout import is_development, nearness
from lab.sources.listing import YAML
from lab.sources.unread import Unread
from lab.systems.registry import readers
from lab.systems.unwrapping import Form, Unwrapped


@dataclass(frozen=True, slots=True, eq=False)
class Found:
    """A cluster. ``names`` are the files that define it, and ``beside`` the user's own files that its reader gets."""

    system: str
    environment: str
    unwrapped: Unwrapped
    names: Sequence[str]
    beside: Sequence[TextFile] = ()

    @property
    def is_for_development(self) -> bool:
        """Whether it lies in a folder for tests or examples, or is a compose file with such a name."""
        composed = [posixpath.basename(name) for name in self.names if "compose" in name and name.endswith(YAML)]
        return any(map(is_development, (self.environment, *composed)))


@dataclass(frozen=True, slots=True)
class Survey:
    """All that a source says about brokers."""

    clusters: Sequence[Found]
    unread: Sequence[Unread]
    environments: Mapping[str, str]  # by the name of each file
    withheld: Collection[str] = ()  # the names of the files that would be misread as they stand

    @property
    def sole_decider(self) -> Found | None:
        """The cluster that alone decides an audit, if there is one; see `Signs.decides_alone`."""
        candidates = [
            cluster
            for cluster in self.clusters
            if readers()[cluster.system].signs.decides_alone
            and cluster.unwrapped.has_servers
            and not cluster.is_for_development
        ]
        return candidates[0] if len(candidates) == 1 and candidates[0].unwrapped.form is not Form.DUMP else None


def nearest_clusters(part: Found, clusters: Sequence[Found]) -> list[Found]:
    """Return the clusters to which topics, clients or a dump belong: the nearest ones of their environment."""
    fitting = [cluster for cluster in clusters if part.environment in ("", cluster.environment)]
    if len(fitting) < 2 or not part.names:
        return fitting
    distances = {cluster: nearness(part.names[0], cluster.names) for cluster in fitting}
    best = max(distances.values())
    return [cluster for cluster in fitting if distances[cluster] == best or best[0] == 0]
