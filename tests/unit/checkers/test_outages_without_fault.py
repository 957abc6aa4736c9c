"""An outage that belongs to no fault is in every figure, screen and table, also if it hits only one queue."""

import re
from dataclasses import replace

import pytest

from checkers.judging.judgement import judge
from checkers.report.chart_outages import outage_bands
from checkers.report.first_screen import first_screen
from checkers.results.result_warnings import WarningKind
from checkers.results.verdict import Validity
from lab.batch.suite_cells import render_outcome
from lab.cli.screens.output_device import Screen
from lab.cli.screens.result_faults import fault_lines
from lab.stages.results.outcome import decode_outcome
from tests.unit.checkers.story import Story

QUEUES = ("t/broker-a/0", "t/broker-a/1")
STEP_S = 0.25


def judged(refusing=QUEUES, outages=((4, 18),), bounds=None):
    """Judge 34 s of sends to two queues. The `refusing` ones are down in `outages`, and both for a kill at 24 s."""
    story = Story(topics={"t": {"broker-a": len(QUEUES)}}, bounds=bounds or {})
    for step in range(round(34 / STEP_S)):
        second = step * STEP_S
        story.at(second)
        if second in (24, 25):
            story.fault("down", "kill", "inject" if second == 24 else "heal", targets=["broker-a-0"])
        for number, queue in enumerate(QUEUES):
            name = 2 * step + number
            is_down = 24 <= second < 25 or (queue in refusing and any(begin <= second < end for begin, end in outages))
            story.queue = queue
            story.tell(f"{number}>s({name})")
            story.tell(f"{number}xs({name})" if is_down else f"{number}<s({name})@{step}")
    story.at(34).phase("load-end")
    return judge(story.events, only=["C14"])


def warnings_on_outages(verdict):
    return [warning for warning in verdict.remarks if warning.kind is WarningKind.OUTAGE_WITHOUT_FAULT]


@pytest.mark.parametrize(("refusing", "affected"), [(QUEUES, "topic"), (QUEUES[1:], "some-sends")])
def test_rto_s_is_the_outage_before_the_first_fault(refusing, affected):
    verdict = judged(refusing)
    (outage,) = verdict.summary.outages_without_fault
    assert outage["down"]["affected"] == affected
    assert verdict.summary.rto_s == tuple(outage["rto"]) == pytest.approx((14, 14), abs=0.3)
    assert verdict.fault_rows[0].rto["rto"] == pytest.approx([1, 1], abs=0.5)
    assert len(warnings_on_outages(verdict)) == 1


def test_the_terminal_the_report_and_a_suite_show_the_outage_of_one_queue():
    verdict = judged(QUEUES[1:])
    _heading, outage, extent, fault = fault_lines(verdict, Screen(columns=200))
    assert re.split(r"\s{2,}", outage) == ["4.0–17.8 s", "no fault", "13.8–14.2 s"]
    assert (extent.strip(), "kill" in fault) == ("some sends", True)
    assert [round(band.span[0]) for band in outage_bands(verdict)] == [4, 24]
    assert ("13.75–14.25 s", "longest downtime", False) in first_screen(verdict.summary).figures
    stored = decode_outcome(verdict.encode())
    assert stored.outages_without_fault == verdict.summary.outages_without_fault
    assert render_outcome(replace(stored, verdict="valid")).endswith("(partial)")


@pytest.mark.parametrize(
    ("allowed_s", "expected"), [(5, Validity.UNKNOWN), (14, Validity.UNKNOWN), (15, Validity.VALID)]
)
def test_rto_s_bounds_an_outage_of_one_queue(allowed_s, expected):
    record = judged(QUEUES[1:], bounds={"rto_s": allowed_s}).record("C14")
    assert record.valid is expected
    assert [one.type for one in record.anomalies] == ([] if expected is Validity.VALID else ["rto-exceeded"])


def test_separate_outages_are_listed_once_each():
    outages = judged(outages=((2, 5), (12, 18))).summary.outages_without_fault
    assert [round(outage["certain"][0]) for outage in outages] == [2, 12]


@pytest.mark.parametrize("outages", [(), ((4, 4.5),)])
def test_a_few_failed_sends_change_no_figure(outages):
    verdict = judged(outages=outages)
    assert verdict.summary.rto_s == tuple(verdict.fault_rows[0].rto["rto"])
    assert "outages_without_fault" not in verdict.to_json()
    assert warnings_on_outages(verdict) == []
