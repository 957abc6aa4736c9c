"""Follows the faults of `lab try` while the user's applications run, and waits for these to resume after each."""

import contextlib
import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace

from checkers.programs.faults import FaultTimes, fault_end_ns, last_end_ns
from checkers.programs.handling import consumers_silent_since, unhandled_keys, was_killed
from checkers.programs.observations import Awaited, FaultsEnd, FurtherFaults, LastCrash, Obstacle, WaitEnd
from checkers.programs.outages import is_outage
from checkers.programs.standstill import LATE_ANSWER_NS, producer_standstill
from checkers.text.passwords import masked_text
from lab.apps.program_faults.consumer_stops import (
    confirm_repetition,
    earlier_crashes,
    has_untried_write,
    hold_for_outage,
    hold_for_stop,
)
from lab.apps.program_faults.fault_names import (
    AFTER_ALL_WENT_ON,
    FOLLOWERS_AWAY,
    LATER_CRASHES,
    OF_PRODUCERS,
    OPTIONAL_FAULTS,
    PRODUCER_CRASH,
    PRODUCER_CUT,
)
from lab.apps.program_faults.fault_play import AimedFault, FaultPlay, PlayState, aimed_faults
from lab.apps.program_faults.program_targets import program_fault_phrase
from lab.apps.programs.handling import await_handling, ended_wait
from lab.apps.programs.program import Program
from lab.apps.programs.program_cluster import ProgramCluster
from lab.apps.programs.progress import TOLD_AFTER_S, Progress
from lab.errors import UnprovenError
from lab.plan.fault_tables import REACTIONS
from lab.plan.plan import Plan
from lab.plan.schedules.faults import FaultPlan, fault_schedule
from lab.show import Show
from nemesis.timing.write_orders import Release

POLL_S: Final = 0.02


@dataclass(slots=True)
class FaultedPrograms:
    """A producer, and its consumers if it has any; it may be one of them itself. After the healing of a fault the
    producer has ``resume_s`` to go on, and the consumers have ``handle_s``. ``topic`` is the one that they use,
    and ``key`` finds a key in the body of its messages."""

    cluster: ProgramCluster
    producer: Program
    consumers: Sequence[Program]
    resume_s: float
    handle_s: float
    show: Show
    topic: str = ""
    key: str | None = None
    faults: list[FaultTimes] = field(default_factory=list)
    have_consumers_hung: bool = False  # and so have ended the faults early
    seemed_lost: Sequence[str] = ()  # keys for which the lab has waited in vain, which also ends the faults
    reused_missing: Sequence[str] = ()  # keys that were missing when the restarted producer began to print them again
    _held: dict[str, Program] = field(default_factory=dict)  # by the id of the outage that is about to begin

    def play(self, plan: Plan) -> None:
        """Have the cluster's background process inject the plan's faults, until the producer exits or the faults and
        the time limit are over.

        A fault waits until the programs have gone on after the earlier ones, since a new connection or a new process
        would hide their hang. All later times move with it.
        """
        began = time.monotonic()
        schedule = fault_schedule(plan, plan.seed or 0)
        aimed = {fault.plan.id: fault for fault in aimed_faults(schedule, self.producer, self.consumers)}
        play = self.cluster.play(list(aimed.values()), self.producer, self.consumers)
        self.faults = play.injected
        has_stalled = False
        released = ""
        while True:
            stops = not released and (self.producer.ended or has_stalled or bool(self.seemed_lost))
            state = self._poll_faults(play, released, stops=stops)
            if state.is_over:
                break
            released = ""
            if state.waiting and not stops and self._is_needless(aimed[state.waiting]):
                self._poll_faults(play, state.waiting, skips=True)
            elif state.waiting and not stops:
                if state.waiting == PRODUCER_CUT:
                    self._wait(self._time_limit_deadline(plan, schedule, began))
                has_stalled = self._stalls_before(aimed[state.waiting])
                released = state.waiting if not has_stalled and self._prepare(aimed[state.waiting]) else ""
            if not released:
                time.sleep(POLL_S)
        for consumer in self._held.values():  # its outage has not begun
            consumer.order_writes(Release())
        is_cut_short = has_stalled or bool(self.seemed_lost)
        end = FaultsEnd(t_ns=time.monotonic_ns(), seemed_lost=tuple(self.seemed_lost))
        is_early = self.producer.ended and not is_cut_short
        self.cluster.note(self._early_end(schedule, time.monotonic() - began) if is_early else end)
        if not is_cut_short and PRODUCER_CUT not in aimed:
            self._wait(self._time_limit_deadline(plan, schedule, began))
        with contextlib.suppress(UnprovenError):  # the exchange tells it
            self.cluster.heal()  # a fault that is not proven may have taken effect in part
        self._poll_faults(play)
        if self.faults and not is_cut_short and not self._has_producer_stalled():
            if self.faults[-1].id in (PRODUCER_CUT, PRODUCER_CRASH):
                self.reused_missing = self._progress.await_outbox(self.resume_s)
                self._progress.await_new_key(self.handle_s)
            elif self._must_consumers_go_on():
                self.await_each_consumer()
                if was_killed(self.consumers, self.faults[-1:]):  # only a later key shows that earlier ones are skipped
                    self.have_consumers_hung = self._have_consumers_stalled()
                    self.seemed_lost = () if self.have_consumers_hung else self._progress.await_dropped(self.handle_s)

    @property
    def _progress(self) -> Progress:
        return Progress(self.cluster, self.topic, self.key, [self.producer], self.consumers, self.show)

    def _is_needless(self, fault: AimedFault) -> bool:
        """Return whether a fault is a further crash of a consumer that has been crashed at all its writes."""
        victims = (one for one in self.consumers if fault.programs == (one.name,))
        return fault.plan.id.startswith(LATER_CRASHES) and not any(
            has_untried_write(earlier_crashes(self._progress, victim)) for victim in victims
        )

    def _prepare(self, fault: AimedFault) -> bool:
        """Do what must precede a fault, and return whether it may begin. It may not if a message seems lost already.

        The stop of a consumer waits until its work is held, unless another fault keeps it from that work. So does an
        outage of the database, for each consumer in turn.
        """
        fault_id = fault.plan.id
        victim = next((one for one in self.consumers if fault.kills_programs and fault.programs == (one.name,)), None)
        if fault.disconnects and self.consumers:
            victim = self.consumers[sum(map(is_outage, self.faults)) % len(self.consumers)]
        harmless = [
            one for one in self._open_faults() if one.spec.startswith("pause") and one.programs != fault.programs
        ]
        victim = victim if all(one in harmless and one.programs for one in self._open_faults()) else None
        if self.faults and not self._open_faults() and (victim or fault.disconnects or fault_id in AFTER_ALL_WENT_ON):
            progress = self._progress
            is_last = fault_id == PRODUCER_CUT
            self.seemed_lost = progress.await_stored(self.resume_s) or progress.await_dropped(self.handle_s)
            self.seemed_lost = self.seemed_lost or progress.await_handled(self.handle_s, with_pending=is_last)
        if self.seemed_lost or (self.producer.ended and fault_id in OPTIONAL_FAULTS):
            return False
        if victim is not None and fault.disconnects:
            if not self._open_faults():
                self.show.line(f"holding the work of {victim.name} until the database is gone")
                hold_for_outage(self._progress, victim, self.handle_s)
                self._held[fault_id] = victim
        elif victim is not None:
            self.show.line(f"holding the work of {victim.name}, and waiting for its commits")
            stop = hold_for_stop(self._progress, victim, fault.action, self.handle_s)
            self.cluster.note(replace(stop, fault=fault_id))
        elif fault_id == FOLLOWERS_AWAY:
            self.cluster.note(FurtherFaults(t_ns=time.monotonic_ns(), must_go_on=True))
        elif fault_id == PRODUCER_CUT:
            self.cluster.note(self._progress.reading())
            self.cluster.note(LastCrash(t_ns=time.monotonic_ns(), program=self.producer.name))
        return True

    def _open_faults(self) -> list[FaultTimes]:
        return [fault for fault in self.faults if fault.healed_ns is None and not fault.lasts]

    def _must_consumers_go_on(self) -> bool:
        """Return False once a further failover may have left correct consumers without work."""
        return all(fault.id not in (FOLLOWERS_AWAY, PRODUCER_CUT) for fault in self.faults)

    def await_each_consumer(self) -> None:
        """Wait, while the producer keeps sending, until every consumer has handled a message after the last fault;
        record it if one does not.

        Otherwise a working consumer would hide that another hangs. A single consumer is not waited for. One that has
        handled nothing since its start may be a standby, and gets less time.
        """
        since_ns = last_end_ns(self.faults) + LATE_ANSWER_NS
        deadline = since_ns / 1e9 + self.handle_s

        def silent() -> list[Program]:
            """Return the running consumers that have handled nothing since the last fault; none if there is only one
            consumer."""
            consumers = consumers_silent_since(since_ns, self.consumers) if len(self.consumers) > 1 else []
            return [consumer for consumer in consumers if not consumer.ended]

        def are_standbys() -> bool:
            """Return whether all silent consumers may be standbys: none has handled a key since its start, and another
            one works."""
            has_any_worked = len(consumers_silent_since(since_ns, self.consumers)) < len(self.consumers)
            return not silent() or (
                has_any_worked and not any(consumer.has_handled_since_start for consumer in silent())
            )

        if self._wait(min(deadline, time.monotonic() + TOLD_AFTER_S), lambda: not silent()) or are_standbys():
            return
        if (remaining_s := deadline - time.monotonic()) > 0:
            self.show.line(
                f"waiting up to {remaining_s:.0f} s for a key from {', '.join(consumer.name for consumer in silent())}"
            )
        if not self._wait(deadline, are_standbys):
            self.cluster.note(ended_wait(Awaited.EACH_CONSUMER, silent(), self.handle_s))

    def _poll_faults(
        self, play: FaultPlay, released: str = "", *, stops: bool = False, skips: bool = False
    ) -> PlayState:
        """Return the state of the faults from the background process. Show the user each new injection and healing, and
        record those that failed or are not proven.

        ``released`` is the id of a waiting fault that may begin now, or with ``skips`` is left out. With ``stops``, no
        further fault begins.
        """
        state = play.exchange(released, stops=stops, skips=skips)
        for half in state.halves:
            phrase = program_fault_phrase(half.spec)
            self.show.line(f"{'end of the ' if half.is_healing else ''}{phrase}: {half.done}")
            if not half.is_healing:
                confirm_repetition(self._progress, half.id)
            if held := self._held.pop(half.id, None):
                held.order_writes(Release())
        for text in filter(None, [*(half.doubt for half in state.halves), *state.failures]):
            self.cluster.note(Obstacle(t_ns=time.monotonic_ns(), text=text))
        return state

    def _early_end(self, schedule: Sequence[FaultPlan], lived_s: float) -> FaultsEnd:
        """Return the event that ends the faults when the producer has ended by itself, with the faults that it did not
        live to see."""
        begun = {fault_id for fault in self.faults for fault_id in (fault.id, fault.id.rpartition(".")[0])}
        missed = (fault for fault in schedule if fault.id not in {*begun, *OPTIONAL_FAULTS})
        missed = (fault for fault in missed if not fault.id.startswith(LATER_CRASHES))
        awaiting = {fault.id for fault in schedule if fault.until in REACTIONS}
        return FaultsEnd(
            t_ns=time.monotonic_ns(),
            producer=self.producer.name,
            lived_s=lived_s,
            missed=tuple((fault.at_ns, f"the {program_fault_phrase(masked_text(fault.spec))}") for fault in missed),
            cut_short=tuple(fault.id for fault in self.faults if fault.id in awaiting and fault.healed_ns is None),
        )

    def _time_limit_deadline(self, plan: Plan, schedule: Sequence[FaultPlan], began: float) -> float:
        """Return the monotonic time, in seconds, at which the plan's time limit is over.

        If faults with a fixed time began late, the limit is extended by their largest delay, unless the plan is
        open-ended.
        """
        fixed_ns = {fault.id: fault.at_ns for fault in schedule if not (fault.after or fault.during)}
        delayed = ((fault.asked_ns - fixed_ns[fault.id]) / 1e9 for fault in self.faults if fault.id in fixed_ns)
        return max([began, *(() if plan.is_open_ended else delayed)]) + plan.time_limit.s

    def _have_gone_on(self) -> bool:
        """Return whether the programs work again: the producer got an acknowledgement, and a consumer (if there is any)
        handled a message, more than `LATE_ANSWER_NS` after the last healing."""
        since_ns = last_end_ns(self.faults) + LATE_ANSWER_NS
        handled_ns = [t_ns for consumer in self.consumers for t_ns in consumer.handled_ns[-1:]]
        return min(self.producer.acknowledged_ns[-1], max(handled_ns, default=math.inf)) > since_ns

    def _stalls_before(self, fault: AimedFault) -> bool:
        """Before the next fault, wait for the programs to go on after the earlier ones; return True if one does not.

        Only those programs are waited for whose hang this fault could hide, and only if all earlier faults are healed.
        """
        if not self.faults or self._open_faults():
            return False
        awaits_each = fault.disconnects or fault.plan.id in AFTER_ALL_WENT_ON
        awaits_all = awaits_each or (fault.begins_series and not self._have_gone_on())
        killed = fault.programs if fault.kills_programs else ()
        if (awaits_all or self.producer.name in killed) and self._has_producer_stalled():
            return True
        if not self._must_consumers_go_on():
            return False
        if awaits_each:
            self.await_each_consumer()
        if awaits_all or any(consumer.name in killed for consumer in self.consumers):
            self.have_consumers_hung = self._have_consumers_stalled()
        return self.have_consumers_hung

    def _have_consumers_stalled(self) -> bool:
        """Return True, and record the stall, if the consumers handle nothing within `handle_s` although the newest
        message is waiting for them."""
        since_ns = time.monotonic_ns()
        newest = self.producer.acknowledged[-1:]
        deadline = time.monotonic() + self.handle_s
        tell = self._progress.announcer(self.handle_s, "the consumers to go on")
        while self.consumers and await_handling(newest, self.consumers, POLL_S):
            tell()
            if any(t_ns > since_ns for consumer in self.consumers for t_ns in consumer.handled_ns[-1:]):
                break
            if time.monotonic() >= deadline or all(consumer.ended for consumer in self.consumers):
                wait = ended_wait(Awaited.NEXT_HANDLING, self.consumers, self.handle_s)
                if unhandled_keys(newest, self.consumers):  # at the time of that event, too
                    self.cluster.note(wait)
                    return True
        return False

    def _has_producer_stalled(self) -> bool:
        """Wait for a further key of a producer that still runs, and return whether it has failed to go on in time. Keys
        that it printed right after a healing may have been answers to earlier sends, so they do not count."""
        producer = self.producer
        now_ns = time.monotonic_ns()
        silent_from_ns = max(producer.acknowledged_ns[-1], *map(fault_end_ns, self.faults))
        deadline = silent_from_ns / 1e9 + self.resume_s

        def has_gone_on() -> bool:
            """Return whether the producer has acknowledged a key since this wait began."""
            return producer.acknowledged_ns[-1] > now_ns

        if not self._wait(min(deadline, now_ns / 1e9 + TOLD_AFTER_S), has_gone_on) and deadline > time.monotonic():
            self.show.line(f"waiting up to {deadline - time.monotonic():.0f} s for a key from {producer.name}")
            self._wait(deadline, has_gone_on)
        if producer.ended and self.faults[-1].id in OF_PRODUCERS:  # it is done, or its exit code tells of a crash
            return False
        wait = ended_wait(Awaited.NEXT_ACKNOWLEDGEMENT, [producer], self.resume_s)
        if wait.end is WaitEnd.TIMED_OUT and has_gone_on():
            wait = replace(wait, end=WaitEnd.ANSWERED)
        self.cluster.note(wait)
        return producer_standstill(wait, self.faults, producer.acknowledged_ns) is not None

    def _wait(self, until: float, is_done: Callable[[], bool] = lambda: False) -> bool:
        """Wait until ``is_done`` holds or the producer has ended, and return True; return False at the monotonic time
        ``until``."""
        while not (is_done() or self.producer.ended):
            if time.monotonic() >= until:
                return False
            time.sleep(POLL_S)
        return True
