"""The interface between a test run and the machine under it: hosts, processes, network, disks, metrics and time.

A `TestCluster` is given an `Infrastructure` and uses nothing else of the machine. The classes of `lab.hosts` are the
implementation with Linux namespaces (`lab.stages.tested_cluster.local_infrastructure`). `lab.simulation` is another
one, in one process and in virtual time.
"""

import socket
import time
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import KW_ONLY, dataclass, field
from pathlib import Path
from signal import Signals
from typing import Any, Final, Protocol, runtime_checkable

from lab.container_spec import Completed, Container, Endpoint
from nemesis import world
from nemesis.timing.file_moments import FileWatch
from nemesis.world import PortState
lazy from nemesis.timing.write_orders import WriteGate

ASK_TIMEOUT_S: Final = 1.0


class Clock(Protocol):
    """The time of a run, in the functions of the module `time`."""

    def monotonic(self) -> float:
        """Return seconds that never go back."""
        ...

    def monotonic_ns(self) -> int:
        """Return the same in nanoseconds."""
        ...

    def time(self) -> float:
        """Return the wall clock, in seconds since 1970."""
        ...

    def time_ns(self) -> int:
        """Return the same in nanoseconds."""
        ...


MACHINE_CLOCK: Final[Clock] = time
REPAIR_OUTPUT = "repair-output"
REPAIR_EXIT_CODE = "repair-exit-code"


@dataclass(frozen=True, slots=True)
class NodeSpec:
    """How to run one node; all its incarnations use the same spec."""

    name: str
    host: str
    argv: tuple[str, ...]
    port: int
    folder: Path  # stderr and stdout are appended to ``folder/stderr``
    ping: bytes = b""  # an encoded request that a serving node answers at once
    _: KW_ONLY
    ping_s: float = ASK_TIMEOUT_S  # how long the answer may take while the node starts
    answers: Callable[[float], Awaitable[bool]] | None = None  # takes the place of `ping`, and gets a time limit
    store: Path | None = None  # the folder that ``destroy`` deletes
    env: Mapping[str, str] = field(default_factory=dict)  # added to the lab's own environment
    whole_env: bool = False  # `env` replaces the lab's own environment
    cwd: Path | None = None
    message_files: str = "**/*"  # a glob pattern for the files in the store that the fault corrupt may damage
    uid: int = 0  # of another user than the lab's, who then runs the node in `folder`; argv[0] must be a path
    container: Container | None = None  # runs in place of `argv`, and writes to `store` only
    drain_signal: Signals | None = None  # asks it to pass on its work and then to exit
    drain_s: float = 0.0  # how much longer than after SIGTERM that may take
    repairs: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """By `Repair.sign`: an `argv` that repairs the store before it runs the node. It writes `REPAIR_OUTPUT`, and then
    `REPAIR_EXIT_CODE`, into `folder`."""
    is_program: bool = False  # of a user or an operator: it is supervised like a node, and is no part of the cluster
    output_fd: int | None = None
    """Takes the output in place of ``folder/stderr``. Unless it is a terminal, the process then has no input."""


@dataclass(frozen=True, slots=True)
class NodeExit:
    """The end of one incarnation of a node."""

    node: str
    pid: int
    incarnation: int
    code: int | None  # exit status, None if a signal ended it
    signal: str | None  # e.g. SIGKILL
    expected: bool
    fault: str | None  # the fault that ended it, if one did
    t_ns: int  # machine's monotonic clock


class NodeNotReadyError(Exception):
    """The node ended or did not answer in time; the message contains the end of its stderr."""


class Hosts(Protocol):
    """The hosts of a run: each has a name, an address and a network of its own."""

    without_effect: list[str]
    """Settings of the network that this machine does not have; a run reports them."""

    def names(self) -> list[str]:
        """Return the names of all hosts, in the order in which they were made."""
        ...

    def address(self, name: str) -> str:
        """Return the host's IPv4 address. Raises KeyError for an unknown host."""
        ...

    def name_at(self, address: str) -> str | None:
        """Return the name of the host with this address, or None."""
        ...

    def fd(self, name: str) -> int:
        """Return the descriptor of the host's network namespace."""
        ...

    def enter(self, name: str) -> None:
        """Move the calling thread into the host permanently."""
        ...

    def run_inside(self, name: str) -> AbstractContextManager[None]:
        """Run the body in the host's network: this thread only, never across an ``await``."""
        ...

    def socket_factory(self, name: str) -> Callable[[], socket.socket]:
        """Return a function that makes non-blocking TCP sockets in this host."""
        ...

    def socket_in(self, name: str, kind: socket.SocketKind) -> socket.socket:
        """Return a new non-blocking IPv4 socket in this host."""
        ...

    def exec_argv(self, name: str, argv: Sequence[str], *, mounts_of: int | None = None) -> list[str]:
        """Return the command that runs ``argv`` inside the host."""
        ...

    def close(self) -> None:
        """Remove all hosts. May be called twice."""
        ...


@runtime_checkable
class RunsAdminInProcess(Protocol):
    """Hosts on which no program can be started, and that carry out `mqadmin` in the lab's own process instead."""

    async def switch_master(self, host: str, name_servers: Sequence[str], group: str, successor: str, role: str) -> str:
        """Do what `mqadmin switchMaster` does on this host; return its output in one line. Raises InjectorError."""
        ...


@runtime_checkable
class HasEndpoints(Protocol):
    """Hosts that can be reached as the containers of a compose file are."""

    def set_endpoints(self, endpoints: Mapping[str, Endpoint], folder: Path) -> None:
        """Give these hosts their names, fixed addresses and published ports; call it once, before any address is used.

        The names resolve in all containers, and in every thread or process that calls `Hosts.enter` afterwards. On all
        other hosts than these, localhost has the published ports. ``folder`` gets the files for the resolver. Raises
        SetupError.
        """
        ...


@runtime_checkable
class RunsContainers(Protocol):
    """Node processes that can be containers (`NodeSpec.container`)."""

    async def run_in(self, node: str, argv: Sequence[str], timeout_s: float) -> Completed:
        """Run a command in the node's container, with its user and environment. Raises InjectorError if the container
        does not run."""
        ...

    def listening_ports(self, node: str) -> list[int]:
        """Return the TCP ports at which the node's host accepts connections from other hosts, in ascending order."""
        ...

    async def wait_exit(self, node: str, timeout_s: float) -> NodeExit:
        """Wait for the end of the node's current incarnation. Raises TimeoutError."""
        ...


class NodeProcesses(world.Processes, world.GracefulTermination, Protocol):
    """The processes of all nodes of a run."""

    exits: list[NodeExit]
    starts: dict[str, list[int]]
    """When each incarnation of a node was started, by the monotonic clock."""

    def declare(self, spec: NodeSpec) -> None:
        """Register a node, or change how its next incarnation runs."""
        ...

    def spec(self, node: str) -> NodeSpec:
        """Return how the node runs. Raises InjectorError for an unknown node."""
        ...

    async def spawn(self, spec: NodeSpec) -> int:
        """Declare and start a node; return its process id without waiting until it is ready. Raises InjectorError."""
        ...

    async def ready(self, node: str, timeout_s: float) -> None:
        """Wait until the node answers on its port. Raises NodeNotReadyError, at once if the node ends meanwhile."""
        ...

    async def port(self, node: str, timeout_s: float) -> PortState:
        """Send the node's ping request to its port, from inside its host."""
        ...

    async def delete_store(self, node: str) -> str:
        """Delete the store of a dead node as an operator would, who means to start it again. Raises InjectorError."""
        ...

    def was_emptied(self, node: str) -> bool:
        """Return whether `delete_store` has ever deleted the node's store."""
        ...

    def destroyed_by(self, node: str) -> str | None:
        """Return the id of the fault that destroyed the node; None if none did, or if it was started again since."""
        ...

    def starved_ns(self, node: str) -> int | None:
        """Return for how long the running incarnation was ready to run but had no CPU; None if that is unknown."""
        ...

    def used_ns(self, node: str) -> int | None:
        """Return the CPU time of the running incarnation; None if that is unknown."""
        ...

    def running_pids(self) -> dict[str, int]:
        """Return the process ids of all nodes that run now, paused ones included."""
        ...

    async def terminate(
        self, node: str, grace_s: float, fault_id: str | None = None, *, by: Signals = Signals.SIGTERM
    ) -> str:
        """Ask the node to end with a signal, and SIGKILL it after ``grace_s``; this counts as an expected exit."""
        ...


class Network(world.Network, Protocol):
    """The network between the hosts of a run."""

    @property
    def lines(self) -> world.Links:
        """The links between hosts, which can be slow, lossy or narrow."""
        ...

    @property
    def ports(self) -> world.PortFilter | None:
        """Blocks single ports between hosts; None if this network cannot."""

    @property
    def holds(self) -> world.HeldConnections | None:
        """Holds open connections between hosts; None if this network cannot."""
        ...


class Infrastructure(Protocol):
    """Everything that one run takes from its machine.

    The constructor makes what must exist before client workers are forked, which is the hosts; `open` makes the rest.
    Parts that are None cannot be used in this run, because its plan has no fault that needs them.
    """

    @property
    def clock(self) -> Clock:
        """The time of the run."""
        ...

    @property
    def hosts(self) -> Hosts:
        """The hosts, as the constructor made them."""
        ...

    @property
    def corruption(self) -> world.Corruption:
        """Damages stored bytes; available after `open`."""
        ...

    @property
    def interfaces(self) -> world.NetworkInterfaces:
        """The hosts' links to the network."""
        ...

    @property
    def power(self) -> world.Disks | None:
        """Disks that can lose their power."""
        ...

    @property
    def failing_disks(self) -> world.FailingDisks | None:
        """Disks that can fail, be full or hang."""
        ...

    @property
    def clocks(self) -> world.Clocks | None:
        """Wall clocks of nodes that can be wrong."""
        ...

    @property
    def limits(self) -> world.Limits | None:
        """Limits of CPU time and memory."""
        ...

    @property
    def files(self) -> FileWatch | None:
        """Holds nodes at their file operations."""
        ...

    @property
    def processes(self) -> NodeProcesses:
        """The nodes' processes; available after `open`."""
        ...

    @property
    def network(self) -> Network:
        """The network; available after `open`."""
        ...

    def run(self, main: Coroutine[Any, Any, None]) -> None:
        """Run `main` to its end in a new event loop, which is that of the lab's own process."""
        ...

    async def open(self, on_exit: Callable[[NodeExit], None]) -> None:
        """Make everything that nodes need before they start. `on_exit` is called at the end of each node's process.
        Raises SetupError."""
        ...

    async def connected(self) -> None:
        """Note the network's state as the one without faults. Called while the nodes start. Raises InjectorError."""
        ...

    async def write_gate(self) -> WriteGate:
        """Return what holds the writes of users' programs. Raises InjectorError if this machine does not allow that."""
        ...

    async def settle(self) -> None:
        """Make durable what the nodes have stored during their start."""
        ...

    def store_of(self, node: str) -> Path | None:
        """Return the path by which the lab's own process reads the node's store; None: it is in the run's folder."""
        ...

    def begin_sampling(
        self, running: Callable[[], Mapping[str, int]], extras: Callable[[str], Mapping[str, object]]
    ) -> None:
        """Begin to write samples of all running processes to the run's folder; `extras` returns further values of a
        node."""
        ...

    async def write_file_operations(self) -> None:
        """Write how often each kind of file operation has come so far, if they are watched. `close` does so, too."""
        ...

    async def end_sampling(self) -> None:
        """Write the last samples. May be called without `begin_sampling`."""
        ...

    async def close(self) -> None:
        """End all processes and remove everything that was made. May be called after a failed `open`."""
        ...

    def abandon(self) -> None:
        """Remove the hosts of a run whose event loop has not begun or has ended. May be called after `close`."""
        ...
