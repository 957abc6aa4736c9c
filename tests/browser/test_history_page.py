"""The page of `lab check --model --report` in a browser. Each order is read from the drawing and replayed."""

import json
import random
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Page, expect

from checkers import Budget, History, Operation, check, write_report
from checkers.linearizability.subhistory import lines, lines_text
from lab.cli.models.check_model import CheckOptions, check_model
from tests.browser.conftest import Open
from tests.browser.page_counts import counts_in
from tests.browser.paper import PAPERS, within_sheet
from tests.unit.checkers.history_page.pages import WRITE_SKEW, in_turn, stored
from tests.unit.checkers.linearizability import histories, oracle, transaction_histories

pytestmark = pytest.mark.slow

KIND = histories.KINDS["cas-register"]
DRAWING = """() => {
  const number = (shape, name) => Number(shape.getAttribute(name));
  const bar = (point) => document.querySelector(`rect.operation[data-operation="${point.dataset.operation}"]`);
  return [...document.querySelectorAll("circle.point")].map((point) => ({
    operation: Number(point.dataset.operation), x: number(point, "cx"),
    left: number(bar(point), "x"), right: number(bar(point), "x") + number(bar(point), "width"),
  }));
}"""


class Stack:
    """A user's model."""

    def init(self) -> tuple[Any, ...]:
        return ()

    def step(self, state: tuple[Any, ...], op: Operation) -> tuple[bool, tuple[Any, ...]]:
        return (True, (*state, op.argument)) if op.f == "push" else (state[-1:] == (op.result,), state[:-1])


def replayed(page: Page, history: Path, model: Any, spec: oracle.Spec, init: Any) -> list[Operation]:
    """Return the operations in the order of their points from left to right, after checking that this is legal."""
    page.get_by_role("button", name="The whole history").click()
    operations = list(History.read(history, model).operations)
    points = sorted(page.evaluate(DRAWING), key=lambda point: point["x"])
    order = [operations[point["operation"]] for point in points]
    assert len({point["x"] for point in points}) == len(points) > 0
    for point, op in zip(points, order, strict=True):
        assert point["left"] < point["x"]
        assert point["x"] < point["right"] or op.outcome == "info"
    assert oracle.replay(spec, init, order, range(len(order)))
    latest_call = max(op.invoked for op in order)
    assert all(op in order for op in operations if op.outcome == "ok" and op.returned < latest_call)
    return order


def generated(folder: Path, verdict: str) -> Path:
    """Write a history of 60 operations by five clients, some without an answer."""
    drawn = (histories.history(KIND, random.Random(seed), 60, 5, 0.05, verdict == "invalid") for seed in range(100))
    operations = next(each for each in drawn if check(each, KIND.model).verdict == verdict)
    (folder / "history.jsonl").write_bytes(lines_text(lines(operations)))
    return folder / "history.jsonl"


def opened(open_page: Open, history: Path, model: Any, width: int = 1280, **options: Any) -> Page:
    write_report(history, model, history.with_suffix(".html"), **options)
    page = open_page(history.with_suffix(".html"), viewport={"width": width, "height": 800})
    assert page.evaluate("document.documentElement.scrollWidth") == width
    return page


def test_a_valid_history_has_a_point_for_each_answer_and_keys_walk_through_its_states(
    tmp_path: Path, open_page: Open
) -> None:
    history = generated(tmp_path, "valid")
    page = opened(open_page, history, KIND.model)
    expect(page.locator("h1")).to_have_text("Linearizable")
    order = replayed(page, history, KIND.model, KIND.spec, KIND.init)
    assert all(op in order for op in History.read(history, KIND.model).operations if op.outcome == "ok")
    page.locator(".stage").press("Home")
    state = None
    for op in order[:8]:
        [after] = KIND.spec(state, op, op.outcome == "info")
        expect(page.locator(".panel dd")).to_have_text([str(each).replace("None", "null") for each in (state, after)])
        page.keyboard.press("ArrowRight")
        state = after


def test_an_invalid_history_shows_its_example_first_and_why_the_order_ends(tmp_path: Path, open_page: Open) -> None:
    history = generated(tmp_path, "invalid")
    page = opened(open_page, history, KIND.model, width=400, init=None)
    expect(page.locator(".interval.culprit")).to_be_in_viewport()
    expect(page.locator(".interval.culprit")).to_contain_text("✕")
    order = replayed(page, history, KIND.model, KIND.spec, KIND.init)
    page.locator(".stage").press("Home")
    page.keyboard.press("v")
    expect(page.locator(".panel")).to_contain_text(f"It cannot come next after step {len(order)}")
    decision = check(history, KIND.model, init=None)
    failing = decision.operations.operation(decision.prefix.failing)
    expect(page.locator(".panel")).to_contain_text(f"lines {failing.invoked_line}–{failing.returned_line}")


def test_an_unknown_history_shows_how_far_the_search_got_or_its_interpretations(
    tmp_path: Path, open_page: Open
) -> None:
    history = generated(tmp_path, "valid")
    page = opened(open_page, history, KIND.model, budget=Budget(nodes=10))
    order = replayed(page, history, KIND.model, KIND.spec, KIND.init)
    expect(page.locator(".word")).to_have_text("unknown")
    expect(page.locator("#sentence")).to_contain_text(f"found for {len(order)} of the 60 operations")
    page = opened(open_page, stored(tmp_path / "first.jsonl", in_turn((0, "read", None, 7))), "register")
    expect(page.locator(".readings .chip")).to_have_text(["invalid", "valid"])
    expect(page.locator(".readings code")).to_have_text(["--init null", "--init 7"])


@pytest.mark.parametrize("verdict", ["valid", "invalid"])
def test_verdict_and_counts_are_those_of_the_json(tmp_path: Path, open_page: Open, verdict: str) -> None:
    options = CheckOptions(model="cas-register", report=tmp_path / "h.html")
    data = json.loads(check_model(generated(tmp_path, verdict), options, as_json=True)[1])
    page = open_page(options.report, viewport={"width": 390, "height": 844})
    expect(page.locator("#sentence")).to_be_in_viewport(ratio=1)
    assert page.locator(".word").text_content() == data["verdict"] == verdict
    assert counts_in(page, ".figures div")["operations"] == data["operations"]
    assert page.locator(".interval").count() == len(data.get("example", {}).get("operations", ()))
    if verdict == "invalid":
        expect(page.locator("#sentence")).to_have_text(data["example"]["sentence"])


@pytest.mark.parametrize("paper", PAPERS)
def test_the_violation_is_printed_from_a_wide_screen(tmp_path: Path, open_page: Open, paper: str) -> None:
    writes = [(value % 40, "write", value, None) for value in range(40)]
    events = sorted(in_turn(*writes), key=lambda event: event[1]) + in_turn((0, "write", 99, 99), (1, "read", None, 7))
    page = opened(open_page, stored(tmp_path / "h.jsonl", events), "register", width=1600)
    assert within_sheet(page, ".interval.culprit", paper, "read() → 7")
    assert within_sheet(page, ".label.failing", paper)
    assert within_sheet(page, "svg.lanes", paper)


def test_a_cycle_of_transactions_says_why_each_precedes_the_other(tmp_path: Path, open_page: Open) -> None:
    history = stored(tmp_path / "skew.jsonl", WRITE_SKEW)
    page = opened(open_page, history, "list-append", width=400)
    expect(page.locator("h1")).to_have_text("Write skew (G2)")
    expect(page.locator(".cycle .node code")).to_have_text(["r(x) → [], append(y, 1)", "r(y) → [], append(x, 2)"])
    expect(page.locator(".cycle .edge")).to_contain_text(
        ["T1 before T2: T1 read x as [], so it did not see 2", "T2 before T1: T2 read y as [], so it did not see 1"]
    )
    spec = transaction_histories._serial_step
    init = transaction_histories._first_state("list-append", {})
    assert [op.process for op in replayed(page, history, "list-append", spec, init)] == [0]
    page.get_by_role("button", name="Show another partial order").click()
    assert [op.process for op in replayed(page, history, "list-append", spec, init)] == [1]


def test_a_users_model_shows_its_own_states_and_markup_stays_text(tmp_path: Path, open_page: Open) -> None:
    markup = "</script><img src=x>"
    events = in_turn((markup, "push", markup, None), (0, "push", "b", None), (1, "pop", None, markup))
    history = stored(tmp_path / "stack.jsonl", [("nemesis", "info", f"start-{markup}", markup), *events])
    page = opened(open_page, history, Stack())

    def spec(state: Any, op: Operation, _unknown: bool) -> list[Any]:
        is_legal, after = Stack().step(state, op)
        return [after] if is_legal else []

    assert [op.argument for op in replayed(page, history, Stack(), spec, ())] == [markup, "b"]
    expect(page.locator(".panel")).to_contain_text(f"Stack.step refuses it in the state ('{markup}', 'b')")
    expect(page.locator("#sentence")).to_contain_text(markup)
    expect(page.locator(".fault-name")).to_have_text(markup)
    assert page.locator("img").count() == 0


def test_a_line_is_found_as_the_axis_writes_it(tmp_path: Path, open_page: Open) -> None:
    history = stored(tmp_path / "h.jsonl", in_turn(*((0, "write", value, None) for value in range(600))))
    page = opened(open_page, history, "register")
    for words, label in (("1,001", "write(500)"), ("line 1,003", "write(501)")):
        page.get_by_label("Find operations").fill(words)
        expect(page.locator(".panel")).to_contain_text(label)


def test_keys_search_zoom_pointer_and_links(tmp_path: Path, open_page: Open) -> None:
    puts = [(value % 3, "put", ["good", value], None) for value in range(200)]
    stale = [(0, "put", ["bad", 1], None), (0, "put", ["bad", 2], None), (1, "get", ["bad", None], ["bad", 1])]
    events = [(*event, 1_000_000 * at) for at, event in enumerate(in_turn(*puts, *stale))]
    history = stored(tmp_path / "kv.jsonl", events)
    page = opened(open_page, history, "kv")
    choice = page.get_by_label("Key", exact=True)
    expect(choice.locator("option")).to_contain_text(["✕ bad: invalid", "✓ good: valid", "all 2 keys"])
    page.keyboard.press("/")
    page.keyboard.type("line 301")
    expect(choice).to_have_value("1")
    expect(page.locator(".panel")).to_contain_text('put("good", 150)')
    expect(page.locator(".panel")).to_contain_text("called at 300.000 ms")
    page.get_by_label("Scale of the axis").select_option("clock")
    bars = page.locator("rect.operation").count()
    page.locator(".stage").press("+")
    assert 0 < page.locator("rect.operation").count() < bars
    page.locator('rect.operation[data-operation="151"]').click(force=True)
    expect(page.locator(".panel dd")).to_have_text(["150", "151"])
    linked = open_page(history.with_suffix(".html"), "#" + page.url.partition("#")[2])
    expect(linked.locator(".panel dd")).to_have_text(["150", "151"])
    linked.evaluate("location.hash = '#operation=7'")
    expect(linked.locator(".panel dd")).to_have_text(["6", "7"])
    linked.get_by_role("button", name="First violation").click()
    expect(linked.locator(".panel")).to_contain_text("it read 1, but the value is 2")
