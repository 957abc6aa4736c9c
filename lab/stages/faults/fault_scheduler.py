"""Injects the faults of a plan at their times, proves each of them, and heals at the end what is still active."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

from checkers.text.escaping import visible_line
from checkers.text.passwords import masked_tables
from lab.load.workloads.load_clock import LATE_NS, LoadClock
from lab.plan.fault_tables import ELECTION, REACTIONS, SENDS, USUAL_SENDS
from lab.plan.schedules.faults import FaultPlan, with_leader
from lab.stages.faults.fault_progress import Course, FaultRecorder, phrase_of_record
from nemesis import catalogue
from nemesis.effects import Effect, Effects, Need
from nemesis.fault import CHANGES_MEMBERS, Action, Fault, FaultRun, InSteps, Record, Surroundings, Verified
from nemesis.phrases import phrase_of
from nemesis.recorded_choices import ReplayRandom
from nemesis.world import World
lazy from lab.stages.faults.fault_waits import Pacing, Service
lazy from lab.stages.faults.recorded_faults import RecordedFaults

INTENDED_OVERLAP_NS: Final = 1_000_000_000
"""Changes of members that are planned less than this apart are meant to overlap."""

MakeFault = Callable[[FaultPlan], Fault]
Permanent = Callable[[Record], Awaitable[None]]


def restarts_nodes(effects: Effects) -> bool:
    """Return whether a fault with these effects may stop nodes, which its healing then restarts with their old data."""
    # A node may exit by itself when its disk fails or hangs.
    ways_to_end = (Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS, Effect.FAILS_DISK, Effect.SLOWS_DISK)
    may_end_nodes = any(effects.has(effect) for effect in ways_to_end)
    return may_end_nodes and not effects.has(Effect.LOSES_STORE)


class _EpisodeLeader(NamedTuple):
    """The leader at the beginning of an episode. Both names are empty before the first episode."""

    planned: str = ""
    actual: str = ""


class _Injection(NamedTuple):
    """What is known of a fault once it is injected."""

    record: Record
    at_ns: int  # on the load's clock
    leaders_before: frozenset[tuple[str, str]]  # pairs of a group and its leader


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
        pacing: Pacing | None = None,
        replayed: RecordedFaults | None = None,
    ) -> None:
        """Prepare to inject the planned ``faults`` into the cluster (``world``). All keyword hooks are optional."""
        self._may_begin = may_begin  # can veto a fault that is due
        self._pacing = pacing
        self._faults = faults
        self._replayed = replayed  # the run whose random choices the faults repeat
        self._service = service  # waits for states of the cluster, such as a recovery
        self._world = world
        self._recorder = recorder
        self._make = make or make_fault  # builds a fault from its plan
        self._after_permanent = after_permanent  # called after a fault that is never healed, such as a promotion
        self._after_healing = after_healing  # called when any fault is over
        self._print_line: Callable[[str], None] = lambda line: None if say is None else say(visible_line(line))
        self._open: list[FaultRun] = []  # injected, and not healed yet
        self._open_roll_steps: list[FaultRun] = []  # nodes that a rolling restart has stopped and will start again
        self._is_stopped: Callable[[], bool] = lambda: False  # whether the load has stopped; set by `while_loaded`
        self._progress_by_id = {fault.id: Course() for fault in faults}
        self._episode_leader = _EpisodeLeader()  # the planned and the real leader for a scripted fault series
        self._has_given_up = False  # the cluster has not recovered, so the remaining faults are left out
        self.has_begun = False  # whether any injection has begun, apart from pauses of the load
        self.healed_ns = 0  # when the last fault was over, in the time of the history

    @property
    def open(self) -> tuple[str, ...]:
        """The ids of the faults that are injected and not healed, oldest first."""
        return tuple(fault_run.id for fault_run in self._open)

    @property
    def open_specs(self) -> tuple[str, ...]:
        """The active faults as they are written in plans."""
        return tuple(_spec_text(active.fault) for active in (*self._open, *self._open_roll_steps))

    @property
    def has_blocked_faults(self) -> bool:
        """Whether a fault is due, and waits for a late healing."""
        return any(one.is_postponed and not one.unblocked.reached.is_set() for one in self._progress_by_id.values())

    @property
    def endless_since_ns(self) -> int | None:
        """When the latest active fault without a planned end began, on the load's clock; None if there is none."""
        endless = [self._progress_by_id[one.id] for one in self._faults if one.id in self.open and not one.has_end]
        return max((max(one.unblocked.at_ns, one.begun.at_ns) for one in endless), default=None)  # it may be unproven

    @property
    def is_healing(self) -> bool:
        """Whether the healing of a fault is under way."""
        courses = self._progress_by_id.values()
        return any(one.healing.reached.is_set() and not one.over.reached.is_set() for one in courses)

    def has_caught_up(self) -> bool:
        """Return whether no healing is under way, and each postponed fault is over, or has begun if it has no end."""
        for fault in self._faults:
            course = self._progress_by_id[fault.id]
            if course.is_postponed and not (course.over if fault.has_end else course.begun).reached.is_set():
                return False
        return not self.is_healing

    def _has_open_faults(self) -> bool:
        """Return whether a fault is injected and not healed. A step that only pauses the load does not count."""
        return any(not catalogue.effects_of(fault_run.fault.kind).has(Effect.STOPS_LOAD) for fault_run in self._open)

    def _note_healing(self, record: Record) -> None:
        """Remember when the latest fault has ended, and call the `after_healing` hook."""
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
        """Await the coroutine or future ``faults`` to its end, and watch meanwhile whether the client load stops.

        If it does and the plan allows skipping (`skips_missed`), faults give up waiting for triggers such as elections.
        """

        async def end_waiting() -> None:
            await load_clock.stopped.wait()
            if self._world.ledger.skips_missed:
                self._world.ledger.end_waiting()

        self._is_stopped = load_clock.stopped.is_set  # lets a rolling restart see the stop, too
        stop_watcher = asyncio.ensure_future(end_waiting())
        try:
            await faults
        finally:
            stop_watcher.cancel()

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
            self.has_begun = True  # a mere pause of the load does not count as a fault
        fault_run = self._fault_run(fault)
        if isinstance(fault_run.fault, InSteps):
            return await self._run_rolling_restart(fault_run, fault_run.fault, notes, on_step)
        record = await self._inject_and_print(fault_run, notes)
        if fault_run.fault.permanent and not record.skipped:
            await self._finish_permanent_fault(record)  # it is never healed, so its end hooks run now
        return record

    def _fault_run(self, planned: FaultPlan) -> FaultRun:
        """Return the executable form of a planned fault."""
        fault = self._make(planned)
        world = self._world
        if self._replayed is not None:
            world = replace(world, rng=ReplayRandom(world.rng, self._replayed.choices_for(planned.id, fault)))
        return FaultRun(planned.id, fault, world)

    async def _inject_and_print(self, fault_run: FaultRun, notes: Mapping[str, object] | None) -> Record:
        """Inject a fault and print the result. It stays open for a later healing, unless it is permanent or skipped."""
        if not fault_run.fault.permanent:
            self._open.append(fault_run)
        begin_ns = self._world.now_ns()
        record = await self._recorder.run_and_record(fault_run, Action.INJECT, notes)
        if record.skipped:
            self._open = [other for other in self._open if other is not fault_run]
        self._print_line(f"{phrase_of_record(record)} at {begin_ns / 1e9:.1f} s: {_injection_text(record)}")
        return record

    async def _finish_permanent_fault(self, record: Record) -> None:
        """Treat a fault that is never healed, such as a promotion, as over right after its injection."""
        self._note_healing(record)  # stores the end time and calls the hook that all ended faults get
        if self._after_permanent is not None:
            await self._after_permanent(record)

    async def _run_rolling_restart(
        self,
        fault_run: FaultRun,
        roll: InSteps,
        notes: Mapping[str, object] | None,
        on_step: Callable[[Record], object],
    ) -> Record:
        """Carry out a rolling restart (`roll`, the fault of `fault_run`), and return the record of the whole.

        Each node's restart is recorded as a fault of its own. ``on_step`` is called whenever a node was stopped.
        """
        roll.surroundings = Surroundings(  # the callbacks that the roll uses during `inject()` below
            # The iterator is empty after one use, so only the first restart gets the `notes` as evidence.
            run_and_record=partial(self._run_roll_step, unused_notes=iter([notes]), on_stop=on_step),
            has_other_faults=self._has_open_faults,
            is_stopped=lambda: self._is_stopped(),  # looked up late, since `while_loaded` replaces it
        )
        record = await fault_run.inject()  # returns when the roll has ended
        self._recorder.roll(record)
        if record.verified is not Verified.TRUE:
            self._print_line(f"the {phrase_of(_spec_text(fault_run.fault))} stops: {record.evidence.get('reason')}")
        return record

    async def _run_roll_step(
        self,
        step: FaultRun,
        action: Action,
        *,
        unused_notes: Iterator[Mapping[str, object] | None],
        on_stop: Callable[[Record], object],
    ) -> Record:
        """Stop (`INJECT`) or start (`HEAL`) one node of a rolling restart; print and return the record.

        A stop is also reported to ``on_stop``. All stops share the one-item iterator ``unused_notes``, so only the
        first gets those extra fields in its record.
        """
        if action is Action.INJECT:
            self._open_roll_steps.append(step)
            record = await self._recorder.run_and_record(step, action, next(unused_notes, None))
            on_stop(record)
        else:
            record = await self._recorder.run_and_record(step, action)
            self._open_roll_steps.remove(step)
            self._note_healing(record)
        phrase = phrase_of_record(record)
        self._print_line(f"{phrase} at {record.t_done_ns / 1e9:.1f} s: {record.done} ({_proof_text(record)})")
        return record

    async def heal_now(self, fault_id: str, notes: Mapping[str, object] | None = None) -> Record | None:
        """Heal one active fault, with ``notes`` in its evidence; return None if there is none with this id."""
        fault_run = next((fault_run for fault_run in self._open if fault_run.id == fault_id), None)
        if fault_run is None:
            return None
        self._open.remove(fault_run)
        record = await self._recorder.run_and_record(fault_run, Action.HEAL, notes)
        self._note_healing(record)
        phrase = phrase_of_record(fault_run.injected or record)
        self._print_line(f"{phrase} healed at {record.t_done_ns / 1e9:.1f} s: {record.done} ({_proof_text(record)})")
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
        """Return when an injection or a healing took effect, converted from the history's clock to the load's.

        That is earlier than now, since verifying the effect takes time. A skipped fault gets the present time.
        """
        return load_clock.before(0 if record.skipped else self._world.now_ns() - record.t_done_ns)

    async def _carry_out(self, fault: FaultPlan, load_clock: LoadClock, zero_ns: int = 0) -> None:
        """Wait until a fault is due and no earlier one blocks it; then inject and heal it, unless `_may_begin` vetoes.

        Its planned time counts from ``zero_ns``. In any case, the faults that wait for it are woken at the end.
        """
        progress = self._progress_by_id[fault.id]
        try:
            is_due = await self._await_due_time(fault, load_clock, zero_ns)
            if is_due and self._pacing is not None:
                is_due = await self._pacing.await_turn(fault)
            if is_due and await self._await_blocking_faults(fault, load_clock):
                progress.unblocked.reach(load_clock.now())  # sets an event that postponed faults wait for
                if self._may_begin is None or await self._may_begin(fault):
                    await self._inject_and_heal(fault, load_clock)
        finally:
            progress.end(load_clock.now())

    async def _await_due_time(self, fault: FaultPlan, load_clock: LoadClock, zero_ns: int) -> bool:
        """Wait until a fault is due: after another one, during another one, or at its own time from ``zero_ns``.

        Return False if it must be left out, because the load has stopped or its predecessor was abandoned.
        """
        if fault.after:
            return await self._await_predecessor(fault, load_clock)
        if fault.during:
            enclosing_fault = self._progress_by_id[fault.during]
            await enclosing_fault.begun.reached.wait()
            return await load_clock.wait_until_unless_stopped(enclosing_fault.begun.at_ns + fault.delay_ns)
        return await load_clock.wait_until_unless_stopped(zero_ns + fault.at_ns)

    async def _await_predecessor(self, fault: FaultPlan, load_clock: LoadClock) -> bool:
        """Wait until the fault named by ``fault.after`` is over, plus the planned delay; False if the load stops.

        If that predecessor was abandoned, abandon this fault too, and return False.
        """
        predecessor = self._progress_by_id[fault.after]
        await predecessor.over.reached.wait()
        self._progress_by_id[fault.id].is_abandoned = predecessor.is_abandoned
        if predecessor.is_abandoned:
            return False
        return await load_clock.wait_until_unless_stopped(predecessor.over.at_ns + fault.delay_ns)

    async def _await_blocking_faults(self, fault: FaultPlan, load_clock: LoadClock) -> bool:
        """Postpone a fault until the overdue faults that block it are over; return False if the load has stopped.

        Restarts and membership changes may take longer than planned. The next fault would then meet a node that is not
        running, or a group of another size.
        """
        if fault.during or not self._blocking_faults(fault):  # a fault with `during` is meant to meet others
            return not load_clock.stopped.is_set()
        self._progress_by_id[fault.id].is_postponed = True  # later postponed faults keep their gap to this one
        await self._wait_out_planned_gaps(fault, load_clock)
        while blocking := self._blocking_faults(fault):
            await blocking[0].over.reached.wait()
        if self._pacing is not None:
            await self._pacing.after_late_healing(fault)
        return not load_clock.stopped.is_set()

    async def _wait_out_planned_gaps(self, fault: FaultPlan, load_clock: LoadClock) -> None:
        """Keep the planned gaps between faults that an overdue fault has postponed.

        If this fault was planned 3 s after another that is still blocked, wait until 3 s after that one is unblocked.
        """
        postponed = []  # collected first, since faults get unblocked during the waits
        for earlier in self._faults:
            progress = self._progress_by_id[earlier.id]
            is_still_blocked = progress.is_postponed and not progress.unblocked.reached.is_set()
            if earlier.at_ns < fault.at_ns and is_still_blocked:
                postponed.append((progress, fault.at_ns - earlier.at_ns))
        for progress, gap_ns in postponed:
            await progress.unblocked.then(gap_ns, load_clock)  # sleeps until `gap_ns` after that event

    def _blocking_faults(self, fault: FaultPlan) -> list[Course]:
        """Return the progress of the unfinished faults that must be over before this one may begin."""
        return [self._progress_by_id[other.id] for other in self._faults if self._must_wait_for(fault, other)]

    def _must_wait_for(self, fault: FaultPlan, other: FaultPlan) -> bool:
        """Return whether ``other`` is unfinished, and ``fault`` depends on its change of members or on its healing.

        A fault passes the stages `unblocked` (cleared to start), `begun` (injected) and `over`.
        """
        progress = self._progress_by_id[other.id]
        if progress.over.reached.is_set():
            return False
        is_under_way = progress.unblocked.reached.is_set()
        if is_under_way and _needs_member_change_of(fault, other):
            return True
        return _needs_healing_of(fault, other, is_earlier_injected=progress.begun.reached.is_set())

    async def _await_preconditions(self, fault: FaultPlan, load_clock: LoadClock) -> Mapping[str, object]:
        """Do the waits that a fault asks for before its injection, and return their results by name; {} without any.

        It can wait for a full recovery, and for sends to succeed (service). In a scripted series of faults (episode), a
        failed recovery cancels this fault and all later ones.
        """
        if self._service is None or self._has_given_up:
            return {}
        results: dict[str, object] = {}
        if fault.await_recovery:
            results["recovered"] = await self._service.recovery(load_clock)
            if not results["recovered"] and self._is_in_episode(fault):
                self._give_up_from(fault)
                return results
        if fault.await_service_ns is not None:
            is_first_active = not self._has_open_faults()  # then the wait includes the consumers
            results["service"] = await self._service.before_fault(
                load_clock, fault.await_service_ns, is_first=is_first_active
            )
        self._note_episode_leader(fault, self._service)  # an episode's targets depend on who leads now
        return results

    def _is_in_episode(self, fault: FaultPlan) -> bool:
        """Return whether a fault begins or continues a scripted series (episode), whose first fault names a leader."""
        return bool(fault.episode_leader or self._episode_leader.planned)

    def _give_up_from(self, fault: FaultPlan) -> None:
        """Leave out this fault and all later ones, and print why."""
        self._has_given_up = True
        self._print_line(f"the fault {fault.id} and all later faults are left out, since the cluster has not recovered")

    def _note_episode_leader(self, fault: FaultPlan, service: Service) -> None:
        """At the first fault of a scripted series (episode), remember the planned leader and the real one.

        If they differ, the faults of the series are redirected to the real one.
        """
        if fault.episode_leader:
            actual_leader = service.leader_beside(fault.episode_leader)  # the leader of that node's replica group
            self._episode_leader = _EpisodeLeader(planned=fault.episode_leader, actual=actual_leader)

    async def _inject_and_heal(self, fault: FaultPlan, load_clock: LoadClock) -> None:
        """Wait until the cluster is ready for a fault, inject it, and heal it when its end is due.

        The fault is left out if the load stops during that wait, or a failed recovery has cancelled all further faults.
        """
        # The result is {} if there was no wait. A failed recovery may set `_has_given_up`.
        wait_results = await self._await_preconditions(fault, load_clock)
        was_stopped_while_waiting = bool(wait_results) and load_clock.stopped.is_set()
        if self._has_given_up or was_stopped_while_waiting or not await load_clock.await_steady_machine():
            return
        # Retarget the fault if the plan assumed another leader: "kill:a" becomes "kill:b" if b leads instead of a.
        (fault,) = with_leader((fault,), self._episode_leader.planned, self._episode_leader.actual)
        injection = await self._inject_planned(fault, wait_results, load_clock)
        self._note_injection(fault, injection, load_clock)
        is_active = fault.id in self.open
        if is_active and fault.has_end:
            await self._heal_when_due(fault, injection, load_clock)

    async def _inject_planned(self, fault: FaultPlan, notes: Mapping[str, object], load_clock: LoadClock) -> _Injection:
        """Inject a fault. Return its record, the time at which it took effect, and the leaders from before it.

        The leaders are needed only to detect a failover, for a fault that lasts `until` some event.
        """
        leaders_before = self._service.leaders() if self._service is not None and fault.until else frozenset()
        start_event = self._progress_by_id[fault.id].begun
        # A rolling restart returns only at its end. So wake the faults that await its start once it has stopped a node.
        record = await self.inject_now(
            fault, notes, on_step=lambda step: start_event.reach(self.done_ns(step, load_clock))
        )
        return _Injection(record, at_ns=self.done_ns(record, load_clock), leaders_before=leaders_before)

    def _note_injection(self, fault: FaultPlan, injection: _Injection, load_clock: LoadClock) -> None:
        """Publish a fault's start time, which wakes the faults that are timed from it.

        If a rolling restart has failed, also mark it as abandoned, which cancels the faults planned after it.
        """
        progress = self._progress_by_id[fault.id]
        # In a scripted series (episode), the start is now. Otherwise the time spent on verifying the injection would
        # use up the short delays between its steps.
        is_in_episode = bool(self._episode_leader.planned)  # "" until an episode has begun
        progress.begun.reach(load_clock.now() if is_in_episode else injection.at_ns)
        has_failed = not injection.record.skipped and injection.record.verified is not Verified.TRUE
        progress.is_abandoned = fault.effects.has(Effect.RESTARTS_PROCESS) and has_failed

    async def _heal_when_due(self, fault: FaultPlan, injection: _Injection, load_clock: LoadClock) -> None:
        """Wait for the end of an injected fault and heal it, unless the load stops first."""
        deadline_ns = await self._await_others_and_get_heal_time(fault, injection, load_clock)
        seen_reaction = await self._await_healing_time(fault, injection, deadline_ns, load_clock)
        if self._pacing is not None and not load_clock.stopped.is_set():
            await self._pacing.before_healing(fault, injection.record, injection.at_ns)
        if load_clock.stopped.is_set():
            return
        self._progress_by_id[fault.id].healing.reach(load_clock.now())  # wakes the faults that wait for this healing
        await self.heal_now(fault.id, seen_reaction)
        has_only_paused_load = fault.effects.has(Effect.STOPS_LOAD)
        if self._service is not None and not has_only_paused_load:
            await self._service.after_fault(injection.record)  # cleans up, such as by demoting replaced leaders

    async def _await_others_and_get_heal_time(
        self, fault: FaultPlan, injection: _Injection, load_clock: LoadClock
    ) -> int | None:
        """Wait for the faults that must be healed before this one (`outlasts`), and return when to heal this one.

        Its planned duration counts from the end of that wait, or from its real injection if there are no such faults.
        Return None if the plan gives it no duration.
        """
        for other_id in fault.outlasts:
            await self._progress_by_id[other_id].await_healing()
        if fault.heal_ns is None:
            return None
        planned_duration_ns = fault.heal_ns - fault.at_ns
        start_ns = load_clock.now() if fault.outlasts else injection.at_ns
        return start_ns + planned_duration_ns

    async def _await_healing_time(
        self, fault: FaultPlan, injection: _Injection, deadline_ns: int | None, load_clock: LoadClock
    ) -> Mapping[str, object] | None:
        """Wait until a fault is to be healed, at most until the deadline. That depends on `fault.until`:

        - Another fault's id: wait until that fault begins. Only this case waits without a deadline.
        - A reaction of the cluster, such as an election: wait for it, and return what was seen.
        - Empty: wait for the deadline.
        """
        ends_at_other_fault = bool(fault.until) and fault.until not in REACTIONS
        if ends_at_other_fault:
            await self._await_beginning_of(fault.until, deadline_ns, load_clock)
        elif deadline_ns is not None:
            if fault.until and self._service is not None:
                return {"reaction": await _await_reaction(self._service, fault, injection, deadline_ns, load_clock)}
            await load_clock.wait_until_unless_stopped(deadline_ns)
        return None

    async def _await_beginning_of(self, fault_id: str, deadline_ns: int | None, load_clock: LoadClock) -> None:
        """Wait until the fault with this id has begun, at most until the deadline if there is one."""
        begun = self._progress_by_id[fault_id].begun.reached
        while not begun.is_set():  # repeated if the clock has stopped during the wait
            timeout_s = None if deadline_ns is None else (deadline_ns - load_clock.now()) / 1e9
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    await begun.wait()
            if deadline_ns is not None and deadline_ns - load_clock.now() < LATE_NS:
                return


async def _await_reaction(
    service: Service, fault: FaultPlan, injection: _Injection, deadline_ns: int, clock: LoadClock
) -> Mapping[str, object]:
    """Wait for the cluster's reaction that ``fault.until`` names, and return what was seen.

    `ELECTION` waits for a new leader to take over, and `SENDS` for some acknowledged sends after that.
    """
    if fault.until not in (ELECTION, SENDS):  # such as a return of the service, or a reaction to a disk fault
        return await service.reaction(clock, fault.until, injection.record, injection.leaders_before, deadline_ns)
    awaited_sends = (fault.sends or USUAL_SENDS) if fault.until == SENDS else 0  # 0: only the election
    return await service.takeover(clock, awaited_sends, injection.record, injection.leaders_before, deadline_ns)


def _needs_member_change_of(fault: FaultPlan, earlier: FaultPlan) -> bool:
    """Return whether ``fault`` removes a member or a group, and must wait for an ``earlier`` membership change.

    The removal could otherwise leave that change half done. Faults planned for nearly the same time do not wait, since
    they are meant to overlap.
    """
    removes = fault.effects.has(Effect.REMOVES_MEMBER, Effect.REMOVES_GROUP)
    is_lasting_change = not earlier.has_end and earlier.effects.has(*CHANGES_MEMBERS)
    return removes and is_lasting_change and earlier.at_ns + INTENDED_OVERLAP_NS <= fault.at_ns


def _needs_healing_of(fault: FaultPlan, earlier: FaultPlan, *, is_earlier_injected: bool) -> bool:
    """Return whether ``fault`` must wait until the unfinished fault ``earlier`` is healed.

    It must if ``earlier`` was planned to be over by then, and either changes the members or may have stopped a node
    that ``fault`` needs.
    """
    if not _is_planned_to_end_by(earlier, fault.at_ns):  # the plan lets them overlap
        return False
    if earlier.effects.has(Effect.ADDS_MEMBER, Effect.REMOVES_MEMBER):
        return True
    may_nodes_be_down = is_earlier_injected and restarts_nodes(earlier.effects)  # until its healing restarts them
    return may_nodes_be_down and fault.effects.has(Need.RUNNING_TARGET)


def _is_planned_to_end_by(fault: FaultPlan, time_ns: int) -> bool:
    """Return whether the plan heals a fault by this time. One that must outlast other faults has no fixed end."""
    return not fault.outlasts and fault.heal_ns is not None and fault.at_ns < fault.heal_ns <= time_ns


def make_fault(fault: FaultPlan) -> Fault:
    """Parse a planned fault, such as ``kill:leader``, into the object that injects and heals it."""
    return catalogue.parse(fault.spec, masked_tables, fault.command).fault()


def _spec_text(fault: Fault) -> str:
    """Return a fault as plans write it, such as ``kill:leader``."""
    return f"{fault.kind}:{fault.asked}" if fault.asked else fault.kind


def _injection_text(record: Record) -> str:
    """Return for the screen what an injection did and whether that is proven, or why it was skipped."""
    if record.skipped:
        return f"skipped ({record.evidence['reason']})"
    return f"{record.done} ({_proof_text(record)})"


def _proof_text(record: Record) -> str:
    """Return a few words for the screen on whether an injection or a healing was proven to have taken effect."""
    if record.no_effect:
        return f"without effect: {record.no_effect}"
    if record.has_unknown_outcome:
        return "not confirmed"
    return {Verified.TRUE: "proven", Verified.FALSE: "NOT proven"}.get(record.verified, "unsupported")
