"""All cells of a comparison meet the same failures, and each leaves out what its mode or release lacks."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from lab.batch.comparison.combinations import combinations
from lab.batch.comparison.stored_results import StoredCell, stored_results
from lab.batch.suite_cells import Cell
from lab.cli.batches.comparison_cells import cell_drafts
from lab.cli.batches.shipped_suites import with_demand
from lab.cli.main import main
from lab.cli.options.plan_with_options import plan_of
from lab.errors import ExitCode, PlanError
from lab.plan.promotions import without_promotions
from lab.plan.schedules.faults import fault_schedule
from lab.plan.shipped_plans import find_plan
from lab.stages.checking.drawn_groups import DRAWN_GROUPS
from lab.stages.checking.options import RunOptions
from lab.systems.registry import driver_of
from lab.systems.rocketmq.settings import ATTEMPT_TIMEOUT, AVOIDS_FAILED, CONNECT_TIMEOUT, RETRIES_WEAK

MODES = "--vary mode=master-slave,dledger"
THREE = [["master-slave", "ASYNC_MASTER"], ["master-slave", "SYNC_MASTER"], ["dledger", ""]]


def dry_run(arguments):
    return CliRunner().invoke(main, ["run", *arguments.split(), "--seeds", "1", "--simulated", "--dry-run", "--json"])


@pytest.mark.parametrize(
    ("arguments", "values"),
    [
        (f"cut-destroy-promote {MODES} --vary brokerRole=ASYNC_MASTER,SYNC_MASTER", THREE),
        (f"cut-destroy-promote {MODES} --vary master.brokerRole=ASYNC_MASTER,SYNC_MASTER", THREE),
        ("which-mode", [*THREE, ["master-slave", "SYNC_MASTER"]]),
        ("which-mode --groups 2", THREE),
        ("which-mode --set broker.flushDiskType=ASYNC_FLUSH", THREE),
        ("which-mode --mode dledger", [[""]]),
        ("which-mode --set brokerRole=SYNC_MASTER", [["master-slave"], ["dledger"]]),
        ("--vary time_limit=60s,1m", [["60s"]]),
        ("--vary time-limit=30s,60s", [["30s"], ["60s"]]),
        ("--vary nemesis=kill:leader,pause:leader", [["kill:leader"], ["pause:leader"]]),
    ],
)
def test_each_different_cell_runs_once(arguments, values):
    result = dry_run(arguments)
    assert result.exit_code == ExitCode.VALID, result.output
    assert [list(cell["values"].values()) for cell in json.loads(result.stdout)["cells"]] == values


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (f"{MODES} --set brokerRoll=SYNC_MASTER", "brokerRoll"),
        ("which-mode --set brokerRoll=SYNC_MASTER", "brokerRoll"),
        (f"{MODES} --vary brokerRole=SYNC_MASTER,SYNK", "SYNK"),
        (f"{MODES} --vary slaveTimeout=1000,soon", "soon"),
        ("--vary mode=dledger,dleger", "dleger"),
        ("which-mode --mode controller", "no controller"),
        (f"{MODES} --nemesis transfer", "elect"),
        (f"{MODES} --nemesis kill:leader --nemesis promote", "different faults"),
    ],
)
def test_mistakes_and_unequal_faults_are_refused(arguments, words):
    result = dry_run(arguments)
    assert (result.exit_code, words in result.output) == (ExitCode.USAGE, True), result.output


@pytest.mark.parametrize(("varied", "are_equal"), [("flushDiskType=SYNC_FLUSH,ASYNC_FLUSH", False), ("rate=5,6", True)])
def test_cells_with_different_adaptive_faults_run_with_a_remark(varied, are_equal):
    result = dry_run(f"steady --set nemesis.adaptive=true --vary {varied}")
    assert result.exit_code == ExitCode.VALID, result.output
    comparison = json.loads(result.stdout)
    assert any("different faults" in remark for remark in comparison["remarks"]) != are_equal


def test_the_default_faults_are_equal_in_all_modes_and_systems():
    cells, _ = cell_drafts(None, RunOptions(), ["system=python,rocketmq", "mode=master-slave,dledger"])
    (schedule,) = {fault_schedule(cell.plan, 1) for cell in cells}
    assert (len(cells), {fault.kind for fault in schedule}) == (4, {"partition", "kill"})


def test_only_controllers_get_their_settings_and_only_pairs_an_operator():
    cells, _ = cell_drafts(Path("which-mode"), RunOptions(system="rocketmq"), ())
    for cell in cells:
        mode = cell.plan.cluster.mode
        assert ("allAckInSyncStateSet" in cell.keys) == (mode == "controller")
        assert len(cell.plan.fault) == (7 if mode == "master-slave" else 4)


def test_the_further_cell_of_the_modes_has_the_whole_advice():
    *_, cell = cell_drafts(Path("which-mode"), RunOptions(system="rocketmq", client="java"), ())[0]
    driver = driver_of(cell.plan)
    claims = driver.claims(cell.plan)
    assert (cell.plan.cluster.nodes, claims.copies, claims.leader_synced) == ((2, 2), 2, True)
    assert {RETRIES_WEAK, ATTEMPT_TIMEOUT, AVOIDS_FAILED, CONNECT_TIMEOUT, "slaveReadEnable"} <= cell.keys


def test_a_further_cell_takes_each_varied_value_that_it_does_not_set():
    cells, _ = cell_drafts(Path("which-mode"), RunOptions(), ["rate=5,6"])
    further = [(cell.combination.label, cell.plan.load.rate) for cell in cells if cell.combination.name]
    assert further == [("two pairs rate=5", 5), ("two pairs rate=6", 6)]


@pytest.mark.parametrize(
    "text",
    [
        'vary = ["rate=5,6"]\nfurther_cell = 3',
        'vary = ["rate=5,6"]\nfurther_cell = [{name = "a", set = ["groups"]}]',
        'vary = ["rate=5,6"]\nfurther_cell = [{name = "a", set = ["groups=2"]}, {name = "a", set = ["groups=3"]}]',
        'further_cell = [{name = "a", set = ["groups=2"]}]',
    ],
)
def test_a_wrong_further_cell_is_refused(tmp_path, text):
    (tmp_path / "plan.toml").write_text(text)
    result = dry_run(str(tmp_path / "plan.toml"))
    assert (result.exit_code, "further_cell" in result.output) == (ExitCode.USAGE, True), result.output


@pytest.mark.parametrize(
    ("options", "verdicts"),
    [
        ("", ["invalid", "valid", "invalid", "valid"]),
        ("--mode dledger --seed 9", ["invalid"]),
        ("--set inSyncReplicas=1 --mode master-slave", [None, None]),
    ],
)
def test_only_a_cell_with_the_measured_plan_has_a_stored_result(options, verdicts):
    cells = json.loads(dry_run(f"which-mode {options}").stdout)["cells"]
    assert [cell["stored"] and cell["stored"]["verdict"] for cell in cells] == verdicts


def test_the_recommended_cell_exists_and_passed_on_the_vendors_servers():
    stored = stored_results(find_plan(Path("which-mode")))
    drafts, _ = cell_drafts(Path("which-mode"), RunOptions(), ())
    assert stored.recommendation.cell in [draft.combination.name for draft in drafts]
    assert stored.cells[stored.recommendation.cell] == StoredCell("valid", (0, 0))


def test_a_release_runs_without_a_setting_that_came_later():
    options = RunOptions(system="rocketmq", settings=("inSyncReplicas=2",))
    cells, _ = cell_drafts(Path("cut-destroy-promote"), options, ["version=4.9.7,5.5.1"])
    assert [("inSyncReplicas" in cell.keys, bool(cell.notes)) for cell in cells] == [(False, True), (True, False)]


def test_a_fault_after_a_promotion_keeps_its_id_and_time():
    faults = [
        {"kind": "kill", "at": "5s", "for": "9s"},
        {"kind": "promote", "during": "f1", "at": "2s"},
        {"kind": "pause", "after": "f2", "at": "1s"},
    ]
    _, pause = without_promotions({"fault": faults})["fault"]
    assert pause == {"kind": "pause", "id": "f3", "during": "f1", "after": "", "at": "3s"}


def test_the_name_of_an_option_gives_way_to_a_setting():
    first = combinations(["replicas=2,3", "rate=5,6", "route-poll=2s,3s"], RunOptions(), 1, "rate".__eq__)[0]
    assert first.options == RunOptions(replicas=2, route_poll="2s", settings=("rate=5",))


def test_other_commands_refuse_a_plan_that_varies():
    with pytest.raises(PlanError, match="comparison"):
        plan_of(Path("which-mode"), RunOptions())


@pytest.mark.parametrize(
    ("plan", "groups", "is_remarked"),
    [("which-mode", 2, False), ("power-then-failover", 1, False), ("power-then-failover", 2, True)],
)
def test_faults_hit_one_group_or_the_result_says_that_they_may_not(plan, groups, is_remarked):
    remarks = json.loads(dry_run(f"{plan} --groups {groups}").stdout)["remarks"]
    assert any(DRAWN_GROUPS in remark for remark in remarks) == is_remarked


def test_the_table_of_modes_names_what_a_synchronous_pair_needs():
    assert any("inSyncReplicas=2" in remark for remark in json.loads(dry_run("which-mode").stdout)["remarks"])


@pytest.mark.parametrize(
    ("fixed", "varied", "count"),
    [
        ("master.brokerRole=SYNC_MASTER", "brokerRole=ASYNC_MASTER,SYNC_MASTER", 1),
        ("slave.flushDiskType=SYNC_FLUSH", "flushDiskType=ASYNC_FLUSH,SYNC_FLUSH", 1),
        ("flushDiskType=SYNC_FLUSH", "slave.flushDiskType=ASYNC_FLUSH,SYNC_FLUSH", 0),
    ],
)
def test_a_setting_that_the_varied_values_replace_is_named(fixed, varied, count):
    _, left_out = cell_drafts(Path("baseline"), RunOptions(settings=(fixed, "load.rate=9")), [varied])
    assert len(left_out) == count


@pytest.mark.parametrize(("settings", "is_alone"), [((), False), (("judge.bounds.rto_s=9",), True)])
def test_a_scenario_with_a_bound_runs_alone_like_such_a_cell(settings, is_alone):
    plan = plan_of(Path("kill-restart"), RunOptions(settings=settings))
    assert with_demand(Cell("S", "", "sync", expected="valid", seed=1, rate=9), plan).is_alone is is_alone
