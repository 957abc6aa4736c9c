"""Joins episodes into the faults of one plan, and takes such a plan apart again. Pure.

An episode begins with a step that has ``episode_leader``, and waits for the end of the episode before it.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from lab.generator.faults import fault_schedule
from lab.plans.duration import NS_PER_S, Duration
from lab.plans.plan import MIN_TIME_LIMIT, FaultStep, Plan

Steps = Sequence[FaultStep]


def numbered(steps: Steps, first_number: int) -> list[FaultStep]:
    """Return the steps with the ids f1, f2 and so on from this number, also where they refer to each other."""
    ids = {step.id: f"f{number}" for number, step in enumerate(steps, first_number)}
    return [
        replace(
            step,
            id=ids[step.id],
            after=ids.get(step.after, ""),
            during=ids.get(step.during, ""),
            until=ids.get(step.until, step.until),
            outlasts=tuple(ids[name] for name in step.outlasts),
        )
        for step in steps
    ]


def with_episodes(plan: Plan, episodes: Sequence[Steps]) -> Plan:
    """Return the plan with these episodes as its faults. Each begins when the cluster has recovered from the last."""
    steps: list[FaultStep] = []
    previous = ""
    for episode in episodes:
        steps += [replace(episode[0], after=previous, await_recovery=True), *episode[1:]]
        previous = _last_to_end(episode).id
    return _with_fitting_time_limit(replace(plan, fault=tuple(steps)))


def _with_fitting_time_limit(plan: Plan) -> Plan:
    """Return the plan with a time limit just after the start of its last fault, since faults must start within it."""
    schedule = fault_schedule(plan, seed=0)  # listed faults do not depend on the seed
    latest_ns = max((fault.at_ns for fault in schedule), default=0)
    return replace(plan, time_limit=max(MIN_TIME_LIMIT, Duration.seconds(latest_ns // NS_PER_S + 1)))


def episodes_of(plan: Plan) -> list[list[FaultStep]]:
    """Split a plan's faults into episodes, each of which begins at a step with `episode_leader`. Return none unless the
    first step begins one."""
    episodes: list[list[FaultStep]] = []
    for step in plan.fault:
        if step.episode_leader:
            episodes.append([])
        elif not episodes:
            break
        episodes[-1].append(step)
    return episodes


def _last_to_end(episode: Steps) -> FaultStep:
    """Return the step that ends an episode. A step cannot be that if another starts `after` it or `outlasts` it."""
    ids_ending_earlier: set[str] = set()
    for step in episode:
        ids_ending_earlier |= {step.after, *step.outlasts}
    return next(step for step in reversed(episode) if step.id not in ids_ending_earlier)
