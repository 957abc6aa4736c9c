"""The partition matrix ends with its table on the terminal, and with a page whose cells lead to the runs' reports."""

import re
from concurrent.futures import Future
from pathlib import Path
from urllib.parse import unquote

import pytest
from click.testing import CliRunner, Result

from checkers.results.fault_course import CourseKind, FaultCourse
from lab.batch.executors import LocalExecutor
from lab.batch.partitions.drawing import render_cut
from lab.batch.partitions.measured_cut import Cut
from lab.plan.plan import Plan
from lab.stages.results.outcome import Fault, Outcome
from nemesis.parsing.shape_parsing import SHAPES
from tests.batch_results import screen_table
from tests.partition_cuts import EFFECTS
from tests.partition_matrix import read_matrix
from tests.partition_matrix_run import MATRIX, main


@pytest.fixture(autouse=True)
def wide_screen(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("lab.batch.table.documents.screen_width", lambda: 300)


def run_replication(tmp_path: Path, cell: str) -> Result:
    """Simulate a matrix with one cell. Like the matrices of earlier releases, it defines no configurations."""
    common = MATRIX.read_text().partition("[configuration.")[0].replace("rate = 100", "rate = 30")
    matrix = tmp_path / "matrix.toml"
    matrix.write_text(f'{common}[[case]]\nshape = "replication"\nASYNC_MASTER = {cell}\n')
    return CliRunner().invoke(main, ["--simulated", "--matrix", str(matrix), "--out", str(tmp_path / "runs")])


@pytest.mark.slow
def test_a_cell_draws_its_cut_and_links_to_the_report_of_its_run(tmp_path: Path) -> None:
    result = run_replication(tmp_path, '"valid"')
    out = tmp_path / "runs"
    assert result.exit_code == 0, result.output
    assert re.search(r"^replication ASYNC_MASTER +valid +as expected", result.stdout, re.MULTILINE)
    assert "1 of 1 cuts are as expected" in result.stdout
    assert f"page: {out / 'matrix.html'}" in result.stdout
    page = (out / "matrix.html").read_text()
    assert "linearizable: yes, both sends and reads" in page
    assert "<title>cut: master and slave</title>" in page
    assert (page.count('class="cut"'), page.count('class="one-way"')) == (1, 0)
    (link,) = re.findall(r'<a [^>]*href="([^"]+)">kept serving', page)
    report = out / unquote(link)
    assert report.is_file()
    assert "partition:replication" in report.with_name("plan.toml").read_text()


@pytest.mark.slow
def test_a_valid_run_without_the_effect_of_its_cell_fails_the_matrix(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("lab.batch.partitions.matrix.MORE_RUNS", 0)
    result = run_replication(tmp_path, '{ effects = ["a replica lags", "failover"] }')
    assert result.exit_code == 1, result.output
    assert re.search(r"^replication ASYNC_MASTER +unknown +inconclusive", result.stdout, re.MULTILINE)
    assert "a replica lags; missing: failover" in (tmp_path / "runs" / "matrix.html").read_text()


def test_a_cut_in_one_direction_is_drawn_with_an_arrow() -> None:
    labels = {"broker-a-0": "master", "broker-a-1": "slave", "client-1": "<client>"}
    drawing = render_cut(Cut(labels, [("client-1", "broker-a-0")], "broker-a-1", brokers=[*labels][:2]))
    assert "<title>cut: &lt;client&gt; to master</title>" in drawing
    assert (drawing.count('class="one-way"'), drawing.count("slave ★")) == (1, 1)


def test_each_cell_names_an_effect_and_each_shape_has_a_row() -> None:
    cases = read_matrix(MATRIX)
    assert all(case.effects and set(case.effects) <= set(EFFECTS) for case in cases)
    assert {case.shape for case in cases} >= set(SHAPES)


def test_an_unexpected_loss_and_a_missing_loss_fail_the_matrix(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def submit(_: LocalExecutor, plan: Plan, name: str) -> Future[Outcome]:
        lost = 3 if plan.name in ("ring-sync_master", "replication-promote-async_master") else 0
        future: Future[Outcome] = Future()
        rto = {"state": "none visible", "rto": [0.0, 0.1], "certain": None}
        faults = (Fault(kind="partition", rto=rto, course=FaultCourse(kind=CourseKind.KEPT_SERVING)),)
        verdict = "invalid" if lost else "valid"
        future.set_result(Outcome(verdict, acknowledged=90, lost=lost, folder=plan.name, faults=faults))
        return future

    monkeypatch.setattr(LocalExecutor, "submit", submit)
    result = CliRunner().invoke(main, ["--out", str(tmp_path)])
    assert result.exit_code == 1, result.output
    rows = {row: cells for row, *cells in screen_table(result.stdout)}
    lost = "invalid: lost 3 messages; kept serving"
    assert rows["ring"] == ["kept serving", f"{lost} (failed: expected valid)", "kept serving"]
    assert rows["replication+promote"] == [lost, "kept serving", "–"]
    assert "35 of 37 cells are as expected" in result.stdout
    assert re.findall("lab replay (.*)", result.stdout) == ["isolate-master-promote-async_master", "ring-sync_master"]


def test_an_unknown_shape_is_refused_before_any_run(tmp_path: Path) -> None:
    result = CliRunner().invoke(main, ["--shape", "rings", "--out", str(tmp_path / "runs")])
    assert result.exit_code == 2
    assert "no shape 'rings', only isolate-master+promote" in result.output
    assert not (tmp_path / "runs").exists()
