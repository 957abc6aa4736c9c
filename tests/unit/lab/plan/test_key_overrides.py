"""--set takes the keys of a plan, and a plan for our own nodes runs on Apache's servers."""

from pathlib import Path

import pytest

from lab.advice.discovery.reading import read_configuration
from lab.apps.background.cluster_arguments import tables_of_arguments
from lab.cli.batches.search_run import tables_to_search
from lab.cli.options.plan_with_options import plan_of, tables_of, tables_to_run
from lab.errors import PlanError
from lab.plan.mistakes import value_at
from lab.plan.planfile import plan_tables
from lab.stages.checking.checked_plan import plan_of_tables
from lab.stages.checking.options import RunOptions, apply_options


def three_rooms(*settings, **options):
    return plan_of(Path("three-rooms"), RunOptions(settings=settings, **options))


@pytest.mark.parametrize(
    ("key", "text", "value"),
    [
        ("cluster.promote_as", "ASYNC_MASTER", "ASYNC_MASTER"),
        ("cluster.promote_by", '"restart"', "restart"),
        ("cluster.topic_on_slaves", "false", False),
        ("load.retries", "2", 2),
        ("load.topic", "2024", "2024"),
        ("load.route_poll", "2s", "2s"),
        ("judge.bounds.rto_s", "2.5", 2.5),
        ("judge.remove", '["latency"]', ("latency",)),
        ("seed", "11", 11),
        ("master.brokerRole", "ASYNC_MASTER", "ASYNC_MASTER"),
        ("slave.slaveReadEnable", "true", "true"),
    ],
)
def test_a_key_gets_a_value_of_its_type(key, text, value):
    assert value_at(plan_tables(three_rooms(f"{key}={text}")), key.split(".")) == value


@pytest.mark.parametrize(
    ("setting", "words"),
    [
        ("cluster.promote_ass=same", "did you mean 'promote_as'"),
        ("cluster.promote_as=sam", "same"),
        ("load.rate=fast", "a whole number"),
        ("load.promote_as=same", r"belongs into \[cluster\]"),
    ],
)
def test_a_mistake_is_reported_as_one_of_the_options(setting, words):
    with pytest.raises(PlanError, match=f"options: .*{words}"):
        three_rooms(setting)


def test_an_inner_key_keeps_its_neighbours_and_the_source():
    tables, source = tables_of(Path("switch-master"), RunOptions(settings=("judge.bounds.rpo_count=5",)))
    assert tables["judge"]["bounds"] == {"rpo_count": 5, "lost_weak": 0}
    assert source.tables["judge"]["bounds"]["rpo_count"] == 0


@pytest.mark.parametrize(("system", "key"), [("nats", "cluster.pool_size"), ("kafka", "broker.rack"), ("a.py", "seed")])
def test_a_setting_that_looks_like_a_key_stays_a_setting(system, key):
    tables = apply_options({}, RunOptions(system=system, settings=(f"{key}=3", "load.queues=2")))
    assert tables["broker"] == {key: "3"}
    assert tables["load"] == {"queues": 2}


def test_the_key_of_the_mode_does_what_its_option_does():
    by_key = plan_of_tables(*tables_to_run(None, RunOptions(settings=("cluster.mode=master-slave",))))
    assert by_key == plan_of_tables(*tables_to_run(None, RunOptions(mode="master-slave")))


def test_a_cluster_in_python_takes_keys_among_its_settings():
    tables, _ = tables_of_arguments(None, "master-slave", (), {"cluster.promote_as": "same", "load.queues": 2}, {})
    assert tables["cluster"]["promote_as"] == "same"
    assert tables["load"]["queues"] == 2


def test_a_users_files_take_keys_of_the_load_but_not_of_their_topology():
    folder = Path(__file__).resolve().parents[4] / "examples/audit/rocketmq"
    assert read_configuration(folder, settings=("load.route_poll=2s",)).tables["load"]["route_poll"] == "2s"
    with pytest.raises(PlanError, match="sets this key itself"):
        read_configuration(folder, settings=("cluster.replicas=3",))


def test_apaches_brokers_are_promoted_by_a_restart_unless_the_plan_chooses():
    assert three_rooms().cluster.promote_by == "call"
    assert three_rooms(system="rocketmq").cluster.promote_by == "restart"
    with pytest.raises(PlanError) as refused:
        plan_of(Path("switch-master"), RunOptions(system="rocketmq"))
    advice = str(refused.value).rpartition("--set ")[2]
    advised = plan_of(Path("switch-master"), RunOptions(system="rocketmq", settings=(advice,)))
    assert advised.cluster.promote_by == "restart"


def test_a_plan_for_our_nodes_needs_no_version_on_apaches():
    assert three_rooms(system="rocketmq").cluster.version == "5.5.1"
    assert three_rooms(system="rocketmq", version="4.9.7").cluster.version == "4.9.7"


@pytest.mark.parametrize("tables_for", [tables_of, tables_to_run, tables_to_search])
@pytest.mark.parametrize(("given", "expected"), [(None, "5.5.1"), ("4.9.7", "4.9.7")])
def test_apaches_default_release_is_the_same_without_a_plan(tables_for, given, expected):
    tables, _ = tables_for(None, RunOptions(system="rocketmq", version=given))
    assert tables["cluster"]["version"] == expected
