"""report.html in a browser.

`run/` holds a run of plans/cut-destroy-promote.toml with brokerRole=ASYNC_MASTER and 60 sends a second; the others are
the recorded runs of release 0.1.0.
"""

import json
import re
import shutil
from pathlib import Path
from urllib.parse import quote

import numpy as np
import pytest
from playwright.sync_api import Page, expect

from checkers.facts.facts import gather
from checkers.history.builder import load_history
from checkers.judging.judgement import judge
from checkers.report.chart_outages import OutageBand
from checkers.report.html import write_report
from tests.browser.conftest import Open
from tests.browser.large import write_page
from tests.browser.page_counts import counts_in
from tests.browser.paper import PAPERS, within_sheet
from tests.examples import thorough
from tests.typed_commands import typed
from tests.unit.checkers.partitioned import failover
from tests.unit.checkers.story import MS, QUEUE, Story

pytestmark = pytest.mark.slow

RIM_S = 0.02
CUT_OFF = """() => {
  document.querySelectorAll("details").forEach((details) => (details.open = true));
  const cells = [...document.querySelectorAll(".cards td")];
  return cells.filter((cell) => cell.getBoundingClientRect().right > innerWidth).map((cell) => cell.textContent);
}"""
RUN = Path(__file__).parent / "run"
RECORDINGS = Path(__file__).parent.parent / "released/recordings"


def reported(stored: Path, folder: Path) -> Path:
    """The page of a stored run, as `lab report` makes it."""
    run = folder / stored.name
    shutil.copytree(stored, run)
    typed("lab", "report", str(run))
    return run / "report.html"


@pytest.fixture(scope="module")
def invalid(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The page of a run that lost messages."""
    return reported(RUN, tmp_path_factory.mktemp("runs"))


def test_a_report_leads_to_the_index_unless_it_was_forwarded(tmp_path: Path, open_page: Open) -> None:
    (tmp_path / "plan").mkdir()
    (tmp_path / "latest").symlink_to("plan/valid")
    report = reported(RECORDINGS / "valid", tmp_path / "plan")
    assert open_page(report).locator("#all-runs").evaluate("link => link.href") == (tmp_path / "index.html").as_uri()
    expect(open_page(report.copy_into(tmp_path)).locator("#all-runs")).to_be_hidden()


class Lost:
    """A message that the recording lost after a reader had it, by what its history says."""

    def __init__(self) -> None:
        facts = gather(load_history(RUN / "history.jsonl.zst"), RUN)
        history = facts.history
        row = int(facts.lost.vanished[5])
        sends = history.sends
        self.value = history.values[int(sends.value[row])]
        self.offset = int(sends.offset[row])
        self.sent = int(history.events.time[sends.invoked[row]]) / 1e9
        self.client = int(sends.process[row])
        self.count = len(facts.lost.lost) + len(facts.lost.vanished)
        self.queue = history.queues[int(sends.queue[row])]
        begun = history.events.time[sends.invoked] / 1e9
        self.beside = {history.values[value] for value in sends.value[np.abs(begun - self.sent) < RIM_S + 0.001]}


@pytest.fixture(scope="module")
def lost() -> Lost:
    return Lost()


def address(page: Page) -> str:
    """What stands in the address line now; `page.url` hears of it later."""
    return str(page.evaluate("location.href"))


def shown_range(page: Page) -> tuple[float, float]:
    """The part of the run that the address names."""
    words = dict(re.findall(r"(from|to)=([\d.]+)", address(page)))
    return float(words["from"]), float(words["to"])


def test_a_part_of_the_run_is_enlarged_by_mouse_and_keys(invalid: Path, open_page: Open) -> None:
    page = open_page(invalid)
    assert "from=" not in address(page)
    every = page.locator("#filters button", has_text="every operation").locator("b")
    whole = int(every.inner_text().replace(",", ""))
    chart = page.locator("#rate .u-over")
    chart.scroll_into_view_if_needed()
    box = chart.bounding_box()
    assert box is not None
    page.mouse.move(box["x"] + box["width"] * 0.4, box["y"] + 40)
    page.mouse.down()
    page.mouse.move(box["x"] + box["width"] * 0.5, box["y"] + 40, steps=5)
    page.mouse.up()
    page.wait_for_url("**#from=*")
    begin, end = shown_range(page)
    assert 0 < end - begin < 10
    expect(page.locator("#found")).to_contain_text(f"from {begin:.3f} s to {end:.3f} s")
    assert int(every.inner_text().replace(",", "")) < whole / 2
    page.locator("#charts").press("+")
    assert sum(shown_range(page)) == pytest.approx(begin + end, abs=0.01)
    assert shown_range(page)[1] - shown_range(page)[0] == pytest.approx((end - begin) / 2, abs=0.01)
    page.locator("#charts").press("0")
    assert "from=" not in address(page)


def test_a_lost_message_tells_its_life(invalid: Path, open_page: Open, lost: Lost) -> None:
    page = open_page(invalid)
    assert page.locator("#filters button[aria-pressed=true]").inner_text().split() == [
        "acknowledged",
        "and",
        "lost",
        f"{lost.count:,}",
    ]
    page.keyboard.press("/")
    page.keyboard.type(lost.value)
    expect(page.locator("#rows tr").first).to_contain_text(lost.value)
    page.keyboard.press("Enter")
    story = page.locator("#details")
    expect(story.locator("h2")).to_have_text(lost.value)
    told = story.inner_text()
    assert f"{lost.sent:.3f} s" in told
    assert f"process {lost.client} sends it to {lost.queue}" in told
    assert re.search(
        rf"process {lost.client} receives SEND_OK, from broker-a-0, stored at offset {lost.offset:,}, epoch 1", told
    )
    assert re.search(rf"(delivered to|handled by) process \d+ of \w+.*offset {lost.offset:,}", told)
    assert re.search(r"destroy .*: the fault that caused the loss", told)
    assert "at the end on none of broker-a-1, broker-a-2" in told
    assert "namesrv-1 broker connection closed" in told  # from the node's log, on the run's clock
    page.locator("#search").fill("")
    expect(page.locator("#rows tr")).to_have_count(min(lost.count, 100))
    story.get_by_label("Next in the list").press("Enter")
    expect(story.locator("h2")).not_to_have_text(lost.value)
    expect(story.get_by_label("Next in the list")).to_be_focused()
    page.keyboard.press("Escape")
    expect(story).to_be_hidden()


def test_an_exact_id_wins_over_the_filter(open_page: Open, tmp_path: Path) -> None:
    history = Story().tell("0>s(a) 0<s(a)@0 0>s(ab) 0<s(ab)@1").drain("[a]").history()
    write_report(judge(history), history, tmp_path / "report.html")
    page = open_page(tmp_path / "report.html", "#message=r%2F0%2")  # a truncated link names nothing
    expect(page.locator("#rows button")).to_have_text(["r/0/ab"])
    page.locator("#search").fill("r/0/a")
    page.locator("#search").press("Enter")
    expect(page.locator("#details h2")).to_have_text("r/0/a")
    page.keyboard.press("Escape")
    page.locator("#filters button", has_text="lost").click()
    expect(page.locator("#rows button")).to_have_text(["r/0/ab"])


def test_outages_at_the_same_time_do_not_cover_each_other(open_page: Open, tmp_path: Path, monkeypatch) -> None:
    spans = [(0.0, 0.004), (0.001, 0.005), (0.002, 0.003)]
    monkeypatch.setattr("checkers.report.html.outage_bands", lambda _: [OutageBand(one, "1 s", "") for one in spans])
    history = Story().tell("0>s(a) 0<s(a)@0 0>s(b) 0<s(b)@1").drain("[a,b]").history()
    write_report(judge(history), history, tmp_path / "report.html")
    bars = open_page(tmp_path / "report.html").locator(".part.outage")
    assert len(set(bars.evaluate_all("bars => bars.map((bar) => bar.getBoundingClientRect().top)"))) == len(spans)


@pytest.mark.parametrize("stored", [RUN, RECORDINGS / "valid"], ids=["invalid", "valid"])
def test_the_page_has_the_verdict_and_the_counts_of_the_json(stored: Path, tmp_path: Path, open_page: Open) -> None:
    report = reported(stored, tmp_path)
    result = json.loads(typed("lab", "check", str(report.parent), "--json").output)
    page = open_page(report)
    assert (page.locator(".word").inner_text().lower(), result["passed"]) == (result["verdict"], stored != RUN)
    assert page.locator("h1").inner_text() == result["why"][0]
    figures = counts_in(page, ".figures > div")
    assert (figures["acknowledged"], figures["of them lost"]) == (result["acknowledged"], result["lost"])
    for drawn in (counts_in(page, "#legend button"), counts_in(page, "#filters button")):
        assert drawn.get("acknowledged and lost", 0) == result["lost"]
        assert drawn["kept"] == result["acknowledged"] - result["lost"]


@pytest.mark.parametrize("paper", [PAPERS[0], thorough(PAPERS[1])])
def test_a_loss_and_its_cause_are_on_paper(invalid: Path, open_page: Open, lost: Lost, paper: str) -> None:
    page = open_page(invalid)
    assert within_sheet(page, ".hero", paper, "because brokerRole=ASYNC_MASTER")
    assert within_sheet(page, "#rate canvas", paper)
    assert within_sheet(page, "#figures + details td:last-child", paper, f"{lost.count:,} by destroy")


def test_a_dot_of_the_chart_is_a_message(invalid: Path, open_page: Open, lost: Lost) -> None:
    page = open_page(invalid, f"#from={lost.sent - RIM_S:.3f}&to={lost.sent + RIM_S:.3f}")
    chart = page.locator("#answers .u-over")
    chart.scroll_into_view_if_needed()
    box = chart.bounding_box()
    assert box is not None
    for share in range(5, 100, 5):
        chart.click(position={"x": box["width"] / 2, "y": box["height"] * share / 100})
        if "message=" in address(page):
            break
    assert page.locator("#details h2").inner_text() in lost.beside


def test_an_address_leads_to_the_message_and_to_a_check(invalid: Path, open_page: Open, lost: Lost) -> None:
    page = open_page(invalid, f"#message={quote(lost.value, safe='')}")
    expect(page.locator("#details h2")).to_have_text(lost.value)
    other = open_page(invalid, "#C1")
    expect(other.locator("#acknowledged-survive .body")).to_be_visible()
    expect(other.locator("#replicas-agree .body")).to_be_hidden()
    other.locator("nav a", has_text="what was run").click(force=True)
    expect(other.locator("#run")).to_be_in_viewport()


@pytest.mark.parametrize("screen", [{"width": 1280, "height": 800}, {"width": 390, "height": 844}])
def test_the_first_screen_says_what_when_why_and_what_to_change(
    invalid: Path, open_page: Open, lost: Lost, screen: dict[str, int]
) -> None:
    page = open_page(invalid, viewport=screen)
    for part in (".word", ".system", "h1", "h1 + p", ".advice", ".node.down .node-state"):
        expect(page.locator(part).first).to_be_in_viewport(ratio=1)
    if screen["width"] > 1000:  # a phone has the charts below the cluster
        for part in ("#drawing", "#linearizable", "#rate", ".of-example.impossible"):
            expect(page.locator(part)).to_be_in_viewport(ratio=1)
        expect(page.locator("#timeline")).to_be_in_viewport(ratio=0.7)
    assert f"sends no ({lost.count:,} lost)" in page.locator("#linearizable").inner_text()
    expect(page.locator("#counter-example")).to_contain_text(re.compile("broker-a-0 ack.* broker-a-1 ack"))
    first, second = (bar.bounding_box()["x"] for bar in page.locator(".of-example .part").all())
    assert first < page.locator(".part.for-good[title^=destroy]").bounding_box()["x"] < second
    assert "built-in broker, not Apache RocketMQ" in page.locator(".system").inner_text()
    assert f"{lost.count:,} of " in page.locator("h1").inner_text()
    assert "because brokerRole=ASYNC_MASTER" in page.locator("h1 + p").inner_text()
    assert "--set brokerRole=SYNC_MASTER" in page.locator(".advice").inner_text()
    assert page.locator(".word").inner_text() == "INVALID"
    for label in page.locator(".of-example .beside").all():
        inner, outer = label.bounding_box(), label.locator("..").bounding_box()
        assert outer["x"] <= inner["x"] <= inner["x"] + inner["width"] <= outer["x"] + outer["width"] + 1
    strips = page.locator("#timeline").inner_text()
    name = page.locator(".strip-name").first
    name.evaluate("element => element.textContent = 'broker-a-10'")
    assert name.evaluate("element => element.scrollWidth <= element.clientWidth"), "its end tells them apart"
    assert "broker-a-0" in strips
    assert "destroy" in strips


@pytest.mark.parametrize("name", ["valid", "invalid", "unknown"])
def test_runs_of_the_first_release_have_this_page(name: str, tmp_path: Path, open_page: Open) -> None:
    page = open_page(reported(RECORDINGS / name, tmp_path))
    assert page.locator(".word").inner_text() == name.upper()
    assert ("acknowledged and lost 2" in page.locator("#legend").inner_text()) is (name == "invalid")


def test_it_fits_a_phone_and_needs_no_scripts(invalid: Path, open_page: Open) -> None:
    phone = open_page(invalid, viewport={"width": 390, "height": 844}, is_mobile=True, has_touch=True)
    assert phone.evaluate("document.scrollingElement.scrollWidth") <= 390
    assert phone.locator(".cards").count() > 2
    assert phone.evaluate(CUT_OFF) == []
    phone.locator("#rows button").first.tap()
    expect(phone.locator("#details")).to_be_visible()
    plain = open_page(invalid, java_script_enabled=False)
    expect(plain.locator("noscript svg .lost").first).to_be_visible()


@pytest.mark.parametrize("operations", [5_000, thorough(100_000)])
def test_a_long_run_fits_a_page(operations: int, tmp_path: Path, open_page: Open) -> None:
    write_page(tmp_path / "report.html", operations)
    assert (tmp_path / "report.html").stat().st_size < 400_000 + 16 * operations
    page = open_page(tmp_path / "report.html")
    page.locator("#search").fill(f"/{operations * 4 // 5 - 1}")
    expect(page.locator("#rows tr")).to_have_count(4)  # sent, polled, and read back twice
    page.locator("#rows button").first.click()
    expect(page.locator("#details")).to_contain_text("delivered to process")


def test_each_queue_has_a_verdict_on_linearizability_that_opens_its_history(invalid: Path, open_page: Open) -> None:
    page = open_page(invalid, viewport={"width": 400, "height": 800})
    expect(page.locator(".queue .chip")).to_have_text(["lost write"] * 4)
    page.locator(".queue summary").first.press("Enter")
    expect(page.locator(".queue[open] .reason")).to_contain_text(re.compile(r"broker-a-0 .* offset 77.* broker-a-1 "))
    expect(page.locator(".queue[open] .panel")).to_contain_text("part of the counter-example")
    page.get_by_role("button", name="First violation").click()
    expect(page.locator(".queue[open] .panel")).to_contain_text("it found nothing at offset 77, but the log has 121")
    expect(page.locator(".queue[open] .lanes .fault").first).to_be_visible()
    assert page.evaluate("document.documentElement.scrollWidth") == 400


def test_a_system_with_partitions_and_answers_without_names(open_page: Open, tmp_path: Path) -> None:
    history = failover(6).end().history()
    write_report(judge(history), history, tmp_path / "report.html")
    page = open_page(tmp_path / "report.html")
    expect(page.locator("#rows tr").first).to_contain_text("acknowledged")
    assert "no answer" not in page.locator("#rows").inner_text()
    expect(page.locator("#timeline")).to_contain_text("the leader of each partition, as mine.py claims")
    lanes = page.locator(".strip:has(.led)")
    assert [lane.locator(".led").count() for lane in lanes.all()] == [2, 1, 1, 2, 1, 1]
    assert lanes.locator(".strip-name").evaluate_all("names => names.every((n) => n.scrollWidth <= n.clientWidth)")


def test_a_message_shows_what_consumers_did_with_it(open_page: Open, tmp_path: Path) -> None:
    story = Story()
    story.reader = "g"
    story.tell("0>s(a) 0<s(a)@0 0>s(b) 0<s(b)@1 1>poll 1<poll=[0:a,1:b] 1>handle=[0:a] 1<handle")
    for f, argument in (("ack", "r/0/a"), ("commit", 1), ("commit", 2)):
        story.now += MS
        story.add(1, "invoke", f, argument, queue=QUEUE, group="g")
        story.add(1, "ok", f, argument, queue=QUEUE, group="g")
    history = story.tell("1>handle=[1:b] 1?handle").drain("[a,b]").history()
    write_report(judge(history), history, tmp_path / "report.html")
    handled, cut_off = (
        open_page(tmp_path / "report.html", f"#message=r/0/{name}").locator("#details").inner_text() for name in "ab"
    )
    steps = re.compile("not handled|delivered to|handled by|begun and not ended|acknowledges it|commits offset .")
    assert steps.findall(handled) == ["delivered to", "handled by", "acknowledges it", "commits offset 1"]
    assert steps.findall(cut_off) == ["not handled", "delivered to", "commits offset 2", "begun and not ended"]


def test_a_page_with_a_sample_of_the_sends_shows_their_whole_rate(open_page, tmp_path, monkeypatch):
    """The run has four sends in ten events, and an event each millisecond."""
    monkeypatch.setattr("checkers.report.operations.OPERATIONS_MAX", 400)
    write_page(tmp_path / "report.html", 5000)
    page = open_page(tmp_path / "report.html")
    page.locator("#rate").hover()
    expect(page.locator("#readout")).to_have_text(re.compile(r"kept [34]\d\d"))
    expect(page.locator("#readout")).not_to_contain_text("delivered")


def test_the_page_of_the_history_has_the_counts_and_the_example_of_the_report(invalid, open_page, tmp_path):
    report = open_page(invalid)
    anomalies = report.locator("p.reason:has(b)").all_inner_texts()
    assert "gave a reader" in next(text for text in anomalies if "rolled back" in text)
    typed("lab", "check", str(invalid.parent), "--model", "append-log", "--report", str(tmp_path / "history.html"))
    page = open_page(tmp_path / "history.html")
    lost, undone = re.findall(r"\d[\d,]*", report.locator("#linearizable a").inner_text())
    headline = f"Not linearizable: {lost} acknowledged sends were lost and {undone} reads were undone"
    assert page.locator("h1").inner_text() == headline
    assert page.title().endswith("mode master-slave")
    assert page.locator("p.reason:has(b)").all_inner_texts() == anomalies
    assert page.locator("#sentence").inner_text() in report.locator("#counter-example").inner_text()
    expect(page.locator("rect.in-example.chosen")).to_have_count(1)
    page.get_by_role("button", name="First violation").click()
    expect(page.locator("rect.outcome-fail")).to_have_count(0)
    page.get_by_label("failed operations").check()
    expect(page.locator("rect.outcome-fail").first).to_be_attached()
