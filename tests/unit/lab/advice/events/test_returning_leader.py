"""The event old-master-returns: its plans, its runs, its gate and its forecast."""

from dataclasses import replace
from pathlib import Path

import pytest

from lab.advice.assessment.cluster_variant import Variant
from lab.advice.assessment.rendering import render_text
from lab.advice.assessment.rendering.risk_change_cost import three_lines
from lab.advice.events.evidence import Gap
from lab.advice.events.forecasts import forecast_of
from lab.advice.events.returning_leader import OLD_MASTER_RETURNS, WITHOUT_PROCEDURE
from lab.advice.findings.forecast import Loss
from lab.systems.driver import Review
from lab.systems.rocketmq.apache import driver
from lab.systems.rocketmq.apache.release import Release
from tests.unit.lab.advice.assessment.played_assessment import SURVIVED, assess, losing, runs  # noqa: F401
from tests.unit.lab.advice.assessment.sample_rows import gap_of

NAME = OLD_MASTER_RETURNS.name
UNPREPARED = WITHOUT_PROCEDURE.name
SYNCHRONOUS = 'brokerRole = "SYNC_MASTER"\ninSyncReplicas = 2\n'


@pytest.fixture
def pair(runs, tmp_path, monkeypatch):  # noqa: F811
    """Write the plan of a pair of Apache's brokers, for which no release is needed."""
    monkeypatch.setattr(driver.ApacheRocketMQ, "installed_review", lambda self, plan: Review())
    monkeypatch.setattr("lab.systems.rocketmq.apache.release.release", lambda name, part: Release(name, tmp_path))

    def assessed(outcome_of, settings=SYNCHRONOUS, **options):
        runs.outcome_of = outcome_of
        Path("apache.toml").write_text(f'[cluster]\nsystem = "rocketmq"\nversion = "5.5.1"\n[broker]\n{settings}')
        assessment = assess("apache.toml", offline=True, **{"only": NAME, **options})
        row = next(row for row in assessment.rows if row.event == NAME)
        return assessment, row, [plan for plan in runs.plans if plan.name.startswith(NAME)]

    return assessed


def test_a_loss_without_the_procedure_is_told_and_changes_no_exit_code(pair):
    defect = replace(losing(40, {}), known_losses=("returning-slave-ahead",))
    assessment, row, plans = pair(lambda plan: defect if plan.name == UNPREPARED else SURVIVED)
    assert [(plan.name, plan.cluster.returns) for plan in plans] == [(NAME, "copied"), (UNPREPARED, "as-slave")]
    assert plans[0].aging.until == "rolled-file"
    assert any(f"{plans[0].load.message_bytes:,} bytes" in note for note in row.notes)
    assert (assessment.exit_code, row.measured.lost, row.advice) == (0, 0, None)
    told = row.to_json()["without_procedure"]
    assert (told["verdict"], told["lost"], told["known_losses"]) == ("invalid", 40, ["returning-slave-ahead"])
    risk, *_ = three_lines(assessment, assessment.candidates[0])
    assert "Without the manual's procedure" in risk.text
    assert row.without_procedure.text in " ".join(render_text(assessment, verbose=False).split())


@pytest.mark.slow
def test_a_whole_assessment_runs_both_returns(pair):
    _, row, plans = pair(lambda _: SURVIVED, only=())
    assert ([plan.name for plan in plans], row.without_procedure.verdict) == ([NAME, UNPREPARED], "valid")
    assert "returning-slave-ahead" in row.without_procedure.text


@pytest.mark.slow
@pytest.mark.parametrize(("downtime", "code", "route_poll_s"), [(None, 0, 1), (1.0, 1, 30), (10.0, 0, 30)])
def test_a_limit_judges_the_downtime_with_the_clients_own_routes(pair, downtime, code, route_poll_s):
    assessment, _, plans = pair(lambda _: SURVIVED, downtime=downtime)
    assert (assessment.exit_code, plans[0].load.route_poll.s) == (code, route_poll_s)


@pytest.mark.slow
def test_a_loss_with_the_procedure_fails_and_gets_no_further_run(pair):
    assessment, row, plans = pair(lambda plan: losing(3, {}) if plan.name == NAME else SURVIVED, only=())
    assert (assessment.exit_code, row.gate, len(plans)) == (1, "invalid", 1)
    assert row.without_procedure.verdict == "not tried"


@pytest.mark.slow
def test_a_run_whose_checks_are_undecided_is_not_excused(pair):
    _, row, _ = pair(lambda plan: replace(SURVIVED, verdict="unknown") if plan.name == NAME else SURVIVED, only=())
    assert (row.verdict, row.gate) == ("unknown", "unknown")


@pytest.mark.slow
def test_an_asynchronous_pair_gets_one_run_with_the_advice_and_is_accepted_with_the_same_loss(pair):
    def outcome_of(plan):
        is_synchronous = "SYNC_MASTER" in (plan.broker.get("brokerRole"), plan.master.get("brokerRole"))
        return SURVIVED if is_synchronous or plan.name != NAME else losing(30, {"brokerRole": "SYNC_MASTER"})

    _, row, plans = pair(outcome_of, 'brokerRole = "ASYNC_MASTER"\n', only=(), accept="lag-then-lose-leader")
    assert [plan.name for plan in plans] == [NAME, NAME]
    assert (row.measured.lost, row.advice.is_confirmed, row.policy.is_accepted) == (30, True, True)


@pytest.mark.parametrize(
    ("changed", "gap"),
    [
        ({}, None),
        ({"former-leader": {"span": [9.0, 12.0]}}, Gap.NO_LAG),
        ({"lag": {"span": [1.0, 7.0], "sends": {"begun": 0}}}, Gap.NO_LAG),
        ({"leader": {"targets": ["b"], "had_recovered": False}}, Gap.NO_RETURN),
        ({"leader": {"targets": ["c"], "had_recovered": True}}, Gap.NO_RETURN),
        ({"operator": {"targets": []}}, Gap.NO_RETURN),
    ],
    ids=str,
)
def test_the_event_needs_a_tail_and_a_former_leader_that_has_caught_up(changed, gap):
    faults = {
        "lag": {"span": [1.0, 7.0], "sends": {"begun": 12}},
        "former-leader": {"span": [3.0, 9.0]},
        "first-promotion": {"targets": ["b"]},
        "leader": {"targets": ["b"], "had_recovered": True},
        "operator": {"targets": ["a"]},
    }
    assert gap_of(OLD_MASTER_RETURNS, faults | changed) is gap


@pytest.mark.parametrize(("role", "loss"), [("SYNC_MASTER", Loss.NONE), ("ASYNC_MASTER", Loss.UNBOUNDED)])
def test_the_forecast_follows_the_copies_and_names_the_procedure(pair, role, loss):
    broker = {"brokerRole": role, "inSyncReplicas": 2 if role == "SYNC_MASTER" else 1}
    claims = Variant({"cluster": {"system": "rocketmq", "version": "5.5.1"}, "broker": broker}).claims
    forecast = forecast_of(OLD_MASTER_RETURNS, claims)
    assert forecast.loss is loss
    assert claims.return_procedure.risk in forecast.why


def test_nodes_that_repair_their_logs_return_with_their_stores():
    cluster = Variant({"cluster": {"returns": "empty"}, "load": {}})
    assert cluster.claims.return_procedure is None
    assert cluster.event_plan(OLD_MASTER_RETURNS).cluster.returns == "as-slave"
