"""What a comparison concludes, what it repeats of its runs, and how it is found again."""

import json
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import pytest
from click.testing import CliRunner

from checkers.declarations.claims import Claims
from checkers.declarations.vendor_differences import VendorDifferences
from checkers.explanation.warnings.run_warnings import NO_FAILOVER
from checkers.results.fault_row import Period
from checkers.results.reasons import Sentence, SentenceKind
from checkers.results.result_warnings import Figure, ResultWarning, WarningKind
from checkers.results.summary import Cause
from lab.batch.comparison.guarantee import Guarantee
from lab.batch.comparison.stored_results import Recommendation, StoredCell
from lab.batch.partitions.outages import CutEffects
from lab.batch.table.answer import cells_with_shorter_faults, conclusion, is_clearly_higher
from lab.batch.table.data import publish, render_json
from lab.batch.table.documents import render_page, render_screen
from lab.batch.table.figures import DOWNTIME, MEDIAN, P99, Run
from lab.batch.table.result import Standing
from lab.cli.batches.comparison_cells import cell_drafts, is_changed
from lab.cli.main import main
from lab.stages.checking.options import RunOptions
from lab.stages.results.outcome import Fault, Outcome
from lab.stages.results.stored_comparisons import comparison_page
from tests.batch_results import cell, comparison, flat, page_text, screen_table

VALID = Outcome(verdict="valid", lost=0, faults=(Fault(title="kill"),))
BUSY = ResultWarning(WarningKind.MACHINE, "busy-machine", (Figure.DOWNTIME,))
WEAKER = VendorDifferences(release="Vendor 1", weaker_promises=("does not sync",), defects=(), command=None)


@pytest.mark.parametrize(
    ("second_run", "standing"),
    [
        ({}, Standing.KEPT),
        ({"remarks": (NO_FAILOVER,)}, Standing.NO_FAILOVER),
        ({"faults": ()}, Standing.NO_FAULT),
        ({"lost": 3}, Standing.LOST),
        ({"never_handled": 3}, Standing.UNHANDLED),
        ({"verdict": "invalid"}, Standing.BROKEN),
        ({"verdict": "unknown"}, Standing.UNDECIDED),
        (None, Standing.UNDECIDED),
    ],
)
def test_a_cell_is_safe_only_if_every_seed_shows_it(second_run, standing):
    result = cell(VALID, missing_runs=1) if second_run is None else cell(VALID, replace(VALID, **second_run))
    assert result.standing is standing


@pytest.mark.parametrize(
    ("second_run", "name", "is_recommended"),
    [
        ({}, "two pairs", True),
        ({"remarks": (NO_FAILOVER,)}, "two pairs", True),
        ({}, "another cell", False),
        ({"verdict": "unknown"}, "two pairs", False),
        ({"verdict": "invalid"}, "two pairs", False),
        ({"lost": 3}, "two pairs", False),
        ({"faults": ()}, "two pairs", False),
        (None, "two pairs", False),
    ],
)
def test_only_a_cell_that_passed_every_seed_is_recommended(second_run, name, is_recommended):
    result = cell(VALID, missing_runs=1) if second_run is None else cell(VALID, replace(VALID, **second_run))
    cells = [cell(VALID, VALID, value="b"), replace(result, name=name)]
    result = comparison(*cells, recommendation=Recommendation("two pairs", "Run two pairs."))
    screen = render_screen(result, None)
    assert ("Run two pairs." in screen, "(recommended)" in screen) == (is_recommended, is_recommended)
    assert json.loads(render_json(result))["recommendation"] == ("Run two pairs." if is_recommended else None)


@pytest.mark.parametrize(
    ("first_s", "second_s", "remarks", "is_higher"),
    [
        ((9, 10), (1, 2), (), True),
        ((9,), (1,), (), False),
        ((2, 10), (1, 3), (), False),
        ((9.1, 9.1), (9, 9), (), False),
        ((9, 10), (1, 2), (BUSY,), False),
    ],
)
def test_a_difference_in_time_needs_separate_ranges(first_s, second_s, remarks, is_higher):
    cells = (cell(*(replace(VALID, rto_s=(s, s), remarks=remarks) for s in times)) for times in (first_s, second_s))
    assert is_clearly_higher(DOWNTIME, *cells) is is_higher


@pytest.mark.parametrize(("fault_s", "is_ranked"), [(3, False), (8, True)])
def test_a_cell_is_not_faster_because_its_faults_were_shorter(fault_s, is_ranked):
    def runs(down_s, fault_s, kind):
        fault = Fault(title="pause", injection=Period(2, 2), healing=Period(2 + fault_s, 2 + fault_s))
        return [replace(VALID, rto_s=(down_s, down_s), faults=(fault,), remarks=(ResultWarning(kind, "remark"),))] * 2

    healed = cell(*runs(3, fault_s, WarningKind.FAULT_LENGTH), value="healed")
    cells = [healed, cell(*runs(7, 8, WarningKind.PROLONGED), value="elected")]
    assert cells_with_shorter_faults(cells) == ([] if is_ranked else [healed])
    assert (
        "3.0 s with key=healed, and for up to 7.0 s with key=elected." in conclusion(comparison(*cells))
    ) is is_ranked


def test_a_shorter_downtime_of_one_seed_may_be_chance():
    cells = (cell(replace(VALID, rto_s=(s, s)), value=str(s)) for s in (1, 9))
    assert "9.0 s with key=9, which may be chance." in conclusion(comparison(*cells))


def losing(count, name="taken-over", **settings):
    causes = (Cause(name, "lost", count, settings=settings),)
    return replace(VALID, verdict="invalid", lost=count, why=(f"{count} went by {name}.",), causes=causes)


def test_the_screen_has_each_cause_once_and_the_page_has_each_run():
    runs = [losing(1), losing(3), losing(2, "power-lost"), replace(losing(2), other_failures={"lost": ("order",)})]
    result = comparison(cell(*runs), cell(losing(4), value="b"))
    assert [line[10:] for line in render_screen(result, Path("p")).splitlines() if line.startswith("Cause:")] == [
        "key=b (and 1 more like it): 4 went by taken-over.",
        "key=a: 2 went by power-lost.",
        "key=a: 2 went by taken-over.",
    ]
    assert all(run.reason in page_text(render_page(result, Path("p")).decode()) for run in runs)


@pytest.mark.parametrize(
    ("other", "settings", "words"),
    [
        (VALID, {"broker.copies": "2", "sync": "on"}, "That lost nothing in these runs."),
        (VALID, {"copies": "2"}, "key=b lost nothing in these runs, which did not test sync=on."),
        (VALID, {"copies": "1"}, "These runs did not test that."),
        (replace(VALID, verdict="unknown"), {"copies": "2", "sync": "on"}, "These runs did not test that."),
        (replace(VALID, faults=()), {"copies": "2", "sync": "on"}, "These runs did not test that."),
        (replace(VALID, faults=(Fault(kind="clock"),)), {"copies": "2", "sync": "on"}, "These runs did not test that."),
        (losing(1), {"copies": "2", "sync": "on"}, "With that, key=b still lost messages."),
    ],
)
def test_advice_is_called_tested_only_if_a_cell_has_survived_with_it(other, settings, words):
    result = comparison(cell(losing(5, copies="2", sync="on")), cell(other, value="b", settings=settings))
    assert conclusion(result).endswith(f"Change: use copies=2 and sync=on. {words}")


def test_advice_comes_with_its_drawback():
    lost = losing(5, copies="2")
    drawback = Sentence(SentenceKind.DRAWBACK, "Sends may stop.")
    lost = replace(lost, why=(lost.reason, drawback.text), sentences=(drawback,))
    assert conclusion(comparison(cell(lost))).endswith("not test that. Sends may stop.")


@pytest.mark.parametrize("part", ["", "only broker-a"])
def test_the_answer_says_if_the_longest_outage_hit_only_a_part(part):
    with patch("lab.batch.table.answer.down_part", return_value=part):
        assert ("in part" in conclusion(comparison(cell(replace(VALID, rto_s=(3, 3)))))) is bool(part)


@pytest.mark.parametrize(
    ("options", "is_tested"),
    [
        ({"simulated": True, "seed": 4}, True),
        ({"system": "rocketmq", "client": "java"}, True),
        ({"namesrvs": 1}, False),
    ],
)
def test_the_manuals_recommendation_is_called_tested_only_if_its_cell_is_unchanged(options, is_tested):
    path, options = Path("which-mode"), RunOptions(**options)
    changed = is_changed(path, cell_drafts(path, options, ())[0], options, "two pairs")
    advised = Recommendation("two pairs", "Run two pairs.")
    result = comparison(cell(VALID, name="two pairs"), recommendation=advised, is_plan_changed=changed)
    assert ("That lost nothing" in conclusion(result)) is is_tested


@pytest.mark.parametrize(
    ("verdict", "missing", "text"),
    [("valid", 0, "yes"), ("unknown", 0, "yes in 1 of 2 runs"), ("valid", 1, "yes in 2 of 3 runs")],
)
def test_reads_are_called_linearizable_only_for_the_runs_that_show_it(verdict, missing, text):
    one = cell(VALID, replace(VALID, verdict=verdict), missing_runs=missing, cut=CutEffects(VALID))
    with patch.object(Run, "linearizable", {"reads": "yes"}):
        assert ["linearizable reads", text] in screen_table(render_screen(comparison(one), None, 200))
        assert ("Reads: linearizable" in conclusion(comparison(one))) is (text == "yes")


def test_the_advice_for_one_system_is_not_mixed_with_that_for_another():
    result = comparison(cell(losing(5, copies="2")), cell(losing(5, acks="all"), value="b", cluster="other"))
    assert "for toy, use copies=2. These runs did not test that. For other, use acks=all." in conclusion(result)


def test_a_setting_that_differs_is_in_the_table_and_only_an_equal_one_is_called_equal():
    first = cell(VALID, settings={"same": "1", "retries": "0", "only": "x"})
    result = comparison(first, cell(VALID, value="b", settings={"same": "1", "retries": "2"}))
    assert screen_table(render_screen(result, None))[:2] == [["key", "a", "b"], ["retries", "0", "2"]]
    assert "only x –" in page_text(render_page(result, Path("p")).decode())
    assert json.loads(render_json(result))["fixed_settings"] == ["same=1"]


def test_a_loss_on_the_vendors_servers_is_in_the_answer():
    result = comparison(cell(VALID, stored=StoredCell("invalid", (1, 2))), stored_servers="Vendor 1")
    assert "On Vendor 1, key=a lost messages, too." in conclusion(result)
    assert "none is needed against a loss" not in conclusion(result)


def test_a_comparison_is_listed_and_opened_until_a_newer_run_begins(tmp_path):
    page = tmp_path / "plan-compared-0.html"
    publish(comparison(cell(VALID)), page)
    assert {comparison_page(name, tmp_path) for name in (None, page.stem, str(page))} == {page}
    newer_run = tmp_path / "plan" / "29990101T000000Z"
    newer_run.mkdir(parents=True)
    (newer_run / "plan.toml").touch()
    assert comparison_page(None, tmp_path) is None
    assert page.stem in CliRunner().invoke(main, ["runs", "--out", str(tmp_path)]).output
    assert page.name in (tmp_path / "index.html").read_text()


def test_a_harmless_fault_does_not_make_a_pair_safe(tmp_path):
    command = "run --mode master-slave --nemesis clock:leader --rate 20 --time-limit 15s --seeds 1 --jobs 1 --simulated"
    result = CliRunner().invoke(main, [*command.split(), "--json", "--out", str(tmp_path)])
    assert json.loads(result.stdout)["cells"][0]["standing"] == Standing.NO_FAILOVER


def test_a_fault_that_names_the_master_by_its_node_allows_a_loss(tmp_path):
    command = (
        "run --vary nemesis=power:broker-a-0,power:broker-a-1 --rate 20 --time-limit 10s --seeds 1 --jobs 1 --json"
    )
    weak = "--mode master-slave --set flushDiskType=ASYNC_FLUSH --simulated"
    result = CliRunner().invoke(main, [*command.split(), *weak.split(), "--out", str(tmp_path)])
    assert [one["allows_loss"] for one in json.loads(result.stdout)["cells"]] == [True, False]


@pytest.mark.parametrize("option", ["--vary useReentrantLockWhenPutMessage=true,false", "--vary rate=5,6"])
def test_a_varied_setting_that_the_servers_ignore_is_a_deciding_remark(option):
    command = f"run {option} --set sendMessageThreadPoolNums=4 --seeds 1 --simulated --dry-run --json"
    warnings = json.loads(CliRunner().invoke(main, command.split()).stdout)["remarks"]
    assert any("servers ignore" in warning for warning in warnings) is ("rate" not in option)


def test_an_interruption_is_said_below_the_table():
    assert "Interrupted" in render_screen(comparison(cell(VALID, missing_runs=1)), Path("p")).partition("verdict")[2]


@pytest.mark.parametrize(("slowest_ms", "is_named"), [(800.0, True), (10.5, False)])
def test_a_slow_tail_is_a_cost_although_the_medians_are_equal(slowest_ms, is_named):
    quick, slow = cell(VALID, VALID), cell(VALID, VALID, value="b")
    for result, p99_ms in ((quick, 10.0), (slow, slowest_ms)):
        for run in result.runs:
            run.figures.update({MEDIAN: (5.0, 5.0), P99: (p99_ms, p99_ms)})
    assert ("than key=a" in conclusion(comparison(quick, slow))) is is_named
    unranked = conclusion(comparison(quick, slow, has_equal_faults=False))
    assert "than key=a" not in unranked


@pytest.mark.parametrize(
    ("changes", "is_named"), [({}, True), ({"remarks": (NO_FAILOVER,)}, True), ({"lost": 1}, False)]
)
def test_the_sentence_warns_of_the_vendor_only_where_it_calls_a_cell_safe(changes, is_named):
    outcome = replace(VALID, vendor_differences=WEAKER, **changes)
    assert (WEAKER.release in conclusion(comparison(cell(outcome)))) is is_named


def test_a_known_defect_does_not_hide_a_weaker_promise():
    both = VendorDifferences(release="Vendor 1", weaker_promises=("does not sync",), defects=("a",), command=None)
    assert "does not sync" in conclusion(comparison(cell(replace(VALID, vendor_differences=both))))


def test_a_warning_of_the_stronger_cell_also_names_the_weaker_one():
    weak = replace(cell(VALID), guarantee=Guarantee(Claims(copies=1), ()))
    strong = cell(replace(VALID, vendor_differences=WEAKER), value="b")
    text = conclusion(comparison(weak, replace(strong, guarantee=Guarantee(Claims(copies=2), ()))))
    assert weak.label in text.partition(WEAKER.release)[2]


@pytest.mark.slow
def test_an_asynchronous_master_is_not_commended_for_its_luck(tmp_path):
    command = "run host-lost --vary brokerRole=ASYNC_MASTER,SYNC_MASTER --seeds 1 --jobs 1 --simulated --rate 20 --json"
    result = CliRunner().invoke(main, [*command.split(), "--set", "load.poll_pause=500ms", "--out", str(tmp_path)])
    assert [one["standing"] for one in json.loads(result.stdout)["cells"]] == [Standing.ALLOWS_LOSS, Standing.KEPT]


@pytest.mark.parametrize("affected", ["topic", "groups", "some-sends"])
def test_a_downtime_says_if_only_a_part_was_down(affected):
    down = {"affected": affected, "span": [1, 26], "silence": [1, 2], "groups": ["broker-a"], "group_count": 2}
    outcome = replace(VALID, rto_s=(25, 25), faults=(Fault(title="kill", rto={"rto": [25, 25], "down": down}),))
    result = comparison(cell(outcome))
    assert ("25.0 (partial)" in render_screen(result, None)) is (affected != "topic")
    assert ("only broker-a" in render_page(result, Path("p")).decode()) is (affected == "groups")


def test_the_output_of_a_node_that_did_not_start_is_quoted():
    refused = cell(Outcome(why=("Traceback:\n  no lock",)))
    assert "Traceback: no lock" in flat(render_screen(comparison(refused), None))
