"""What a search of a cluster with failovers draws, and what it says if its settings rule them out."""

import dataclasses
import shlex
import tomllib

import pytest

from checkers.declarations.remedy import Remedy
from checkers.results.result_warnings import ResultWarning, WarningKind
from lab.batch.real_search.examined_run import Category, Symptom
from lab.batch.real_search.failovers import change_for_failover, has_failover
from lab.plan.aging_table import ROLLED_FILE
from lab.plan.planfile import build_plan
from lab.plan.schedules.crash_plans import crash_plan
from lab.plan.schedules.cuts import role_cuts, three_broker_cuts
from lab.plan.schedules.episodes import Episodes
from lab.plan.schedules.rolling_files import with_rolling_files
from lab.plan.schedules.search_plans import search_plan
from lab.plan.shipped_plans import shipped_text
from lab.plan.topology import topology_of
from lab.systems import envelope_of
from lab.systems.rocketmq.aging_signs import aging_signs
from tests.unit.lab.batch.played_search import played as played
from tests.unit.lab.batch.played_search import search as search

APACHE = {"system": "rocketmq", "version": "5.5.1"}


def envelope_of_tables(tables):
    return envelope_of(build_plan(tables, "test"))


def recommended(mode, *faults, **tables):
    shipped = tomllib.loads(shipped_text(f"search-rocketmq-{mode}"))
    nemesis = {"adaptive": True, "faults": list(faults)}
    return build_plan({**shipped, "cluster": shipped["cluster"] | APACHE, "nemesis": nemesis, **tables}, "test")


@pytest.mark.parametrize("mode", ["dledger", "controller"])
def test_a_recommended_search_has_failovers(mode):
    assert has_failover(envelope_of(recommended(mode)))


@pytest.mark.parametrize(
    ("cluster", "change"),
    [
        ({"mode": "controller"}, Remedy({"allAckInSyncStateSet": "true", "minInSyncReplicas": "2"})),
        ({"mode": "master-slave"}, Remedy({"brokerRole": "SYNC_MASTER", "inSyncReplicas": "2"})),
        ({"mode": "dledger", "replicas": 1}, Remedy(topology={"replicas": "3"})),
    ],
)
def test_settings_without_a_failover_get_a_change_that_has_one(cluster, change):
    tables = {"cluster": APACHE | cluster}
    assert not has_failover(envelope_of_tables(tables))
    assert change_for_failover(tables, envelope_of_tables) == change


@pytest.mark.slow
def test_a_search_without_a_failover_says_so_first_and_its_advice_has_one(search):
    options = "--seeds 1 --set brokerRole=ASYNC_MASTER"
    called = search(options)
    statement, command = called.stderr.splitlines()[:2]
    assert "no failover" in statement
    assert statement.endswith(called.stdout.splitlines()[1])
    advised = search(f"{options} {shlex.join(shlex.split(command)[shlex.split(command).index('--set') :])}")
    assert "no failover" not in advised.stderr + advised.stdout


@pytest.mark.parametrize("mode", ["dledger", "controller"])
def test_no_fault_follows_the_loss_of_a_disk_before_the_topics_are_copied(mode):
    plan = recommended(mode, "destroy")
    episodes = Episodes(plan, envelope_of(plan), 1)
    first, second = episodes.next(0.0, {}), episodes.next(5.0, {})
    assert first.rest_s <= 1
    assert second.rest_s > envelope_of(plan).claims.topic_copy_s > 10


@pytest.mark.parametrize(("kind", "has_small_files"), [("kill", True), ("power", False)])
def test_small_queue_files_meet_no_power_cut(kind, has_small_files):
    base = recommended("controller", kind)
    signs, envelope = aging_signs(base), envelope_of(base)
    drawn = [search_plan(base, envelope, seed, signs) for seed in range(8)]
    plans = [with_rolling_files(plan, base, signs[ROLLED_FILE], may_resize_messages=True) for plan in drawn]
    plans.append(crash_plan(base, envelope, 1, signs, kind, ()))
    assert {"mappedFileSizeConsumeQueue" in plan.broker for plan in plans} == {has_small_files}


def test_a_run_with_partitions_ends_with_a_partial_cut_that_outlasts_the_timers():
    plan = recommended("controller", "partition")
    envelope = envelope_of(plan)
    steps = [Episodes(plan, envelope, seed).last()[0].steps[0] for seed in range(60)]
    shapes = {step.word.target for step in steps}
    of_roles = {cut.shape for cut in role_cuts(topology_of(plan)) if cut.is_partial}
    assert of_roles < shapes <= of_roles | {cut.shape for cut in three_broker_cuts()}
    assert min(step.lasting_s for step in steps) > max(envelope.election_s, envelope.claims.lag_s)


def test_no_long_cut_hits_a_leader_whose_successor_may_lack_messages():
    plan = recommended("controller", "partition", broker={})
    assert not Episodes(plan, envelope_of(plan), 1).last()


@pytest.mark.slow
def test_a_finding_comes_before_the_remarks_on_its_runs(played, search):
    warning = ResultWarning(next(iter(WarningKind)), "The machine was busy.")
    outcome = played.outcome
    played.outcome = lambda *arguments: dataclasses.replace(outcome(*arguments), remarks=(warning,))
    played.rule = lambda plan: Symptom(Category.LOSS, "acknowledged-survive")
    text = search("--seeds 1 --no-shrink --repeats 0").stdout
    assert text.index("7 are lost.") < text.index(warning.text)
