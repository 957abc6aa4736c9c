"""Injects and heals faults on request (`lab inject`, `lab heal` or a test) in a background cluster, one at a time.

This module also records what each fault has hit, and whether its effect was observed.
"""

import asyncio
import dataclasses
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Any, Final

import msgspec
from msgspec.structs import asdict, replace

from checkers.facts.faults.commands import RecordedCommand
from checkers.facts.faults.fault_effects import HARMLESS_EFFECTS
from checkers.results.risk import Hit
from checkers.text.passwords import masked_text
from lab.apps.background.fault_refusals import FaultRefusals
from lab.apps.control.fault_requests import FaultEvent, Healing, Injection
from lab.apps.program_faults.fault_play import Half
from lab.errors import PlanError, SetupError
from lab.load.workers.messages import ExpectFault
from lab.plan.duration import Duration
from lab.plan.fault_tables import FaultStep, command_keys
from lab.plan.schedules.driven_schedule import DrivenSchedule
from lab.plan.schedules.faults import FaultPlan
from lab.recording.journal import Journal
from lab.stages.checking.driven_promise import refuse_weakening_rolls
from lab.stages.checking.rolls import checked_change
from lab.stages.draining.store_evidence import STORE_EFFECTS
from lab.stages.faults.fault_progress import FaultRecorder
from lab.stages.faults.fault_scheduler import FaultScheduler, make_fault
from lab.stages.loading.load_phase import LoadPhase
from lab.stages.tested_cluster.testcluster import TestCluster
from nemesis.catalogue import kind_of, parse
from nemesis.effects import Effect, Effects
from nemesis.fault import Action, Fault, Record, Verified
from nemesis.injectors.custom_injectors import Command, CommandResult
from nemesis.phrases import phrase_of
from nemesis.user_fault import ONLY_IN_PLANS
from nemesis.vocabulary import effects_of, kinds_with
from nemesis.world import World

STORE_FAULTS: Final = kinds_with(*STORE_EFFECTS)
"""The kinds of faults that reach a node's store."""

RunCommand = Callable[[str, str], Awaitable[CommandResult]]
"""Takes the id of a step and its target node, and returns when the command has ended."""
IDLE: Final = "idle"
BEFORE_LOAD: Final = f"{IDLE}-0"


class _GivenCommands:
    """Implements `nemesis.injectors.custom_injectors.Commands` with a function for each step, by its id."""

    def __init__(self) -> None:
        self.runners: dict[str, RunCommand] = {}

    async def run(self, step_id: str, command: Command, target_node: str) -> CommandResult:
        """Run the function that was registered for this step, once, and return the command's result."""
        return await self.runners.pop(step_id)(step_id, target_node)


class DrivenFaults:
    """The faults of a cluster that has started. ``look`` is awaited before each injection and each healing."""

    def __init__(
        self, cluster: TestCluster, journal: Journal, look: Callable[[], Awaitable[None]], refusals: FaultRefusals
    ) -> None:
        """Set up a scheduler without planned faults, to which the commands hand their faults one by one."""
        self._cluster = cluster
        self._journal = journal
        self._look = look
        self._refusals = refusals
        self.reach = FaultReach(cluster)
        self.schedule = DrivenSchedule()
        self.has_hit_stores = False
        self.unplanned: list[str] = []  # a clause for each step that the schedule does not repeat
        self._commands = _GivenCommands()
        self._load: LoadPhase | None = None
        self._count = 0
        self._made_faults: dict[str, Fault] = {}  # by id, until they are injected
        self._injected_ns: dict[str, int] = {}  # of the faults that can be healed now
        self._injections: dict[str, asyncio.Task[Injection]] = {}
        self._idle_count = 0
        self._idle_id = ""  # of the step that keeps the load idle now; only `resume_load` heals it
        self._world = self._attach_commands(cluster.world(journal.now))
        self.scheduler = FaultScheduler(
            (),
            self._world,
            FaultRecorder(journal, cluster.folder.faults),
            make=lambda fault: self._made_faults.pop(fault.id, None) or make_fault(fault),
            after_permanent=self._replace_destroyed,
            after_healing=self._note_healing,
        )

    def begin_recording(self) -> None:
        """Forget all earlier faults, since a test takes over the cluster in the state of its start."""
        self.reach.store_faults.clear()
        self.schedule = DrivenSchedule()
        self.has_hit_stores = False
        self.unplanned.clear()
        self._injections.clear()
        self._cluster.folder.faults.unlink(missing_ok=True)

    def join_load(self, load: LoadPhase) -> None:
        """Connect the faults to the lab's producers and consumers, which are about to start.

        Faults can then hit these clients too. Each lasts at least until they have tried the sends that a verdict
        requires.
        """
        self._load = load
        self._world = self._attach_commands(load.world())
        self._world.ledger.skips_missed = False  # the plan allows that only for its own faults
        self.scheduler.use_world(self._world)

    def note_load_begin(self) -> None:
        """Start the clock of the plan that will repeat this experiment, now that the load begins or has finished
        filling the stores.

        Faults that were injected earlier become steps that come while the load is still idle.
        """
        now_ns = self._journal.now()
        self._count_attempts_anew()
        for step in self.schedule.steps():
            self._announce(step.kind)
        if self.schedule.steps():
            self.schedule.note_healing(BEFORE_LOAD, now_ns, now_ns)
        self.schedule.note_zero(now_ns)

    # --- commands

    async def inject(self, spec: str) -> Injection:
        """Inject a fault in the notation of `lab faults`, and return when it is proven or has failed."""
        return await self._begin_injection(await self._checked_fault(_refuse_command_step(spec)))

    async def arm(self, spec: str) -> Injection:
        """Start a fault that waits for a trigger, such as a log line, and return its id as soon as it is waiting.

        If it has struck or failed before that, the result of the injection is returned.
        """
        fault = await self._checked_fault(_refuse_command_step(spec))
        waiting: asyncio.Future[Any] = self._world.ledger.next_wait()
        injection = self._begin_injection(fault)
        try:
            await asyncio.wait({waiting, injection}, return_when=asyncio.FIRST_COMPLETED)
        finally:
            waiting.cancel()
        if injection.done():
            return injection.result()
        return Injection(id=fault.id, said=f"{fault.id} {masked_text(spec)}: armed")

    async def begin_command(
        self, command: Command, target: str, run: RunCommand
    ) -> tuple[str, asyncio.Task[Injection]]:
        """Begin the step of an operator's command that ``run`` carries out. Returns its id, and the task that records
        it. ``target`` is a word for one node, or empty."""
        fault = await self._checked_fault(f"command:{target}" if target else "command")
        self._commands.runners[fault.id] = run
        return fault.id, self._begin_injection(dataclasses.replace(fault, command=command))

    async def unless_load_ends[Result](self, command_end: Awaitable[Result]) -> Result | None:
        """Wait for the end of a command, and return its result; None if the drain begins first."""
        ending = asyncio.ensure_future(command_end)
        draining = asyncio.ensure_future(self._world.ledger.waiting_ended.wait())
        try:
            await asyncio.wait({ending, draining}, return_when=asyncio.FIRST_COMPLETED)
            if ending.done():
                return ending.result()
            self.unplanned.append("a command was still running at the end of the load")
            return None
        finally:
            ending.cancel()
            draining.cancel()

    async def await_injection(self, fault_id: str) -> Injection:
        """Wait until the fault with this id has struck or failed, and return the result, with ``is_open`` set if it is
        not healed yet. Raises ValueError for an unknown id."""
        if fault_id not in self._injections:
            raise ValueError(f"no armed fault is called {fault_id}")
        return replace(await self._injections[fault_id], is_open=fault_id in self.scheduler.open)

    async def inject_made(self, fault: Fault) -> Injection:
        """Inject a ready-made fault object, and return the answer for the user. It is for faults of users' programs,
        which cannot be built from a fault's text."""
        planned = FaultPlan(self._next_id(), f"{fault.kind}:{fault.asked}", 0, None)
        self._made_faults[planned.id] = fault
        return self._injection_answer(planned.spec, await self._record_injection(planned))

    async def heal(self, fault_id: str | None) -> Healing:
        """Heal one fault, or all that have struck, the newest first."""
        open_faults = [
            open_id for open_id in self.scheduler.open if open_id in self._injected_ns and open_id != self._idle_id
        ]
        if fault_id is not None and fault_id not in open_faults:
            raise PlanError(f"no open fault is called {fault_id}; open: {', '.join(open_faults) or 'none'}")
        await self._look()
        chosen = open_faults if fault_id is None else [fault_id]
        healed = [await self._heal_now(open_id) for open_id in reversed(chosen)]
        return self.healing_answer([record for record in healed if record is not None])

    async def stop_load(self) -> None:
        """Let the clients send nothing until `resume_load`. Raises SetupError if that is not proven."""
        if not self._idle_id:
            self._idle_id = self._next_idle_id()
            _require_proof(await self._record_injection(FaultPlan(self._idle_id, IDLE, 0, None)))

    async def resume_load(self) -> None:
        """Let the clients send again. Raises SetupError if that is not proven."""
        idle_id = self._idle_id
        self._idle_id = ""
        if idle_id and (record := await self._heal_now(idle_id)) is not None:
            _require_proof(record)
            self._count_attempts_anew()

    async def await_attempts(self, *fault_ids: str) -> None:
        """Wait until the clients have had the time for the sends that a verdict needs during these open faults, or
        during all."""
        begins_ns = [self._injected_ns[fault_id] for fault_id in fault_ids or self._injected_ns]
        if begins_ns and self._load is not None:
            await self._load.gate_waits.await_attempts(self._load.clock, self._journal.now() - max(begins_ns))

    # --- the end

    async def end_waiting(self) -> None:
        """Give up the faults that still wait for their trigger, and wait for the injections that are under way."""
        self._world.ledger.end_waiting()
        await asyncio.gather(*self._injections.values(), return_exceptions=True)

    async def close(self) -> None:
        """Cancel the injections that are under way, which must not start a node after the cluster was stopped."""
        for task in self._injections.values():
            task.cancel()
        await asyncio.gather(*self._injections.values(), return_exceptions=True)

    # --- inside

    def _count_attempts_anew(self) -> None:
        """Restart the minimum duration of each open fault, since the clients begin to send only now and a verdict needs
        sends during each fault."""
        self._injected_ns = dict.fromkeys(self._injected_ns, self._journal.now())

    async def _checked_fault(self, spec: str) -> FaultPlan:
        """Return the fault with a new id. Raises CatalogueError, PlanError or ValueError if it cannot be done."""
        cluster = self._cluster
        parsed = parse(spec)
        if parsed.effects.has(Effect.USER_DEFINED):
            raise ValueError(ONLY_IN_PLANS)
        if refusal := cluster.system.declaration.fault_refusal(spec):
            raise ValueError(refusal)
        parsed.check_names(cluster.topology.hosts, cluster.topology.target_names)
        if parsed.change:
            checked_change(cluster.restarts.newest_plan, parsed.change)
            if self._load is not None:
                refuse_weakening_rolls(cluster.plan, [*self.schedule.steps(), FaultStep(kind=spec, at=Duration(0))])
        await self._look()
        cluster.roles.unplanned_faults.add(spec)
        if not parsed.effects.has(Effect.RUNS_COMMAND):
            await self._refusals.refuse_impossible(parsed, self.schedule.steps(), self._world)
        self._announce(spec)
        return FaultPlan(self._next_id(), spec, 0, None)

    def _announce(self, spec: str) -> None:
        """Tell the lab's clients of a fault. In a run of a plan they know all faults from the start."""
        if self._load is not None:
            self._load.pool.send(ExpectFault(spec))

    def _attach_commands(self, world: World) -> World:
        """Return a copy of `world` (all that faults act on) in which the step `command` runs the functions that
        `begin_command` has registered."""
        return dataclasses.replace(world, commands=self._commands)

    def _next_id(self) -> str:
        """Return a new id for a fault: f1, f2, and so on."""
        self._count += 1
        return f"f{self._count}"

    def _next_idle_id(self) -> str:
        """Return a new id for a step that stops the load: idle-1, idle-2, and so on."""
        self._idle_count += 1
        return f"{IDLE}-{self._idle_count}"

    def _begin_injection(self, fault: FaultPlan) -> asyncio.Task[Injection]:
        """Start the task that injects a fault, and keep it under the fault's id for `await_injection`."""
        task = self._injections[fault.id] = asyncio.ensure_future(self._inject(fault))
        return task

    async def _inject(self, fault: FaultPlan) -> Injection:
        """Inject a fault, and return the answer for the user."""
        record = await self._record_injection(fault)
        answer = self._injection_answer(masked_text(fault.spec), record)
        reach = self.reach.of_injection(fault.spec, record)
        return replace(answer, hit=reach.hit.name, misses_replicas=reach.misses_replicas)

    async def _record_injection(self, fault: FaultPlan) -> Record:
        """Inject a fault, add it to the schedule from which the repeating plan is written, and return its record."""
        is_emptying = self._cluster.plan.cluster.has_ephemeral_stores and fault.effects.has(Effect.RESTARTS_PROCESS)
        self.has_hit_stores |= is_emptying or fault.effects.has(*STORE_EFFECTS)
        if self._load is None and not self.schedule.steps():  # a plan says this as a load that begins idle
            self.schedule.note_request(FaultStep(id=BEFORE_LOAD, kind=IDLE, at=Duration(0)), self._journal.now())
            self.schedule.note_injection(BEFORE_LOAD, self._journal.now())
        step = FaultStep(id=fault.id, kind=fault.spec, at=Duration(0), **command_keys(fault.command))
        self.schedule.note_request(step, self._journal.now())
        record = await self.scheduler.inject_now(fault)
        if fault.id in self.scheduler.open:
            self._injected_ns[fault.id] = self._journal.now()
            self.schedule.note_injection(fault.id, record.t_done_ns)
        else:
            self.schedule.note_completion(fault.id, self._journal.now())
        return record

    async def _heal_now(self, fault_id: str) -> Record | None:
        """Heal a fault, and return the record of that; None if it is not open."""
        if fault_id in self._injected_ns:
            await self.await_attempts(fault_id)
        injected_ns = self._injected_ns.pop(fault_id, None)
        asked_ns = self._journal.now()
        record = await self.scheduler.heal_now(fault_id)
        if record is not None and injected_ns is not None:
            self.schedule.note_healing(fault_id, asked_ns, self._journal.now())
        return record

    async def _replace_destroyed(self, record: Record) -> None:
        """After a permanent fault, start spares in place of destroyed nodes: under load after the plan's
        ``replace_after``, and otherwise at once, since a synchronous master acknowledges nothing without a slave.

        Without load, a group that elects its leader goes on with its majority, and its spares are left to `add`.
        """
        if self._load is not None:
            await self._load.replace_destroyed(record)
        elif self._cluster.system.abilities.promotion is not None:
            await self._cluster.operator.replace_destroyed(self.scheduler.open)

    def _note_healing(self, record: Record) -> None:
        """Tell the load phase of a healing, if the load has begun."""
        if self._load is not None:
            self._load.note_healing(record)

    def _injection_answer(self, spec: str, record: Record) -> Injection:
        """Return the answer to a command that has injected a fault: a line for the user, whether it is proven, and its
        values."""
        outcome = f"without effect: {record.no_effect}" if record.no_effect else proof_text(record)
        return Injection(
            said=f"{record.id} {spec}: {record.done} ({outcome})",
            proven=record.verified is Verified.TRUE and not record.no_effect,
            spec=spec,
            **asdict(self._fault_event(record)),
        )

    def healing_answer(self, records: list[Record]) -> Healing:
        """Return the answer to a command that has ended with these records of healings."""
        lines = [f"{record.id}: {record.done} ({proof_text(record)})" for record in records]
        no_effects = [
            f"{record.kind}:{record.asked} has tested nothing: {record.no_effect}"
            for record in records
            if record.no_effect
        ]
        return Healing(
            said="\n".join(lines + no_effects) or "nothing to heal",
            proven=all(record.verified is Verified.TRUE for record in records) and not no_effects,
            no_effect="; ".join(no_effects),
            healed=[self._fault_event(record) for record in records],
        )

    def _fault_event(self, record: Record) -> FaultEvent:
        """Return what a test needs to know of an injection or a healing. The time is of the monotonic clock."""
        return FaultEvent(
            id=record.id,
            done=record.done,
            targets=list(record.targets),
            lasts=record.permanent,
            t_ns=self._journal.start_ns + record.t_done_ns,
        )


def _refuse_command_step(spec: str) -> str:
    """Return the text of a fault unchanged. Raises ValueError for the step `command`, whose program has no place in
    that notation."""
    if kind_of(spec) == "command":
        raise ValueError("run an operator's command with `lab exec`, or in Python with spawn()")
    return spec


def _require_proof(record: Record) -> None:
    """Raise SetupError unless the lab's clients have confirmed that they stopped or resumed sending."""
    if record.verified is not Verified.TRUE:
        raise SetupError(f"the lab's clients did not obey: {record.done} ({proof_text(record)})")


# --- What the faults of a background cluster have hit, and how far they are proven.

SEEN: Final = ("service", "reaction")
"""What the user's process gets of a fault's evidence."""


@dataclass(frozen=True, slots=True)
class Reach:
    """What an injection has hit, with the meaning of these fields in `FaultTimes`."""

    hit: Hit = Hit.BROKERS
    misses_replicas: bool = False


class FaultReach:
    """Takes the record of each injection. ``store_faults`` has those of stores, each with its targets."""

    def __init__(self, cluster: TestCluster) -> None:
        self._cluster = cluster
        self._may_have_moved_replicas = False
        self.store_faults: list[tuple[str, Sequence[str]]] = []

    def of_injection(self, spec: str, record: Record) -> Reach:
        """Note an injection, and return what it has hit."""
        effects = effects_of(spec)
        if record.kind in STORE_FAULTS:
            self.store_faults.append((spec, record.targets))
        self._may_have_moved_replicas |= effects.has(Effect.ADDS_MEMBER, Effect.ADDS_GROUP)
        reach = self._reach_of(effects, record.targets)
        self._may_have_moved_replicas |= effects.has(Effect.LOSES_STORE, Effect.REMOVES_MEMBER)
        return reach

    def half_of(self, record: Record, start_ns: int) -> Half:
        """Note an injection or a healing that has just ended, and return it for the user's process. ``start_ns`` is the
        beginning of the history on the machine's monotonic clock."""
        spec = f"{record.kind}:{record.asked}"
        is_healing = record.action is Action.HEAL
        reach = Reach() if is_healing else self.of_injection(spec, record)
        return Half(
            id=record.id,
            spec=masked_text(spec.removesuffix(":")),
            done=record.done.replace(f"{self._cluster.folder.path}/", ""),
            is_healing=is_healing,
            lasts=record.permanent,
            begun_ns=start_ns + (record.t_begun_ns or record.t_done_ns),
            done_ns=start_ns + record.t_done_ns,
            proven_ns=self._cluster.clock.monotonic_ns(),
            doubt=_doubt_about(masked_text(spec), record),
            seen={key: record.evidence[key] for key in SEEN if key in record.evidence},
            windows_ns=tuple((start_ns + begin_ns, start_ns + end_ns) for begin_ns, end_ns in _windows_of(record)),
            hit=reach.hit.name,
            misses_replicas=reach.misses_replicas,
        )

    def _reach_of(self, effects: Effects, targets: Sequence[str]) -> Reach:
        topology = self._cluster.topology
        is_cut = effects.has(Effect.CUTS_NETWORK)
        brokers = set(topology.brokers)
        idle = brokers.difference(*map(self._cluster.roles.replicas, topology.groups))
        is_operation = effects.has(Effect.PROMOTES, Effect.ALTERS_TOPIC)
        hits_brokers = (is_cut or not brokers.isdisjoint(targets)) and not is_operation
        may_reach_others = is_cut or self._may_have_moved_replicas or effects.has(Effect.RESTARTS_PROCESS)
        disturbs_nodes = not effects.has(Effect.RUNS_COMMAND, *map(Effect, HARMLESS_EFFECTS))
        return Reach(
            hit=Hit.BROKERS if hits_brokers and disturbs_nodes else Hit.REST_OF_CLUSTER,
            misses_replicas=hits_brokers and idle.issuperset(targets) and not may_reach_others,
        )


def proof_text(record: Record) -> str:
    """Return "proven", or why an injection or a healing is not."""
    reason = str(record.evidence.get("reason", ""))
    if record.has_unknown_outcome:
        return "not confirmed"
    return "proven" if record.verified is Verified.TRUE else ": ".join(filter(None, ("NOT proven", reason)))


def _windows_of(record: Record) -> list[tuple[int, int]]:
    """Return each attempt at the window before a fault, on the clock of the history."""
    window = record.evidence.get("window")
    return [*window["earlier"], (window["from"], window["to"])] if isinstance(window, dict) else []


def _doubt_about(spec: str, record: Record) -> str:
    if record.no_effect:
        return f"the {phrase_of(spec)} has tested nothing: {record.no_effect}"
    if record.verified is Verified.TRUE:
        return ""
    claim = "to be healed" if record.action is Action.HEAL else "to have taken effect"
    command = msgspec.convert(record.evidence.get("command", {}), RecordedCommand)
    if command.argv:
        return f"the command {record.id}{command.failure_text(str(record.evidence.get('reason')))}"
    return f"the {phrase_of(spec)} is not proven {claim}: {record.done} ({proof_text(record)})"
