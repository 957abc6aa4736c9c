"""No added step or limit hides harm or fails a sound run. `make model COMMAND=excuses SEED=…` shows one seed."""

from collections import Counter
from dataclasses import replace

import pytest

from tests.examples import sampled
from tests.model.__main__ import lines_of_totals
from tests.model.exemptions import Pair, has_failed, judged_run, pair_of
from tests.model.power_cut import POWER_CUT, with_summary
from tests.model.scenario import FAR_LIMIT, STALL, STANDSTILL, TRIM_CONSUMED, TRIM_TO_LENGTH, CommandStep, Defect, Fault
from tests.model.truth import LOST

SEEDS = 20
SEEDS_OF_A_TEST = 5

RARE_SEEDS = {
    "a takeover has left a hole between the ends, before a command": 463,
    "a count at the very start of a command lacks a message": 472,
    "a purge beside a wrong clock, before a limit of age": 50661,
    "a step on an empty queue, after a consumer has lost a message": 50882,
    "a forbidden trim while a permitted one runs": 60666,
    "a handled message returns after a power cut, and is counted in place of a lost one": 60730,
    "sends get no answer after a step that disturbs no node": 70851,
    "a takeover has lost a message whose position is not used again": 80084,
    "a finalize after a consumer has lost a message": 60285,
    "a limit removes a job that is being handled": 70909,
    "an open transaction makes a partition look empty": 80335,
}
RARE_SOUND_SEEDS = {
    "a command sleeps during a trim": 80742,
    "the reading before a trim overlaps another": 80262,
    "a command begins just before a trim ends": 80455,
    "a step acts during the reading before a trim": 80962,
}

STREAM = replace(POWER_CUT, faults=(), shape=replace(POWER_CUT.shape, consumers=1, readers=0))
BACKLOG = replace(STREAM, behaviour=replace(STREAM.behaviour, busy_share=1.6))
WORK_QUEUE = replace(BACKLOG, shape=replace(STREAM.shape, has_positions=False, is_work_queue=True))
IDLE = (Fault("idle", 3.0, 2.0),)
PURGE = CommandStep(3.5, 0.05, TRIM_TO_LENGTH)

HIDDEN_HARM = {
    "a stall beside a command": (
        replace(STREAM, time_limit_s=20, defects=(Defect(STALL, 6.0, 8.0),)),
        {"steps": (CommandStep(5.0, 10.0),)},
    ),
    "a loss after a trim that removes nothing": (
        replace(WORK_QUEUE, idle=IDLE, faults=(Fault("power:all", 3.8, 0.5),)),
        {"steps": (replace(PURGE, length=FAR_LIMIT, may_remove="all"),)},
    ),
    "a purge before a limit is reached": (
        replace(STREAM, idle=IDLE, steps=(PURGE,)),
        {"shape": replace(STREAM.shape, retention=50)},
    ),
}


@pytest.mark.parametrize("first", sampled(range(0, SEEDS, SEEDS_OF_A_TEST), 1))
def test_the_property_holds_for_the_first_seeds(first):
    wrong = {seed: pair_of(seed).wrong for seed in range(first, first + SEEDS_OF_A_TEST)}
    assert {seed: statements[0] for seed, statements in wrong.items() if statements} == {}


@pytest.mark.slow
@pytest.mark.parametrize("seed", RARE_SEEDS.values(), ids=RARE_SEEDS)
def test_the_property_holds_in_a_rare_case(seed):
    pair = pair_of(seed)
    assert pair.extended.why_not_valid()
    assert pair.wrong == ()


@pytest.mark.slow
@pytest.mark.parametrize("seed", RARE_SOUND_SEEDS.values(), ids=RARE_SOUND_SEEDS)
def test_the_recorded_evidence_keeps_a_sound_run_valid(seed):
    assert pair_of(seed).counts()["sound valid"] == 1


@pytest.mark.parametrize(("scenario", "addition"), HIDDEN_HARM.values(), ids=HIDDEN_HARM)
def test_an_addition_hides_no_harm_and_a_planted_valid_is_noticed(scenario, addition):
    pair = Pair(judged_run(scenario), judged_run(replace(scenario, **addition)))
    assert pair.baseline.verdict == "invalid"
    assert pair.wrong == ()
    assert kinds_with_verdict(pair, "valid") == {"false valid"}


@pytest.mark.slow
def test_a_sound_run_stays_valid_and_a_planted_invalid_is_noticed():
    pair = Pair(judged_run(STREAM), judged_run(replace(STREAM, steps=(CommandStep(3.0, 1.0),))))
    assert pair.counts()["sound valid"] == 1
    assert kinds_with_verdict(pair, "invalid") == {"false invalid", "sound run made invalid"}


@pytest.mark.parametrize(
    ("defect", "lasting_s", "verdict"), [(STANDSTILL, 6, "unknown"), (STANDSTILL, 12, "invalid"), (STALL, 6, "invalid")]
)
def test_a_further_partition_can_explain_only_a_short_stall_of_consumers(defect, lasting_s, verdict):
    stalling = replace(STREAM, time_limit_s=20, defects=(Defect(defect, 6.0, lasting_s),))
    assert judged_run(replace(stalling, steps=(Fault("alter:partitions", 6.0, 0.0),))).verdict == verdict


def kinds_with_verdict(pair, verdict):
    """Return the kinds of wrong statements if the run with the addition had got this verdict."""
    planted = replace(pair.extended, answer=with_summary(pair.extended.answer, verdict=verdict))
    return {kind for kind, _ in replace(pair, extended=planted).wrong}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("action", "may_remove", "verdict"),
    [
        (TRIM_CONSUMED, "nothing", "invalid"),
        (TRIM_CONSUMED, "consumed", "valid"),
        (TRIM_TO_LENGTH, "consumed", "invalid"),
        (TRIM_TO_LENGTH, "all", "valid"),
    ],
)
def test_a_command_may_remove_only_what_the_plan_allows(action, may_remove, verdict):
    run = judged_run(replace(BACKLOG, steps=(replace(PURGE, action=action, may_remove=may_remove),)))
    assert any(message.removal for message in run.truth.record.acknowledged)
    assert run.verdict == verdict
    assert run.answer.summary.lost == len(run.truth.having_only(LOST))


@pytest.mark.parametrize(("sound", "bound", "base"), [(42, 6, 300), (400, 8, 400), (449, 8, 449)])
def test_the_command_fails_if_additions_make_more_sound_runs_unknown_than_it_says(sound, bound, base):
    totals = Counter({"pairs": sound, "sound": sound, "sound unknown": bound})
    assert any(line.endswith(f"the bound is {bound}, which is 2% of {base}") for line in lines_of_totals(totals))
    assert not has_failed(totals)
    assert has_failed(totals + Counter(["sound unknown"]))
