"""For `lab assess`: one failure scenario with one set of settings, as a test plan file and an entry in the batch."""

import shlex
from dataclasses import dataclass, replace
from pathlib import Path

import msgspec

from lab.advice.assessment.cluster_variant import SEED, Variant
from lab.advice.assessment.trials.costs import expected_run_s
from lab.advice.events.event import Event
from lab.batch.suite_cells import Cell
from lab.hosts.privileges.sudo_user import lab_command
from lab.plan.plan import Plan
from lab.plan.planfile import store_plan, write_short_plan
from lab.recording.phases import Phase


@dataclass(frozen=True, slots=True)
class EventCell:
    """An event on a cluster with some settings, with its `cell` in the batch of runs, its plan and its plan file.
    Without a plan, the cell's obstacle says why it cannot be tried."""

    event: Event
    variant: Variant
    cell: Cell
    plan: Plan | None = None
    file: Path | None = None
    is_applicable: bool = True
    is_left_out: bool = False  # see `Row.is_left_out`

    @property
    def expected_s(self) -> float:
        """How long one run is expected to take."""
        return 0.0 if self.plan is None else expected_run_s(self.variant, self.plan)

    @property
    def alone(self) -> EventCell:
        """A copy of this cell for one more run of its plan with the machine to itself, so that no other run can
        lengthen the downtime."""
        cell = replace(self.cell, configuration=f"{self.cell.configuration}, alone", more_runs=0)
        return replace(self, cell=replace(cell, is_alone=True, alone_through=Phase.RECOVERY))

    def further_run_key(self, name: str) -> tuple[str, str]:
        """Return the key under which the batch stores a further run of this event, such as one for more samples. `name`
        tells it from the others."""
        return self.cell.scenario, f"{self.cell.configuration}, {name}"

    def seeded_plan(self, seed: int) -> Plan:
        """Return the plan of this event with another seed. Call it only if the event can be tried, and so has a
        plan."""
        assert self.plan is not None, "a cell with an obstacle gets no run"
        return msgspec.structs.replace(self.plan, seed=seed)

    def command(self, seed: int) -> str:
        """Return the command that repeats the run with this seed."""
        seed_option = () if seed == SEED else ("--seed", str(seed))
        return shlex.join(lab_command("run", str(self.file), *seed_option))

    def write_plan(self) -> None:
        """Write the plan file with which the user can repeat the run, if there is a plan. Raises SetupError."""
        if self.plan is None or self.file is None:
            return
        store_plan(self.file, write_short_plan(self.plan))
