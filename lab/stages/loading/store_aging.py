"""Lets the load fill the brokers' stores before the first fault, such as until a log has rolled ([aging] in a plan).

A new store has one file and no checkpoint, so a restart takes other paths through the recovery than in production.
"""

import asyncio
import contextlib
from collections.abc import Callable, Mapping
from typing import Final

import msgspec

from checkers.facts.aging import AGING, AgedStores
from checkers.text.formatting import listed
from lab.load.workloads.load_clock import LoadClock
from lab.plan.aging_table import CHECKPOINT, ROLLED_FILE, AgingSign
from lab.plan.plan import Plan
from lab.show import Show
from lab.stages.journaling.lab_journal import LabJournal
from lab.stages.loading.store_age import Checkpoints, RolledFiles
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.stages.waits import Waits
from lab.systems import driver_of
from nemesis.world import InjectorError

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
    show.line(_render_aging_result(aged))
    clock.restart()


class StoreAging:
    """The aging of one run. ``acknowledged`` returns how many sends were acknowledged so far."""

    def __init__(self, cluster: TestCluster, clock: LoadClock, acknowledged: Callable[[], int], waits: Waits) -> None:
        """Prepare to wait until the load has filled the stores. ``acknowledged`` returns the count of sends so far, and
        ``waits`` shows the wait in the status line."""
        self._cluster = cluster
        self._clock = clock
        self._acknowledged = acknowledged
        self._status_line = waits
        self._aging = cluster.plan.aging
        self._watched_files = _files_to_watch(cluster.plan)
        replicas = (node for group in cluster.roles.used_groups() for node in cluster.members(group))
        self._replicas = tuple(dict.fromkeys(replicas))
        self._found_file_by_replica: dict[str, str] = {}  # the file that shows its age

    async def run(self) -> AgedStores:
        """Wait until the stores look used (aged): first for enough messages, then for a rolled file or a checkpoint.

        Return what was reached. Its failure text is "" on success.
        """
        failure_text = await self._await_messages()
        file_goal = self._aging.until  # a rolled log file or a checkpoint; empty if the plan asks for neither
        if file_goal and not failure_text:
            failure_text = (
                self._why_unobservable()
                if self._watched_files is None
                else await self._await_files(self._watched_files)
            )
        self._status_line.end()  # clears what the waits above have shown
        return AgedStores(self._acknowledged(), file_goal, self._found_file_by_replica, failure_text)

    async def _await_messages(self) -> str:
        """Wait until as many sends are acknowledged as the plan asks for, at least one. Return "" on success, or else a
        description of the shortfall."""
        wanted = max(self._aging.messages, 1)
        while (count := self._acknowledged()) < wanted:
            lacking = f"only {count:,} of {wanted:,} messages were acknowledged"
            if not await self._show_and_pause(lacking):
                return f"{lacking} in {self._clock.now() / 1e9:.0f} s"
        return ""

    async def _await_files(self, sign: AgingSign) -> str:
        """Wait until every replica has rolled a log file or written a checkpoint, as the plan asks. Return "" on
        success, or else which replicas have not. ``sign`` says which files show it."""
        goal = self._aging.until
        detectors = {node: _aging_detector(goal, sign) for node in self._replicas}
        await self._collect_evidence(detectors)  # the first look is the baseline for changes
        if goal == CHECKPOINT:
            await self._request_checkpoints()
        while pending := self._pending_replicas():
            lacking = f"{listed(pending)} {'has' if len(pending) == 1 else 'have'} not {_GOAL_TEXTS[goal]}"
            has_time_left = await self._show_and_pause(lacking)
            if not has_time_left:
                return f"{lacking} in {self._clock.now() / 1e9:.0f} s{self._faster_aging_hint(sign)}"
            await self._collect_evidence(detectors)
        return ""

    def _pending_replicas(self) -> list[str]:
        """Return the replicas in whose store no rolled file or checkpoint was found so far."""
        return [node for node in self._replicas if node not in self._found_file_by_replica]

    async def _collect_evidence(self, detectors: Mapping[str, Checkpoints | RolledFiles]) -> None:
        """Look in each pending replica's store for a new log segment or checkpoint, and remember the file's path."""
        for node in self._pending_replicas():
            with contextlib.suppress(OSError):  # the next look finds the files as they are then
                found_path = await asyncio.to_thread(detectors[node].shown_by, self._cluster.system.store_of(node))
                if found_path:
                    self._found_file_by_replica[node] = found_path

    async def _request_checkpoints(self) -> None:
        """Ask every replica to write a checkpoint now, if the system has a command for that."""
        if (checkpoint := self._cluster.system.abilities.checkpoint) is not None:
            for node in self._replicas:
                with contextlib.suppress(InjectorError):  # it may be writing one already; only its files count
                    await checkpoint(node)

    async def _show_and_pause(self, lacking: str) -> bool:
        """Show what is ``lacking``, and pause before the next look; return False if the time is over or the load has
        stopped."""
        limit_ns = self._aging.within.ns
        self._status_line.note(f"aging: {lacking}", deadline_ns=self._clock.begin + limit_ns)
        elapsed_ns = self._clock.now()
        if elapsed_ns >= limit_ns:
            return False
        return await self._clock.sleep_unless_stopped(POLL_S)

    def _why_unobservable(self) -> str:
        """Return the message for a system in whose files the lab cannot see a rolled log or a checkpoint."""
        system = "a simulated node" if self._cluster.plan.simulated else self._cluster.system.declaration.name
        return f"the lab cannot tell whether {system} has {_GOAL_TEXTS[self._aging.until]}"

    def _faster_aging_hint(self, sign: AgingSign) -> str:
        """Return a hint with the settings (`sign.sooner`) that make a broker roll a file or write a checkpoint sooner;
        "" if the plan sets them all already."""
        options = [f"--set {key}={value}" for key, value in sign.sooner.items() if key not in self._cluster.plan.broker]
        return f"; it comes sooner with {' '.join(options)}" if options else ""


def _files_to_watch(plan: Plan) -> AgingSign | None:
    """Return which files of the tested product show the plan's goal, a rolled log or a checkpoint; None if unknown."""
    if plan.simulated:
        return None
    files_by_goal = driver_of(plan).aging_signs(plan)
    return files_by_goal.get(plan.aging.until)


def _aging_detector(goal: str, sign: AgingSign) -> Checkpoints | RolledFiles:
    """Return a detector of a new checkpoint or of a rolled log file in one store, whichever ``goal`` names.

    ``sign`` has the glob pattern of the system's `files`, the byte range (`part`) of a checkpoint to compare, and
    whether a rolled file `is_replaced` under the same name.
    """
    if goal == CHECKPOINT:
        return Checkpoints(sign.files, sign.part)
    return RolledFiles(sign.files, is_replaced=sign.is_replaced)


def _render_aging_result(aged: AgedStores) -> str:
    """Return the line that tells whether the load has filled (aged) the stores as far as the plan asks."""
    if aged.lacking:
        return f"the stores have not aged: {aged.lacking}"
    goal_clause = f", and every replica has {_GOAL_TEXTS[aged.until]}" if aged.until else ""
    return f"the stores have aged: {aged.messages:,} messages are acknowledged{goal_clause}"
