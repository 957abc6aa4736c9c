"""Types by which each broker recognizes its container images, and describes the server that such a container runs.

Each broker's package `manifests` fills them from the container's `Start`.
"""

import posixpath
import re
from collections.abc import Callable, Container, Hashable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import dropwhile
from typing import Final

from lab.advice.config_parsing.unknown_programs import calls_wrapper, is_equipped_as_server, unknown_call
from lab.advice.findings.setup_mistakes import SetupMistake
from lab.advice.findings.unjudged_item import UnjudgedItem
from lab.advice.formats.container_start import Start
from lab.plan.settings.deployment import BROKER, Claim, Fact, Ready, Storage, Volumes
from lab.plan.settings.formats import containers
from lab.plan.settings.formats.entries import FormatError
from lab.plan.settings.formats.placed_texts import Placed, common_length, native_file, whole_text
from lab.plan.settings.formats.text_files import Place, TextFile

IMAGE_SCRIPT: Final = re.compile(r"entry|(^|/)(run|launch|start|setup)[\w-]*(\.sh)?$", re.IGNORECASE)
VENDORS_SCRIPT: Final = re.compile(
    r"/opt/bitnami/scripts/|/etc/(confluent|kafka)/docker/|(.*/)?docker-entrypoint\.sh|/(run|entrypoint)\.sh"
)
RELEASE_NAME: Final = re.compile(r"(?:rocketmq|kafka_2\.\d+|rabbitmq_server|redis|valkey)-(\d+\.\d+\.\d+)")
VENDORS: Final = re.compile(
    r"[^/]+|(.*/)?(library|docker\.io|apache(rocketmq)?|bitnami\w*|confluentinc|valkey|redis|wurstmeister)/[^/]+"
)
"""Images that have no settings beyond those which the lab knows."""


@dataclass(eq=False)
class Server:
    """A container that runs a node. ``user_files`` are all files of its environment."""

    start: Start
    user_files: Sequence[TextFile]
    count: Fact[int] | None
    roles: tuple[str, ...] = (BROKER,)
    files: list[TextFile] = field(default_factory=list)
    topics: list[TextFile] = field(default_factory=list)
    stores: Sequence[str] = ()  # the folders with its data
    needs_store: bool = True  # it does not start unless it can write there
    image_volumes: Sequence[str] = ()  # the folders that the vendor's image declares as VOLUME
    version: Fact[str] | None = None
    product: str = ""  # as `Deployment.server`
    link: str = ""
    """What ties it to other nodes, such as the list of Kafka's voters. Empty if it runs alone."""
    has_stable_name: Fact[bool] | None = None  # if its name is not that of its host
    is_follower: bool = False
    peers: int = 0  # how many nodes its settings name
    assumed: list[str] = field(default_factory=list)
    conditions: list[str] = field(default_factory=list)
    left_out: list[str] = field(default_factory=list)
    started_by: dict[str, containers.Container] = field(default_factory=dict)  # as `Unwrapped.containers`
    ignored_files: list[str] = field(default_factory=list)  # the names of mounted files that it does not read
    is_exact: bool = True  # no script changes its start in a way that the lab has not followed
    has_unread_settings: bool = False  # its image may add some that its files lack
    is_link_assumed: bool = False  # no setting or command says that it joins others
    node_name: Placed | None = None  # must differ among the nodes of a cluster, and is in none of its files
    common_secret: Placed | None = None  # must be the same on all of them
    store_name: str = ""  # servers with different ones can share the folder of their stores
    mistakes: list[SetupMistake] = field(default_factory=list)  # most count only if it has other nodes beside it
    unjudged_items: list[UnjudgedItem] = field(default_factory=list)
    ignored_role: Place | None = None  # of a variable that would make it a follower, and that its image ignores
    second_replica: Server | None = None

    @property
    def place(self) -> Place:
        """The place of its container."""
        return self.start.container.place

    @property
    def has_vendors_image(self) -> bool:
        """Whether the lab knows what its image has."""
        return VENDORS.fullmatch(self.start.container.image) is not None

    @property
    def workload_text(self) -> str:
        """The text of the files that describe its container."""
        names = {self.place.name, self.start.workload.scope, *self.start.workload.sources}
        return "\n".join(file.text for file in self.user_files if file.name in names)

    @property
    def is_alone_on_loopback(self) -> bool:
        """Whether it is a container of Docker that uses neither the host's network nor that of another container."""
        if self.start.workload.resource is not None or not self.start.container.own_network:
            return False
        return re.search(r"(network_mode|--net|--network)\W+(service|container):", self.workload_text) is None

    @property
    def storage(self) -> Fact[Storage] | None:
        """What holds the least durable of its stores. None if an unknown path may be in a durable volume."""
        container = self.start.container
        kinds = []
        image_volumes = () if self.start.workload.is_on_openshift else self.image_volumes
        for path in self.stores:
            known = path.partition("$")[0]
            if not known.startswith("/") or (known != path and container.mount_of(known) is None):
                volumes = [mount.storage for mount in container.mounts if mount.storage]
                if any(volume.value.outlives_pod for volume in volumes):
                    return None
                return next(iter(volumes), Fact(Storage.CONTAINER, self.place))
            kinds.append(container.storage_at(known, image_volumes))
        return min(kinds, key=lambda kind: kind.value.outlives_pod, default=None)

    @property
    def missed_volumes(self) -> Volumes | None:
        """The first of its stores that lies in the container itself, with the volumes elsewhere."""
        container = self.start.container
        image_volumes = () if self.start.workload.is_on_openshift else self.image_volumes
        known = (path for path in self.stores if path.startswith("/") and "$" not in path)
        lost = (path for path in known if container.storage_at(path, image_volumes).value is Storage.CONTAINER)
        return next(map(container.volumes_beside, lost), None)

    @property
    def host_folders(self) -> tuple[Fact[str], ...]:
        """The folders of the host that hold its stores."""
        mounts = filter(None, map(self.start.container.mount_of, self.stores))
        kinds = (Storage.HOST, Storage.ANY_HOST)
        return tuple(
            Fact(one.source, one.storage.place) for one in mounts if one.storage and one.storage.value in kinds
        )

    @property
    def volume_size(self) -> Fact[int] | None:
        """The size of the volume under its first store, if a claim tells it."""
        container = self.start.container
        mount = container.mount_of(self.stores[0].partition("$")[0]) if self.stores else None
        return container.volume_sizes.get(mount.target) if mount else None

    @property
    def claims(self) -> tuple[Fact[Claim], ...]:
        """The claims under its stores that other pods may have, too."""
        container = self.start.container
        workload = self.start.workload
        claims = []
        for store in self.stores if workload.resource else ():
            storage = container.storage_at(store, self.image_volumes)
            name, _, folder = (container.source_of(store) or "").partition("/")
            if storage.value is Storage.PERSISTENT and "$" not in name:
                is_per_pod = "$" in folder or workload.host_name(0) in folder
                claims.append(Fact(Claim(name, is_per_pod), storage.place))
        return tuple(claims)

    def add_file(self, name: str, lines: Sequence[Placed], origin: Place | None = None) -> None:
        """Add a native file. Without ``origin``, a missing setting belongs beside the first that the user has given."""
        origin = origin or next((line.place for line in lines if not line.place.default_of), self.place)
        self.files.append(native_file(self.file_name(name), origin, lines))

    def file_name(self, name: str) -> str:
        """Return a name that no file of another container has."""
        workload = self.start.workload
        scope = "" if workload.resource else f"{workload.scope}/"
        return f"{scope}{workload.name}/{self.start.container.name}/{name.lstrip('/')}"

    def optional_file(self, path: str) -> list[Placed] | None:
        """Return a file that the server reads if it exists. Raises FormatError if it may be in a missing mount."""
        if (lines := self.start.file(path)) is not None:
            return lines
        targets = {posixpath.normpath(mount.target) for mount in self.start.missing_mounts}
        return self.required_file(path) if targets & {path, posixpath.dirname(path)} else None

    def required_file(self, path: str, start: Start | None = None) -> list[Placed]:
        """Return a file with which the server starts. If the manifests do not have it, a file of that name beside
        them is taken, from which an image or a ConfigMap may be made. Raises FormatError."""
        start = start or self.start
        if (lines := start.file(path)) is not None:
            return lines
        source = start.container.source_of(path) or path
        if (file := _closest(source, self.user_files) or _named_after(start, path, self.user_files)) is not None:
            self.conditions.append(f"{file.name} is taken for {path}, with which {self.place} starts.")
            return whole_text(file).lines()
        raise FormatError(str(self.place), f"this server reads {path}, which is not among the files; {_how(start)}")

    def require_scripts(self, program: str) -> None:
        """Raise FormatError if the script that starts the program lies in a mount that is missing."""
        start = self.start
        missing = {mount.target for mount in start.missing_mounts}
        for script in () if start.calls(program) else (words[0] for words in start.commands):
            mount = start.container.mount_of(script.text)
            if mount and mount.target in missing and script.text.endswith(".sh"):
                raise FormatError(str(script.place), f"{script.text} is not among the files; {_how(start)}")

    def run_alone(self, reason: str) -> None:
        """Note that the replicas of the workload do not know each other."""
        if self.count and self.count.value > 1:
            replicas = f"The {self.count.value} replicas in {self.count.place}"
            self.conditions.append(f"{replicas} form no cluster, since {reason}. The lab assesses one of them.")
            self.count = Fact(1, self.count.place)
            self.files = [replace(file, replicas=1) for file in self.files]

    def take_version(self, majors: Container[int]) -> None:
        """Take the version from the tag of the image, from the label of Bitnami's charts, or from a path."""
        container = self.start.container
        resource = self.start.workload.resource
        self.version = image_version(Placed(container.image, container.image_place), majors)
        if self.version is None and resource and "bitnami" in container.image:
            self.version = version_in(resource.label("app.kubernetes.io/version").placed, majors)
        for text in (Placed(container.image, container.image_place), *container.words):
            if self.version is None and (found := RELEASE_NAME.search(text.text)):
                self.version = version_in(text.with_text(found[1]), majors)


def by_link(server: Server, _: Sequence[Server]) -> Hashable:
    """Servers with the same link are one cluster, and one without a link is a cluster of its own."""
    return server.link or server.start.workload


@dataclass(frozen=True, slots=True)
class Images:
    """How the containers of one system are recognized and read. The texts are patterns."""

    mark: str  # is found in the text of each workload that may run it
    names: str  # of its images
    program: str
    read: Callable[[Server], None]
    """Completes a server, or takes its roles if it is none. Raises FormatError."""
    variables: str = ""  # those that only its servers have, whatever their image is called
    cluster_of: Callable[[Server, Sequence[Server]], Hashable] = by_link
    """Returns the same for all servers of one cluster. It gets the servers of one namespace or compose file."""
    probes: Mapping[Ready, str] = field(default_factory=dict, hash=False)
    """Each is found in the readiness probes that wait for so much; the first that fits counts."""
    complete: Callable[[Sequence[Server]], None] = lambda cluster: None
    """Corrects the servers of one cluster by what only all of them together show."""
    runs_in_scripts: bool = False  # whether `docker run` in a script counts as a deployment
    has_settings: Callable[[Start], bool] = lambda start: False
    """Tells whether a container has a file with settings that only this server has."""
    settings_mark: str = ""  # is found in the text of a ConfigMap with such a file

    def ready(self, start: Start) -> Fact[Ready] | None:
        """Return when the pod of a server is ready; None if it is no pod, or the lab does not know its probe."""
        probe = start.container.probe
        readiness = start.container.readiness
        known = (ready for ready, pattern in self.probes.items() if re.search(pattern, probe))
        ready = next(known, None) if probe else Ready.STARTED
        return Fact(ready, readiness.place) if ready and readiness else None

    def runs_in(self, start: Start) -> bool:
        """Return whether a container runs the server, and not a tool from the same image."""
        if start.calls(self.program) or calls_wrapper(start, self.program):
            return True
        if not self.has_image(start):
            return False
        programs = [words[0].text for words in start.commands]
        return not start.container.words or _is_bare(start) or any(map(IMAGE_SCRIPT.search, programs))

    def may_hide_in(self, start: Start) -> bool:
        """Return whether a container is set up like the server, and starts a program that the lab does not know."""
        if start.container.words and not unknown_call(start):
            return False
        return self.has_settings(start) or (self.has_image(start) and is_equipped_as_server(start))

    def guessed_server(self, starts: Sequence[Start]) -> Start | None:
        """Return the container of a pod that is taken for a server by its volumes or by the name of its script. None
        if there is none, or if the pod is known to run a server."""
        if any(map(self._is_known_server, starts)):
            return None
        return next((start for start in starts if self.runs_in(start) or self.may_hide_in(start)), None)

    def _is_known_server(self, start: Start) -> bool:
        """A script such as setup.sh may as well belong to a job, unless other signs show a server."""
        if not self.runs_in(start):
            return False
        resource = start.workload.resource
        scripts = [words[0].text for words in start.commands if IMAGE_SCRIPT.search(words[0].text)]
        return (
            not scripts
            or bool(start.calls(self.program))
            or any(map(VENDORS_SCRIPT.match, scripts))
            or (resource is not None and resource.kind == "StatefulSet")
            or any(re.fullmatch(self.variables, name) for name in start.variables if name)
            or self.has_settings(start)
        )

    def has_image(self, start: Start) -> bool:
        """Return whether the name of a container's image, or one of its variables, is that of the server."""
        has_variables = any(re.fullmatch(self.variables, name) for name in start.variables if name)
        return has_variables or re.fullmatch(self.names, start.container.image_name) is not None

    def doubts(self, start: Start) -> tuple[Place, ...]:
        """Return `Start.doubts`, or the call of a start script that lies in the user's own image."""
        if start.calls(self.program) or _is_bare(start):
            return start.doubts(self.program)
        scripts = [words[0] for words in start.commands if words[0].text.endswith(".sh")]
        unknown = [one.place for one in (*scripts, *unknown_call(start)[:1]) if not VENDORS_SCRIPT.match(one.text)]
        return start.doubts(self.program) or tuple(unknown[:1])

    def arguments(self, start: Start) -> list[Placed]:
        """Return the arguments of the server, which may also be given to the entry point of its image."""
        if calls := start.calls(self.program):
            return calls[-1][1:]
        for words in reversed(start.commands):
            if IMAGE_SCRIPT.search(words[0].text) and not words[0].text.startswith("-"):
                return [word for word in words[1:] if not word.text.endswith(".sh")]
        if _is_bare(start):
            return start.commands[0]
        return [*dropwhile(lambda word: _is_for_script(start, word.text), unknown_call(start)[1:])]


def _is_for_script(start: Start, argument: str) -> bool:
    """Return whether an unknown program's argument, such as `primary` or `db:6379`, is neither a file nor an option."""
    return re.fullmatch(r"\w[\w-]*|[\w.-]+:\d+", argument) is not None and start.file(argument) is None


def _is_bare(start: Start) -> bool:
    """Return whether the command of a container has only arguments, for the entry point of its image."""
    return bool(start.commands and re.search(r"^-|\.conf$", start.container.words[0].text))


def version_in(tag: Placed, majors: Container[int]) -> Fact[str] | None:
    """Return the version with which a tag begins. One outside of ``majors`` counts the builds of somebody's image."""
    found = re.match(r"(?:v|broker-)?((\d{1,2})(?:\.\d{1,3}){0,2})(?![\da-z])", tag.text)
    return Fact(found[1], tag.place) if found and int(found[2]) in majors else None


def image_version(image: Placed, majors: Container[int]) -> Fact[str] | None:
    """Return the version in the tag of an image."""
    return version_in(image.with_text(image.text.partition("@")[0].rpartition("/")[2].partition(":")[2]), majors)


def option_of(words: Sequence[Placed], *names: str) -> Placed | None:
    """Return the last value of an option, which may have one dash or two. That of a switch is empty."""
    value = None
    for at, word in enumerate(words):
        name, sign, attached = word.text.lstrip("-").partition("=")
        if word.text.startswith("-") and name in names:
            following = [one for one in words[at + 1 : at + 2] if not sign and not one.text.startswith("-")]
            value = following[0] if following else word.with_text(attached)
    return value


def property_of(lines: Sequence[Placed], key: str) -> str:
    """Return the last value of a key in lines of the form key=value; empty if they do not have it."""
    pattern = re.compile(rf"\s*{re.escape(key)}\s*[=:\s](.*)")
    return next((found[1].strip() for line in reversed(lines) if (found := pattern.match(line.text))), "")


def _closest(source: str, files: Sequence[TextFile]) -> TextFile | None:
    """Return the file whose path ends most like another path, unless several with different texts do."""
    steps = source.split("/")[::-1]
    same = {file: common_length(steps, file.name.split("/")[::-1]) for file in files if file.path.name == steps[0]}
    best = [file for file, length in same.items() if length == max(same.values())]
    return best[0] if len({file.text for file in best}) == 1 else None


def _named_after(start: Start, path: str, files: Sequence[TextFile]) -> TextFile | None:
    """Return the file that has the name of a compose service and the ending of a path. Of several, it is that whose
    folder the compose file is named after, as conf/s1 is for compose-s1.yml."""
    workload = start.workload
    named = [file for file in files if file.path.name == workload.name + posixpath.splitext(path)[1]]
    if named[1:]:
        named = [file for file in named if file.path.parent.name in re.split(r"[-_./]", workload.scope)]
    return named[0] if len(named) == 1 and workload.resource is None else None


def _how(start: Start) -> str:
    """Return how the user gets a missing file."""
    if start.workload.resource is None:
        return f"name a folder that has both {start.workload.scope} and what it mounts"
    if missing := dict.fromkeys("/".join(mount.source.split("/")[:2]).lower() for mount in start.missing_mounts):
        return f"add the output of `kubectl get {' '.join(missing)} -o yaml`"
    return "add a copy of it (`kubectl cp`), or a dump of the running cluster"
