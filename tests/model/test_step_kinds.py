"""Each declared kind of step can be added to a run of the model, unless `step_kinds.UNSUPPORTED` says why not."""

from dataclasses import replace

import pytest

from nemesis.clients.idle import IDLE
from nemesis.effects import Effect, Effects
from nemesis.kind import Option
from nemesis.vocabulary import effects_of
from tests.model.additions import FAULT_S, with_step
from tests.model.exemptions import judged_run
from tests.model.power_cut import POWER_CUT
from tests.model.record import Period
from tests.model.step_kinds import disturbs, steps_of, supported_steps

CALM = replace(POWER_CUT, faults=(), shape=replace(POWER_CUT.shape, replicas=3, readers=0), sends=60)
SAFE = CALM.with_settings({"sync": "true", "copies": "majority"})
CONSUMED = replace(SAFE, shape=replace(SAFE.shape, consumers=2))


@pytest.mark.parametrize("step", supported_steps())
def test_the_model_carries_out_the_step_and_records_a_fault_only_if_it_disturbs(step):
    """A run is valid only if the lab has proven its step. `step_kinds.py` says what to do if a new kind fails here."""
    scenario = CONSUMED if effects_of(step).has(Effect.CHANGES_CONSUMERS) else SAFE
    run = judged_run(with_step(scenario, step, Period(1.0, 1.0 + FAULT_S)))
    assert run.verdict == "valid", run.answer.summary.why
    assert bool(run.truth.record.hits) == disturbs(step)


def test_a_new_kind_takes_part_with_each_word_and_option_that_has_effects_of_its_own():
    effects = Effects.of(Effect.FREEZES_PROCESS)
    kind = replace(
        IDLE,
        word="compact",
        example="compact:log,pace=slow",
        options=(Option("lock", "holds a lock", "compact:log,lock=1s"),),
        effects_by_word={"index": effects},
        effects_with={"pace=fast": effects, "lock": effects},
    )
    assert steps_of(kind) == ["compact:log,pace=slow", "compact:index", "compact:log,pace=fast", "compact:log,lock=1s"]
