"""A container that starts a program of RocketMQ: which file it reads, and which of its folders outlive it.

Sources: Apache's images (apache/rocketmq-docker), whose programs run as the user rocketmq and take Java options from
JAVA_OPT and JAVA_OPT_EXT, and RocketMQ class MessageStoreConfig.
"""

import posixpath
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

BROKER: Final = re.compile(r"\bmqbroker\b(?P<options>.*)", re.DOTALL)
CONFIGURATION: Final = re.compile(r"(?<!\S)(?:-c|--configFile)[\s=]+[\"']?(?P<path>[^\s\"';&]+)")
EDITS: Final = re.compile(r"\b(?:awk|cat|cp|echo|envsubst|perl|printf|python3?|sed|tee)\b")
"""Programs by which a start script writes the file that the broker then reads."""
HOME: Final = re.compile(r"-Duser\.home=(\S+)")
JAVA_OPTIONS: Final = ("JAVA_OPT", "JAVA_OPT_EXT")
RELEASE: Final = re.compile(r"rocketmq[^:@]*:[^@]*?(\d+\.\d+(?:\.\d+)?)")
ROOT: Final = "/root"
USER: Final = "/home/rocketmq"
APACHE_IMAGE: Final = re.compile(r"(?:[\w.:-]+/)*apache/rocketmq(?:[:@]|$)")
IDENTITY_VARIABLE: Final = re.compile(r"(?:broker[_.]?(?:name|id|role)|dled?ger[_.]?self[_.]?id)$", re.IGNORECASE)
"""Variables from which start scripts take a broker's name, id or role. RocketMQ itself reads none of them."""
OTHER_PROGRAMS: Final = re.compile(r"namesrv|nameserv|proxy|controller|console|dashboard|exporter|mqadmin|kafka")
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

    @property
    def runs_broker(self) -> bool:
        """Whether the container starts a broker."""
        return BROKER.search(self.command) is not None

    @property
    def hides_broker(self) -> bool:
        """Whether the container is a broker that a script or an operator starts, with a command that is unknown."""
        if self.resource:
            return True
        if self.runs_broker or OTHER_PROGRAMS.search(f"{self.image} {self.command}".lower()):
            return False
        is_rocketmq = re.search(r"rocketmq|\brmq", f"{self.image} {self.name}".lower()) is not None
        if self.identity_variables:
            return is_rocketmq or bool(re.search("namesrv|broker_?role", " ".join(self.environment), re.IGNORECASE))
        return "rocketmq" in self.image and "broker" in f"{self.image} {self.name}".lower()

    @property
    def identity_variables(self) -> tuple[str, ...]:
        """The variables of the environment that are named after a broker's name, id or role."""
        return tuple(name for name in self.environment if IDENTITY_VARIABLE.search(name))

    @property
    def has_apache_image(self) -> bool:
        """Whether the image is Apache's, which runs the command and changes no file before."""
        return APACHE_IMAGE.match(self.image) is not None

    @property
    def release(self) -> str:
        """The release in the name of the image, such as 5.1.4. Empty if it has none."""
        match = RELEASE.search(self.image)
        return match[1] if match else ""

    @property
    def configuration(self) -> str:
        """The path of the broker's configuration file in the container. Empty if it starts without a file."""
        broker_match = BROKER.search(self.command)
        match = CONFIGURATION.search(broker_match["options"]) if broker_match else None
        return self._filled_in(match["path"]) if match else ""

    @property
    def edits_files(self) -> bool:
        """Whether a script may change the configuration before the broker reads it."""
        return self.has_scripts or EDITS.search(self.command) is not None

    @property
    def homes(self) -> tuple[str, ...]:
        """The home folder of the broker's user, below which a broker keeps its store by default, or several candidates
        if it is unknown."""
        options = " ".join([self.command, *(self.environment.get(key, "") for key in JAVA_OPTIONS)])
        if match := HOME.search(options):
            return (match[1].strip("\"'"),)
        user = self.user.partition(":")[0]
        if user in ("root", "0"):
            return (ROOT,)
        if self.has_apache_image:
            return (USER,)
        other = HOME.search(self.environment.get("JAVA_OPTS", ""))  # images of other makers may pass it on
        return (ROOT, USER, *((other[1],) if other else ()))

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

    def source_of_configuration(self) -> str | None:
        """Return where the broker's configuration file really is, as `source_of` does. A relative path begins in the
        program's folder, so the end of a mount's path is enough."""
        path = self.configuration
        if path.startswith("/"):
            return self.source_of(path)
        end = re.sub(r"^(?:\.{1,2}/)+", "", path)
        return next((mount.source for mount in self.mounts if mount.target.endswith(f"/{end}")), None)

    def _filled_in(self, path: str) -> str:
        """Return a path with variables of the environment replaced. In a replica the name of its pod is known."""
        values = {**dict.fromkeys(POD_NAMES, self.name), **self.environment}
        return re.sub(r"\$\((\w+)\)|\$\{(\w+)\}|\$(\w+)", lambda match: _value(match, values), path)


def _value(match: re.Match[str], values: Mapping[str, str]) -> str:
    name = next(filter(None, match.groups()))
    return values.get(name, match[0])
