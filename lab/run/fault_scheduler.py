"""Injects the faults of a plan at their times, proves each of them, and heals at the end what is still active."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final, NamedTuple, Protocol

from checkers.facts.restarts import ROLL
from checkers.text.escaping import visible_line
from checkers.text.passwords import masked_tables
from lab.generator.faults import FaultPlan, with_leader
from lab.plans.fault_tables import ELECTION, LONGEST_HEALING, REACTIONS, SENDS, USUAL_SENDS
from lab.recording.event import LAB, NEMESIS, encode_line
from lab.recording.journal import Journal
from lab.workloads.load_clock import LoadClock
from nemesis import catalogue
from nemesis.effects import Effect, Effects, Need
from nemesis.fault import CHANGES_MEMBERS, Action, Fault, FaultRun, Record, Verified, start_value
from nemesis.roll import Roll, Surroundings
from nemesis.world import World

OVERLAP_NS: Final = 1_000_000_000
"""Changes of members that are planned less than this apart are meant to overlap."""

MakeFault = Callable[[FaultPlan], Fault]
Permanent = Callable[[Record], Awaitable[None]]


class Service(Protocol):
    """The waits of faults for the cluster. Those with a result return what they saw, for the fault's evidence."""

    async def before_fault(self, clock: LoadClock, longest_ns: int, *, is_first: bool) -> Mapping[str, object]:
        """Wait until the cluster serves. If no other fault is open (``is_first``), wait for consumers, too."""

    async def recovery(self, clock: LoadClock) -> bool:
        """Wait until all clients are served and all replicas have caught up; return whether that came in time."""

    def leaders(self) -> frozenset[tuple[str, str]]:
        """Return a pair (group or role, node) for each present leader."""

    async def reaction(
        self, clock: LoadClock, until: str, record: Record, leaders: frozenset[tuple[str, str]], deadline_ns: int
    ) -> Mapping[str, object]:
        """Wait until the cluster has reacted to a fault as ``until`` says, for example with a failover; return what was
        seen. ``leaders`` has each (group, leader) from before the fault."""

    async def takeover(
        self, clock: LoadClock, sends: int, record: Record, leaders: frozenset[tuple[str, str]], deadline_ns: int
    ) -> Mapping[str, object]:
        """Wait until other nodes lead the groups that a fault's targets led, and then until ``sends`` more sends are
        acknowledged; return what was seen. ``leaders`` has each (group, leader) from before the fault."""

    def leader_beside(self, node: str) -> str:
        """Return the leader of this node's first group; empty if it has none."""

    async def after_fault(self, record: Record) -> None:
        """Take note that the fault with this record of its injection is healed."""


def restarts_nodes(effects: Effects) -> bool:
    """Tell whether the healing of a fault may start nodes again on the stores that they had."""
    may_end = effects.has(Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS, Effect.FAILS_DISK, Effect.SLOWS_DISK)
    return may_end and not effects.has(Effect.LOSES_STORE)


class FaultRecorder:
    """Records each injection and each healing of a fault: two events in the journal, and a record in faults.jsonl."""

    def __init__(self, journal: Journal, path: Path) -> None:
        self._journal = journal
        self._path = path
        self.unproven: list[Record] = []
        self.records: list[Record] = []

    async def run_and_record(
        self, incident: FaultRun, action: Action, notes: Mapping[str, object] | None = None
    ) -> Record:
        """Carry out one half of a fault, its injection or its healing, and return the record of it.

        The journal gets one event before and one after it, and faults.jsonl gets the record. ``notes`` are added to the
        record's evidence.
        """
        # Each fault has a process of its own in the history, because faults may overlap.
        process = f"{NEMESIS}/{incident.id}"
        kind = incident.fault.kind
        begin = start_value(incident.id, action, kind, incident.fault.asked)
        self._journal.write(process, "info", kind, begin)
        record = await (incident.inject() if action is Action.INJECT else incident.heal())
        record = replace(record, evidence={**record.evidence, **(notes or {})})
        self._journal.write(process, "info", kind, record.value())
        with self._path.open("ab") as out:
            out.write(encode_line(record.value()) + b"\n")
        self.records.append(record)
        if record.verified is not Verified.TRUE and not record.skipped:
            self.unproven.append(record)
        return record

    def roll(self, record: Record) -> None:
        """Record the outcome of a rolling restart as an event of the lab. Only its single restarts count as faults."""
        head = {"id": record.id, "kind": record.kind, "asked": record.asked}
        outcome = {"verified": record.verified.value, "skipped": record.skipped}
        self._journal.write(LAB, "info", ROLL, {**head, **outcome, **record.evidence})


@dataclass(slots=True)
class Stage:
    """A point in the progress of a fault for which others may wait, with its time on the load's clock."""

    reached: asyncio.Event = field(default_factory=asyncio.Event)
    at_ns: int = 0

    def reach(self, at_ns: int) -> None:
        """Note that the fault has reached this stage at ``at_ns``, and wake the waiters. Only the first call counts."""
        if not self.reached.is_set():
            self.at_ns = at_ns
            self.reached.set()

    async def then(self, delay_ns: int, load_clock: LoadClock) -> bool:
        """Wait until ``delay_ns`` after the fault has reached this stage; return False if the load has stopped."""
        await self.reached.wait()
        return await load_clock.wait_until_unless_stopped(self.at_ns + delay_ns)


@dataclass(slots=True)
class Course:
    """How far one fault of the plan has come."""

    is_postponed: bool = False  # it was due, and had to wait for a late healing
    is_abandoned: bool = False  # it is a roll that has stopped, or was to come after one
    unblocked: Stage = field(default_factory=Stage)  # its time has come, and no earlier fault holds it back
    begun: Stage = field(default_factory=Stage)
    healing: Stage = field(default_factory=Stage)
    over: Stage = field(default_factory=Stage)

    async def await_healing(self) -> None:
        """Wait until the fault is over, or its healing has lasted for `LONGEST_HEALING`."""
        await self.healing.reached.wait()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(LONGEST_HEALING.s):
                await self.over.reached.wait()

    def end(self, at_ns: int) -> None:
        """Mark all stages of this fault as reached, so that no other fault waits for it any longer."""
        for stage in (self.unblocked, self.begun, self.healing, self.over):
            stage.reach(at_ns)


class _EpisodeLeader(NamedTuple):
    """The leader at the beginning of an episode. Both names are empty before the first episode."""

    planned: str = ""
    actual: str = ""


class FaultScheduler:
    """The faults of one run. ``after_permanent`` is called after each fault that is never healed (promotion,
    destruction). ``may_begin`` is awaited when a fault is due, and leaves it out by returning False."""

    def __init__(
        self,
        faults: tuple[FaultPlan, ...],
        world: World,
        recorder: FaultRecorder,
        *,
        make: MakeFault | None = None,
        after_permanent: Permanent | None = None,
        say: Callable[[str], None] | None = None,
        after_healing: Callable[[Record], None] = lambda _: None,
        service: Service | None = None,
        may_begin: Callable[[FaultPlan], Awaitable[bool]] | None = None,
    ) -> None:
        self._may_begin = may_begin
        self._faults = faults
        self._service = service
        self._world = world
        self._recorder = recorder
        self._make = make or make_fault
        self._after_permanent = after_permanent
        self._after_healing = after_healing
        self._print_line: Callable[[str], None] = lambda line: None if say is None else say(visible_line(line))
        self._open: list[FaultRun] = []
        self._open_roll_steps: list[FaultRun] = []  # of rolls, which heal them by themselves
        self._is_stopped: Callable[[], bool] = lambda: False
        self._progress_by_id = {fault.id: Course() for fault in faults}
        self._episode_leader = _EpisodeLeader()
        self._has_given_up = False  # the cluster has not recovered for a step of an episode
        self.has_begun = False  # whether the injection of any fault has begun; an idle step is none
        self.healed_ns = 0  # when the last fault was over, in the time of the history

    @property
    def open(self) -> tuple[str, ...]:
        """The ids of the faults that are injected and not healed, oldest first."""
        return tuple(fault_run.id for fault_run in self._open)

    @property
    def open_specs(self) -> tuple[str, ...]:
        """The active faults as they are written in plans."""
        return tuple(_spec_text(active.fault) for active in (*self._open, *self._open_roll_steps))

    def _has_open_faults(self) -> bool:
        """Return whether a fault is injected and not healed. A step that only pauses the load does not count."""
        return any(not catalogue.effects_of(fault_run.fault.kind).has(Effect.STOPS_LOAD) for fault_run in self._open)

    def _note_healing(self, record: Record) -> None:
        self.healed_ns = self._world.now_ns()
        self._after_healing(record)

    def use_world(self, world: World) -> None:
        """Replace the object through which later faults act on the cluster. Active faults are healed through the one
        that injected them."""
        self._world = world

    async def run(self, load_clock: LoadClock) -> None:
        """Inject and heal all faults at their times, until all are done or the load is stopped; `heal_all` heals the
        others."""
        await self.while_loaded(
            asyncio.gather(*(self._carry_out(fault, load_clock) for fault in self._faults)), load_clock
        )

    async def run_episode(self, faults: tuple[FaultPlan, ...], load_clock: LoadClock) -> None:
        """Carry out further faults, whose times count from now, and return when all are over."""
        now_ns = load_clock.now()
        self._progress_by_id |= {fault.id: Course() for fault in faults}
        await asyncio.gather(*(self._carry_out(fault, load_clock, now_ns) for fault in faults))

    async def while_loaded(self, faults: Awaitable[object], load_clock: LoadClock) -> None:
        """Await ``faults``. If the load stops meanwhile and the plan allows skipping, faults that still wait for their
        trigger, such as an election, are told to give up."""

        async def end_waiting() -> None:
            await load_clock.stopped.wait()
            if self._world.ledger.skips_missed:
                self._world.ledger.end_waiting()

        self._is_stopped = load_clock.stopped.is_set
        ending = asyncio.ensure_future(end_waiting())
        try:
            await faults
        finally:
            ending.cancel()

    async def inject_now(
        self,
        fault: FaultPlan,
        notes: Mapping[str, object] | None = None,
        on_step: Callable[[Record], object] = lambda _: None,
    ) -> Record:
        """Inject one fault at once, print the result, and return its record, with ``notes`` in the evidence.

        A rolling restart returns only at its end, and calls ``on_step`` whenever it has stopped a node.
        """
        if not fault.effects.has(Effect.STOPS_LOAD):
            self.has_begun = True
        fault_run = FaultRun(fault.id, self._make(fault), self._world)
        if isinstance(fault_run.fault, Roll):
            return await self._roll(fault_run, fault_run.fault, notes, on_step)
        if not fault_run.fault.permanent:
            self._open.append(fault_run)
        begin_ns = self._world.now_ns()  # the beginning of the fault in reports; its proof takes longer
        record = await self._recorder.run_and_record(fault_run, Action.INJECT, notes)
        if record.skipped:
            self._open = [other for other in self._open if other is not fault_run]
            self._print_line(
                f"{fault.id} {fault.spec} at {begin_ns / 1e9:.1f} s: skipped ({record.evidence['reason']})"
            )
            return record
        self._print_line(f"{fault.id} {fault.spec} at {begin_ns / 1e9:.1f} s: {record.done} ({_proof_text(record)})")
        if fault_run.fault.permanent:
            self._note_healing(record)
            if self._after_permanent is not None:
                await self._after_permanent(record)
        return record

    async def _roll(
        self, fault_run: FaultRun, roll: Roll, notes: Mapping[str, object] | None, on_step: Callable[[Record], object]
    ) -> Record:
        """Carry out a rolling restart, and return its record.

        Each restart is recorded as a fault of its own, the first one with the ``notes``. ``on_step`` is called whenever
        a node was stopped.
        """
        pending_notes = notes

        async def run_step(step: FaultRun, action: Action) -> Record:
            """Stop (inject) or start (heal) a node of the rolling restart; print and return the record."""
            nonlocal pending_notes
            title = f"{step.id} {step.fault.kind}:{step.fault.asked}"
            if action is Action.INJECT:
                self._open_roll_steps.append(step)
                step_notes = pending_notes
                pending_notes = None  # only the first restart gets them
                record = await self._recorder.run_and_record(step, action, step_notes)
                on_step(record)
            else:
                record = await self._recorder.run_and_record(step, action)
                self._open_roll_steps.remove(step)
                self._note_healing(record)
            self._print_line(f"{title} at {record.t_done_ns / 1e9:.1f} s: {record.done} ({_proof_text(record)})")
            return record

        roll.surroundings = Surroundings(run_step, self._has_open_faults, lambda: self._is_stopped())
        record = await fault_run.inject()
        self._recorder.roll(record)
        if record.verified is not Verified.TRUE:
            self._print_line(f"{fault_run.id} {roll.kind}:{roll.asked} stops: {record.evidence.get('reason')}")
        return record

    async def heal_now(self, fault_id: str, notes: Mapping[str, object] | None = None) -> Record | None:
        """Heal one active fault, with ``notes`` in its evidence; return None if there is none with this id."""
        fault_run = next((fault_run for fault_run in self._open if fault_run.id == fault_id), None)
        if fault_run is None:
            return None
        self._open.remove(fault_run)
        record = await self._recorder.run_and_record(fault_run, Action.HEAL, notes)
        self._note_healing(record)
        spec = _spec_text(fault_run.fault)
        self._print_line(
            f"{fault_id} {spec} healed at {record.t_done_ns / 1e9:.1f} s: {record.done} ({_proof_text(record)})"
        )
        return record

    async def heal_all(self) -> list[Record]:
        """Heal every active fault, newest first, and return the records of the healings."""
        healed = []
        for fault_run in list(reversed(self._open)):
            record = await self.heal_now(fault_run.id)
            if record is not None:
                healed.append(record)
        return healed

    def done_ns(self, record: Record, load_clock: LoadClock) -> int:
        """Return when an injection or a healing took effect, on the load's clock; its proof ends later."""
        now_ns = load_clock.now()
        if record.skipped:
            return now_ns
        elapsed_ns = self._world.now_ns() - record.t_done_ns
        return now_ns - elapsed_ns

    async def _carry_out(self, fault: FaultPlan, load_clock: LoadClock, zero_ns: int = 0) -> None:
        """Wait until a fault is due and no earlier one blocks it, then inject and heal it. Its planned time counts from
        ``zero_ns``. However this ends, the faults that wait for it go on."""
        progress = self._progress_by_id[fault.id]
        try:
            is_due = await self._await_time(fault, load_clock, zero_ns)
            if is_due and await self._await_blocking_faults(fault, load_clock):
                progress.unblocked.reach(load_clock.now())
                if self._may_begin is None or await self._may_begin(fault):
                    await self._inject_and_heal(fault, load_clock)
        finally:
            progress.end(load_clock.now())

    async def _await_time(self, fault: FaultPlan, load_clock: LoadClock, zero_ns: int) -> bool:
        """Wait until a fault is due: after another one, during another one, or at its own time from ``zero_ns``.

        Return False if it must be left out, because the load has stopped or its predecessor was abandoned.
        """
        if fault.after:
            predecessor = self._progress_by_id[fault.after]
            await predecessor.over.reached.wait()
            self._progress_by_id[fault.id].is_abandoned = predecessor.is_abandoned
            if predecessor.is_abandoned:
                return False
            return await predecessor.over.then(fault.delay_ns, load_clock)
        if fault.during:
            return await self._progress_by_id[fault.during].begun.then(fault.delay_ns, load_clock)
        return await load_clock.wait_until_unless_stopped(zero_ns + fault.at_ns)

    async def _await_blocking_faults(self, fault: FaultPlan, load_clock: LoadClock) -> bool:
        """Postpone a fault until the late faults that block it are over; return False if the load has stopped.

        Proofs, restarts and changes of members may take longer than planned. The next fault would then meet a node that
        is not running, or a group of another size.
        """
        if fault.during or not self._blocking_faults(fault):  # a fault with `during` is meant to meet others
            return not load_clock.stopped.is_set()
        self._progress_by_id[fault.id].is_postponed = True
        await self._keep_planned_distances(fault, load_clock)
        while blocking := self._blocking_faults(fault):
            await blocking[0].over.reached.wait()
        return not load_clock.stopped.is_set()

    async def _keep_planned_distances(self, fault: FaultPlan, load_clock: LoadClock) -> None:
        """Keep the planned gaps between postponed faults: if this one was planned 3 s after another that is still
        blocked, wait until 3 s after that one is unblocked."""
        postponed = []
        for earlier in self._faults:
            progress = self._progress_by_id[earlier.id]
            is_still_blocked = progress.is_postponed and not progress.unblocked.reached.is_set()
            if earlier.at_ns < fault.at_ns and is_still_blocked:
                postponed.append((progress, fault.at_ns - earlier.at_ns))
        for progress, distance_ns in postponed:
            await progress.unblocked.then(distance_ns, load_clock)

    def _blocking_faults(self, fault: FaultPlan) -> list[Course]:
        """Return the progress of the unfinished faults that must be over before this one may begin."""
        blocking = []
        for earlier in self._faults:
            progress = self._progress_by_id[earlier.id]
            if progress.over.reached.is_set():
                continue
            needs_outcome = progress.unblocked.reached.is_set() and _needs_outcome_of(fault, earlier)
            if needs_outcome or _needs_healing_of(fault, earlier, has_begun=progress.begun.reached.is_set()):
                blocking.append(progress)
        return blocking

    async def _await_cluster(self, fault: FaultPlan, load_clock: LoadClock) -> Mapping[str, object]:
        """Wait until the cluster has recovered or serves, if the fault asks for that; return what was seen.

        An episode is a series of faults that was written for a certain leader. Its first fault looks up the actual
        leader. If the cluster does not recover for an episode, all later faults are left out.
        """
        service = self._service
        notes: dict[str, object] = {}
        if service is None or self._has_given_up:
            return notes
        if fault.await_recovery:
            notes["recovered"] = await service.recovery(load_clock)
            is_in_episode = bool(fault.episode_leader or self._episode_leader.planned)
            if is_in_episode and not notes["recovered"]:
                self._has_given_up = True
                self._print_line(f"{fault.id} and all later faults are left out, since the cluster has not recovered")
                return notes
        if fault.await_service_ns is not None:
            is_first = not self._has_open_faults()
            notes["service"] = await service.before_fault(load_clock, fault.await_service_ns, is_first=is_first)
        if fault.episode_leader:
            actual_leader = service.leader_beside(fault.episode_leader)
            self._episode_leader = _EpisodeLeader(fault.episode_leader, actual_leader)
        return notes

    async def _inject_and_heal(self, fault: FaultPlan, load_clock: LoadClock) -> None:
        """Wait until the cluster is ready for a fault, inject it, and heal it when its end is due."""
        service = self._service
        notes = await self._await_cluster(fault, load_clock)
        has_waited = bool(notes)
        if self._has_given_up or (has_waited and load_clock.stopped.is_set()):
            return
        # If another node leads than the plan assumes, the two swap their names in the fault.
        (fault,) = with_leader((fault,), self._episode_leader.planned, self._episode_leader.actual)
        leaders_before = service.leaders() if service is not None and fault.until else frozenset()
        progress = self._progress_by_id[fault.id]
        record = await self.inject_now(fault, notes, lambda step: progress.begun.reach(self.done_ns(step, load_clock)))
        injected_ns = self.done_ns(record, load_clock)
        # After a slow proof, the steps of an episode would otherwise all be due at once.
        is_in_episode = bool(self._episode_leader.planned)
        progress.begun.reach(load_clock.now() if is_in_episode else injected_ns)
        has_failed = not record.skipped and record.verified is not Verified.TRUE
        progress.is_abandoned = fault.effects.has(Effect.RESTARTS_PROCESS) and has_failed
        if fault.id in self.open and fault.has_end:
            await self._heal_when_due(fault, record, leaders_before, injected_ns, load_clock)

    async def _heal_when_due(
        self,
        fault: FaultPlan,
        record: Record,
        leaders: frozenset[tuple[str, str]],
        since_ns: int,
        load_clock: LoadClock,
    ) -> None:
        """Wait for the end of an injected fault and heal it, unless the load stops first.

        Its duration counts from ``since_ns``, or from the healing of the faults that it must outlast. ``record`` is
        that of its injection, and ``leaders`` has each (group, leader) from before it.
        """
        service = self._service
        progress = self._progress_by_id[fault.id]
        for other_id in fault.outlasts:
            await self._progress_by_id[other_id].await_healing()
            since_ns = load_clock.now()
        # A fault that had to wait for its condition lasts as long as planned, too; a shorter one would show nothing.
        end_ns = None if fault.heal_ns is None else since_ns + fault.heal_ns - fault.at_ns
        notes = await self._await_end(fault, record, leaders, end_ns, load_clock)
        if not load_clock.stopped.is_set():
            progress.healing.reach(load_clock.now())
            await self.heal_now(fault.id, notes)
            if service is not None and not fault.effects.has(Effect.STOPS_LOAD):
                await service.after_fault(record)

    async def _await_end(
        self,
        fault: FaultPlan,
        record: Record,
        leaders: frozenset[tuple[str, str]],
        end_ns: int | None,
        load_clock: LoadClock,
    ) -> Mapping[str, object] | None:
        """Wait until a fault is to be healed, at the latest until ``end_ns``; return the notes for its healing.

        The fault's `until` is the id of another fault that must begin, or a reaction of the cluster such as an
        election. ``record`` is that of the injection, and ``leaders`` has each (group, leader) from before it.
        """
        ends_at_other_fault = bool(fault.until) and fault.until not in REACTIONS
        if ends_at_other_fault:
            timeout_s = None if end_ns is None else (end_ns - load_clock.now()) / 1e9
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    await self._progress_by_id[fault.until].begun.reached.wait()
            return None
        if end_ns is None:  # it has only outlasted other faults
            return None
        if fault.until in (ELECTION, SENDS) and self._service is not None:
            sends = (fault.sends or USUAL_SENDS) if fault.until == SENDS else 0
            return {"reaction": await self._service.takeover(load_clock, sends, record, leaders, end_ns)}
        if fault.until and self._service is not None:
            return {"reaction": await self._service.reaction(load_clock, fault.until, record, leaders, end_ns)}
        await load_clock.wait_until_unless_stopped(end_ns)
        return None


def _needs_outcome_of(fault: FaultPlan, earlier: FaultPlan) -> bool:
    """Return whether ``fault`` removes a member or a group, and so must wait for ``earlier``, a permanent change of
    members that may stay half done. Faults planned less than `OVERLAP_NS` apart are meant to overlap."""
    removes = fault.effects.has(Effect.REMOVES_MEMBER, Effect.REMOVES_GROUP)
    is_lasting_change = not earlier.has_end and earlier.effects.has(*CHANGES_MEMBERS)
    return removes and is_lasting_change and earlier.at_ns + OVERLAP_NS <= fault.at_ns


def _needs_healing_of(fault: FaultPlan, earlier: FaultPlan, *, has_begun: bool) -> bool:
    """Return whether ``fault`` must wait for the late healing of ``earlier``, which was planned to be over by then.

    It must if ``earlier`` changes the members, or if it was injected (``has_begun``) and has stopped nodes while
    ``fault`` needs a running target.
    """
    is_healed_before = earlier.heal_ns is not None and earlier.at_ns < earlier.heal_ns <= fault.at_ns
    if earlier.outlasts or not is_healed_before:  # a fault that outlasts others has no fixed end
        return False
    has_stopped_nodes = restarts_nodes(earlier.effects) and has_begun
    changes_members = earlier.effects.has(Effect.ADDS_MEMBER, Effect.REMOVES_MEMBER)
    return changes_members or (has_stopped_nodes and fault.effects.has(Need.RUNNING_TARGET))


def make_fault(fault: FaultPlan) -> Fault:
    """Return the nemesis' fault for a fault of the plan."""
    return catalogue.parse(fault.spec, masked_tables, fault.command).fault()


def _spec_text(fault: Fault) -> str:
    """Return a fault as plans write it, such as ``kill:leader``."""
    return f"{fault.kind}:{fault.asked}" if fault.asked else fault.kind


def _proof_text(record: Record) -> str:
    """Return a few words for the screen on whether an injection or a healing was proven to have taken effect."""
    if record.no_effect:
        return f"without effect: {record.no_effect}"
    if record.has_unknown_outcome:
        return "not confirmed"
    return {Verified.TRUE: "proven", Verified.FALSE: "NOT proven"}.get(record.verified, "unsupported")
