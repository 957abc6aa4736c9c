"""Makes the plans that repeat what happened in a stored run, from which shrinking starts."""

from typing import Any, Final

import msgspec
from msgspec.structs import replace

from checkers.safe_files import read_regular
from lab.batch.smaller_plans import written_out
from lab.errors import PlanError
from lab.finished_runs.settings import stored_plan
from lab.plans.plan import FaultStep, Plan
from lab.plans.planfile import build_plan, read_plan
from lab.recording.rundir import RunDir
from nemesis.catalogue import effects_of, kind_of
from nemesis.effects import Effect
from nemesis.fault import HALF_DONE, NO_EFFECT

CHANCE_WORDS: Final = ("one", "broker", "minority", "majority", "follower", "slave", "namesrv")
"""The targets that are drawn from the seed. A plan with fewer faults draws other nodes for those that remain."""


class Injection(msgspec.Struct, frozen=True):
    """A row of faults.jsonl."""

    id: str
    action: str
    kind: str
    targets: tuple[str, ...] = ()
    verified: bool | str | None = None
    is_skipped: bool = msgspec.field(default=False, name="skipped")
    evidence: dict[str, Any] = {}

    @property
    def is_proven(self) -> bool:
        """Whether the fault was seen to have its effect."""
        return self.verified is True and not self.is_skipped

    def is_unfinished(self, *effects: Effect) -> bool:
        """Return whether it was to have one of these effects, and the lab did not get to its end. A fault that was
        carried out has targets, even if its proof has failed."""
        return effects_of(self.kind).has(*effects) and (not self.targets or HALF_DONE in self.evidence)


def injections(folder: RunDir) -> list[Injection]:
    """Return the injections of a run in their order; none if its record of faults is missing or damaged."""
    try:
        rows = msgspec.json.Decoder(Injection).decode_lines(read_regular(folder.faults, folder.path))
    except (OSError, msgspec.MsgspecError):
        return []
    without_effect = {row.id for row in rows if NO_EFFECT in row.evidence}
    injected = [row for row in rows if row.action == "inject"]
    return [replace(row, verified=False) if row.id in without_effect else row for row in injected]


def repeatable_plan(folder: RunDir, plan: Plan | None = None) -> Plan:
    """Return the run's plan with every fault listed; of an adaptive run, its schedule. Raises PlanError.

    `plan` is the run's plan if the caller has read it already.
    """
    plan = plan or stored_plan(folder)
    if plan.nemesis.adaptive:
        schedule = build_plan(read_plan(folder.schedule, folder.path), str(folder.schedule))
        # Only the faults are taken from this file: the programs that a user has agreed to run are those of the plan.
        if any(step.run is not None for step in schedule.fault):
            raise PlanError(f"{folder.schedule} has a command, which no adaptive run writes; nothing was run")
        plan = replace(
            plan, fault=schedule.fault, nemesis=schedule.nemesis, time_limit=schedule.time_limit, judge=schedule.judge
        )
    return written_out(plan, plan.seed or 0)


def with_hit_nodes(plan: Plan, folder: RunDir) -> Plan:
    """Return the written-out plan of a run with the nodes that its faults hit, where chance had chosen them."""
    hit = {fault.id: fault.targets for fault in injections(folder)}
    return replace(plan, fault=tuple(_aimed(step, hit.get(step.id, ())) for step in plan.fault))


def _aimed(step: FaultStep, nodes: tuple[str, ...]) -> FaultStep:
    subject, comma, options = step.kind.partition(",")
    for word in CHANCE_WORDS if nodes else ():
        if subject == f"partition:isolate-{word}":
            return replace(step, kind=f"partition:isolate:{'+'.join(nodes)}{comma}{options}")
        if subject == f"{kind_of(subject)}:{word}":
            return replace(step, kind=f"{kind_of(subject)}:{'+'.join(nodes)}{comma}{options}")
    return step
