"""Joins short sequences of faults ("episodes") into one test plan, and splits such a plan into them again. Pure.

An episode begins with a step that has ``episode_leader``, and waits for the end of the episode before it.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from lab.plan.duration import NS_PER_S, Duration
from lab.plan.plan import MIN_TIME_LIMIT, FaultStep, Plan
from lab.plan.schedules.faults import fault_schedule

Steps = Sequence[FaultStep]


def numbered(steps: Steps, first_number: int) -> list[FaultStep]:
    """Rename the fault steps to f1, f2 and so on, from `first_number`, and update their references to each other."""
    new_id_by_old = {step.id: f"f{number}" for number, step in enumerate(steps, first_number)}
    return [
        replace(
            step,
            id=new_id_by_old[step.id],
            after=new_id_by_old.get(step.after, ""),
            during=new_id_by_old.get(step.during, ""),
            until=new_id_by_old.get(step.until, step.until),  # may name an event, such as an election
            outlasts=tuple(new_id_by_old[name] for name in step.outlasts),
        )
        for step in steps
    ]


def with_episodes(plan: Plan, episodes: Sequence[Steps]) -> Plan:
    """Return the plan with these episodes (series of fault steps) chained one after the other.

    Each episode's first step waits until the previous episode has ended and the cluster has recovered.
    """
    steps: list[FaultStep] = []
    previous_end_id = ""
    for episode in episodes:
        steps += [replace(episode[0], after=previous_end_id, await_recovery=True), *episode[1:]]
        previous_end_id = _last_to_end(episode).id
    return _with_fitting_time_limit(replace(plan, fault=tuple(steps)))


def _with_fitting_time_limit(plan: Plan) -> Plan:
    """Return the plan with a time limit just after the start of its last fault, since faults must start within it."""
    schedule = fault_schedule(plan, seed=0)  # listed faults do not depend on the seed
    latest_ns = max((fault.at_ns for fault in schedule), default=0)
    return replace(plan, time_limit=max(MIN_TIME_LIMIT, Duration.seconds(latest_ns // NS_PER_S + 1)))


def episodes_of(plan: Plan) -> list[list[FaultStep]]:
    """Split a plan's fault steps into series (episodes). A step with `episode_leader` set begins a new series.

    Return [] if the first step has none, since the plan is then not made of episodes.
    """
    episodes: list[list[FaultStep]] = []
    for step in plan.fault:
        if step.episode_leader:
            episodes.append([])
        elif not episodes:
            break
        episodes[-1].append(step)
    return episodes


def _last_to_end(episode: Steps) -> FaultStep:
    """Return the fault step that ends last in a series: no other step starts `after` it or `outlasts` it."""
    ids_ending_earlier: set[str] = set()
    for step in episode:
        ids_ending_earlier |= {step.after, *step.outlasts}
    return next(step for step in reversed(episode) if step.id not in ids_ending_earlier)
