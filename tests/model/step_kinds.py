"""Derives from the declarations in `nemesis` which steps can be added to a run of the model.

A new kind, or a new option with effects of its own, takes part with its example. It counts as a step that does nothing
unless it has an effect of `DISTURBING`. If the model cannot carry it out, `test_step_kinds.py` fails until the model
learns it, or `UNSUPPORTED` gives the reason.
"""

from functools import cache

from lab.stages.checking.simulation import UNMET_NEEDS
from nemesis.effects import Effect, Need
from nemesis.injectors.topic_admin import TopicChange
from nemesis.restarts.restart import EPHEMERAL_STEP
from nemesis.vocabulary import all_kinds, effects_of

DISTURBING = (
    Effect.ENDS_PROCESS,
    Effect.RESTARTS_PROCESS,
    Effect.FREEZES_PROCESS,
    Effect.FAILS_DISK,
    Effect.SLOWS_DISK,
    Effect.CUTS_NETWORK,
    Effect.DEGRADES_NETWORK,
)
"""The effects that the model records as faults. Its record says what they have cost, and which stalls they explain."""

FIXED_MEMBERS = "the model has a fixed set of brokers, each with a replica of every partition"
UNSUPPORTED = {
    Need.RESOURCE_LIMITS: UNMET_NEEDS[Need.RESOURCE_LIMITS],
    Need.PORT_FILTER: "the brokers of these runs name no port for replication",
    Need.SLOW_LINKS: "the model sends no packets that could be delayed",
    Need.PROMOTION: "the brokers of these runs elect their leaders",
    Need.HAND_OVER: "the model's leader chooses its successor itself",
    Need.MEMBERSHIP: FIXED_MEMBERS,
    Need.BROKER_GROUPS: FIXED_MEMBERS,
    Effect.ADDS_MEMBER: FIXED_MEMBERS,
    Effect.CORRUPTS_STORE: "the model keeps its logs as objects, which have no bit that could flip",
    Effect.DISCONNECTS_DATABASE: "these runs have no programs, and so no database",
    "tail=torn": "the model has no file whose end could be torn",
    EPHEMERAL_STEP: "no plan can write this option",
}
"""The effects, needs and options with which a step cannot take part, each with the reason."""


def steps_of(kind):
    """Return a kind's example, and a step for each word or option with which it declares other effects."""
    subject = kind.example.partition(",")[0]
    examples = {option.word: option.example for option in kind.options}
    steps = [kind.example]
    steps += [f"{kind.word}:{word}" for word in kind.effects_by_word]
    steps += [examples.get(option, f"{subject},{option}") for option in kind.effects_with]
    if kind.effects.has(Effect.ALTERS_TOPIC):
        steps += [change.step for change in TopicChange]
    return list(dict.fromkeys(steps))


def why_unsupported(step):
    """Return why the model cannot carry out a step; empty if it must be able to."""
    effects = effects_of(step)
    if effects.changes_members:
        return FIXED_MEMBERS
    traits = {*effects.does, *effects.needs, *step.split(",")[1:]}
    return next((reason for trait, reason in UNSUPPORTED.items() if trait in traits), "")


def disturbs(step):
    return effects_of(step).has(*DISTURBING)


@cache
def supported_steps():
    """Return the steps of all kinds that take part, as plans write them."""
    return tuple(step for kind in all_kinds() for step in steps_of(kind) if not why_unsupported(step))
