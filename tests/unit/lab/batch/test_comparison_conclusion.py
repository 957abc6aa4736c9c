"""What a comparison concludes, what it repeats of its runs, and how it is found again."""

import json
from dataclasses import replace

import pytest
from click.testing import CliRunner

from checkers.declarations.claims import Claims
from checkers.declarations.vendor_differences import VendorDifferences
from checkers.explanation.warnings.run_warnings import NO_FAILOVER
from checkers.results.fault_row import Period
from checkers.results.result_warnings import Figure, ResultWarning, WarningKind
from lab.batch.comparison.conclusion import (
    Standing,
    cells_with_shorter_faults,
    conclusion,
    is_clearly_higher,
    recommendation,
    standing_of,
)
from lab.batch.comparison.data import render_json
from lab.batch.comparison.figures import DOWNTIME, MEDIAN, P99, CellResult, Comparison, Run
from lab.batch.comparison.guarantee import Guarantee
from lab.batch.comparison.notes import footnotes
from lab.batch.comparison.page import write_files
from lab.batch.comparison.screen import render_text
from lab.batch.comparison.stored_results import Recommendation
from lab.cli.main import main
from lab.stages.results.outcome import Fault, Outcome
from lab.stages.results.stored_comparisons import comparison_page

VALID = Outcome(verdict="valid", lost=0, faults=(Fault(title="kill"),))
BUSY = ResultWarning(WarningKind.MACHINE, "busy-machine", (Figure.DOWNTIME,))
WEAKER = VendorDifferences(release="Vendor 1", weaker_promises=("does not sync",), defects=(), command=None)


def cell(*outcomes, value="a"):
    return CellResult({"key": value}, "nats", tuple(Run(seed, outcome) for seed, outcome in enumerate(outcomes)))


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
    result = cell(VALID) if second_run is None else cell(VALID, replace(VALID, **second_run))
    assert standing_of(Comparison("plan", [0, 1], [result]), result) is standing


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
    result = cell(VALID) if second_run is None else cell(VALID, replace(VALID, **second_run))
    cells = [cell(VALID, VALID, value="b"), replace(result, name=name)]
    comparison = Comparison("plan", [0, 1], cells, recommendation=Recommendation("two pairs", "Run two pairs."))
    assert recommendation(comparison) == ("Recommended: Run two pairs." if is_recommended else "")
    assert json.loads(render_json(comparison))["recommendation"] == ("Run two pairs." if is_recommended else None)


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
    comparison = Comparison("plan", [0, 1], [healed, cell(*runs(7, 8, WarningKind.PROLONGED), value="elected")])
    assert cells_with_shorter_faults(comparison) == ([] if is_ranked else [healed])
    assert ("than healed" in conclusion(comparison)) is is_ranked


def test_screen_page_and_json_have_each_remark_and_each_cause_once(tmp_path):
    losing = [replace(VALID, verdict="invalid", lost=1, why=(f"cause-{n}",), remarks=(BUSY,)) for n in range(8)]
    comparison = Comparison("plan", range(8), [cell(*losing), cell(VALID, value="b")])
    write_files(comparison, tmp_path / "a.html")
    data = json.loads((tmp_path / "a.json").read_text())
    for text in (
        render_text(comparison, 80),
        (tmp_path / "a.html").read_text(),
        str(data["remarks"] + data["not_valid"]),
    ):
        assert {text.count(words) for words in (f"key=a: {BUSY.text}", *(run.reason for run in losing))} == {1}


def test_a_comparison_is_listed_and_opened_until_a_newer_run_begins(tmp_path):
    page = tmp_path / "plan-compared-0.html"
    write_files(Comparison("plan", [0], [cell(VALID)]), page)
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
    ignoring = Comparison("plan", [0], [replace(cell(VALID), ignored_keys=["key"])])
    assert "ignore key" in render_text(ignoring, 80).partition("verdict")[2]


def test_an_interruption_is_said_below_the_table():
    assert "Interrupted" in render_text(Comparison("plan", [0, 1], [cell(VALID)]), 80).partition("verdict")[2]


@pytest.mark.parametrize(("slowest_ms", "is_named"), [(800.0, True), (10.5, False)])
def test_a_slow_tail_is_a_cost_although_the_medians_are_equal(slowest_ms, is_named):
    quick, slow = cell(VALID, VALID), cell(VALID, VALID, value="b")
    for result, p99_ms in ((quick, 10.0), (slow, slowest_ms)):
        for run in result.runs:
            run.figures.update({MEDIAN: (5.0, 5.0), P99: (p99_ms, p99_ms)})
    assert ("than key=a" in conclusion(Comparison("plan", [0, 1], [quick, slow]))) is is_named
    unranked = conclusion(Comparison("plan", [0, 1], [quick, slow], has_equal_faults=False))
    assert "than key=a" not in unranked


@pytest.mark.parametrize(
    ("changes", "is_named"), [({}, True), ({"remarks": (NO_FAILOVER,)}, True), ({"lost": 1}, False)]
)
def test_the_sentence_warns_of_the_vendor_only_where_it_calls_a_cell_safe(changes, is_named):
    outcome = replace(VALID, vendor_differences=WEAKER, **changes)
    assert (WEAKER.release in conclusion(Comparison("plan", [0], [cell(outcome)]))) is is_named


def test_a_known_defect_does_not_hide_a_weaker_promise():
    both = VendorDifferences(release="Vendor 1", weaker_promises=("does not sync",), defects=("a",), command=None)
    assert "does not sync" in conclusion(Comparison("plan", [0], [cell(replace(VALID, vendor_differences=both))]))


def test_a_warning_of_the_stronger_cell_also_names_the_weaker_one():
    weak = replace(cell(VALID), guarantee=Guarantee(Claims(copies=1), ()))
    strong = cell(replace(VALID, vendor_differences=WEAKER), value="b")
    text = conclusion(Comparison("plan", [0], [weak, replace(strong, guarantee=Guarantee(Claims(copies=2), ()))]))
    assert weak.label in text.partition(WEAKER.release)[2]


@pytest.mark.slow
def test_an_asynchronous_master_is_not_commended_for_its_luck(tmp_path):
    command = "run host-lost --vary brokerRole=ASYNC_MASTER,SYNC_MASTER --seeds 1 --jobs 1 --simulated --rate 20 --json"
    result = CliRunner().invoke(main, [*command.split(), "--set", "load.poll_pause=500ms", "--out", str(tmp_path)])
    assert [one["standing"] for one in json.loads(result.stdout)["cells"]] == [Standing.ALLOWS_LOSS, Standing.KEPT]


@pytest.mark.parametrize("cell_count", [1, 2, 5])
def test_the_last_screen_has_the_table_and_the_conclusion(cell_count):
    warnings = tuple(ResultWarning(kind, f"{kind} " * 9, (Figure.DOWNTIME,)) for kind in WarningKind)
    faults = tuple(Fault(title=f"fault-{n}", rpo={"rpo_count": [1, 1], "proven": True}) for n in range(9))
    losing = replace(VALID, verdict="invalid", lost=9, rto_s=(20, 21), faults=faults, remarks=warnings, redelivered=1)
    cells = [cell(losing, VALID, value=f"LONG_SETTING_{number}") for number in range(cell_count)]
    comparison = Comparison("plan", [0, 1], cells)
    text = render_text(comparison, 80, "page")
    lines = text.splitlines()[-23:]
    assert all(f"  {fault.title}" in text for fault in faults)
    assert max(map(len, lines)) <= 80
    assert all(any(line.startswith(head) for line in lines) for head in ("plan on", "key ", "verdict "))
    assert " ".join(lines).endswith(f"{conclusion(comparison)} page")


def test_cells_get_numbers_if_their_values_would_push_the_table_off_the_screen():
    warned = replace(VALID, vendor_differences=WEAKER)
    outcomes = [warned, replace(VALID, verdict="invalid", lost=1), warned, warned, warned]
    keys = ("topic.min.insync.replicas", "topic.unclean.leader.election.enable", "topic.flush.messages", "acks")
    cells = [replace(cell(each), values=dict.fromkeys(keys, str(n) * 5)) for n, each in enumerate(outcomes)]
    lines = render_text(Comparison("plan", [0], cells), 80, "page").splitlines()[-23:]
    assert all(any(line.startswith(head) for line in lines) for head in ("plan on", "cell ", keys[0], "verdict "))
    assert "cell 2 lost messages" in " ".join(lines)


@pytest.mark.parametrize("affected", ["topic", "groups", "some-sends"])
def test_a_downtime_says_if_only_a_part_was_down(affected):
    down = {"affected": affected, "span": [1, 26], "silence": [1, 2], "groups": ["broker-a"], "group_count": 2}
    outcome = replace(VALID, rto_s=(25, 25), faults=(Fault(title="kill", rto={"rto": [25, 25], "down": down}),))
    warnings = footnotes(Comparison("plan", [0], [cell(outcome)])).remarks
    assert any(Figure.DOWNTIME in one.remark.figures for one in warnings) is (affected != "topic")
    assert ("only broker-a" in render_text(Comparison("plan", [0], [cell(outcome)]), 200)) is (affected == "groups")


def test_the_output_of_a_node_that_did_not_start_is_quoted_on_one_line():
    refused = cell(Outcome(why=("Traceback:\n  no lock",)))
    assert "Traceback: no lock" in render_text(Comparison("plan", [0], [refused]), 80)
