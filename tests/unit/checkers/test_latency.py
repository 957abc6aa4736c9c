"""latency: quantiles by phase, censored deliveries, bounds, and whether stalls were hidden."""

from typing import Any

import numpy as np
import pytest

from checkers.checks.performance.latency import BIN, check_latency, phases_of
from checkers.facts.facts import gather
from checkers.facts.faults.fault_effects import Effect
from checkers.judging.judgement import judge
from checkers.report.operations import operations
from checkers.report.series import read_series
from checkers.results.figure_names import LAB_WAIT, UNDISTURBED_SEND, quantile_ms
from checkers.results.verdict import Record, Severity, Validity
from tests.unit.checkers.raft import A, RaftStory, SimulatedRaftRun, simulate_raft_run
from tests.unit.checkers.story import MS, QUEUE, Story


def c17(story: Story) -> Record:
    return check_latency(gather(story.history()))


def sent(took_ms: list[int], *, story: Story | None = None, late_ms: int = 0, **meta: Any) -> Story:
    """Send one after the other, each answered after so many milliseconds; `late_ms` is how late they were issued."""
    story = story or Story(**meta)
    for number, took in enumerate(took_ms):
        story.now += 1000 * MS
        name = f"r/0/{number}"
        story.add(number, "invoke", "send", name, queue=QUEUE, intended=story.now - late_ms * MS)
        story.now += took * MS
        story.add(number, "ok", "send", name, queue=QUEUE, offset=number, status="SEND_OK", ack="local")
    return story


def row(record: Record, quantity: str = "send", phase: str = "all") -> dict[str, Any]:
    return next(
        candidate
        for candidate in record.details["quantiles ms"]
        if (candidate["what"], candidate["phase"]) == (quantity, phase)
    )


def test_quantiles_are_exact_and_count_from_the_invocation() -> None:
    record = c17(sent(list(range(1, 101))))
    assert record.valid is Validity.VALID
    assert record.mode == "open loop"
    assert [row(record)[name] for name in ("p50", "p90", "p99", "p999", "max")] == [50, 90, 99, 100, 100]
    late = c17(sent([10] * 10, late_ms=500, bounds={"send_ms": {"p50": 100}}))
    assert (row(late)["p50"], row(late, LAB_WAIT)["p50"], late.valid) == (10, 500, Validity.INVALID)


def test_tables_and_charts_count_alike() -> None:
    facts = gather(sent([10] * 10, late_ms=500).history())
    assert max(worst_ms for worst_ms in read_series(facts.history).worst if worst_ms is not None) == 10
    assert max(operations(facts)["took"]) * 1000 == 10 * MS


@pytest.mark.parametrize(
    ("count", "before_fault", "slowest"),
    [(20, "", (5, 5)), (20, "98>s(x) 98?s(x)", (3000, None)), (20, "98>s(x) 98xs(x)", (5, 5)), (2, "", None)],
)
def test_the_price_covers_only_the_sends_before_a_fault(count, before_fault, slowest) -> None:
    story = sent([5] * count, operation_timeout_ns=3000 * MS).tell(before_fault)
    story.at(30).fault("k", "pause", targets=[A]).tell("99>s(y)").at(39).tell("99<s(y)@50")
    metrics = c17(story).metrics
    assert quantile_ms(metrics, UNDISTURBED_SEND, "p99") == slowest
    assert metrics["send p99 ms"] > 8000


def test_without_intended_times_it_says_that_stalls_are_hidden() -> None:
    record = c17(Story().tell("0>s(a) 0<s(a)@0"))
    assert record.mode.startswith("closed loop")


def test_unknown_outcomes_are_counted() -> None:
    record = c17(sent([5, 5]).tell("8>s(x) 8?s(x) 9>s(y) 9xs(y)"))
    assert record.counts["sends measured"] == 2
    assert record.counts["unknown outcome, left out"] == 1


def test_a_send_that_never_returned_has_no_duration() -> None:
    record = c17(sent([5]).tell("8>s(x) 8?s(x) 9>s(y)"))
    assert row(record, "no answer")["count"] == 1


def test_deliveries_count_from_the_send_and_the_undelivered_are_censored() -> None:
    story = sent([2, 2, 2, 2])
    story.now += 10 * MS
    story.tell("90>poll 90<poll=[0:r/0/0,1:r/0/1]")
    record = c17(story)
    deliveries = row(record, "delivery")
    assert (deliveries["count"], deliveries["censored"]) == (2, 2)
    assert isinstance(deliveries["p50"], float)
    assert deliveries["p90"][1] is None
    assert deliveries["p90"][0] == max(deliveries["p50"], deliveries["p90"][0])
    assert record.counts["never delivered"] == 2
    latest = record.metrics["delivery p99 ms"]
    assert isinstance(latest, tuple)
    assert latest[1] == float("inf")


def test_nobody_reads_so_nothing_is_censored() -> None:
    record = c17(sent([2, 2]))
    assert record.counts["never delivered"] == 0
    assert {quantiles["what"] for quantiles in record.details["quantiles ms"]} == {"send", LAB_WAIT}


@pytest.mark.parametrize(
    ("bounds", "valid"),
    [
        ({"send_ms": {"p50": 50, "max": 100}}, Validity.VALID),
        ({"send_ms": {"p50": 49}}, Validity.INVALID),
        ({"send_ms": {"p42": 49}}, Validity.UNKNOWN),
        ({"delivery_ms": {"p50": 49}}, Validity.UNKNOWN),
    ],
)
def test_only_a_bound_makes_it_more_than_a_figure(bounds: dict[str, Any], valid: Validity) -> None:
    record = c17(sent(list(range(1, 101)), bounds=bounds))
    assert record.valid is valid, record.reasons


def test_a_bound_on_censored_deliveries_is_undecided_until_it_is_passed_for_sure() -> None:
    def story(bound: float) -> Story:
        made = sent([2, 2, 2, 2], bounds={"delivery_ms": {"p90": bound}})
        return made.tell("90>poll 90<poll=[0:r/0/0,1:r/0/1]")

    assert c17(story(60_000)).valid is Validity.UNKNOWN
    record = c17(story(1))
    assert {anomaly.type for anomaly in record.anomalies if anomaly.severity is Severity.VIOLATION} == {
        "latency-exceeded"
    }


def test_phases_follow_the_faults_and_the_recovery() -> None:
    story = sent([2] * 5)
    story.at(10).fault("k", "kill", targets=[A]).at(15).fault("k", "kill", "heal", targets=[A])
    facts = gather(story.history())
    phase, names = phases_of(facts, np.array([1, 10.05, 14, 16], dtype=np.float64).astype(np.int64) * 10**9)
    assert [names[number] for number in phase] == ["before", "during k", "during k", "steady"]
    record = judge(simulate_raft_run(SimulatedRaftRun(seed=1, gates={"send_ok": 0, "deliveries": 0}))).record("C17")
    assert record is not None
    shown = {quantiles["phase"] for quantiles in record.details["quantiles ms"]}
    assert {"all", "before", "during f0", "steady"} <= shown
    total = sum(
        quantiles["count"]
        for quantiles in record.details["quantiles ms"]
        if quantiles["what"] == "send" and quantiles["phase"] != "all"
    )
    assert total == row(record)["count"]


def test_the_histogram_holds_every_send_within_a_per_cent() -> None:
    record = c17(sent([1, 10, 100, 100]))
    bins = record.details["histogram ms"]
    assert sum(count for _, count in bins) == 4
    for (upper, _), true in zip(bins, (1, 10, 100), strict=True):
        assert true <= upper * 1.000001
        assert upper / true <= BIN


def test_an_empty_history_is_no_trouble() -> None:
    record = c17(RaftStory())
    assert record.valid is Validity.VALID
    assert record.counts["sends measured"] == 0


@pytest.mark.parametrize("answer", ["?s(w{0})", "<s(w{0})@{1}!FLUSH_SLAVE_TIMEOUT"])
def test_sends_that_waited_in_vain_are_no_quick_sends(answer: str) -> None:
    """They are in the quantiles, and a bound that they passed is broken."""
    story = sent([2] * 8, bounds={"send_ms": {"p50": 100, "p99": 100}})
    for number in range(2):
        story.tell(f"{50 + number}>s(w{number})")
    story.now += 900 * MS
    for number in range(2):
        story.tell(f"{50 + number}{answer.format(number, 8 + number)}")
    record = c17(story)
    assert row(record, "send")["max"] > 900
    assert record.counts["weaker answer, left out"] + record.counts["unknown outcome, left out"] == 2
    assert [anomaly.text for anomaly in record.anomalies if anomaly.severity is Severity.VIOLATION] == [
        "p99 of send is above 902 ms, allowed are 100 ms"
    ]


def test_a_fault_too_mild_for_an_outage_is_no_part_of_the_price() -> None:
    story = sent([5] * 20, rate=1, operation_timeout_ns=3000 * MS).at(30)
    slow_disk = {"id": "s", "action": "inject", "kind": "disk", "asked": "leader,how=slow,delay=40ms"}
    slow_disk |= {"effects": [Effect.SLOWS_DISK.value]}
    story.add("nemesis", "info", "disk", slow_disk)
    story.add("nemesis", "info", "disk", slow_disk | {"targets": [A], "t_done": story.now, "verified": True})
    metrics = c17(sent([45] * 40, story=story)).metrics
    assert (quantile_ms(metrics, UNDISTURBED_SEND, "p50"), metrics["send p50 ms"]) == ((5, 5), 45)
