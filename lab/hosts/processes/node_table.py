"""Keeps each node's starts, exits and latest process during a run, whether the processes are real or simulated."""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import Protocol

from lab.infrastructure import NodeExit, NodeSpec
from nemesis.world import InjectorError


class _HasPid(Protocol):
    pid: int


class NodeTable[Process: _HasPid](ABC):
    """The declared nodes, each with its starts, its exits and the process of its last incarnation."""

    def __init__(self) -> None:
        self.exits: list[NodeExit] = []
        self.starts: dict[str, list[int]] = {}  # node: when each incarnation was started, by the monotonic clock
        self._specs: dict[str, NodeSpec] = {}
        self._processes: dict[str, Process] = {}
        self._destroyed: dict[str, str] = {}  # node to the fault that did it, until it is started again
        self._emptied: set[str] = set()

    @abstractmethod
    async def start(self, node: str) -> str:
        """Start the node's next incarnation."""

    @abstractmethod
    async def destroy(self, node: str, fault_id: str) -> str:
        """Kill the node if it runs, and delete its store."""

    async def delete_store(self, node: str) -> str:
        """Delete the store of a dead node as an operator would, who means to start it again. Raises InjectorError."""
        done = await self.destroy(node, "")
        del self._destroyed[node]
        self._emptied.add(node)
        return done

    def was_emptied(self, node: str) -> bool:
        """Return whether `delete_store` has ever deleted the node's store."""
        return node in self._emptied

    def declare(self, spec: NodeSpec) -> None:
        """Register a node, or change how its next incarnation runs."""
        self._specs[spec.name] = spec

    def spec(self, node: str) -> NodeSpec:
        """Return how the node runs. Raises InjectorError for an unknown node."""
        try:
            return self._specs[node]
        except KeyError:
            raise InjectorError(f"no node is called {node}") from None

    async def spawn(self, spec: NodeSpec) -> int:
        """Declare and start a node; return its process id without waiting until it is ready. Raises InjectorError."""
        self.declare(spec)
        await self.start(spec.name)
        return self._processes[spec.name].pid

    def nodes(self) -> Sequence[str]:
        """Return all declared nodes, in the order of their declaration. Programs are none."""
        return [name for name, spec in self._specs.items() if not spec.is_program]

    def pid(self, node: str) -> int | None:
        """Return the process id of the current or last incarnation."""
        process = self._processes.get(node)
        return None if process is None else process.pid

    def incarnation(self, node: str) -> int:
        """Return how many times the node was started."""
        return len(self.starts.get(node, ()))

    def destroyed_by(self, node: str) -> str | None:
        """Return the id of the fault that destroyed the node; None if none did, or if it was started again since."""
        return self._destroyed.get(node)
