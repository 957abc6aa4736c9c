"""The API for writing a Jepsen-style workload, such as a register or a lock, whose calls are checked against a model.

Users import these names from ``brokerlab.workload``.
"""

from collections.abc import Awaitable, Generator, Mapping
from dataclasses import dataclass, field
from random import Random
from typing import Any, Protocol


@dataclass(frozen=True, slots=True)
class Operation:
    """One call that a client shall make, such as ``Operation("write", key=process.key, value=3)``."""

    name: str  # one that the model knows
    value: Any = None  # its argument: any JSON value of up to 1 MB
    key: str | int | None = field(default=None, kw_only=True)  # the operations of each key are judged separately


@dataclass(frozen=True, slots=True)
class Pause:
    """Yield this in place of an operation to let the client wait, for example while it holds a lock."""

    seconds: float  # the client goes on with its first turn after this time


@dataclass(frozen=True, slots=True)
class Outcome:
    """What ``yield`` returns. After an unknown outcome the generator is not resumed."""

    ok: bool  # False if the operation had no effect, or was left out because the client only reads
    value: Any = None  # what `Client.invoke` returned


class Rejected(Exception):
    """Raised by `Client.invoke`: the server has answered no, as to a failed comparison or a lock that is taken."""


class NotApplied(Exception):
    """Raised by `Client.invoke`: the server did not serve the operation, which has had no effect and never will."""


class Process(Protocol):
    """One logical client. After an operation with an unknown outcome, a new one takes its place."""

    number: int  # as in the history
    random: Random  # seeded by the run's seed
    only_reads: bool  # if so, the lab leaves out its other operations
    settings: Mapping[str, str]  # those of the workload and of the system, overruled by the plan

    @property
    def elapsed_s(self) -> float:
        """The seconds since the load began."""
        ...

    @property
    def key(self) -> str:
        """A key that is the same for all clients and changes every three seconds, which keeps the check fast. The lab's
        own client gets other keys, which it keeps across the faults."""
        ...

    def fresh(self) -> int:
        """Return a positive number that no other call returns in this run."""
        ...


class Client(Protocol):
    """A connection to one node. After any exception but `Rejected`, the lab closes it and makes a new one."""

    def invoke(self, operation: Operation, timeout_s: float) -> Any:
        """Carry out an operation exactly once, and return its result: any JSON value of up to 1 MB. The outcome is
        unknown after any exception but `Rejected` and `NotApplied`, and if the call outlasts ``timeout_s`` by a
        second. This may be a coroutine."""
        ...

    def close(self) -> Awaitable[None] | None:
        """Close the connection."""
        ...


class Workload(Protocol):
    """The class ``Workload`` of a workload file, or a value in the dictionary ``workloads`` of a system file.

    Its constructor takes no arguments. These members are optional: ``reads`` has the names of the operations that
    change nothing. ``settings`` has defaults that a plan may overrule. ``topic`` names the topic at whose leader faults
    aim, and ``create(node, topic)`` creates it in place of the system's method. ``disclaimer(settings)`` returns a
    sentence for an invalid run, if the vendor does not promise what the model demands. ``final_operations(key)``
    yields the operations that show the state of a key after the faults. ``locks_expire`` says whether a ``mutex`` may
    become free without a release, or after how many seconds. ``kept_keys`` is False if the lab must add no keys of its
    own, and True if those never expire.
    """

    model: Any  # the name of a model of `lab check`, or an object with the methods init and step

    def operations(self, process: Process) -> Generator[Operation | Pause, Outcome]:
        """Yield the operations of one logical client, which stops if this returns. It must not block."""
        ...

    def client(self, node: Any) -> Client | Awaitable[Client]:
        """Return a client of this `Node` within 5 s."""
        ...
