"""Every result of many runs says the same on a terminal, in Markdown, on its page and in JSON, and is short."""

import json
import re
from pathlib import Path

import pytest

from lab.batch.table.data import render_json
from lab.batch.table.documents import render_markdown, render_page, render_screen
from tests.batch_results import flat, markdown_table, markdown_text, page_table, page_text, screen_table
from tests.recorded_batches import PLAYED, RECORDED, call

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def texts_of_cells(table, result):
    """Return what a table says about each cell, in any of its three layouts."""
    head, *rows = table
    if not result.axis:
        return [" | ".join(row[number] for row in table) for number in range(1, len(head))]
    if len(result.columns) == 1:
        return [" | ".join(row[1:]) for row in rows]
    by_name = {name.split()[0]: texts for name, *texts in rows}
    return [by_name[cell.row][list(result.columns).index(cell.column)] for cell in result.cells]


def differences(text, cell, *, has_downtime):
    """Yield each figure of a cell's JSON that its text lacks."""
    numbers = [float(number.replace(",", "")) for number in re.findall(r"\d[\d,]*(?:\.\d+)?", text)]
    if ("invalid" in text) != (cell["verdict"] == "invalid"):
        yield "verdict"
    if (lost := (cell["figures"]["lost"] or (0, 0))[1]) and lost not in numbers:
        yield "lost"
    if "cut" in cell:
        times_s = [cell["sends_down_s"], *(outage["seconds"] for outage in cell["further_outages"])]
    else:
        times_s = cell["figures"]["rto_s"] * has_downtime
    yield from (f"{seconds} s" for seconds in times_s if seconds >= 1 and all(abs(seconds - n) > 0.5 for n in numbers))


@pytest.mark.parametrize("kind", RECORDED | PLAYED)
def test_all_outputs_agree_with_the_json(kind, monkeypatch):
    called = call(kind, monkeypatch)
    result = called.result
    data = json.loads(render_json(result))
    markdown, page = render_markdown(result, Path()), render_page(result, Path("page.html")).decode()
    for table in (screen_table(render_screen(result, None, 400)), markdown_table(markdown), page_table(page)):
        for text, cell in zip(texts_of_cells(table, result), data["cells"], strict=True):
            assert list(differences(text, cell, has_downtime=kind != "prove")) == [], text
    assert data["conclusion"] in flat(called.screen)
    assert data["conclusion"] in flat(markdown_text(markdown).replace("\n* ", "\n").replace("`", ""))
    assert re.sub(r"\b(Result|Messages|Service|Reads|Change):", r"\1", data["conclusion"]) in page_text(page)
    assert len(page_text(page.partition("<table")[0]).split()) <= 150


@pytest.mark.parametrize("kind", RECORDED)
def test_a_screen_has_at_most_30_lines_and_its_page_has_every_other_limit(kind, monkeypatch):
    called = call(kind, monkeypatch)
    lines = called.screen.splitlines()
    assert (len(lines) <= 30, max(map(len, lines)) <= 100) == (True, True), called.screen
    assert not re.search(r"[✗✓†≠!*]|\[\d]", called.screen)
    (page,) = Path("runs").glob("*-compared-*.html")
    shown = f"{flat(called.screen)} {page_text(page.read_text())}"
    (stored,) = Path("runs").glob("*-compared-*.json")
    assert json.loads(stored.read_text())["conclusion"] in flat(called.screen)
    outcomes = [run.outcome for run in called.result.runs]
    remarks = [remark for outcome in outcomes for remark in outcome.remarks]
    assert len({remark.kind for remark in remarks}) >= 5
    assert [one for one in remarks if one.text not in shown and (one.general_text or one.text) not in shown] == []
    assert [outcome.cause for outcome in outcomes if outcome.cause not in shown] == []
    assert called.screen.count("Cause:") == any(outcome.lost for outcome in outcomes)


def test_the_recommendation_of_a_mode_names_each_setting_of_its_cell_that_others_lack(monkeypatch):
    result = call("which-mode", monkeypatch).result
    (advised,), pair = result.recommended, result.cells[0]
    in_force = {
        re.sub(r"^(client|master|slave)\.", "", f"{key}={value}"): key for key, value in advised.settings.items()
    }
    named = set(re.findall(r"[\w.]+=\w+", result.recommendation.text))
    own = {setting for setting, key in in_force.items() if advised.settings[key] != pair.settings.get(key)}
    assert named <= in_force.keys()
    assert own - named == {"cluster.groups=2"}  # which it calls two pairs


def test_a_colour_belongs_to_its_own_value(monkeypatch):
    page = render_page(call("which-mode", monkeypatch).result, Path("page.html")).decode().partition("</table>")[0]
    assert set(re.findall(r'tone-(\w+)">([^<]*)', page.partition("<table")[2])) == {
        *(("invalid", text) for text in ("invalid", "704–710", "no", "310–334", "1–2")),
        *(("valid", "valid"), ("valid", "yes"), ("unpromised", "no (allowed)")),
    }
