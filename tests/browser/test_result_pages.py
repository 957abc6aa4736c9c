"""The pages of a comparison, a matrix, a suite and an assessment say what their commands say, also on paper and on a
phone. The commands get made-up outcomes in place of runs."""

import json
import re
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner
from playwright.sync_api import Page, expect

from checkers.results.result_warnings import Figure, ResultWarning, WarningKind
from lab.advice.assessment.rendering import write_page
from lab.batch.executors import LocalExecutor
from lab.batch.forking_executor import ForkingExecutor
from lab.cli.main import main
from lab.stages.results.outcome import Fault, Outcome
from tests.assessments import LOSING, SAFE, assessment, candidate
from tests.browser.conftest import Open
from tests.browser.paper import PAPERS, within_sheet

pytestmark = pytest.mark.slow

PHONE = {"width": 390, "height": 844}
WARNINGS = (
    ResultWarning(WarningKind.CAVEAT, "On all."),
    ResultWarning(WarningKind.CAVEAT, "On the downtime.", (Figure.DOWNTIME,)),
)
KEPT = Outcome("valid", lost=0, acknowledged=4020, rto_s=(1, 2), faults=(Fault(title="kill"),), remarks=WARNINGS)
LOST = replace(KEPT, verdict="invalid", lost=1630, why=("1,630 messages are lost.",))
both_results = pytest.mark.parametrize("outcome", [KEPT, LOST], ids=["passing", "failing"])

Lab = Callable[[str, Outcome], str]


@pytest.fixture
def lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Lab:
    """Return a function that calls a command whose runs all have one outcome, and returns its output."""

    def call(command: str, outcome: Outcome) -> str:
        ended: Future[Outcome] = Future()
        ended.set_result(outcome)
        for executor in (LocalExecutor, ForkingExecutor):
            monkeypatch.setattr(executor, "submit", lambda *_: ended)
        arguments = [*command.split(), "--simulated", "--jobs", "1", "--out", str(tmp_path)]
        return CliRunner().invoke(main, arguments, catch_exceptions=False).stdout

    return call


def page_in_index(open_page: Open, folder: Path) -> Page:
    """Open on a phone the only page that the folder's index lists, under that page's title."""
    link = open_page(folder / "index.html", java_script_enabled=False).get_by_role("link")
    page = open_page(folder / link.get_attribute("href"), java_script_enabled=False, viewport=PHONE)
    assert page.title() == link.inner_text()
    assert page.evaluate("document.documentElement.scrollWidth") <= PHONE["width"]
    return page


def column(page: Page, name: str) -> list[str]:
    return page.locator("table").first.locator(f'td[data-name="{name}"]').all_inner_texts()


@both_results
def test_a_comparison(lab: Lab, tmp_path: Path, open_page: Open, outcome: Outcome) -> None:
    data = json.loads(lab("run which-mode --seeds 1 --json", outcome))
    page = page_in_index(open_page, tmp_path)
    expect(page.get_by_text(data["conclusion"])).to_be_in_viewport(ratio=1)
    assert page.get_by_text("Recommended:").count() == bool(data["recommendation"]) == (outcome is KEPT)
    for cell in data["cells"]:
        (run,) = cell["runs"]
        assert column(page, cell["label"])[:2] == [run["verdict"], f"{run['figures']['lost'][0]:,}"]
    expect(page.locator('td[data-name="two pairs"]').first).to_be_in_viewport(ratio=1)
    numbered = set(re.findall(r"^\[(\d+)\]", page.locator("main").inner_text(), re.MULTILINE))
    referred = re.findall(r"\[([\d, ]+)\]", page.locator(".results").inner_text())
    assert numbered == {number for numbers in referred for number in numbers.split(", ")} != set()
    for warning in data["remarks"]:
        expect(page.get_by_text(warning).first).to_be_visible()


@pytest.mark.parametrize(
    ("command", "paper"),
    [("run which-mode", "A4"), (f"run --vary load.rate={','.join(map(str, range(101, 121)))}", "Letter")],
)
def test_the_last_column_of_a_comparison_is_printed(
    lab: Lab, tmp_path: Path, open_page: Open, command: str, paper: str
) -> None:
    lab(f"{command} --seeds 1", LOST)
    assert within_sheet(page_in_index(open_page, tmp_path), ".results tr:nth-child(2) td:last-child", paper, "1,630")


@both_results
def test_a_matrix(lab: Lab, tmp_path: Path, open_page: Open, outcome: Outcome) -> None:
    data = json.loads(lab("run partitions --mode dledger --cuts isolate-leader,isolate-follower --json", outcome))
    page = page_in_index(open_page, tmp_path)
    assert page.title().startswith("Partitions of the built-in brokers, mode dledger")
    assert data["conclusion"] in " ".join(page.locator("p > b").all_inner_texts())
    expect(page.locator("p > b").last).to_be_in_viewport(ratio=1)
    assert column(page, "verdict") == [cell["verdict"] for cell in data["cells"]] == [outcome.verdict] * 2
    assert column(page, "lost") == [f"{cell['lost']:,}" for cell in data["cells"]]
    last_cell = "section > table tr:last-child td:last-child"
    assert within_sheet(page, last_cell, PAPERS[outcome is LOST], data["cells"][-1]["what_happened"])


@both_results
def test_a_suite(lab: Lab, tmp_path: Path, open_page: Open, outcome: Outcome) -> None:
    markdown = lab("suite --only S1 --markdown", outcome)  # it has no JSON
    page = page_in_index(open_page, tmp_path)
    row = next(line for line in markdown.splitlines() if line.startswith("| S1 "))
    results = page.locator("td .toned").all_inner_texts()
    assert len(results) == row.count("|") - 3
    assert all(result in row and ("1,630" in result) == (outcome is LOST) for result in results)
    assert page.locator(f"td .tone-{outcome.verdict}").count() == len(results)
    assert within_sheet(page, "td:last-child", PAPERS[outcome is LOST], results[-1])


@pytest.mark.parametrize(("rows", "paper"), [((SAFE,), "A4"), ((LOSING, SAFE), "Letter")], ids=["passing", "failing"])
def test_an_assessment(tmp_path: Path, open_page: Open, rows: tuple, paper: str) -> None:
    result = assessment(candidate(*rows))
    data = result.to_json()
    page = open_page(write_page(result, tmp_path / "assessment.html"), java_script_enabled=False, viewport=PHONE)
    expect(page.locator(f".brief.tone-{data['verdict']} dd").first).to_be_in_viewport(ratio=1)
    results = page.locator(".events td.result").all_inner_texts()
    assert [re.findall(r"loses ([\d,]+)", text) for text in results] == [
        [f"{row['lost']:,}"] * bool(row["lost"]) for row in data["rows"]
    ]
    assert within_sheet(page, ".events tbody:first-of-type td.result", paper, results[0])
