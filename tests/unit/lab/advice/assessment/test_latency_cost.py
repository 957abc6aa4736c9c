"""A difference in latency is told only if alternating runs show it beyond their own spread."""

import itertools
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from lab.advice.assessment.trials.latency_cost import measure_latency_cost
from lab.batch.comparison.stored_pair import pair_result
from lab.batch.executors import LocalExecutor
from lab.batch.suite import FILE, Execution, TableRuns
from lab.batch.table.documents import render_page
from lab.plan.plan import Plan
from lab.show import Silent
from lab.stages.results.comparison import compare
from lab.stages.results.outcome import Outcome
from lab.stages.results.spread import Difference, Spread, has_latency
from tests.batch_results import comparison_text
from tests.unit.lab.advice.assessment.played_assessment import measured


def test_equally_fast_settings_seem_to_differ_in_2_of_70_orders_of_their_runs():
    times = {1.0, 2.0, 3.0, 4.0, 5.0, 6.0, 7.0, 8.0}
    findings = [
        Difference("", Spread(first), Spread(tuple(times - set(first)))).finding
        for first in itertools.combinations(times, 4)
    ]
    assert [findings.count(each) for each in ("slower", "faster", "within the noise")] == [1, 1, 68]
    assert Difference("", Spread((1.0,) * 3), Spread((9.0,) * 4)).finding == "too few runs"


def test_a_run_whose_sends_failed_or_took_virtual_time_has_no_latency():
    assert has_latency(measured(1.0))
    unusable = (measured(1.0, 900), measured([1.0, None]), replace(measured(1.0), simulated=True), Outcome())
    assert not any(map(has_latency, unusable))


@pytest.mark.parametrize(
    ("outcomes", "summary"),
    [
        (
            [*map(measured, (1.0, 4.0, 4.2, 1.2, 1.2, 4.2, 4.4, 1.4))],
            "on this machine a send takes 4.2 ms instead of 1.2 ms (median)",
        ),
        ([*map(measured, range(1, 9))], "the cost in latency is within the noise of this machine"),
        ([measured(1.0), measured(0.5, acknowledged=10)], "the cost in latency could not be measured"),
    ],
    ids=["slower", "the machine gets slower", "sends fail"],
)
def test_the_cost_of_advice_comes_from_alternating_runs(tmp_path, monkeypatch, outcomes, summary):
    ran = []

    def carry_out(_, plan, name):
        ran.append(plan.name)
        return outcomes[len(ran) - 1]

    monkeypatch.setattr(LocalExecutor, "_carry_out", carry_out)
    with TableRuns(tmp_path / FILE, "", tmp_path, Execution(jobs=2), Silent()) as runs:
        cost = measure_latency_cost(runs, "now", lambda is_advised, seed: Plan(name="AB"[is_advised], seed=seed))
    assert ("".join(ran), cost.summary) == ("ABBAABBA"[: len(outcomes)], summary)


def stored(runs: Path, order: str, times) -> list[Path]:
    """Store a run for each letter, and return the last of A and of B."""
    last = {}
    for number, (letter, ms) in enumerate(zip(order, times, strict=True)):
        folder = last[letter] = runs / "plan" / f"20260101T0000{number:02}Z"
        folder.mkdir(parents=True)
        (folder / "plan.toml").write_text(f'seed = {number}\n[broker]\nflush = "{letter}"\n')
        (folder / "verdict.json").write_bytes(msgspec.json.encode(measured(ms)))
    return [last["A"], last["B"]]


@pytest.mark.parametrize(
    ("order", "times", "said"),
    [
        ("AB", (2.0, 1.0), "single runs cannot tell"),
        ("AAAABBBB", (2.0, 2.0, 2.0, 2.0, 1.0, 1.0, 1.0, 1.0), "single runs cannot tell"),
        ("ABABABAB", (2.0, 3.0, 2.1, 3.1, 2.1, 3.1, 2.2, 3.2), "1.0 ms slower"),
        ("ABABABAB", (2.0, 3.0, 2.1, 3.1, 2.1, 3.1, 2.2, 1.0), "3.0 ms (1.0–3.1)"),
    ],
)
def test_a_comparison_says_what_the_stored_runs_show_about_latency(tmp_path, order, times, said):
    comparison = compare(*stored(tmp_path, order, times))
    page = render_page(pair_result(comparison), tmp_path / "page.html").decode()
    for text in (" ".join(comparison_text(comparison).split()), page):
        assert said in text
        assert ("slower" in text, "faster" in text) == ("slower" in said, False)
