"""`make forecasts` draws what it says, reports a wrong forecast, and takes no undecided run for an agreement."""

import itertools
import random
from dataclasses import replace
from pathlib import Path

import pytest

from checkers.facts.service.group_outages import GroupOutage
from lab.advice.assessment.contradictions import Contradiction, find_contradiction, measured_service
from lab.advice.assessment.event_result import CONSUMERS, Result
from lab.advice.discovery.reading import read_configuration
from lab.advice.discovery.shipped_examples import example_files
from lab.advice.findings.forecast import Failure, Forecast, Loss, Service
from lab.errors import ExitCode, PlanError
from lab.systems.kafka.settings import CONTROLLERS_ON_LOOPBACK
from tests.assessments import LOSING, LUCKY, UNDECIDED, UNTRIED, row_with
from tools.campaigns.forecasts import draws
from tools.campaigns.forecasts.deployments import Deployment, Edit, choices_of, drawn_deployment, edited, systems
from tools.campaigns.forecasts.draws import Draw, draw_of, hits_leader, is_safe
from tools.campaigns.forecasts.score import Agreement, MeasuredDraw, exit_code_of, report_lines

SAFE = Forecast("kill-leader", Loss.NONE, Service.CONTINUES)
LOSSY = replace(SAFE, loss=Loss.BOUNDED)
STOPPING = replace(SAFE, service=Service.STOPS)
STALLED = row_with(LUCKY, stalls=True)
NOT_STARTED = row_with(UNTRIED, verdict="invalid", breakdown=Result.NO_START)
NO_FAILOVER = row_with(STALLED, verdict="invalid", breakdown=Result.NO_FAILOVER)
NODE_STAYED_AWAY = row_with(LUCKY, verdict="invalid", never_recovered=True)
CONSUMERS_WAITED = row_with(LUCKY, waited_for_healing=(CONSUMERS,))


def compared(forecast, row):
    return MeasuredDraw(Draw("nats", 7, Deployment(("nodes=3",), {}), Path("conf"), None, forecast), row)


@pytest.mark.parametrize(
    ("forecast", "row", "contradiction"),
    [
        (SAFE, LOSING, Contradiction.LOSS),
        (STOPPING, LOSING, Contradiction.LOSS),
        (replace(LOSSY, bound_s=2.0), LOSING, Contradiction.OLDER_LOSS),
        (SAFE, STALLED, Contradiction.NO_SERVICE),
        (LOSSY, NO_FAILOVER, Contradiction.NO_SERVICE),
        (SAFE, CONSUMERS_WAITED, Contradiction.NO_SERVICE),
        (SAFE, row_with(LUCKY, consumers_down_s=(40.0, None)), Contradiction.NO_SERVICE),
        (SAFE, NODE_STAYED_AWAY, Contradiction.NO_SERVICE),
        (SAFE, NOT_STARTED, Contradiction.NO_START),
    ],
)
def test_a_planted_wrong_forecast_is_reported_with_its_command(forecast, row, contradiction):
    comparisons = [compared(SAFE, LUCKY), compared(forecast, row)]
    assert find_contradiction(row, forecast) is contradiction
    assert [one.agreement for one in comparisons] == [Agreement.SAFE, Agreement.CONTRADICTED]
    assert exit_code_of(comparisons) is ExitCode.INVALID
    assert "  lab assess conf --only kill-leader --no-advice" in report_lines(comparisons)


@pytest.mark.parametrize(
    ("forecast", "row", "agreement"),
    [
        (SAFE, LUCKY, Agreement.SAFE),
        (SAFE, row_with(CONSUMERS_WAITED, forecast=replace(SAFE, failures={Failure.CONSUMER_DOWN})), Agreement.SAFE),
        (LOSSY, LOSING, Agreement.HARM_SHOWN),
        (STOPPING, STALLED, Agreement.HARM_SHOWN),
        (replace(SAFE, service=Service.NEEDS_OPERATOR), NO_FAILOVER, Agreement.HARM_SHOWN),
        (LOSSY, LUCKY, Agreement.HARM_NOT_SHOWN),
        (STOPPING, LUCKY, Agreement.HARM_NOT_SHOWN),
        (STOPPING, NOT_STARTED, Agreement.NO_START),
        (SAFE, replace(LUCKY, verdict="invalid"), Agreement.OTHER_HARM),
        (STOPPING, NODE_STAYED_AWAY, Agreement.OTHER_HARM),
        (SAFE, row_with(LOSING, removed_by_limit=LOSING.measured.lost), Agreement.OTHER_HARM),
        (replace(SAFE, service=Service.DEGRADED), STALLED, Agreement.OTHER_HARM),
    ],
)
def test_a_run_that_contradicts_nothing_is_counted_by_its_harm(forecast, row, agreement):
    assert compared(forecast, row).agreement is agreement
    assert exit_code_of([compared(forecast, row)]) is ExitCode.VALID


@pytest.mark.parametrize(("forecast", "row"), [*itertools.product((SAFE, LOSSY), (UNDECIDED, UNTRIED))])
def test_a_run_without_a_verdict_is_no_agreement(forecast, row):
    assert compared(forecast, row).agreement is Agreement.UNDECIDED
    assert exit_code_of([compared(SAFE, LUCKY), compared(forecast, row)]) is ExitCode.UNKNOWN


def test_a_node_that_never_returns_stops_the_service_only_if_sends_do_not_resume():
    assert measured_service(NODE_STAYED_AWAY) is Service.DEGRADED
    assert measured_service(row_with(NODE_STAYED_AWAY, producers_down_s=(90.0, None))) is Service.STOPS


@pytest.mark.parametrize(
    ("failure", "until_healed", "service"),
    [
        (Failure.BROKER_DOWN, True, Service.DEGRADED),
        (Failure.BROKER_DOWN, False, Service.CONTINUES),
        (Failure.QUICK_RESTART, True, Service.CONTINUES),
    ],
)
def test_one_group_degrades_the_service_only_if_it_does_not_resume_by_itself(failure, until_healed, service):
    outage = GroupOutage("broker-a", 9.0, 200, until_healed)
    row = row_with(LUCKY, groups_down=(outage,), forecast=replace(SAFE, failures={failure}))
    assert measured_service(row) is service


def test_the_lab_builds_the_brokers_that_look_for_controllers_on_the_loopback(tmp_path):
    files = example_files("kafka")
    for edit in choices_of("kafka").choice["addresses"]["controllers-on-loopback"].edits:
        files = edited(files, edit)
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    cluster = read_configuration(tmp_path).tables["cluster"]
    assert cluster["node_values"] == {CONTROLLERS_ON_LOOPBACK: [1, 1, 1]}


def test_an_interrupted_call_does_not_pass():
    assert exit_code_of([compared(SAFE, LUCKY)], is_complete=False) is ExitCode.UNKNOWN


def test_the_score_counts_each_draw_once():
    other_event = replace(LOSSY, event="restart")
    *_, score = report_lines([compared(SAFE, LUCKY), compared(SAFE, UNDECIDED), compared(other_event, LUCKY)])
    assert score == (
        "nats: draws 3, on the leader 2, forecast as safe 2; "
        "contradicted 0, safe as forecast 1, harm did not show 1, undecided 1"
    )


def test_an_edit_numbers_its_copies_and_fails_if_it_finds_nothing():
    files = {"a.conf": "name: x\n", "b.json": "{}"}
    edit = Edit("*.conf", "^name.*", "name: n{n}", "id {n}", ("a-1.conf", "a-2.conf"))
    assert edited(files, edit) == {"a-1.conf": "name: n1\nid 1\n", "a-2.conf": "name: n2\nid 2\n", "b.json": "{}"}
    for useless in (Edit("*.yml", append="x"), Edit("*.conf", "^port", "x")):
        with pytest.raises(ValueError, match="does not fit"):
            edited(files, useless)


@pytest.mark.slow
@pytest.mark.parametrize("system", systems())
def test_each_option_can_be_drawn_and_fits_the_example(system):
    choices = choices_of(system)
    rng = random.Random(1)
    drawn = {option for _ in range(300) for option in drawn_deployment(system, choices, rng).options}
    assert drawn == {f"{choice}={name}" for choice, options in choices.choice.items() for name in options}
    named = {name for options in choices.choice.values() for one in options.values() for name in one.only + one.unless}
    assert named <= drawn


@pytest.mark.slow
@pytest.mark.parametrize("system", systems())
def test_half_of_the_draws_hit_the_leader_and_half_are_safe(system, tmp_path):
    drawn = [draw_of(system, seed, tmp_path) for seed in range(len(choices_of(system).demands))]
    for has_share in (hits_leader, is_safe):
        assert 2 * sum(has_share(draw.forecast) for draw in drawn) >= len(drawn)
    assert draw_of(system, 1, tmp_path) == drawn[1]
    assert {path.name: path.read_text() for path in drawn[0].folder.iterdir()} == drawn[0].deployment.files


@pytest.mark.slow
def test_an_audit_that_forecasts_harm_everywhere_fails(tmp_path, monkeypatch):
    monkeypatch.setattr(draws, "_forecasts", lambda *_: [LOSSY, STOPPING])
    with pytest.raises(PlanError, match="none of 100 deployments"):
        draw_of("nats", 0, tmp_path)
