"""The changes of topics that a search draws: which ones, when, and that their schedule can be repeated."""

import pytest

from lab.plan.planfile import build_plan, read_plan
from lab.plan.schedules.admin_operations import TOPIC_CHANGES
from lab.plan.schedules.episodes import Episode
from lab.plan.schedules.search_plans import search_plan
from lab.plan.schedules.target_choice import Aim, FaultWord, Step
from lab.plan.schedules.topic_changes import TopicChangeEpisodes
from lab.stages.checking.checks import mistakes_of
from lab.systems import driver_of, envelope_of
from nemesis.catalogue import kind_of
from tests.simulated import SMALL, simulate

DLEDGER = {"cluster": {"mode": "dledger"}}
OF_ROCKETMQ = {"limit", "partitions", "create-topic", "delete-topic", "create-group", "delete-group"}
PAUSE = Episode((Step(FaultWord.parse("pause"), Aim.LEADER, 2.0),))


def episodes_of(tables, seed, faults=("alter",)):
    plan = build_plan({**tables, "nemesis": {"adaptive": True, "faults": list(faults)}}, "test")
    return TopicChangeEpisodes(plan, envelope_of(plan), seed)


def changes_in(episodes):
    return [step.word.target for episode in episodes for step in episode.steps if step.word.kind == "alter"]


@pytest.mark.parametrize("system", ["python", "rocketmq"])
def test_any_four_seeds_have_the_changes_that_the_system_has_in_a_plan_without_mistakes(system):
    base = build_plan({"cluster": {"mode": "dledger", "system": system}}, "test")
    envelope = envelope_of(base)
    signs = driver_of(base).aging_signs(base)
    plans = [search_plan(base, envelope, seed, signs) for seed in range(8, 12)]
    (plan, *_) = (plan for plan in plans if "alter" in map(kind_of, plan.nemesis.faults))
    assert set(plan.nemesis.faults) & set(TOPIC_CHANGES) == {f"alter:{change}" for change in OF_ROCKETMQ}
    assert not [*mistakes_of(plan)]


def test_the_assumptions_name_only_the_changes_that_are_drawn():
    assumptions = " ".join(envelope_of(build_plan({"broker": {"fileReservedTime": 1}}, "test")).assumptions)
    assert [word for word in TOPIC_CHANGES if word in assumptions] == [*TOPIC_CHANGES[2:]]


@pytest.mark.parametrize("count", [0, 2, 9])
def test_a_run_has_every_change_however_few_its_episodes_are(count):
    changes = episodes_of(DLEDGER, 1)
    assert set(changes_in([*(changes.accompanied(PAUSE) for _ in range(count)), *changes.closing()])) == OF_ROCKETMQ


def test_changes_come_right_before_faults_earlier_and_during_them():
    orders = set()
    for seed in range(30):
        fault, change = episodes_of(DLEDGER, seed).accompanied(PAUSE).steps
        orders.add("during" if change.during == 0 else "at once" if fault.delay_s == 0 else "earlier")
        assert (change.during, fault.during) in ((0, None), (None, 1))
    assert orders == {"during", "at once", "earlier"}


def test_replicas_are_added_once_and_not_during_a_fault():
    for seed in range(20):
        changes = episodes_of(DLEDGER, seed, ["alter:replicas"])
        episodes = [*(changes.accompanied(PAUSE) for _ in range(10)), *changes.closing()]
        assert changes_in(episodes) == ["replicas"]
        assert episodes[0].steps[0].during == 1


def test_the_last_change_is_followed_at_once_by_a_crash_only_where_that_loses_nothing():
    crashes = [episodes_of(DLEDGER, seed).closing()[-1].steps[0] for seed in range(10)]
    assert {(crash.word.kind, crash.during, crash.delay_s) for crash in crashes} == {("kill", 1, 0.0)}
    assert {crash.aim for crash in crashes} == {Aim.LEADER, Aim.ALL}
    in_memory = {"broker": {"transientStorePoolEnable": True}, "cluster": {"system": "rocketmq"}}
    assert {step.word.kind for episode in episodes_of(in_memory, 1).closing() for step in episode.steps} == {"alter"}


@pytest.mark.slow
def test_our_nodes_survive_drawn_changes_and_the_schedule_names_them(tmp_path):
    run = simulate({**SMALL, "nemesis": {"adaptive": True, "faults": ["kill", "alter"]}}, tmp_path)
    assert run.verdict, run.verdict.why
    schedule = build_plan(read_plan(run.folder.schedule), "schedule")
    drawn = {step.kind for step in schedule.fault if kind_of(step.kind) == "alter"}
    assert drawn == {f"alter:{change}" for change in OF_ROCKETMQ}
    assert not [*mistakes_of(schedule)]
