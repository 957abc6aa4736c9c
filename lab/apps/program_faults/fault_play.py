"""Asks the background process to run the faults of `lab try`, and follows their progress from the user's process.

It also has the messages that the two exchange. `lab.apps.program_faults.played_faults` is the other side.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Final

import msgspec

from checkers.programs.faults import FaultTimes
from checkers.results.risk import Hit
from lab.apps.control.request import Ask, Done, Request
from lab.apps.program_faults.fault_names import AFTER_ALL_WENT_ON
from lab.apps.program_faults.program_targets import (
    PARTITION,
    checked_action,
    isolation_of,
    program_fault,
    program_fault_phrase,
)
from lab.apps.programs.program import Program
from lab.plan.schedules.faults import FaultPlan
from nemesis.effects import Effect

SERIES_GAP_NS: Final = 1_000_000_000
"""Faults with less time between them in the plan are one series, after which the programs must go on."""
REPAIRS: Final = (Effect.PROMOTES, Effect.ADDS_MEMBER, Effect.ADDS_GROUP, Effect.RUNS_COMMAND, Effect.ALTERS_TOPIC)
"""The effects of an operator's steps, without which a cluster may never serve again."""


class AimedFault(msgspec.Struct, frozen=True):
    """A fault of the plan with the programs that it hits."""

    plan: FaultPlan
    programs: tuple[str, ...] = ()
    action: str = ""  # what happens to their processes; empty for a fault of the cluster or of the network
    begins_series: bool = False  # and others have come before it
    leads_to_repair: bool = False  # it is a repair, or the cluster waits for one that comes after it

    @property
    def kills_programs(self) -> bool:
        """Whether its healing gives the programs new processes."""
        return self.action.startswith("kill")

    @property
    def disconnects(self) -> bool:
        """Whether it takes the programs' database away."""
        return self.plan.effects.has(Effect.DISCONNECTS_DATABASE)

    @property
    def awaits_programs(self) -> bool:
        """Whether it could hide that a program hangs, or must meet a consumer's work, and so waits for its release."""
        return (self.begins_series or self.kills_programs or self.disconnects) and not self.leads_to_repair


class Half(msgspec.Struct, frozen=True):
    """An injection or a healing. Times are of the machine's monotonic clock."""

    id: str
    spec: str
    done: str
    is_healing: bool
    lasts: bool
    begun_ns: int
    done_ns: int
    proven_ns: int
    doubt: str  # why it does not count; empty if it is proven
    hit: str = Hit.BROKERS.name
    misses_replicas: bool = False
    seen: dict[str, Any] = {}  # what the scheduler's waits saw: "service" and "reaction"
    windows_ns: tuple[tuple[int, int], ...] = ()  # see `FaultTimes`


class PlayState(msgspec.Struct, frozen=True):
    """What has happened since the last exchange."""

    halves: list[Half]
    failures: list[str]
    waiting: str  # the id of a fault that waits for its release
    is_over: bool


class PlayFaults(Request[Done], tag="play"):
    """Begin to inject and heal the faults of a plan, beside the programs with these names."""

    faults: list[AimedFault]
    producer: str
    consumers: list[str]


class ReportToPlay(Request[PlayState], tag="playing"):
    """Tell the faults of a plan how far the programs are."""

    acknowledged_ns: list[int]  # when the producer has printed keys since the last report
    handled: int  # how many lines with keys the consumers have printed in all
    released: str  # the id of a fault that may begin
    stops: bool  # begin no further fault
    skips: bool = False  # the released fault is left out


def aimed_faults(schedule: Sequence[FaultPlan], producer: Program, consumers: Sequence[Program]) -> list[AimedFault]:
    """Return the faults of a schedule with the programs that they hit. Raises PlanError."""
    aimed = []
    until_repairs = steps_until_repairs(schedule)
    for fault in chained(schedule):
        spec, programs = program_fault(fault.spec, producer, consumers)
        names = tuple(program.name for program in programs)
        action = checked_action(spec) if programs else ""
        if action == PARTITION:
            spec = isolation_of([program.host for program in programs])
            action = ""
        elif action:
            spec = f"{action.partition(',')[0]}:{'+'.join(names)}"
        begins_series = (bool(fault.after) and fault.delay_ns >= SERIES_GAP_NS) or fault.id in AFTER_ALL_WENT_ON
        aimed.append(AimedFault(replace(fault, spec=spec), names, action, begins_series, fault.id in until_repairs))
    return aimed


def steps_until_repairs(schedule: Sequence[FaultPlan]) -> set[str]:
    """Return the ids of the steps that repair the cluster, and of those between a lasting fault and its repair. A wait
    for the programs before one of them might never end."""
    ids: set[str] = set()
    since_damage: list[str] = []
    for fault in schedule:
        if fault.effects.has(*REPAIRS):
            ids.update([*since_damage[1:], fault.id])
            since_damage = []
        elif since_damage or not fault.has_end:
            since_damage.append(fault.id)
    return ids


def chained(schedule: Sequence[FaultPlan]) -> list[FaultPlan]:
    """Return the schedule with each fixed time counted from the injection or healing that is planned last before it.
    If a fault has to wait for the programs, all later ones then move with it."""
    faults: list[FaultPlan] = []
    unhealed: dict[str, int] = {}  # by id, when their healing is planned
    for fault in schedule:
        healed = {fault_id: heal_ns for fault_id, heal_ns in unhealed.items() if heal_ns <= fault.at_ns}
        if fault.after or fault.during or not faults:
            faults.append(fault)
        elif healed:
            last = max(healed, key=healed.__getitem__)
            faults.append(replace(fault, after=last, delay_ns=fault.at_ns - healed[last]))
        else:
            faults.append(replace(fault, during=faults[-1].id, delay_ns=fault.at_ns - faults[-1].at_ns))
        unhealed = {fault_id: heal_ns for fault_id, heal_ns in unhealed.items() if fault_id not in healed}
        if fault.heal_ns is not None:
            unhealed[fault.id] = fault.heal_ns
    return faults


class FaultPlay:
    """Faults that have begun to be played. Those that are injected are added to ``injected``."""

    def __init__(
        self,
        ask: Ask,
        injected: list[FaultTimes],
        faults: Sequence[AimedFault],
        producer: Program,
        consumers: Sequence[Program],
    ) -> None:
        self._ask = ask
        self.injected = injected
        self._producer = producer
        self._consumers = consumers
        self._programs_of = {fault.plan.id: fault.programs for fault in faults}
        self._by_id: dict[str, FaultTimes] = {}
        self._reported_lines = 0
        for program in (producer, *consumers):
            program.may_return = True
        ask(PlayFaults(list(faults), producer.name, [consumer.name for consumer in consumers]))

    def exchange(self, released: str = "", *, stops: bool = False, skips: bool = False) -> PlayState:
        """Report the programs' keys, and return what the faults have done. The fault with the id ``released`` may
        begin, or with ``skips`` is left out. With ``stops`` no further one does, and those that are open stay so."""
        new_ns = self._producer.acknowledged_ns[self._reported_lines :]
        self._reported_lines += len(new_ns)
        handled = sum(len(consumer.handled_ns) for consumer in self._consumers)
        state = self._ask(ReportToPlay(new_ns, handled, released, stops, skips))
        for half in state.halves:
            self._note(half)
        return state

    def _note(self, half: Half) -> None:
        if not half.is_healing:
            programs = self._programs_of.get(half.id, ())
            times = FaultTimes(half.id, half.spec, half.done, half.lasts, half.done_ns, None, programs, half.begun_ns)
            times.phrase = program_fault_phrase(half.spec)
            times.hit = Hit.CLIENTS if programs else Hit[half.hit]
            times.misses_replicas = half.misses_replicas
            times.seen = dict(half.seen)
            times.windows_ns = half.windows_ns
            self._by_id[half.id] = times
            self.injected.append(times)
        elif half.id in self._by_id:
            self._by_id[half.id].healed_ns = half.proven_ns
            self._by_id[half.id].seen |= half.seen
