"""What a search draws for its runs: situations, loads, and no fault that keeps showing a known defect."""

from dataclasses import replace

import pytest

from lab.batch.real_search.coverage import check_counts
from lab.batch.real_search.examined_run import ExaminedRun
from lab.batch.real_search.file_coverage import CrashSeeds
from lab.batch.real_search.known_defects import dropped_faults
from lab.batch.real_search.loads import LoadMaker, without_named_situations
from lab.batch.real_search.run_choice import RunChooser
from lab.batch.real_search.search_runs import Choice, Purpose, SearchRun
from lab.plan.plan import Load
from lab.plan.workload_catalogue import WORKLOADS
from lab.stages.checking.checked_plan import NOWHERE, check_plan, check_tables
from lab.systems import envelope_of
from lab.systems.system_files.templates import first_system_file
from nemesis.catalogue import kind_of

RAFT = {"cluster": {"mode": "dledger"}}
WITH_CONSUMERS_AND_IDS = """
import dataclasses

class System(System):
    settings = {**System.settings, "ids": "false", "ack": "early"}

    def consumer(self, nodes, topic, group, name):
        raise NotImplementedError

    def promise(self, settings, node_count):
        late = {} if settings["ack"] == "late" else {"ack": "late"}
        promise = super().promise(settings, node_count)
        return dataclasses.replace(promise, redelivery_s=1, to_retry_safely={"ids": "true"}, to_acknowledge_late=late)
"""
WITH_RETENTION = """
import dataclasses
from brokerlab.system import AgingSign, Limit

class System(System):
    settings = {**System.settings, "keep": "0"}

    def aging_signs(self, settings):
        return {"rolled-file": AgingSign("*.log", file_bytes=100_000, retention={"keep": "50"}, retention_s=20)}

    def promise(self, settings, node_count):
        limits = [Limit("keep=50", messages=50)] if settings["keep"] == "50" else []
        return dataclasses.replace(super().promise(settings, node_count), limits=limits, written=True)
"""
WITH_LAG_TIMER = """
import dataclasses

class System(System):
    settings = {**System.settings, "lag": "30"}
    election_s = 20

    def promise(self, settings, node_count):
        timer = {"lag_s": int(settings["lag"]), "to_drop_followers_sooner": {"lag": "4"}}
        promise = super().promise(settings, node_count)
        return dataclasses.replace(promise, copies=2, successor="in-sync", written=True, **timer)
"""
WRITES = """
from brokerlab.workload import Operation

class Workload:
    model = "register"

    def operations(self, process):
        yield Operation("write", key=1, value=process.fresh())

    def client(self, node):
        raise NotImplementedError
"""


def loads_of(tables):
    def check(changed):
        return check_tables(changed, NOWHERE)

    return LoadMaker(check, envelope_of).loads(tables, check(tables))


def finished(choice=None, operations=(), **outcome):
    times = {"ended_s": 1.0, "took_s": 1.0}
    run = ExaminedRun(verdict="valid", **outcome)
    return SearchRun(
        search="",
        plan="",
        seed=1,
        is_repetition=False,
        outcome=run,
        choice=choice or Choice(),
        operations=operations,
        **times,
    )


@pytest.fixture(scope="module")
def chooser():
    return RunChooser(loads_of(RAFT), CrashSeeds.SOME, first=1)


def side_by_side(chooser, count, earlier=()):
    drawn = []
    for seed in range(1, count + 1):
        drawn.append(chooser.next_run(seed, earlier, [run.choice for run in drawn]))
    return drawn


def test_the_first_runs_share_out_all_situations(chooser):
    aimed = []
    for run in side_by_side(chooser, 10):
        if not run.choice.situations:
            break
        aimed += run.plan.nemesis.situations
    assert "consumers-hold-messages" in aimed
    assert sorted(aimed) == sorted(name for name, left_out in chooser.scope.situations.items() if not left_out)


def test_most_runs_fill_several_files_before_their_faults_and_some_keep_the_usual_size(chooser):
    plans = [run.plan for run in side_by_side(chooser, 14)]
    rolling = [plan for plan in plans if plan.aging.until == "rolled-file"]
    assert plans[1] in rolling
    assert len(rolling) >= 9
    for plan in rolling:
        file_bytes = int(plan.broker["mappedFileSizeCommitLog"])
        assert 4 * plan.load.send_batch < file_bytes / plan.load.message_bytes < plan.aging.messages / 2
    assert any("mappedFileSizeCommitLog" not in plan.broker for plan in plans)


@pytest.mark.parametrize("key", ["send_batch", "compress", "burst_every", "poison_share"])
def test_the_first_runs_come_with_and_without_each_feature_of_the_load(chooser, key):
    values = [getattr(run.plan.load, key) for run in side_by_side(chooser, 8)]
    assert 0 < values.count(getattr(Load(), key)) < len(values)


def test_the_users_sizes_and_features_stay():
    load = {"workload": "queue", "send_batch": 1, "compress": False, "message_bytes": 500}
    loads = loads_of({**RAFT, "load": load, "broker": {"mappedFileSizeCommitLog": "1000000"}})
    for run in side_by_side(RunChooser(loads, CrashSeeds.SOME, first=1), 5):
        assert {key: getattr(run.plan.load, key) for key in load} == load
        assert run.plan.broker == loads.plain.base.broker


@pytest.mark.parametrize(
    ("given", "expiring_runs"),
    [({}, 1), ({"broker": {"keep": "0"}}, 0), ({"load": {"workload": "queue", "rate": 900}}, 0)],
)
def test_retention_gets_one_early_run_with_consumers_unless_the_users_keys_rule_it_out(tmp_path, given, expiring_runs):
    system = tmp_path / "own.py"
    system.write_text(first_system_file(None) + WITH_CONSUMERS_AND_IDS + WITH_RETENTION)
    loads = loads_of({"cluster": {"system": str(system)}, "load": {"workload": "queue"}, **given})
    plans = [run.plan for run in side_by_side(RunChooser(loads, CrashSeeds.SOME, first=1), 4)]
    expiring = [check_plan(plan).plan for plan in plans if plan.broker.get("keep") == "50"]
    assert len(expiring) == expiring_runs
    for plan in expiring:
        assert plan.nemesis.situations == ("files-expire",)
        assert plan.load.consumes
        assert plan.aging.messages == 20 * plan.load.rate


def plans_with_lag_timer(folder, **tables):
    system = folder / "own.py"
    system.write_text(first_system_file(None) + WITH_LAG_TIMER)
    loads = loads_of({"cluster": {"system": str(system), "replicas": 3}, "load": {"workload": "queue"}, **tables})
    return [run.plan for run in side_by_side(RunChooser(loads, CrashSeeds.NONE, first=1), 16)]


def test_the_first_run_has_the_short_timer_and_no_run_that_destroys_a_copy_has(tmp_path):
    plans = plans_with_lag_timer(tmp_path)
    short = [plan for plan in plans if plan.broker.get("lag") == "4"]
    assert {"followers-dropped", "leader-cut-off"} <= set(plans[0].nemesis.situations)
    assert all(plan in short for plan in plans if "leader-cut-off" in plan.nemesis.situations)
    assert any(not plan.nemesis.situations for plan in short)
    destroying = [plan for plan in plans if "destroy" in map(kind_of, plan.nemesis.faults)]
    assert destroying
    assert not any(plan in short for plan in destroying)


def test_a_written_timer_stays_even_if_it_is_the_default(tmp_path):
    assert {plan.broker["lag"] for plan in plans_with_lag_timer(tmp_path, broker={"lag": "30"})} == {"30"}


@pytest.mark.parametrize(("load", "confirms"), [({}, True), ({"rate": 100}, True), ({"rate": 2000}, False)])
def test_consumers_await_confirmations_only_at_a_rate_that_they_can_follow(tmp_path, load, confirms):
    system = tmp_path / "own.py"
    source = WITH_CONSUMERS_AND_IDS.replace("to_retry_safely", "to_confirm_progress")
    system.write_text(first_system_file(None) + source)
    loads = loads_of({"cluster": {"system": str(system)}, "load": {"workload": "queue", **load}})
    assert ("ids" in loads.with_consumers.base.broker) == confirms


def test_rejections_get_a_run_of_their_own_after_the_other_situations(chooser):
    by_chance = finished(situations=("leader-cut-off",))
    drawn = side_by_side(chooser, 10, [by_chance])
    *others, last = [run for run in drawn if run.choice.purpose is Purpose.MISSING_SITUATIONS]
    assert last.choice.situations == ("rejected-at-failover",)
    assert last.plan.load.pushes
    assert last.plan.load.reconsume_share
    assert not any(run.plan.load.reconsume_share for run in others)


@pytest.mark.parametrize("load", [{"consume": "pull"}, {"reconsume_share": 0.0}, {"consumers": 0}])
def test_the_user_can_rule_rejections_out(load):
    loads = loads_of({**RAFT, "load": {"workload": "queue", **load}})
    assert RunChooser(loads, CrashSeeds.SOME, first=1).scope.situations["rejected-at-failover"]


def test_a_situation_that_did_not_occur_is_tried_again_but_does_not_block_the_search(chooser):
    every = tuple(chooser.scope.situations)
    runs = [finished(Choice(situations=every), situations=tuple(set(every) - {"leader-cut-off"}))]
    again = chooser.next_run(2, runs, []).choice
    assert again.situations == ("leader-cut-off",)
    assert chooser.next_run(3, [*runs, finished(again)], []).choice.situations == ()


@pytest.mark.slow
def test_later_runs_have_random_faults_file_moments_consumers_and_every_workload(chooser):
    drawn = side_by_side(chooser, 34)
    plans = [check_plan(run.plan).plan for run in drawn]
    random_faults = [" ".join(plan.nemesis.faults) for plan in plans if not plan.nemesis.situations]
    turns = [run.choice.turn for run in drawn if run.choice.turn is not None]
    assert turns[:11] == list(range(1, 12))
    assert any("when=file" in faults for faults in random_faults)
    assert any("consumer" in faults for faults in random_faults)
    assert {plan.load.workload for plan in plans} == {name for name, why in chooser.scope.workloads.items() if not why}


@pytest.mark.slow
def test_a_workload_without_messages_meets_a_failure_of_all_nodes(tmp_path):
    system = tmp_path / "own.py"
    system.write_text(first_system_file(None))
    workload = tmp_path / "writes.py"
    workload.write_text(WRITES)
    tables = {"cluster": {"system": str(system)}, "broker": {"sync": "true"}, "load": {"workload": str(workload)}}
    drawn = side_by_side(RunChooser(loads_of(tables), CrashSeeds.SOME, first=1), 6)
    aimed = set()
    for run in drawn:
        aimed.update(check_plan(run.plan).plan.nemesis.situations)
    assert aimed & {"all-lose-power", "all-killed"}


def test_clients_that_read_by_position_get_messages_of_which_many_fit_into_an_answer():
    chooser = RunChooser(loads_of({**RAFT, "load": {"workload": "log"}}), CrashSeeds.SOME, first=1)
    plans = [run.plan for run in side_by_side(chooser, 8) if run.choice.situations]
    assert max(plan.load.message_bytes for plan in plans) <= 4000


@pytest.mark.slow
def test_sends_wait_for_a_restarted_pair_in_every_kind_of_run():
    chooser = RunChooser(loads_of({"master": {"brokerRole": "SYNC_MASTER"}}), CrashSeeds.SOME, first=1)
    restarting = []
    for run in side_by_side(chooser, 20):
        kinds = set(map(kind_of, run.plan.nemesis.faults))
        if "consumers-hold-messages" in run.choice.situations or ("kill" in kinds and "promote" not in kinds):
            restarting.append(run.plan)
    assert any(not plan.nemesis.situations for plan in restarting)
    assert all(plan.load.operation_timeout.s > 5 for plan in restarting)  # syncFlushTimeout


@pytest.mark.slow
def test_a_new_workload_is_drawn_unless_the_plan_names_one(monkeypatch):
    monkeypatch.setitem(WORKLOADS, "later", replace(WORKLOADS["queue"], name="later"))
    assert "later" in [load.workload for load in loads_of(RAFT).others]
    assert loads_of({**RAFT, "load": {"workload": "queue"}}).others == ()


@pytest.mark.parametrize(
    ("given", "consumes", "retries"),
    [
        ({}, True, True),
        ({"broker": {"ids": "true"}}, True, True),
        ({"broker": {"ids": "false"}}, True, False),
        ({"broker": {"ack": "early"}}, False, True),
        ({"load": {"consumers": 0}}, False, True),
    ],
)
@pytest.mark.slow
def test_consumers_and_retries_are_added_unless_the_user_rules_them_out(tmp_path, given, consumes, retries):
    system = tmp_path / "own.py"
    system.write_text(first_system_file(None) + WITH_CONSUMERS_AND_IDS)
    loads = loads_of({"cluster": {"system": str(system)}, **given})
    load = loads.with_retries
    assert (load.base.load.consumes, load.has_retries) == (consumes, retries)
    assert bool(loads.why_no_consumers) != consumes
    assert given.get("broker", {}).items() <= load.base.broker.items()


FLIPPED = finished(proven={"corrupt": 1, "kill": 5}, known_losses=("bit-flip",))
KILLED = finished(proven={"kill": 5})
RARE = finished(proven={"kill": 5}, known_losses=("rare",))
RETURNED = finished(operations=("empty-return",), proven={"kill": 1, "promote": 1}, known_losses=("gap",))


@pytest.mark.parametrize(
    ("runs", "dropped"),
    [
        ([FLIPPED], {}),
        ([FLIPPED] * 4, {"corrupt": "bit-flip"}),
        ([KILLED, RARE, KILLED, RARE], {}),
        ([RETURNED, RETURNED], {"empty-return": "gap"}),
    ],
)
def test_only_a_fault_that_keeps_showing_a_defect_is_dropped(runs, dropped):
    assert dropped_faults(runs) == dropped


@pytest.mark.slow
def test_a_dropped_fault_is_in_no_later_plan(chooser):
    paused = finished(proven={"pause": 3}, known_losses=("stale-leader",))
    for earlier, is_drawn in (([], True), ([paused, paused], False)):
        plans = [run.plan for run in side_by_side(chooser, 24, earlier)]
        assert any("pause" in map(kind_of, plan.nemesis.faults) for plan in plans) == is_drawn


@pytest.mark.slow
@pytest.mark.parametrize(
    "tables",
    [
        {"load": {"send_batch": 100, "message_bytes": 256, "rate": 50}},
        {"load": {"send_batch": 300}},
        {"load": {"send_batch": 20}, "broker": {"mappedFileSizeCommitLog": 65536}},
        {"load": {"message_bytes": 30_000}, "broker": {"mappedFileSizeCommitLog": 65536}},
    ],
)
def test_a_batch_with_its_headers_fits_into_a_request_and_a_file(tables):
    for run in side_by_side(RunChooser(loads_of({**RAFT, **tables}), CrashSeeds.SOME, first=1), 14):
        load = check_plan(run.plan).plan.load
        assert load.send_batch * (load.message_bytes + 200) < int(run.plan.broker.get("mappedFileSizeCommitLog", 2**30))


def test_each_workload_with_a_check_of_its_own_comes_within_twelve_runs(chooser):
    loads = {run.choice.workload: run.plan.load for run in side_by_side(chooser, 12)}
    assert loads.keys() >= {"timers", "transactions", "ordered"}
    assert [name for name, load in loads.items() if load.undecided_share] == ["transactions"]


def test_the_checks_that_never_ran_are_counted_with_zero():
    counts = check_counts([finished(checks=("delivery",))])
    assert (counts["delivery"], counts["consumer-offsets-kept"]) == (1, 0)
    assert check_counts([finished()]) == {}  # a run that an older release has stored


@pytest.mark.parametrize("name", ["consumers-hold-messages", "backlog-at-crash", "pending-at-crash"])
def test_a_situation_that_is_named_alone_gets_its_load(name):
    tables, names = without_named_situations({**RAFT, "nemesis": {"adaptive": True, "situations": [name]}})
    (run,) = side_by_side(RunChooser(loads_of(tables), CrashSeeds.SOME, 1, names), 1)
    assert check_plan(run.plan).plan.nemesis.situations == (name,)
