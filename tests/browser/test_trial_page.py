"""The report of `lab try` in a browser."""

import json
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import expect

from tests.browser.conftest import Open
from tests.browser.page_counts import counts_in
from tests.browser.paper import PAPERS, within_sheet
from tests.examples import thorough
from tests.typed_commands import typed
from tests.unit.checkers.programs.trial_history import write_buffering_trial, write_trial

pytestmark = pytest.mark.slow

RED_ROWS = """(canvas) => {
  const { data, width, height } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
  const rows = new Set();
  for (let at = 0; at < data.length; at += 4) {
    const isRed = data[at] > 200 && data[at + 1] < 50 && data[at + 3] === 255;
    if (isRed) rows.add(Math.floor((4 * (at / 4 / width - 8)) / (height - 8 - 26)));
  }
  return [...rows];
}"""
"""Which of the chart's four rows have a red dot. Its padding has 8 pixels, and its axis 26."""


def reported(folder: Path, **trial: Any) -> Path:
    typed("lab", "report", str(write_trial(folder, **trial)))
    return folder / "report.html"


@pytest.mark.parametrize(
    ("trial", "verdict", "red_rows"),
    [({}, "valid", []), ({"shipped": "adef"}, "invalid", [0, 3]), ({"stored": "abdef"}, "invalid", [0, 1])],
)
def test_the_page_has_the_verdict_and_the_counts_of_the_json(
    tmp_path: Path, open_page: Open, trial: dict[str, str], verdict: str, red_rows: list[int]
) -> None:
    page = open_page(reported(tmp_path, **trial))
    result = json.loads((tmp_path / "verdict.json").read_text())
    assert page.title() == f"{result['verdict']} · shop.py, bill.py, ship.py"
    assert page.locator(".word").inner_text().lower() == result["verdict"] == verdict
    figures = counts_in(page, ".figures > div")
    assert (figures["acknowledged"], figures["of them lost"]) == (result["acknowledged"], result["lost"])
    assert figures.get("never handled", 0) == result["never_handled"]
    for drawn in (counts_in(page, "#legend button"), counts_in(page, "#filters button")):
        harmed = (drawn.get("acknowledged and lost", 0), drawn.get("never handled", 0))
        assert harmed == (result["lost"], result["never_handled"])
        assert drawn["kept"] == result["acknowledged"] - sum(harmed)
    assert page.locator("#answers canvas").evaluate(RED_ROWS) == red_rows


@pytest.mark.parametrize("trial", [{}, {"removes": True, "stored": "", "billed": "abcd", "shipped": "ef"}])
def test_a_pass_says_that_the_keys_were_handled_which_a_work_queue_does_not_keep(
    tmp_path: Path, trial: dict[str, Any]
) -> None:
    assert "<h1>All 6 acknowledged keys were handled.</h1>" in reported(tmp_path, **trial).read_text()


def test_the_index_names_the_programs_and_counts_what_they_never_handled(tmp_path: Path, open_page: Open) -> None:
    reported(tmp_path / "up" / "first", shipped="adef")
    typed("lab", "runs", "--out", str(tmp_path))
    page = open_page(tmp_path / "index.html", java_script_enabled=False)
    expect(page.locator("td a")).to_have_text("up/first (shop.py, bill.py, ship.py)")
    assert page.locator("td").nth(1).inner_text().split("\n") == ["invalid", "2 never handled"]


def test_a_phone_shows_the_keys_that_a_group_has_skipped_and_the_crash(tmp_path: Path, open_page: Open) -> None:
    page = open_page(reported(tmp_path, shipped="adef"), viewport={"width": 390, "height": 844})
    expect(page.locator("h1")).to_contain_text("2 of 6 acknowledged keys were never handled, although ship.py-2")
    for part in ("h1", ".figures", "#answers"):
        expect(page.locator(part)).to_be_in_viewport(ratio=1)
    assert page.evaluate("document.scrollingElement.scrollWidth") <= 390
    expect(page.locator(".of-program .hit")).to_have_attribute(
        "title", "8.20 s: ship.py-2 ends by itself (exit code 1)"
    )
    expect(page.locator("#rows button")).to_have_text(["b", "c"])
    expect(page.locator("#rows tr").first).to_contain_text("stored; handled by billing; never handled by shipping")
    page.locator("#rows button").first.click()
    expect(page.locator("#details .chip.lost")).to_have_text("never handled")
    expect(page.locator("#details .gone")).to_contain_text("never handled by the group shipping (ship.py-2)")


def test_each_unhandled_key_names_the_stop_of_the_consumer_that_dropped_it(tmp_path: Path, open_page: Open) -> None:
    typed("lab", "report", str(write_buffering_trial(tmp_path, destination="<b>shop.db</b>")))
    page = open_page(tmp_path / "report.html")
    expect(page.locator("h1")).to_have_text("5 of 9 acknowledged keys were never handled by bill.py-1: b, c, e, h, i")
    expect(page.locator("#cursor-time")).to_have_text("3.50 s")
    losses = page.locator("#fault-table td[data-name^=lost]").all_inner_texts()
    assert [text == "2 never handled" for text in losses] == [True, False, True]
    expect(page.locator("#fault-table tr").last).to_contain_text("the last stop of bill.py-1")
    results = [text.partition("dropped by ")[2] for text in page.locator("#rows td:last-child").all_inner_texts()]
    assert results == [*["the crash of bill.py-1 (crash-1)"] * 2, "", *["the last stop of bill.py-1"] * 2]
    details = page.locator("#details")
    page.locator("#rows button").first.click()
    expect(details).to_contain_text("The consumer had committed it, and had not yet written to <b>shop.db</b>.")
    page.locator("#rows button").last.dispatch_event("click")
    expect(details.locator(".moments span")).to_have_text(
        [
            "shop.py-3 reports it as acknowledged",
            "the last stop of bill.py-1 drops it",
            "stored",
            "never handled by bill.py-1",
        ]
    )


@pytest.mark.parametrize("paper", [thorough(PAPERS[0]), PAPERS[1]])
def test_the_keys_are_on_paper(tmp_path: Path, open_page: Open, paper: str) -> None:
    page = open_page(reported(tmp_path, shipped="adef"))
    assert within_sheet(page, "#answers canvas", paper)
    assert within_sheet(page, "#totals .bad", paper, "2 never handled")
