"""Turns the faults injected by hand or by a script after `lab up --load` into a test plan that repeats them. Pure.

Each step counts its time from the last injection or healing before it, so that the order stays when a node takes
longer to start in the next run.
"""

import dataclasses
import math
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from lab.plan.duration import Duration
from lab.plan.fault_tables import FaultStep, Nemesis
from lab.plan.plan import Plan
from lab.plan.schedules.recorded_schedule import rounded_duration
from nemesis.effects import Effect
from nemesis.injectors.custom_injectors import DEFAULT_TIMEOUT_S
from nemesis.vocabulary import effects_of

END_MARGIN_S: Final = 0.5
"""A replay's load lasts so much longer, so that slower clients still make the sends that a verdict needs."""
ORDER_MARGIN_NS: Final = 500_000_000
"""A healing has a fixed distance from its own injection. If it followed another step more closely than this, it could
overtake that step in the next run."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Anchor:
    """A point in time that a step can name, by the keys ``after`` and ``during``."""

    after: str = ""
    during: str = ""
    at_ns: int
    awaits_recovery: bool = False


class DrivenSchedule:
    """The steps so far. All times are those of the history; the plan's time begins with the first call."""

    def __init__(self) -> None:
        self._steps: dict[str, FaultStep] = {}
        self._asked_ns: dict[str, int] = {}
        self._begun_ns: dict[str, int] = {}
        self._anchor: _Anchor | None = None
        self._zero_ns = 0
        self._added_ns = 0  # by which healings were made later

    def note_zero(self, at_ns: int) -> None:
        """Set the time from which the plan's first step is counted to ``at_ns``. Only the first call has an effect."""
        if self._anchor is None:
            self._anchor = _Anchor(at_ns=at_ns)
            self._zero_ns = at_ns

    def note_request(self, step: FaultStep, at_ns: int) -> None:
        """Add a fault that the user asked for at ``at_ns``, timed relative to the last injection or healing. The step
        must have an id."""
        self.note_zero(at_ns)
        self._asked_ns[step.id] = at_ns
        anchor = self._anchor
        assert anchor is not None
        delay = rounded_duration((at_ns - anchor.at_ns) / 1e9)
        self._steps[step.id] = replace(
            step, at=delay, after=anchor.after, during=anchor.during, await_recovery=anchor.awaits_recovery
        )

    def note_injection(self, step_id: str, at_ns: int) -> None:
        """Record that a step which can be healed has taken effect. The next step counts its time from here."""
        self._begun_ns[step_id] = at_ns
        self._anchor = _Anchor(during=step_id, at_ns=at_ns)

    def note_completion(self, step_id: str, at_ns: int) -> None:
        """Record that a step which is never healed is done. The next step counts its time from here.

        A slow command gets twice the time that it has taken as its timeout.
        """
        step = self._steps[step_id]
        took_s = (at_ns - self._asked_ns[step_id]) / 1e9
        if step.run is not None and 2 * took_s > DEFAULT_TIMEOUT_S:
            self._steps[step_id] = replace(step, timeout=Duration.seconds(math.ceil(2 * took_s)))
        self._anchor = _Anchor(after=step_id, at_ns=at_ns)

    def note_exit_code(self, step_id: str, exit_code: int) -> None:
        """Record the exit code of an operator's command as the one that the plan expects.

        If the plan accepted any code, a run in which the command fails would pass for a repetition.
        """
        self._steps[step_id] = replace(self._steps[step_id], exit_code=exit_code or None)

    def note_healing(self, step_id: str, asked_ns: int, healed_ns: int) -> None:
        """Record a healing that was asked for at ``asked_ns`` and proven at ``healed_ns``: it gives the step its
        duration in the plan.

        If another step came shortly before, the duration is made longer, so that both keep their order in the next run.
        """
        anchor = self._anchor
        end_ns = asked_ns
        if anchor is not None and anchor.during != step_id:
            end_ns = max(asked_ns, anchor.at_ns + ORDER_MARGIN_NS)
        self._added_ns += end_ns - asked_ns
        lasting_s = max((end_ns - self._begun_ns[step_id]) / 1e9, 0.001)
        self._steps[step_id] = replace(self._steps[step_id], lasting=rounded_duration(lasting_s))
        self._anchor = _Anchor(after=step_id, at_ns=healed_ns)

    def note_recovery(self, at_ns: int) -> None:
        """Take note that the experiment has waited for the cluster's recovery until now. The next step does so, too,
        in place of waiting for the time that it took."""
        if self._anchor is not None:
            self._anchor = dataclasses.replace(self._anchor, at_ns=at_ns, awaits_recovery=True)

    def steps(self) -> tuple[FaultStep, ...]:
        """Return all steps, in the order in which they were asked for."""
        return tuple(self._steps.values())

    def load_end_ns(self, drain_begin_ns: int) -> int:
        """Return when the load was stopped for good: at the beginning of the drain, or by a last step that is idle."""
        last = self._final_idle_step()
        return drain_begin_ns if last is None else self._begun_ns[last.id]

    def repeating_plan(self, plan: Plan, first_leader: str, drain_begin_ns: int) -> Plan:
        """Return a plan that repeats this experiment: the cluster's `plan` with the recorded faults, the same first
        leader, and a load that lasts as long.

        A last step that only stopped the load is left out, since the load ends there.
        """
        steps = tuple(step for step in self._steps.values() if step is not self._final_idle_step())
        length_s = (self.load_end_ns(drain_begin_ns) + self._added_ns - self._zero_ns) / 1e9
        return replace(
            plan,
            text="",
            fault=steps,
            nemesis=Nemesis(first_leader=first_leader),
            time_limit=rounded_duration(max(1.0, length_s + END_MARGIN_S)),
            from_experiment=True,
            judge=replace(plan.judge, expect=""),
        )

    def _final_idle_step(self) -> FaultStep | None:
        """Return the last step if it paused the producers and nothing has happened since; otherwise None."""
        last = None if self._anchor is None else self._steps.get(self._anchor.during)
        is_final = last is not None and last is self.steps()[-1] and effects_of(last.kind).has(Effect.STOPS_LOAD)
        return last if is_final else None
