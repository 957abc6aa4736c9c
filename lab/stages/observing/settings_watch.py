"""Reads the brokers' settings again after an admin command, and records it if their guarantees have changed."""

import asyncio
from collections.abc import Callable, Mapping

import msgspec

from checkers.declarations.claims import Claims
from checkers.facts.faults.changed_settings import CHANGED_SETTINGS, ChangedSettings, Safeguard
from lab.errors import LabError
from lab.plan.plan import Plan
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems import driver_of
from nemesis.catalogue import effects_of
from nemesis.effects import Effect
from nemesis.fault import Record
from nemesis.injectors.planned_restarts import Change
from nemesis.world import InjectorError, NodeState


class SettingsWatch:
    """Records an event ``changed-settings`` whenever a broker's promise changes. ``record`` writes an event."""

    def __init__(self, cluster: TestCluster, record: Callable[[str, object], object]) -> None:
        self._cluster = cluster
        self._record = record
        self._weakened_settings: dict[str, tuple[Safeguard, ...]] = {}  # by node, as it was last recorded
        self._reading_tasks: list[asyncio.Task[None]] = []

    def note_end(self, step: Record) -> None:
        """After a step of the plan, read in the background the settings of brokers that it may have changed.

        An operator's command may change any broker. Other steps may restart a broker, and so reset settings that an
        earlier command has weakened (`_weakened_settings`).
        """
        cluster = self._cluster
        is_command = effects_of(f"{step.kind}:{step.asked}").has(Effect.RUNS_COMMAND)
        for node in (*cluster.topology.brokers, *cluster.topology.spares):
            may_have_changed = is_command or bool(self._weakened_settings.get(node))
            if may_have_changed and cluster.supervisor.state(node) is NodeState.RUNNING:
                self._reading_tasks.append(asyncio.create_task(self._read_settings(node, step.id)))

    async def finish(self) -> None:
        """Wait for the background tasks that are still reading brokers' settings."""
        await asyncio.gather(*self._reading_tasks)

    async def _read_settings(self, node: str, step_id: str) -> None:
        """Ask a broker for its changed settings, and work out which safeguards (replication, write, fsync) they weaken.

        Record an event if the result differs from the last one.
        """
        ask = self._cluster.system.abilities.changed_settings
        if ask is None:  # the system cannot report them
            return
        try:
            settings = await ask(node)
            dropped = dropped_safeguards(self._cluster.restarts.newest_plan, settings)
        except InjectorError, LabError, ValueError:  # without evidence of a change, the plan's promise stands
            return
        if dropped != self._weakened_settings.get(node, ()):
            self._weakened_settings[node] = dropped
            change = ChangedSettings(node=node, fault=step_id, settings=settings, dropped=dropped)
            self._record(CHANGED_SETTINGS, msgspec.to_builtins(change))


def dropped_safeguards(plan: Plan, settings: Mapping[str, str]) -> tuple[Safeguard, ...]:
    """Return which safeguards of an acknowledged message (replication, write, fsync) new ``settings`` weaken.

    It compares the system's guarantees (claims) before and after. Invalid settings raise ValueError or PlanError.
    """
    if not settings:
        return ()
    before = _guarantees_of(plan)
    after = _guarantees_of(driver_of(plan).changed(plan, Change(settings=settings)))
    is_dropped = {
        # An ack waits for fewer replicas, or no longer for all in-sync ones.
        Safeguard.COPIES: after.needed_replicas < before.needed_replicas or after.all_in_sync < before.all_in_sync,
        Safeguard.WRITE: before.written and not after.written,
        Safeguard.SYNC: before.leader_synced and not after.leader_synced,
    }
    return tuple(safeguard for safeguard in Safeguard if is_dropped[safeguard])


def _guarantees_of(plan: Plan) -> Claims:
    """Return what the system promises with a plan's settings."""
    driver = driver_of(plan)
    return driver.claims_without_server(plan, driver.resolved_settings(plan))
