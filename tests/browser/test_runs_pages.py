"""The pages about several runs, in a browser: the index of a folder, and two runs compared."""

import json
import re
import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner
from playwright.sync_api import expect

from lab.cli.main import main
from lab.stages.results.index_page import write_index
from tests.browser.conftest import Open
from tests.browser.paper import within_sheet

pytestmark = pytest.mark.slow

RECORDINGS = Path(__file__).resolve().parents[1] / "released" / "recordings"
HOSTILE = "<script>document.title='taken'</script><img src=x onerror=alert(1)>"
PHONE = {"width": 390, "height": 844}


@pytest.fixture
def runs(tmp_path: Path) -> Path:
    """Recorded runs; one was made with a topic that would like to be markup."""
    shutil.copytree(RECORDINGS, tmp_path / "runs")
    plan = tmp_path / "runs" / "invalid" / "plan.toml"
    plan.write_text(plan.read_text().replace('topic = "lab"', f'topic = "{HOSTILE}"'))
    (tmp_path / "runs" / "invalid" / "report.html").write_text("<!doctype html><title>the report</title>")
    return tmp_path / "runs"


def test_the_index_shows_verdicts_on_a_phone_and_leads_to_reports(runs: Path, open_page: Open) -> None:
    write_index(runs)
    page = open_page(runs / "index.html", java_script_enabled=False, viewport=PHONE)
    assert page.evaluate("document.scrollingElement.scrollWidth") <= PHONE["width"]
    expect(page.locator("td span.tone-invalid")).to_be_in_viewport(ratio=1)
    expect(page.locator("td b.tone-invalid")).to_have_text("2")
    expect(page.get_by_text(HOSTILE)).to_have_count(1)
    assert page.locator("td a").get_attribute("href") == "./invalid/report.html"
    assert page.locator(".counts a").all_inner_texts() == ["1 invalid", "1 unknown", "1 valid"]
    assert page.locator("td span.tone-invalid, td span.tone-valid").all_inner_texts() == ["invalid", "valid"]


def test_the_index_has_the_verdicts_and_counts_of_the_json_also_on_paper(runs: Path, open_page: Open) -> None:
    rows = json.loads(CliRunner().invoke(main, ["runs", "--json", "--out", str(runs)]).stdout)
    page = open_page(runs / "index.html", java_script_enabled=False)
    assert {"valid", "invalid"} <= {row["verdict"] for row in rows}
    for row in (row for row in rows if row["verdict"] in ("valid", "invalid")):
        cells = page.locator("tr", has_text=re.compile(rf"^{row['name']} ")).locator("td").all_inner_texts()
        assert cells[1:4] == [row["verdict"], f"{row['lost']:,}", f"{row['acknowledged']:,}"]
        assert cells[5] == str(row["seed"])
    assert within_sheet(page, "tr:has(b.tone-invalid)", "Letter", HOSTILE)


def test_two_runs_have_the_verdicts_and_counts_of_the_json(runs: Path, open_page: Open) -> None:
    arguments = ["compare", str(runs / "valid"), str(runs / "invalid"), "--json", "--page", str(runs / "two.html")]
    figures = json.loads(CliRunner().invoke(main, arguments).stdout)["figures"]
    page = open_page(runs / "two.html", java_script_enabled=False)
    assert figures["verdict"] == ["valid", "invalid"]
    for key, label in (("verdict", "verdict"), ("acknowledged", "acknowledged"), ("lost", "lost messages")):
        cells = page.locator("table").first.locator(f'tr:has(td:text-is("{label}")) td').all_inner_texts()
        assert [cell.replace(",", "") for cell in cells] == [label, *map(str, figures[key])]


def test_what_differs_stays_text(runs: Path, open_page: Open) -> None:
    CliRunner().invoke(main, ["compare", str(runs / "valid"), str(runs / "invalid"), "--page", str(runs / "two.html")])
    page = open_page(runs / "two.html", java_script_enabled=False)
    assert page.title() == "Two runs compared"
    expect(page.get_by_role("cell", name=HOSTILE, exact=True).first).to_be_visible()
    expect(page.get_by_role("row", name="verdict valid invalid").first).to_be_visible()
    assert within_sheet(page, "section:first-child tr:nth-child(1 of :has(.tone-valid))", "A4", "valid invalid")
