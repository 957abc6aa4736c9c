"""Turns the faults that a run of `lab search` chose as it went into a test plan that repeats them. Pure."""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from lab.plan.duration import Duration
from lab.plan.fault_tables import ELECTION
from lab.plan.plan import MIN_TIME_LIMIT, FaultStep, Nemesis, Plan
from lab.plan.schedules.admin_operations import is_operation
from lab.plan.schedules.target_choice import AimedFault
from nemesis.fault import Record
from nemesis.injectors.consumer_deployments import DEPLOY
from nemesis.injectors.topic_admin import ALTER
from nemesis.targets import RESTARTED, THAT_NODE
from nemesis.timing.file_moments import FILE, NEW, pattern_for

CALM_S: Final = 20
"""The time after the last healing in a plan whose load does not wait for its faults."""


@dataclass(slots=True)
class InjectedFault:
    """One fault as it happened. It was due ``delay_s`` after the load's beginning, or after the healing or the
    beginning of the fault with the id ``after`` or ``during``."""

    id: str
    fault: AimedFault
    after: str
    during: str
    delay_s: float
    record: Record | None = None  # of its injection
    lasting_s: float | None = None
    awaited_recovery: bool = False  # it began only when all replicas were level
    election_limit_s: float | None = None  # if it had to last until another node led: the limit of that wait


def schedule_plan(plan: Plan, faults: Sequence[InjectedFault], first_leader: str, ended_s: float) -> Plan:
    """Return the plan that repeats the faults which were not skipped. ``ended_s`` is when the last one was healed."""
    steps = tuple(_step(fault, fault.record) for fault in faults if fault.record and not fault.record.skipped)
    repeated = replace(plan, fault=steps, nemesis=Nemesis(skip_missed=True, first_leader=first_leader))
    load_s = math.ceil(ended_s) + (1 if repeated.is_open_ended else CALM_S)
    return replace(repeated, time_limit=max(MIN_TIME_LIMIT, Duration.seconds(load_s)))


def _step(injected: InjectedFault, record: Record) -> FaultStep:
    fault = injected.fault
    options = dict(injected.fault.options)
    target = fault.target
    if isinstance(moment := record.evidence.get("moment"), dict):
        options["of"] = moment["node"]
        target = target.replace(THAT_NODE, moment["node"])
        if moment["word"] == FILE and options.get("nth", "1") in (NEW, "1"):  # it was the first one of its kind
            options = {key: value for key, value in options.items() if key not in ("nth", "within")}
            options["when"] = f"{FILE}:{moment['call']}:{pattern_for(moment['path'])}"
    takes_nodes = fault.kind not in ("partition", ALTER, DEPLOY) and (bool(target) or not is_operation(fault.kind))
    if takes_nodes and record.targets and target != RESTARTED:
        target = "+".join(record.targets)
    if options.get("when") == "elected" and THAT_NODE in fault.target:  # another node may win in the next run
        target = fault.target
        options = dict(fault.options)
        del options["of"]
    if isinstance(drawn := record.evidence.get("replay"), dict):
        options |= drawn
    subject = AimedFault(fault.kind, target, options, ())
    lasting_s = injected.election_limit_s or injected.lasting_s
    return FaultStep(
        id=injected.id,
        kind=subject.spec,
        at=rounded_duration(injected.delay_s),
        lasting=None if lasting_s is None else rounded_duration(max(lasting_s, 0.001)),
        after=injected.after,
        during=injected.during,
        until=ELECTION if injected.election_limit_s else "",
        await_recovery=injected.awaited_recovery,
    )


def rounded_duration(seconds: float) -> Duration:
    """Return a time for a plan: whole milliseconds, and not negative."""
    return Duration(round(max(0.0, seconds) * 1000) * 1_000_000)
