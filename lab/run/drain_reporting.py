"""Writes the progress of the drain to the history and to the screen."""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.plans.plan import Plan
from lab.run.client_workers import ClientWorkers
from lab.run.drain import render_step
from lab.run.lab_journal import LabJournal
from lab.show import Show
from lab.workers.pool import WorkerPool


class PhaseRecordingWorkers(ClientWorkers):
    """Records the end of the load at the moment when no operation is outstanding any more."""

    def __init__(self, pool: WorkerPool, plan: Plan, record: LabJournal) -> None:
        super().__init__(pool, plan)
        self._record = record

    async def stop_load(self) -> tuple[bool, str]:
        """Carry out rule D1, then record the phases."""
        done = await super().stop_load()
        self._record.phase("load-end")
        self._record.phase("drain-begin")
        return done


@dataclass(frozen=True, slots=True)
class ShownSteps:
    """Records the steps of the drain, and prints them too; successful steps for single queues are not printed."""

    record: LabJournal
    show: Show

    def step(self, rule: str, scope: str, ok: bool, detail: str, excluded: Sequence[str]) -> None:
        self.record.step(rule, scope, ok, detail, excluded)
        if not ok or "/" not in scope:
            self.show.line(render_step(rule, scope, ok, detail[:160]))
