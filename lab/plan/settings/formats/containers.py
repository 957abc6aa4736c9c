"""The types for a container and its mounts, as a compose file, a Kubernetes manifest or a `docker run` describes it."""

import posixpath
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from pathlib import Path
from typing import Final

from lab.plan.settings.deployment import Fact, NodeSet, Storage, Volumes
from lab.plan.settings.formats.kubernetes_resources import Resource
from lab.plan.settings.formats.placed_texts import Placed
from lab.plan.settings.formats.text_files import Place
from lab.plan.settings.formats.yaml_tables import Table

HOST_NAME: Final = "HOSTNAME"
ORDINAL: Final = "POD_INDEX"
"""The variables by which the replicas of a workload differ."""
CONFIGURATION: Final = re.compile(r"\.(conf|config|properties)\b|conf_|_conf|config set|set_policy", re.IGNORECASE)
"""Is found in a command that may change settings."""
SCRIPT_CALL: Final = re.compile(r"\.sh\b|join_cluster")
"""Is found in a hook that may do so by other means."""
NOWHERE: Final = Place("", Path())
_NO_STORE: Final = re.compile(r"(?i)^/etc/|/(?:logs?|conf\w*|certs?|secrets?)(?:/|$)|\.[a-z]+$")


@dataclass(frozen=True, slots=True)
class Mount:
    """A folder or file in a container. ``source`` is where it really is, and empty if it is lost with the container."""

    target: str
    source: str
    storage: Fact[Storage] | None = None  # None for files that are only read, such as those of a ConfigMap
    volume: str = ""  # its path from the name of the pod's volume on, which is the same for all containers
    is_claim: bool = False  # its source is one claim of Kubernetes, the same for all pods that name it
    is_read_only: bool = False  # by an option of the mount


@dataclass(frozen=True, slots=True)
class Container:
    """A container as a compose file, a manifest of Kubernetes or a `docker run` describes it.

    ``names`` are the names by which other containers reach it. Replicas have a container each.
    """

    name: str
    command: str = ""
    image: str = ""
    user: str = ""
    environment: Mapping[str, str] = field(default_factory=dict)
    mounts: tuple[Mount, ...] = ()
    names: tuple[str, ...] = ()
    own_network: bool = True
    """Whether the container has ports of its own."""
    place: Place = NOWHERE
    image_place: Place = NOWHERE
    words: tuple[Placed, ...] = ()  # of the command
    variables: Mapping[str, Placed] = field(default_factory=dict)  # the environment
    missing_variables: tuple[Placed, ...] = ()
    """The names of the ConfigMaps, Secrets and files with further variables that are not among the user's files."""
    readiness: Fact[str] | None = None
    probe: str = ""  # the readiness probe: "tcp 5672", "http /healthz" or "exec COMMAND"
    hooks: tuple[Place, ...] = ()  # scripts that run beside the program
    image_volumes: tuple[str, ...] = ()  # the folders that its Dockerfile declares as VOLUME
    volume_sizes: Mapping[str, Fact[int]] = field(default_factory=dict)  # in bytes, by the target of a mount
    published: tuple[tuple[str, str], ...] = ()  # each port of its host that leads to it, with its own port

    @property
    def image_name(self) -> str:
        """The name of the image without its registry, its owner and its tag."""
        return self.image.partition("@")[0].rpartition("/")[2].partition(":")[0].lower()

    @property
    def image_tag(self) -> str:
        """The tag of the image; empty if it has none."""
        return self.image.partition("@")[0].rpartition("/")[2].partition(":")[2]

    def in_replica[AnyContainer: Container](self, name: str, kind: type[AnyContainer]) -> AnyContainer:
        """Return the container of the replica with this host name, as an instance of a reader's subclass."""
        own = f"$({HOST_NAME})"
        return replace(
            kind(**{one.name: getattr(self, one.name) for one in fields(self)}),
            name=name,
            environment={key: value.replace(own, name) for key, value in self.environment.items()},
            mounts=tuple(replace(mount, source=mount.source.replace(own, name)) for mount in self.mounts),
        )

    def mount_of(self, path: str) -> Mount | None:
        """Return the innermost mount that has a path; of several with one target, the last."""
        folder = f"{posixpath.normpath(path)}/"
        around = [one for one in self.mounts if folder.startswith(f"{posixpath.normpath(one.target).rstrip('/')}/")]
        return max(reversed(around), key=lambda mount: len(mount.target.rstrip("/")), default=None)

    def storage_at(self, path: str, image_volumes: Sequence[str] = ()) -> Fact[Storage]:
        """Return what holds a folder. A VOLUME of the image gets an anonymous volume, which hides a mount above it."""
        anonymous = (Mount(target, "") for target in (*image_volumes, *self.image_volumes))
        mount = replace(self, mounts=(*anonymous, *self.mounts)).mount_of(path)
        return mount.storage if mount and mount.storage else Fact(Storage.CONTAINER, self.place)

    def volumes_beside(self, store: str) -> Volumes:
        """Return the path of a store that is lost with the container, and the durable volumes that may be meant for it.
        Those of single files, of settings and of logs are not."""
        durable = (
            Fact(mount.target, mount.storage.place)
            for mount in self.mounts
            if mount.storage and mount.storage.value.is_outside_pod and not mount.is_read_only
        )
        return Volumes(store, tuple(mount for mount in durable if not _NO_STORE.search(mount.value)))

    def source_of(self, path: str) -> str | None:
        """Return where a path in the container really is. Empty if it is lost with the container, and None if it is a
        part of the image or written there."""
        if (mount := self.mount_of(path)) is None:
            return None
        rest = posixpath.normpath(path).removeprefix(posixpath.normpath(mount.target)).lstrip("/")
        return f"{mount.source}/{rest}".rstrip("/") if mount.source else ""

    def durable_source_of(self, path: str) -> str:
        """Return where a path outlives the container; empty if it does not."""
        return (self.source_of(path) or "") if self.storage_at(path).value.is_outside_pod else ""


@dataclass(frozen=True, slots=True, eq=False, kw_only=True)
class Workload:
    """Replicas with the same containers: a workload of Kubernetes, or a service of a compose file.

    Its functions raise FormatError. They are called only for a broker, so that another program's mistake stops nothing.
    """

    nodes: NodeSet  # the facts that do not depend on the program
    place: Place
    containers: Sequence[Container]
    init_containers: Sequence[Container] = ()
    count: Callable[[], Fact[int] | None]
    files_at: Callable[[Mount], Mapping[str, Placed] | None]
    """Returns the files of a mount by their paths in it, a single one under ""; None if the user has not given them."""
    scope: str  # its namespace or its compose file
    names: Collection[str]  # by which others reach it
    fixed_name: str = ""  # its host name, if that has no ordinal
    resource: Resource | None = None  # None in a compose file
    pins: Mapping[str, str] = field(default_factory=dict)  # its only host and zone, under "hosts" and "zones"
    labels: Table | None = None  # of its pods
    nodes_among: Callable[[Sequence[Table]], NodeSet] | None = None
    """Of a single pod: returns its ``nodes`` beside other pods with these labels, which its rules may select."""
    is_inferred: bool = False  # a script starts it if an argument names one of the user's files
    profiles: tuple[str, ...] = ()  # of Compose, without which it does not start
    sources: Collection[str] = ()  # further files that were read for it
    has_cluster_ip: Callable[[str], bool] = lambda name: False
    """Tells whether a name is that of a Service beside it which is not headless."""

    @property
    def name(self) -> str:
        """The name of the workload or service."""
        return self.nodes.name

    @property
    def release(self) -> str:
        """The release of Helm to which it belongs, if any."""
        resource = self.resource
        return str(resource.label("app.kubernetes.io/instance") or resource.label("release")) if resource else ""

    @property
    def is_on_openshift(self) -> bool:
        """Whether it is a resource that only OpenShift has. Its runtime makes no volume of an image's VOLUME."""
        return self.resource is not None and (self.resource.kind == "DeploymentConfig" or self.resource.has_parameters)

    def host_name(self, ordinal: int) -> str:
        """Return the host name of a replica."""
        return self.fixed_name or f"{self.name}-{ordinal}"
