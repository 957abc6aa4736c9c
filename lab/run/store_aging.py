"""Lets the load age the stores before the first fault, as the table [aging] of a plan says.

A new store has one file and no checkpoint, so a restart takes other paths through the recovery than in production.
"""

import asyncio
import contextlib
from collections.abc import Callable
from typing import Final

import msgspec

from checkers.facts.aging import AGING, AgedStores
from checkers.text.formatting import listed
from lab.plans.aging_table import CHECKPOINT, ROLLED_FILE, AgingSign
from lab.run.lab_journal import LabJournal
from lab.run.store_signs import Checkpoints, RolledFiles
from lab.run.testcluster import TestCluster
from lab.run.waits import Waits
from lab.show import Show
from lab.systems import tested_product
from lab.workloads.load_clock import LoadClock
from nemesis.world import LeverError

POLL_S: Final = 0.25
_GOAL_TEXTS: Final = {ROLLED_FILE: "rolled a file", CHECKPOINT: "written a checkpoint"}


async def age_stores(
    cluster: TestCluster,
    clock: LoadClock,
    acknowledged: Callable[[], int],
    waits: Waits,
    record: LabJournal,
    show: Show,
) -> None:
    """Wait until the load has filled the stores as far as the plan's table [aging] asks, and record and show the
    result. Then restart the clock, so that the times of faults count from now."""
    aged = await StoreAging(cluster, clock, acknowledged, waits).run()
    record.note(AGING, msgspec.to_builtins(aged))
    show.line(_render(aged))
    clock.restart()


class StoreAging:
    """The aging of one run. ``acknowledged`` returns how many sends were acknowledged so far."""

    def __init__(self, cluster: TestCluster, clock: LoadClock, acknowledged: Callable[[], int], waits: Waits) -> None:
        self._cluster = cluster
        self._clock = clock
        self._acknowledged = acknowledged
        self._waits = waits
        self._aging = aging = cluster.plan.aging
        signs = {} if cluster.plan.simulated else tested_product(cluster.plan).aging_signs(cluster.plan)
        self._sign = signs.get(aging.until)
        replicas = (node for group in cluster.roles.used_groups() for node in cluster.members(group))
        self._replicas = tuple(dict.fromkeys(replicas))
        self._evidence_by_replica: dict[str, str] = {}  # the file that shows its age

    async def run(self) -> AgedStores:
        """Wait until the stores have aged, the time for that is over, or the load is stopped; return what was seen."""
        shortfall = await self._await_messages()
        file_goal = self._aging.until  # a rolled log file or a checkpoint; empty if the plan asks for neither
        if file_goal and not shortfall:
            shortfall = self._why_unobservable() if self._sign is None else await self._await_files(self._sign)
        self._waits.end()
        return AgedStores(self._acknowledged(), file_goal, self._evidence_by_replica, shortfall)

    async def _await_messages(self) -> str:
        """Wait until as many sends are acknowledged as the plan asks for, at least one. Return "" on success, or else a
        description of the shortfall."""
        wanted = max(self._aging.messages, 1)
        while (count := self._acknowledged()) < wanted:
            lacking = f"only {count:,} of {wanted:,} messages were acknowledged"
            if not await self._pause(lacking):
                return f"{lacking} in {self._clock.now() / 1e9:.0f} s"
        return ""

    async def _await_files(self, sign: AgingSign) -> str:
        """Wait until every replica has rolled a log file or written a checkpoint, as the plan asks. Return "" on
        success, or else which replicas have not. ``sign`` says which files show it."""
        until = self._aging.until
        detectors = {node: _aging_detector(until, sign) for node in self._replicas}
        for node, detector in detectors.items():
            await self._inspect_store(node, detector)
        if until == CHECKPOINT:
            await self._request_checkpoints()
        while pending := [node for node in self._replicas if node not in self._evidence_by_replica]:
            lacking = f"{listed(pending)} {'has' if len(pending) == 1 else 'have'} not {_GOAL_TEXTS[until]}"
            if not await self._pause(lacking):
                return f"{lacking} in {self._clock.now() / 1e9:.0f} s{self._faster_aging_hint(sign)}"
            for node in pending:
                await self._inspect_store(node, detectors[node])
        return ""

    async def _inspect_store(self, node: str, detector: Checkpoints | RolledFiles) -> None:
        """Look once at a node's store, and remember the file that shows that it has aged, if there is one."""
        with contextlib.suppress(OSError):  # the next look finds the files as they are then
            if file := await asyncio.to_thread(detector.shown_by, self._cluster.system.store_of(node)):
                self._evidence_by_replica[node] = file

    async def _request_checkpoints(self) -> None:
        """Ask every replica to write a checkpoint now, if the system has a command for that."""
        if (checkpoint := self._cluster.system.abilities.checkpoint) is not None:
            for node in self._replicas:
                with contextlib.suppress(LeverError):  # it may be writing one already; only its files count
                    await checkpoint(node)

    async def _pause(self, lacking: str) -> bool:
        """Show what is ``lacking``, and pause before the next look; return False if the time is over or the load has
        stopped."""
        self._waits.note(f"aging: {lacking}", self._clock.begin + self._aging.within.ns)
        return self._clock.now() < self._aging.within.ns and await self._clock.sleep_unless_stopped(POLL_S)

    def _why_unobservable(self) -> str:
        """Return the message for a system in whose files the lab cannot see a rolled log or a checkpoint."""
        system = "a simulated node" if self._cluster.plan.simulated else self._cluster.system.declaration.name
        return f"the lab cannot tell whether {system} has {_GOAL_TEXTS[self._aging.until]}"

    def _faster_aging_hint(self, sign: AgingSign) -> str:
        """Return a clause with the options that would let the stores age sooner; empty if the plan sets them
        already."""
        options = [f"--set {key}={value}" for key, value in sign.sooner.items() if key not in self._cluster.plan.broker]
        return f"; it comes sooner with {' '.join(options)}" if options else ""


def _aging_detector(goal: str, sign: AgingSign) -> Checkpoints | RolledFiles:
    """Return an object that finds, in one node's store, the file that shows the goal of the aging.

    ``goal`` is that goal, a checkpoint or a rolled file, and ``sign`` says in which files the system shows it.
    """
    if goal == CHECKPOINT:
        return Checkpoints(sign.files, sign.part)
    return RolledFiles(sign.files, is_replaced=sign.is_replaced)


def _render(aged: AgedStores) -> str:
    """Return the line that a run shows when its faults may begin."""
    if aged.lacking:
        return f"the stores have not aged: {aged.lacking}"
    goal_clause = f", and every replica has {_GOAL_TEXTS[aged.until]}" if aged.until else ""
    return f"the stores have aged: {aged.messages:,} messages are acknowledged{goal_clause}"
