"""--downtime judges every event, and with the TCP of the user's machines."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from lab.advice.assessment.event_result import CONSUMERS
from lab.advice.assessment.trials.downtime_limit import apply_downtime_limit
from lab.advice.events.observed import ObservedFault
from lab.errors import SetupError
from tests.assessments import made_row, row_with
from tests.typed_commands import typed
from tests.unit.lab.advice.assessment.played_assessment import SURVIVED, assess
from tests.unit.lab.advice.assessment.played_assessment import runs as runs
from tests.unit.lab.advice.assessment.sample_rows import EVENT

PASSED = made_row("", "", "valid", lost=0, is_promised=True, producers_down_s=(0.0, 0.1))


@pytest.mark.parametrize(
    ("written", "downtime", "tcp"), [("", 30, "linux"), ("", None, "fast-heal"), ('tcp = "fast-heal"', 30, "fast-heal")]
)
def test_the_runs_have_the_tcp_that_the_dry_run_and_the_page_name(runs, written, downtime, tcp):
    Path("now.toml").write_text(f'[cluster]\nsystem = "mine.py"\n{written}')
    limit = [f"--downtime={downtime}s"] if downtime else []
    (previewed,) = json.loads(typed("lab", "assess", "now.toml", *limit, "--dry-run", "--json")[1])["candidates"]
    assessment = assess(only="pause-leader", downtime=downtime)
    assert {plan.cluster.tcp for plan in runs.plans} == {tcp}
    (told,) = (sentence for sentence in previewed["assumed"] if "TCP" in sentence)
    assert ("shortens downtimes" in told) is (tcp == "fast-heal")
    assert told in assessment.candidates[0].configuration.assumed


@pytest.mark.slow
@pytest.mark.parametrize(("stall_s", "downtime", "code"), [(40.0, 30, 1), (0.5, 30, 0), (40.0, None, 0)])
def test_the_limit_counts_for_events_that_only_does_not_name(runs, stall_s, downtime, code):
    stalling = {"bounce-leader", "pause-follower", "lose-zone", "slow-disk", "restart-all"}
    runs.outcome_of = lambda plan: replace(SURVIVED, rto_s=(stall_s,) * 2 if plan.name in stalling else (0.1, 0.2))
    assessment = assess(downtime=downtime, advice=False, zones=3)
    failed = {row.event for row in assessment.rows if row.gate != "valid"}
    assert (assessment.exit_code, failed) == (code, stalling if code else set())


@pytest.mark.slow
@pytest.mark.parametrize(("downtime", "code"), [(30, 3), (None, 0)])
def test_an_event_without_a_run_has_not_kept_the_limit(runs, monkeypatch, downtime, code):
    def refuse_slow_disk(plan):
        if plan.name == "slow-disk":
            raise SetupError("it lacks fuse")

    monkeypatch.setattr("lab.advice.assessment.trials.candidate_runs.refuse_lacking", refuse_slow_disk)
    runs.outcome_of = lambda _: SURVIVED
    assert assess(downtime=downtime, advice=False).exit_code == code


@pytest.mark.parametrize(
    ("outage", "allowed_s", "gate"),
    [((2.0, 6.0), 30, "unknown"), ((2.0, 6.0), 3, "invalid"), ((2.0, 3.0), 30, "valid")],
)
def test_a_stall_passes_only_if_it_ended_without_the_operator(outage, allowed_s, gate):
    faults = {
        "leader": ObservedFault(span=(2.0, 9.0), producers_span=outage),
        "operator": ObservedFault(span=(5.0, 5.0), targets=("broker-a-1",)),
    }
    row = row_with(PASSED, producers_down_s=(outage[1] - outage[0],) * 2)
    assert apply_downtime_limit(EVENT["kill-leader"], row, faults, allowed_s).gate == gate


@pytest.mark.parametrize(("down_s", "gate"), [(26.0, "valid"), (40.0, "invalid")])
def test_the_absence_that_the_lab_has_chosen_is_no_downtime(down_s, gate):
    row = row_with(PASSED, consumers_down_s=(down_s, down_s), until_healing_s={CONSUMERS: 24.0})
    assert apply_downtime_limit(EVENT["consumer-away"], row, {}, 10).gate == gate
