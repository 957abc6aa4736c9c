"""The objects by which a Python test reads and searches the logs of its cluster's nodes."""

import contextlib
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lab.apps.control.cluster_requests import ClusterStatus
from lab.errors import PlanError, UnprovenError
from lab.hosts.processes.log_tails import LogTails
from lab.permissions import regular_files
from lab.plan.topology import Topology
from nemesis.timing.log_pattern import LogPattern

WAIT_S: Final = 60.0
POLL_S: Final = 0.01


def parsed_pattern(text: str) -> LogPattern:
    """Return the pattern for a log line, which is written as after ``when=log:``. Raises PlanError."""
    try:
        return LogPattern.parse(text)
    except ValueError as error:
        raise PlanError(f"{text!r}: {error}") from None


class NodeLog:
    """All log files of one node, with its standard output and error, since its first start."""

    def __init__(self, node: str, folder: Path, patterns: Sequence[str]) -> None:
        self._node = node
        self._folder = folder
        self._patterns = patterns
        self._tails: LogTails | None = None
        self._unsearched: deque[bytes] = deque()

    @property
    def files(self) -> list[Path]:
        """The paths of the files."""
        return list(dict.fromkeys(path for name in self._patterns for path in regular_files(self._folder, name)))

    @property
    def text(self) -> str:
        """What the node has logged so far, one file after the other."""
        return "".join(path.read_text(errors="replace") for path in self.files)

    def __str__(self) -> str:
        return self.text

    def __contains__(self, text: str) -> bool:
        return text in self.text

    def wait_for(self, text: str, *, timeout: float = WAIT_S) -> str:
        """Return the next line that matches, beginning after the line that the last call returned.

        In ``text``, ``*`` stands for any characters and ``|`` separates alternatives. Raises UnprovenError if the node
        logs no such line in time.
        """
        pattern = parsed_pattern(text)
        deadline = time.monotonic() + timeout
        self._tails = self._tails or LogTails(self._folder, self._patterns, from_start=True)
        while True:
            while self._unsearched:
                if pattern.matches(line := self._unsearched.popleft()):
                    return _decoded(line)
            self._unsearched += self._tails.fresh()
            if not self._unsearched:
                if time.monotonic() >= deadline:
                    raise UnprovenError(f"{self._node} did not log {text!r} within {timeout:g} s")
                time.sleep(POLL_S)

    def follow(self) -> LogTails:
        """Return a reader of the lines that the node logs from now on. The caller closes it."""
        return LogTails(self._folder, self._patterns)

    def close(self) -> None:
        """Close the files that `wait_for` has opened."""
        if self._tails is not None:
            self._tails.close()


@dataclass(frozen=True, slots=True, kw_only=True)
class Node:
    """One server of a cluster. In a fault's text, it stands for its name. ``role`` is as `Cluster.nodes` gives it, at
    the time of the call."""

    name: str
    role: str
    address: str  # ip:port; only the cluster's own hosts can reach it
    log: NodeLog

    @property
    def host(self) -> str:
        """The IP address."""
        return self.address.rpartition(":")[0]

    @property
    def port(self) -> int:
        """The port at which it serves."""
        return int(self.address.rpartition(":")[2])

    def __str__(self) -> str:
        return self.name


def node_roles(
    topology: Topology, status: ClusterStatus, role: str | None, partition: int | None, *, own_words: bool
) -> dict[str, str]:
    """Return by name the role of each running node, such as "master", and the state of each other one.

    ``role`` selects a kind of node, and ``partition`` the group whose roles count. With ``own_words`` the roles are in
    the system's words. Raises PlanError.
    """
    if role is not None and role not in topology.roles:
        raise PlanError(f"the cluster has no role {role!r}; it has {', '.join(topology.roles)}")
    if partition is not None and partition not in range(len(topology.groups)):
        raise PlanError(f"the cluster has no partition {partition!r}; it has 0 to {len(topology.groups) - 1}")
    titles = status.own_words if own_words else {}
    roles = {}
    for node in status.nodes:
        word = node.role if partition is None else node.groups.get(topology.groups[partition].name)
        is_selected = node.kind == role if role else node.role != "proxy"
        if word is not None and is_selected:
            roles[node.node] = titles.get(word, word) if node.is_running else node.state
    return roles


class ExpectedLine:
    """The first matching line in a `with cluster.expect_log(…)` block. It is known after the end of that block."""

    def __init__(self, on_use: Callable[[str], None]) -> None:
        self._on_use = on_use
        self._found: tuple[str, str] | None = None
        self._is_final = False

    @property
    def node(self) -> str:
        """The name of the node that has logged it."""
        node = self._node_and_text()[0]
        self._on_use(node)
        return node

    @property
    def text(self) -> str:
        """The whole line."""
        return self._node_and_text()[1]

    def _node_and_text(self) -> tuple[str, str]:
        """Return the node and the text of the line. Raises PlanError while the block has not ended."""
        if self._found is None or not self._is_final:
            raise PlanError("the line is known only after the end of the `with cluster.expect_log(…)` block")
        return self._found


@contextlib.contextmanager
def expected_line(
    text: str, logs: Mapping[str, NodeLog], timeout: float, on_use: Callable[[str], None]
) -> Iterator[ExpectedLine]:
    """Mark the ends of the logs, run the block, and then wait for a matching line after the marks.

    The logs are read during the block, so that the line is the first in time if several nodes log one. ``on_use`` gets
    the node's name when the caller asks for it. Raises UnprovenError if there is no such line ``timeout`` seconds after
    the block.
    """
    pattern = parsed_pattern(text)
    line = ExpectedLine(on_use)
    is_over = threading.Event()

    def read_until_found(tails: Mapping[str, LogTails]) -> None:
        """Poll the logs in a thread until one has a matching line, or the wait is over."""
        while line._found is None and not is_over.wait(POLL_S):
            line._found = _first_match(pattern, tails)

    with contextlib.ExitStack() as cleanup:
        tails = {node: cleanup.enter_context(contextlib.closing(log.follow())) for node, log in logs.items()}
        reader = threading.Thread(target=read_until_found, args=[tails], name="expect_log", daemon=True)
        reader.start()
        cleanup.callback(reader.join)
        cleanup.callback(is_over.set)
        yield line
        reader.join(timeout)
    line._is_final = True
    if line._found is None:
        raise UnprovenError(f"none of {', '.join(logs)} logged {text!r} within {timeout:g} s after the block")


def _first_match(pattern: LogPattern, tails: Mapping[str, LogTails]) -> tuple[str, str] | None:
    """Return a node that has logged a matching line since the last call, and that line."""
    for node, tail in tails.items():
        if (line := next(filter(pattern.matches, tail.fresh()), None)) is not None:
            return node, _decoded(line)
    return None


def _decoded(line: bytes) -> str:
    """Return a line of a log as text, without its line end. Invalid bytes are replaced."""
    return line.decode(errors="replace").strip()
