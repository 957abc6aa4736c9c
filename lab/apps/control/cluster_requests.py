"""The request and response types with which commands such as `lab status` query or stop a background cluster."""

from typing import Final

from msgspec import UNSET, Struct, UnsetType

from lab.apps.control.request import Done, Request

_RUNNING: Final = "running"
"""The value of `NodeState.RUNNING`, whose package takes long to import."""


class NodeStatus(Struct):
    """One node. If it does not run, its roles are those that it had last."""

    node: str
    role: str
    state: str
    address: str
    epoch: int | None = None
    kind: str = ""  # broker, namesrv, controller, …
    groups: dict[str, str] = {}  # its role in each
    end: int | None = None  # of its log

    @property
    def is_running(self) -> bool:
        """Whether its process exists and is not paused."""
        return self.state == _RUNNING


class ClusterStatus(Struct):
    """The nodes and the open faults. This is also the output of `lab status --json`."""

    folder: str
    nodes: list[NodeStatus]
    clients: list[str]
    own_words: dict[str, str] = {}  # what the system calls a master and a slave
    isolated: dict[str, str] = {}  # by node, how partitions cut it off
    titles: dict[str, str] | UnsetType = UNSET  # the words for the roles on the screen
    term: str | UnsetType = UNSET  # the word for an epoch there
    faults: list[str] = []  # the ids of the open faults
    broken: list[str] = []  # the same faults, in the notation of `lab faults`
    load: str | UnsetType = UNSET  # the status line of the load


class HostLocation(Struct):
    """What is needed to enter a host, and what a program there needs to know of the cluster."""

    namespace: str  # the path of the host's network namespace
    user: str  # that of the cluster's user namespace
    name_servers: list[str]
    init: int | None = None  # the id of the first process in the host's PID namespace, if it has one
    warnings: list[str] = []
    brokers: list[str] = []
    endpoints: str = ""  # of the proxies
    environment: dict[str, str] = {}
    has_routes: bool = True
    sends: bool = False  # whether a test's messages are sent by the background process
    empties: bool = False  # whether the system can delete its topics
    clients: list[str] = []
    nodes: list[str] = []
    log_files: list[str] = []
    pid: int = 0  # of the background process


class Stopping(Struct):
    """The cluster is gone when the process ``pid`` has ended."""

    said: str
    pid: int | None = None


class GetStatus(Request[ClusterStatus], tag="status"):
    """Ask all nodes for their roles."""


class FindNode(Request[NodeStatus], tag="node"):
    """Find the one node that a name or a word such as "leader" means now."""

    word: str


class LocateHost(Request[HostLocation], tag="where"):
    """Describe a host."""

    host: str


class OpenSocket(Request[Done], tag="socket"):
    """Create a TCP socket in the network of a host. Its descriptor is passed with the answer."""

    host: str


class StopCluster(Request[Stopping], tag="down"):
    """Stop all nodes and programs, and end the background process."""
