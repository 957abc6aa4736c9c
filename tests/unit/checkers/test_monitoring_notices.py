"""monitoring-notices: the time to detection of each fault, and alerts that no fault explains."""

import pytest

from checkers.facts.service.alerts import alerts
from checkers.judging.judgement import judge
from checkers.results.verdict import Severity, Validity
from tests.unit.checkers.monitored_story import watched
from tests.unit.checkers.planted import types
from tests.unit.checkers.story import NODES, Story


@pytest.mark.parametrize(
    ("alert_times", "bound", "expected", "findings"),
    [
        ("13-21", None, Validity.VALID, set()),
        ("13-21", 5, Validity.VALID, set()),
        ("13-21", 2, Validity.INVALID, {"noticed-late"}),
        ("13-21", 2.95, Validity.UNKNOWN, set()),  # 2.9 to 3 s
        ("", None, Validity.VALID, set()),
        ("", 5, Validity.INVALID, {"unnoticed"}),
        ("", 15, Validity.VALID, set()),  # it was over before anybody had to notice
        ("5-6 13-21", None, Validity.VALID, set()),
        ("5-6 13-21", 5, Validity.INVALID, {"without-cause"}),
        ("13-21 43", 5, Validity.VALID, set()),  # what was healed is catching up
        ("13-21 52", 5, Validity.INVALID, {"without-cause"}),
        ("5", 5, Validity.INVALID, {"without-cause"}),  # what lasts since before tells nothing new
    ],
)
def test_a_fault_is_noticed_in_time_or_not(
    alert_times: str, bound: float | None, expected: Validity, findings: set[str]
) -> None:
    record = watched(alert_times=alert_times, bound=bound).record("C21")
    assert record is not None
    assert (record.valid, types(record, Severity.VIOLATION)) == (expected, findings)


def test_what_the_monitoring_missed_is_no_fault_of_the_cluster() -> None:
    verdict = watched(alert_times="", bound=5)
    assert verdict.valid is Validity.INVALID
    assert verdict.told[0].endswith("but the monitoring did not keep its bound.")


@pytest.mark.parametrize(("until", "expected"), [(10.0, Validity.VALID), (None, Validity.INVALID)])
def test_an_alert_from_before_the_load_is_a_false_alarm_if_it_lasts(until: float | None, expected: Validity) -> None:
    """A check that always fails tells of every fault in time, and of nothing."""
    story = Story(bounds={"detect_s": 5})
    begin = story.events.pop()
    alert = {"name": "check", "state": "firing", "text": "t"}
    for f, value in (("monitor", {"command": "false"}), ("alert", alert)):
        story.add("lab", "info", f, value)
    story.at(1).phase(str(begin.value))
    story.tell("0>s(a) 0<s(a)@0")
    if until is not None:
        story.at(until).add("lab", "info", "alert", {**alert, "state": "resolved"})
    record = judge(story.at(30).drain("[a]").events).record("C21")
    assert record is not None
    assert record.valid is expected


def test_alerts_of_one_name_are_several() -> None:
    """That of one broker ends, and that of another goes on."""
    story = Story()
    for name, state in (("a", "firing"), ("b", "firing"), ("a", "resolved")):
        story.at(story.now / 1e9 + 1).add("lab", "info", "alert", {"name": "Down", "id": name, "state": state})
    assert [(alert.begin / 1e9, alert.end) for alert in alerts(story.history())] == [(1, 3_000_000_000), (2, None)]


def test_the_table_of_faults_tells_how_soon() -> None:
    """From what is proven to what cannot be excluded; runs that nobody watched do not have it."""
    (fault,) = watched(alert_times="13").faults
    assert fault["noticed"]["after"] == [2.9, 3.0]
    story = Story().tell("0>s(a) 0<s(a)@0").fault("k", "kill", targets=[NODES[0]])
    verdict = judge(story.drain("[a]").events)
    assert "noticed" not in verdict.faults[0]
    assert verdict.record("C21") is None


def test_a_bound_without_a_monitoring_is_not_kept() -> None:
    story = Story(bounds={"detect_s": 5}).tell("0>s(a) 0<s(a)@0")
    verdict = judge(story.drain("[a]").events)
    assert verdict.valid is Validity.UNKNOWN
    assert "no monitoring watched the run" in verdict.why[0]
