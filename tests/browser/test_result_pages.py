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


def answer_on(page: Page) -> str:
    """Return the top of a page without what was tested, and assert that a phone shows its beginning."""
    expect(page.locator(".brief dd").nth(1)).to_be_in_viewport(ratio=1)
    labels, texts = (page.locator(".brief").first.locator(part).all_inner_texts()[1:] for part in ("dt", "dd"))
    return " ".join(f"{label}: {text}" for label, text in zip(labels, texts, strict=True))


@both_results
def test_a_comparison(lab: Lab, tmp_path: Path, open_page: Open, outcome: Outcome) -> None:
    data = json.loads(lab("run which-mode --seeds 1 --json", outcome))
    page = page_in_index(open_page, tmp_path)
    assert answer_on(page) == data["conclusion"]
    assert bool(page.get_by_text("(recommended)").count()) == bool(data["recommendation"]) == (outcome is KEPT)
    names = page.locator("table").first.locator("td:first-child").all_inner_texts()
    for cell in data["cells"]:
        (run,) = cell["runs"]
        label = cell["label"] + " (recommended)" * (cell["label"] == "two pairs" and outcome is KEPT)
        texts = dict(zip(names, column(page, label), strict=True))
        assert [texts["verdict"], texts["lost messages"]] == [run["verdict"], f"{run['figures']['lost'][0]:,}"]
    for warning in WARNINGS:
        expect(page.get_by_text(warning.text)).to_be_visible()


@pytest.mark.parametrize(
    ("command", "paper"),
    [("run which-mode", "A4"), (f"run --vary load.rate={','.join(map(str, range(101, 121)))}", "Letter")],
)
def test_the_last_cell_of_a_comparison_is_printed(
    lab: Lab, tmp_path: Path, open_page: Open, command: str, paper: str
) -> None:
    lab(f"{command} --seeds 1", LOST)
    row = "tr:nth-child(1 of :has(.tone-invalid))" if "which-mode" in command else "tr:last-child"
    last = f"section:first-child {row} td:nth-last-child(1 of :has(.tone-invalid))"
    assert within_sheet(page_in_index(open_page, tmp_path), last, paper, "invalid" if "which" in command else "1,630")


@both_results
def test_a_matrix(lab: Lab, tmp_path: Path, open_page: Open, outcome: Outcome) -> None:
    data = json.loads(lab("run partitions --mode dledger --cuts isolate-leader,isolate-follower --json", outcome))
    page = page_in_index(open_page, tmp_path)
    assert page.title().startswith("Partitions of the built-in brokers (simulated), mode dledger")
    assert answer_on(page) == data["conclusion"]
    assert column(page, "verdict") == [cell["verdict"] for cell in data["cells"]] == [outcome.verdict] * 2
    assert column(page, "lost messages") == [f"{cell['lost']:,}" for cell in data["cells"]]
    last_cell = "section:first-child table tr:last-child td:last-child"
    assert within_sheet(page, last_cell, PAPERS[outcome is LOST], "not tested")


@both_results
def test_a_suite(lab: Lab, tmp_path: Path, open_page: Open, outcome: Outcome) -> None:
    markdown = lab("suite --only S1 --markdown", outcome)  # it has no JSON
    page = page_in_index(open_page, tmp_path)
    row = next(line for line in markdown.splitlines() if line.startswith("| S1 "))
    results = page.locator("table").first.locator("td .toned").all_inner_texts()
    assert len(results) == row.count("|") - 2
    assert all(result in row and ("1,630" in result) == (outcome is LOST) for result in results)
    assert page.locator("table").first.locator(f"td .tone-{outcome.verdict}").count() == len(results)
    assert within_sheet(page, "section:first-child td:last-child", PAPERS[outcome is LOST], results[-1])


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
