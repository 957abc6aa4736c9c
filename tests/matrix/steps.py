"""The columns of the matrix, derived from the declarations in `nemesis`: each kind of fault in a mild form."""

from nemesis.vocabulary import all_kinds, effects_of
from tests.matrix.rewritten_faults import BY_USER, EFFECT_BY_UNFELT_STEP, MILD_LINK
from tests.model.additions import FAULT_S
from tests.model.record import Period
from tests.model.step_kinds import steps_of

BUSY = "busy"
"""In place of a step: handling the messages takes `BUSY_SHARE` of the consumers' time."""
BUSY_SHARE = 1.2
CLOCK_SET_BACK = "clock:follower,step=-1s"
LATER_FILTER = "deploy:roll,group=readers-shipping,filter=paid+packed+returned"
BEFORE_END_S = 3.5
"""A step begins so long before the load ends. Most flaws have done their harm by then, so it cannot prevent that."""
LASTING_STEPS = (MILD_LINK, "line:follower,delay=60ms", "disk:follower,how=slow,delay=2ms")
"""These take no node away, so they last from `FIRST_S` on, through the flaw's own faults."""
FIRST_S = 0.5
FOLLOWERS_STEPS = (
    "destroy:follower,rejoin=yes",
    "partition:isolate-follower",
    "hold:follower",
    "roll:follower",
    "remove:follower",
)
"""The mild forms of the kinds whose examples hit other nodes."""
WITHOUT_MILD_FORM = {
    "promote": "it replaces the master, which the cluster needs",
    "transfer": "it replaces the leader, which the cluster needs",
    "add-group": "it acts on a whole group, and until then that group has no queue in which a flaw could show",
    "remove-group": "it takes a whole group away, with its queues",
}


def harmless_steps():
    """Return the faults of a single node, aimed at a follower, and the steps that disturb no node."""
    by_effects = {}
    named = {step.partition(":")[0] for step in (*FOLLOWERS_STEPS, *EFFECT_BY_UNFELT_STEP)}
    for kind in all_kinds():
        if kind.word in named or kind.word in WITHOUT_MILD_FORM:
            continue
        _, comma, options = kind.example.partition(",")
        for step in [f"{kind.word}:follower{comma}{options}"] if kind.target in ("one", "leader") else steps_of(kind):
            by_effects.setdefault((kind.word, effects_of(step)), step)
    others = (*FOLLOWERS_STEPS, *LASTING_STEPS, *EFFECT_BY_UNFELT_STEP, BY_USER)
    return [BUSY, CLOCK_SET_BACK, LATER_FILTER, *by_effects.values(), *others]


def period_of(step, load_s):
    """Return when a step is active in a load of so many seconds."""
    late_s = load_s - BEFORE_END_S
    return Period(FIRST_S if step in LASTING_STEPS else late_s, late_s + FAULT_S)
