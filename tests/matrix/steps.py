"""The columns of the matrix, derived from the declarations in `nemesis`: one step for each set of effects."""

from nemesis.vocabulary import all_kinds, effects_of
from tests.model.step_kinds import disturbs, steps_of, why_unsupported

BUSY = "busy"
"""In place of a step: handling the messages takes `BUSY_SHARE` of the consumers' time."""
BUSY_SHARE = 1.2
CLOCK_SET_BACK = "clock:follower,step=-1s"
LATER_FILTER = "deploy:roll,group=readers-shipping,filter=paid+packed+returned"
BEFORE_END_S = 3.5
"""A step begins so long before the load ends. Most flaws have done their harm by then, so it cannot prevent that."""


def harmless_steps():
    """Return the faults of a single node, aimed at a follower, and the steps that disturb no node."""
    by_effects = {}
    for kind in all_kinds():
        if kind.target in ("one", "leader"):
            _, comma, options = kind.example.partition(",")
            steps = [f"{kind.word}:follower{comma}{options}"]
        else:
            steps = [step for step in steps_of(kind) if not disturbs(step)]
        for step in steps:
            if not why_unsupported(step):
                by_effects.setdefault(effects_of(step), step)
    return [BUSY, CLOCK_SET_BACK, LATER_FILTER, *by_effects.values()]
