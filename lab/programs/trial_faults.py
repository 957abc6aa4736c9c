"""Follows the faults of a plan while the programs of `lab try` run, and waits for the programs to go on after them."""

import contextlib
import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Final

from checkers.text.passwords import masked_text
from checkers.verdict import Severity
from lab.background.cluster import Cluster
from lab.errors import UnprovenError
from lab.generator.faults import FaultPlan, fault_schedule
from lab.plans.fault_tables import REACTIONS
from lab.plans.plan import Plan
from lab.programs.application_history import Finding
from lab.programs.fault_play import AimedFault, FaultPlay, PlayState, aimed_faults
from lab.programs.handling import await_handling, unhandled_finding
from lab.programs.loss_explanation import FaultTimes
from lab.programs.own_nodes import OF_OWN_NODE
from lab.programs.program import Program
from lab.programs.standstill import end_of, fault_at_end, last_fault_before_silence, late_resumption, standstill_text
from lab.show import Show

POLL_S: Final = 0.02
TOLD_AFTER_S: Final = 3.0
"""A wait for a program is announced when it has lasted so long."""
LATE_ANSWER_NS: Final = 1_000_000_000
"""A key that comes so soon after a healing may be the answer to an earlier send."""
UNPROVEN: Final = "unproven"
LONGER: Final = "if it needs longer, set --resume-within"


def doubt(text: str, kind: str = UNPROVEN) -> Finding:
    """Return a reason for which the absence of a loss proves nothing."""
    return Finding(kind, Severity.UNDECIDED, text)


@dataclass(slots=True)
class FaultedPrograms:
    """A producer, and its consumers if it has any; it may be one of them itself. After the healing of a fault the
    producer has ``resume_s`` to go on, and the consumers have ``handle_s``. They have only ``return_s`` to
    come back for messages that they have passed, since the cluster already serves them."""

    cluster: Cluster
    producer: Program
    consumers: Sequence[Program]
    resume_s: float
    handle_s: float
    show: Show
    return_s: float = math.inf
    faults: list[FaultTimes] = field(default_factory=list)
    hang_of_consumers: Finding | None = None  # if it has ended the faults early

    def play(self, plan: Plan) -> list[Finding]:
        """Let the background process play the faults, until the producer ends or they and the time limit are over.
        Returns the reasons for which the absence of a loss would prove nothing.

        A fault waits until the programs have gone on after the earlier ones, since a new connection or a new process
        would hide their hang. All later times move with it.
        """
        began, schedule = time.monotonic(), fault_schedule(plan, plan.seed or 0)
        aimed = {fault.plan.id: fault for fault in aimed_faults(schedule, self.producer, self.consumers)}
        play = self.cluster.play(list(aimed.values()), self.producer, self.consumers)
        self.faults, doubts = play.injected, list[Finding]()
        standstill: Finding | None = None
        released = ""
        while not (
            state := self._exchange(play, doubts, released, stops=self.producer.ended or bool(standstill))
        ).is_over:
            if state.waiting and not standstill:
                standstill = self._standstill_before(aimed[state.waiting])
            released = "" if standstill else state.waiting
            if not released:
                time.sleep(POLL_S)
        if self.producer.ended and not standstill:
            doubts += map(doubt, self._early_end(schedule, time.monotonic() - began))
        if not standstill:
            self._wait(self._end_of_time_limit(plan, schedule, began))
        with contextlib.suppress(UnprovenError):  # the exchange tells it
            self.cluster.heal()  # a fault that is not proven may have taken effect in part
        self._exchange(play, doubts)
        if not self.faults:
            return doubts or [doubt("no fault was injected")]
        if standstill := standstill or self._producer_standstill():
            return [*doubts, standstill]
        self._await_each_consumer()
        return doubts

    def idle_consumers(self) -> list[Program]:
        """Return the consumers that have handled nothing after the last fault, if another one has."""
        since_ns = max(map(end_of, self.faults), default=0)
        if self.producer.acknowledged_ns[-1] > since_ns + LATE_ANSWER_NS:
            since_ns += LATE_ANSWER_NS
        idle = self._silent_since(since_ns)
        return idle if len(idle) < len(self.consumers) else []

    def handled_ns(self) -> list[int]:
        """Return when the consumers have printed keys, in rising order."""
        return sorted(t_ns for consumer in self.consumers for t_ns in consumer.handled_ns)

    def _exchange(
        self, play: FaultPlay, doubts: list[Finding], released: str = "", *, stops: bool = False
    ) -> PlayState:
        """Show what the faults have done since the last call, and add to the doubts what is not proven."""
        state = play.exchange(released, stops=stops)
        for half in state.halves:
            self.show.line(f"{half.spec} is healed" if half.is_healing else f"{half.spec}: {half.done}")
        doubts += map(doubt, filter(None, [*(half.doubt for half in state.halves), *state.failures]))
        return state

    def _silent_since(self, since_ns: int) -> list[Program]:
        return [consumer for consumer in self.consumers if max(consumer.handled_ns[-1:], default=0) <= since_ns]

    def _await_each_consumer(self) -> None:
        """Let the producer go on until each of several consumers has handled a key after the last fault. Otherwise one
        would hide that another hangs."""
        since_ns = max(map(end_of, self.faults)) + LATE_ANSWER_NS
        deadline = since_ns / 1e9 + self.handle_s

        def is_done() -> bool:
            return len(self.consumers) < 2 or all(consumer.ended for consumer in self._silent_since(since_ns))

        if not self._wait(min(deadline, time.monotonic() + TOLD_AFTER_S), is_done) and deadline > time.monotonic():
            names = ", ".join(consumer.name for consumer in self._silent_since(since_ns))
            self.show.line(f"waiting up to {deadline - time.monotonic():.0f} s for a key from {names}")
            self._wait(deadline, is_done)

    def _early_end(self, schedule: Sequence[FaultPlan], lived_s: float) -> list[str]:
        """Say what a producer that has ended by itself did not live to see; nothing if it has seen all."""
        if missed := self._missed(schedule):
            return [_too_short(lived_s, missed)]
        awaiting = {fault.id for fault in schedule if fault.until in REACTIONS}
        return [
            f"{self.producer.name} ended during {fault.spec} ({fault.id}), before the cluster had recovered from it: "
            "give it more to do"
            for fault in self.faults
            if fault.id in awaiting and fault.healed_ns is None
        ]

    def _missed(self, schedule: Sequence[FaultPlan]) -> list[tuple[int, str]]:
        """Return the time and the text of each fault that has not begun."""
        begun = {fault_id for fault in self.faults for fault_id in (fault.id, fault.id.rpartition(".")[0])}
        return [(fault.at_ns, fault.spec) for fault in schedule if fault.id not in {*begun, *OF_OWN_NODE}]

    def _end_of_time_limit(self, plan: Plan, schedule: Sequence[FaultPlan], began: float) -> float:
        """Return when the time limit is over. It moves with the last fault that has a fixed time."""
        fixed_ns = {fault.id: fault.at_ns for fault in schedule if not (fault.after or fault.during)}
        delayed = ((fault.asked_ns - fixed_ns[fault.id]) / 1e9 for fault in self.faults if fault.id in fixed_ns)
        return max([began, *(() if plan.is_open_ended else delayed)]) + plan.time_limit.s

    def late_consumers(self) -> Finding | None:
        """Return the stall of consumers that had work, and went on only later than they may."""
        if fault := late_resumption(self.faults, self.handled_ns(), self.handle_s):
            early_ns = range(end_of(fault), end_of(fault) + round(self.handle_s * 1e9 / 2))
            if any(t_ns in early_ns for t_ns in self.producer.acknowledged_ns):
                silence = f"nothing was handled for {self.handle_s:g} s after the healing; {LONGER}"
                return doubt(standstill_text(self.consumers[0].name, fault, silence), "standstill")
        return None

    def _have_gone_on(self) -> bool:
        """Return whether a key was acknowledged, and one handled, well after the last healing."""
        since_ns = max(map(end_of, self.faults), default=0) + LATE_ANSWER_NS
        handled_ns = [t_ns for consumer in self.consumers for t_ns in consumer.handled_ns[-1:]]
        return min(self.producer.acknowledged_ns[-1], max(handled_ns, default=math.inf)) > since_ns

    def _standstill_before(self, fault: AimedFault) -> Finding | None:
        """Wait until those programs have gone on whose hang the fault could hide, if all earlier ones are healed."""
        if not self.faults or any(earlier.healed_ns is None and not earlier.lasts for earlier in self.faults):
            return None
        awaits_all = fault.begins_series and not self._have_gone_on()
        killed = fault.programs if fault.kills_programs else ()
        if (awaits_all or self.producer.name in killed) and (standstill := self._producer_standstill()):
            return standstill
        if awaits_all or any(consumer.name in killed for consumer in self.consumers):
            self.hang_of_consumers = self._consumer_standstill()
        return self.hang_of_consumers

    def _consumer_standstill(self) -> Finding | None:
        """Wait until the consumers handle a further key, or have nothing to do."""
        since_ns, newest = time.monotonic_ns(), self.producer.acknowledged[-1:]
        deadline = time.monotonic() + self.handle_s
        while self.consumers and await_handling(newest, self.consumers, POLL_S):
            if any(t_ns > since_ns for consumer in self.consumers for t_ns in consumer.handled_ns[-1:]):
                break
            if time.monotonic() >= deadline or all(consumer.ended for consumer in self.consumers):
                keys = list(self.producer.acknowledged)
                missing = await_handling(keys, self.consumers, 0)
                return unhandled_finding(missing, keys, self.consumers, self.faults) if missing else None
        return None

    def _producer_standstill(self) -> Finding | None:
        """Wait for a further key of a producer that still runs. Keys that it printed right after a healing may have
        been answers to earlier sends, so they do not show that it goes on."""
        producer, now_ns = self.producer, time.monotonic_ns()
        silent_from_ns = max(producer.acknowledged_ns[-1], *map(end_of, self.faults))
        deadline = silent_from_ns / 1e9 + self.resume_s

        def has_gone_on() -> bool:
            return producer.acknowledged_ns[-1] > now_ns

        if not self._wait(min(deadline, now_ns / 1e9 + TOLD_AFTER_S), has_gone_on) and deadline > time.monotonic():
            self.show.line(f"waiting up to {deadline - time.monotonic():.0f} s for a key from {producer.name}")
            self._wait(deadline, has_gone_on)
        last_ns = producer.acknowledged_ns[-1]
        if producer.ended:
            fault, silence = fault_at_end(self.faults, last_ns), "it ended without a further acknowledgement"
        elif not has_gone_on():
            fault = last_fault_before_silence(self.faults, last_ns)
            silence = f"it still runs, and nothing was acknowledged in the last {self.resume_s:g} s; {LONGER}"
            silence += ", and if it has done its work, let it exit"
        else:
            fault = late_resumption(self.faults, producer.acknowledged_ns, self.resume_s)
            silence = f"nothing was acknowledged for {self.resume_s:g} s after the healing; {LONGER}"
        if fault is None:
            return None
        stuck = (producer.name,) if producer.ended or not has_gone_on() else ()
        return Finding("standstill", Severity.UNDECIDED, standstill_text(producer.name, fault, silence), stuck)

    def _wait(self, until: float, is_done: Callable[[], bool] = lambda: False) -> bool:
        """Wait until this moment. Returns True as soon as the producer has ended, or is done."""
        while not (is_done() or self.producer.ended):
            if time.monotonic() >= until:
                return False
            time.sleep(POLL_S)
        return True


def _too_short(lived_s: float, missed: Sequence[tuple[int, str]]) -> str:
    """Say that the program ended before these faults were due."""
    faults = " and ".join(f"{masked_text(spec)} ({at_ns / 1e9:.1f} s)" for at_ns, spec in missed)
    return (
        f"the program ended {lived_s:.1f} s after its first acknowledged message, before {faults}: "
        "give it more to do, or let the faults begin sooner with a shorter --time-limit"
    )
