"""Watches the nodes' status and log files for the event that a fault with ``when=`` waits for, with any broker.

Implements `nemesis.world.Watch`.
"""

import asyncio
from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from checkers.node_logs.json_lines import readable_line
from lab.hosts.processes.log_tails import LogTails
from lab.stages.tested_cluster.roles import Roles
from lab.systems.interface.contract import Views
from nemesis.timing.log_pattern import LogPattern
from nemesis.world import Election, Lag, Sighting
lazy from lab.stages.tested_cluster.running_cluster import RunningCluster

LOG_POLL_S: Final = 0.002
LAGGING_NODE_POLL_S: Final = 0.02  # of a node that is behind: its catch-up may be over in a tenth of a second
ELECTION_POLL_S: Final = 0.05
POLL_S: Final = 0.25
USUAL_LOG_FILES: Final = ("stderr", "*.log", "log/*", "logs/*")
"""Where in its folder a node logs, unless its system declares that. The first file has its standard output, too."""
MAX_LOG_LINE_CHARS: Final = 300  # characters of a log line in a fault's record


class _Leadership(NamedTuple):
    """In which of its starts, and in which term, a node leads a group."""

    incarnation: int
    term: int


class _ElectionDetector:
    """Compares each status of a node with its previous one. An empty ``group`` stands for any group."""

    def __init__(self, cluster: RunningCluster, group: str) -> None:
        self._cluster = cluster
        self._wanted_group = group
        self._leaderships: dict[str, dict[str, _Leadership]] = {}  # by node and group

    def new_election(self, node: str, status_by_group: Views | None) -> Election | None:
        """Return an election if a node has become the leader of the wanted group since its previous status, or leads it
        again in a new term or after a restart."""
        if status_by_group is None:  # no answer
            self._leaderships.setdefault(node, {})  # a node that is silent at first counts as leading nothing
            return None
        led_before = self._leaderships.get(node)
        led_now = self._led_groups(node, status_by_group)
        self._leaderships[node] = led_now
        if led_before is None:  # the first status is only the baseline
            return None
        for group, leadership in led_now.items():
            is_wanted = not self._wanted_group or group == self._wanted_group
            if is_wanted and led_before.get(group) != leadership:
                return Election(node, group, leadership.term)
        return None

    def _led_groups(self, node: str, status_by_group: Views) -> dict[str, _Leadership]:
        """Return the groups that a node says it leads, each with the node's count of starts and the term."""
        incarnation = self._cluster.supervisor.incarnation(node)
        return {
            group: _Leadership(incarnation, status.term or 0)
            for group, status in status_by_group.items()
            if status.leads
        }


class NodeWatch:
    """Asks and reads only while a fault waits. ``folder_of`` returns the folder of a node."""

    def __init__(self, cluster: RunningCluster, roles: Roles, folder_of: Callable[[str], Path]) -> None:
        self._cluster = cluster
        self._roles = roles
        self._folder_of = folder_of

    async def elected(self, group: str, nodes: Collection[str]) -> Election:
        """Wait until one of the ``nodes`` (empty: any broker) becomes the leader of ``group`` (empty: any group).

        The nodes are polled at a fixed interval. A node that already leads at the first poll is not newly elected.
        """
        detector = _ElectionDetector(self._cluster, group)
        return await self._poll_until_found(
            nodes or self._brokers(), find=detector.new_election, pause_s=lambda node: ELECTION_POLL_S
        )

    async def lagging(self, lag: Lag, nodes: Collection[str]) -> Sighting:
        """Wait until one of the ``nodes`` (empty: any broker) lags, and return that node with the evidence.

        ``lag`` says whether it must be behind or catching up. All brokers are polled, to learn the leaders' log ends. A
        watched node that is behind is polled faster, since it may catch up within a tenth of a second.
        """
        since_s = self._cluster.clock.monotonic()
        watched = [node for node in self._brokers() if not nodes or node in nodes]
        return await self._poll_until_found(
            self._brokers(),
            find=lambda _node, _status: self._first_lagging(watched, lag, since_s),
            pause_s=lambda node: LAGGING_NODE_POLL_S if node in watched and self._is_behind(node) else POLL_S,
        )

    def _first_lagging(self, nodes: Sequence[str], kind: Lag, since_s: float) -> Sighting | None:
        """Return the first of the nodes that shows this kind of lag and has not left its group, with the evidence."""
        for node in nodes:
            if node not in self._roles.left:
                evidence = self._roles.progress.lag_of(node, kind, self._cluster.clock.monotonic(), since_s)
                if evidence:
                    return Sighting(node, evidence)
        return None

    def _is_behind(self, node: str) -> bool:
        """Return whether a replica's log is behind its leader's now."""
        return bool(self._roles.progress.evidence_of_being_behind(node, self._cluster.clock.monotonic()))

    async def logged(self, pattern: LogPattern, nodes: Collection[str]) -> Sighting:
        """Wait until one of the ``nodes`` (empty: any node) logs a new line that matches; return node and line."""
        files = self._cluster.system.declaration.log_files or USUAL_LOG_FILES
        tails = {node: LogTails(self._folder_of(node), files) for node in nodes or self._cluster.supervisor.nodes()}
        try:
            while True:
                for node, tail in tails.items():
                    for line in tail.fresh():
                        if pattern.matches(line):
                            text = readable_line(line.decode(errors="replace").strip())
                            return Sighting(node, text[:MAX_LOG_LINE_CHARS])
                await asyncio.sleep(LOG_POLL_S)
        finally:
            for tail in tails.values():
                tail.close()

    def _brokers(self) -> Sequence[str]:
        return (*self._cluster.topology.brokers, *self._cluster.topology.spares)

    async def _poll_until_found[Found](
        self,
        nodes: Collection[str],
        find: Callable[[str, Views | None], Found | None],
        pause_s: Callable[[str], float],
    ) -> Found:
        """Poll the nodes' statuses until ``find(node, status)`` returns something other than None, and return that.

        Each node has its own task, so that a silent node delays no other. Without an answer, the status is None.
        """

        async def poll(node: str) -> Found:
            while True:
                is_running = node in self._cluster.supervisor.running_pids()
                status = await self._roles.ask(node) if is_running else None
                if (found := find(node, status)) is not None:
                    return found
                await asyncio.sleep(pause_s(node))

        tasks = [asyncio.create_task(poll(node)) for node in nodes]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            return next(task for task in tasks if task.done()).result()
        finally:
            for task in tasks:
                task.cancel()
