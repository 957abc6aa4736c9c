"""Generates the smaller plans of one that consists of episodes. Pure.

Its faults end on outcomes, so there is no time to save, and a step without those that it waits for means nothing.
"""

from collections.abc import Collection, Iterator

from msgspec.structs import replace

from lab.generator.chained_episodes import Steps, episodes_of, with_episodes
from lab.plans.plan import FaultStep, Plan


def suspected_episodes(plan: Plan, suspects: Collection[str]) -> Iterator[Plan]:
    """Yield a smaller plan for each episode (a group of dependent faults) that has a fault whose id is in
    `suspects`."""
    episodes = episodes_of(plan)
    for episode in episodes:
        if len(episodes) > 1 and any(step.id in suspects for step in episode):
            yield with_episodes(plan, [episode])


def fewer_episodes(plan: Plan) -> Iterator[Plan]:
    """Yield smaller variants of a failing plan: each episode (a group of dependent faults) alone, then the plan without
    each episode, and then without each step that no other one needs.

    Of the single episodes, the shortest come first, and among these the latest.
    """
    episodes = episodes_of(plan)
    if len(episodes) > 1:
        last_first = episodes[::-1]
        yield from (with_episodes(plan, [episode]) for episode in sorted(last_first, key=len))
    if len(episodes) > 2:
        for left_out in reversed(episodes):
            yield with_episodes(plan, [episode for episode in episodes if episode is not left_out])
    for place, episode in enumerate(episodes):
        for step in reversed(episode[1:]):
            if shorter := _without(episode, step.id):
                yield with_episodes(plan, [*episodes[:place], shorter, *episodes[place + 1 :]])


def _without(episode: Steps, name: str) -> list[FaultStep]:
    """Return the episode without this step; nothing if another step would then lack its beginning or its end."""
    kept = []
    for step in episode:
        is_timed_by_it = name in (step.after, step.during, step.until)
        ends_only_with_it = step.outlasts == (name,) and step.lasting is None
        if is_timed_by_it or ends_only_with_it:
            return []
        if step.id != name:
            kept.append(replace(step, outlasts=tuple(other for other in step.outlasts if other != name)))
    return kept
