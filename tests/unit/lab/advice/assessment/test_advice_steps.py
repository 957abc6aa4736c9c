"""The steps of the advice: what they contain, what they are run on, and what is said to remain."""

from dataclasses import replace
from pathlib import Path

import pytest
from msgspec import structs

from checkers.declarations.loss_bounds import Outlook
from checkers.declarations.remedy import SPREAD, ChangeKind, Remedy
from lab.advice.advisors import Advisor
from lab.advice.assessment.cluster_variant import Variant
from lab.advice.assessment.conclusions.advice import RemainingProblem, remaining_problems, step_effect
from lab.advice.assessment.rendering import render_html, render_markdown, render_text
from lab.advice.assessment.result import AdviceStep, Goal
from lab.advice.audit.audit import audit_cluster
from lab.advice.brokers.valkey.loss_bounds import MEASURED_WAITS
from lab.advice.discovery.reading import read_configuration
from lab.advice.events.catalogue import EVENTS
from lab.advice.events.claimed_advice import claimed_steps, stops_sends, with_service
from tests.assessments import ACKS, LOSING, UNDECIDED, cured, row_with
from tests.assessments import candidate as candidate_of
from tests.unit.lab.advice.assessment.played_assessment import FAULT, SURVIVED, TO_COPY, assess, losing
from tests.unit.lab.advice.assessment.played_assessment import runs as runs

pytestmark = pytest.mark.slow

THREE = {"--replicas": "3"}
STALL = FAULT | {"producers": "after heal", "reaction": {"failover": True, "producers": False}}
STALLED = replace(SURVIVED, examined={"faults": {"leader": STALL}})


@pytest.mark.parametrize(
    ("system", "nodes", "settings", "first", "second"),
    [
        ("valkey", 3, ["appendonly=no"], {"wait": "1", "appendonly": "yes"}, {"appendfsync": "always"}),
        ("valkey", 2, [], THREE | {"wait": "1"}, {"appendfsync": "always"}),
        ("nats", 3, [], {}, {"sync_interval": "always"}),
        ("nats", 1, [], THREE | {"topic.num_replicas": "3"}, {"sync_interval": "always"}),
        (
            "kafka",
            3,
            ["default.replication.factor=2", "enable.auto.offset.store=false"],
            {"default.replication.factor": "3", "min.insync.replicas": "2"},
            {"log.flush.interval.messages": "1"},
        ),
    ],
)
def test_the_first_step_keeps_serving_and_only_the_second_syncs(system, nodes, settings, first, second):
    configuration = read_configuration(None, system=system, replicas=nodes, settings=settings, with_server=False)
    users = audit_cluster(configuration).groups[0].judged.subject
    assert claimed_steps(users, EVENTS) == {Goal.ONE_NODE: first, Goal.POWER_CUT: first | second}
    assert not stops_sends(users.changed(first).claims)


@pytest.mark.parametrize(
    ("wait", "loses", "errors"), [(1, True, {"failover-loses"}), (2, False, {"fragile-quorum", "forecast-loss"})]
)
def test_valkeys_wait_for_all_replicas_is_forecast_to_keep_messages_and_is_never_lowered(wait, loses, errors):
    audit = audit_cluster(read_configuration(None, system="valkey", settings=[f"wait={wait}"], with_server=False))
    judged = audit.groups[0].judged
    forecasts = {forecast.event: forecast for forecast in judged.forecasts}
    assert [bool(forecasts[event].loss) for event in ("kill-leader", "isolate-leader")] == [loses, loses]
    assert forecasts["power-all"].loss
    assert {finding.kind for finding in audit.findings if finding.is_error} == errors
    assert all(
        MEASURED_WAITS[:-1] in finding.change
        for finding in audit.findings
        if finding.kind in errors - {"forecast-loss"}
    )
    assert "wait" not in claimed_steps(judged.subject, EVENTS)[Goal.POWER_CUT]


def test_a_single_controller_gets_two_more(tmp_path):
    (tmp_path / "plan.toml").write_text('cluster = {system = "kafka", roles = {controller = 1}}')
    users = audit_cluster(read_configuration(tmp_path / "plan.toml", with_server=False)).groups[0].judged.subject
    assert with_service(users, {}) == {"--role.controller": "3"}


def test_brokers_are_counted_by_group_where_there_are_several():
    assert Remedy(topology={"replicas": "3", "groups": "2"}).phrases()[0] == "3 broker nodes in each group"


def test_a_topology_survives_the_flat_form_and_becomes_options():
    remedy = Remedy({"quorum": "2"}, topology={"replicas": "3", "role.sentinel": "3"})
    assert Remedy.from_table(remedy.to_table()) == remedy
    assert remedy.arguments() == ["--set", "quorum=2", "--replicas", "3", "--role", "sentinel=3"]


def test_a_pair_that_only_stalls_gets_a_third_node(runs):
    runs.outcome_of = lambda plan: STALLED if plan.cluster.replicas == 2 else SURVIVED
    result = assess(only="kill-leader", settings=TO_COPY, replicas=2)
    (candidate,) = result.candidates
    (step,) = candidate.steps
    assert (step.remedy.changes, candidate.changes, step.stops_sends) == (THREE, (), False)
    assert step_effect(candidate, step).resumed_within_s == 4.2
    assert candidate.to_json()["steps"][0]["changes"][0]["kind"] == "topology"
    for shown in (render_text(result), render_markdown(result), render_html(result).decode()):
        assert "Run 3 broker nodes instead of 2" in shown


@pytest.mark.parametrize("zones", ["a,a,b", "1"])
def test_replicas_that_share_a_zone_are_spread_rather_than_synced(runs, zones):
    def outcome_of(plan):
        hits_several = any(word in plan.fault[0].kind for word in ("+", "power:all"))
        return losing(9, {"flush": "true"}) if hits_several else SURVIVED

    runs.outcome_of = outcome_of
    (step,) = assess(only="lose-zone", settings=TO_COPY, zones=zones).candidates[0].steps
    assert (step.goal, step.remedy.changes, step.unpromised) == (Goal.ONE_NODE, SPREAD, ())
    assert [row.judgement.is_promised for row in step.rows] == [True]


def test_what_a_step_leaves_is_named_and_no_service_is_claimed(runs):
    def outcome_of(plan):
        is_cured = plan.name == "kill-leader" and plan.broker["acks"] == "all"
        return STALLED if is_cured else losing(9, TO_COPY)

    runs.outcome_of = outcome_of
    (candidate,) = assess(only="kill-leader,destroy-leader").candidates
    (step,) = candidate.steps
    remainders = {row.event: remainder for row, remainder in remaining_problems(candidate, step)}
    assert remainders == {
        "kill-leader": RemainingProblem.UNEXPLAINED_STALL,
        "destroy-leader": RemainingProblem.UNAVOIDABLE_LOSS,
    }
    assert step_effect(candidate, step).resumed_within_s is None


def test_an_undecided_event_that_only_the_advised_cluster_has_is_not_confirmed():
    absent = row_with(UNDECIDED, verdict="not tried", is_applicable=False)
    step = AdviceStep(Goal.ONE_NODE, (ACKS,), rows=(cured(LOSING), UNDECIDED))
    assert step_effect(candidate_of(LOSING, absent), step).unconfirmed == [absent]


def test_a_change_of_the_application_comes_with_the_best_of_the_servers(runs, monkeypatch):
    Path("mine.py").write_text(Path("mine.py").read_text().replace(', "min": "2", "unclean": "false"}', "}"))
    monkeypatch.setattr(Variant, "change_kind", lambda _, key: ChangeKind("application" if key == "acks" else "server"))
    stated = Advisor.stated_claims
    outlook = Outlook(to_bound=Remedy({"min": "2"}))
    monkeypatch.setattr(Advisor, "stated_claims", lambda *given: structs.replace(stated(*given), outlook=outlook))
    runs.outcome_of = lambda plan: SURVIVED if plan.broker["acks"] == "all" else losing(9, {"acks": "all"})
    (candidate,) = assess(only="isolate-leader").candidates
    first, alone = candidate.steps
    assert (first.remedy.changes, first.unpromised) == ({"acks": "all"}, ("isolate-leader",))
    assert (alone.goal, alone.remedy.changes, alone.rows[0].measured.lost) == (Goal.SERVERS_ALONE, {"min": "2"}, 9)
    assert (candidate.changes, candidate.advised_rows) == (first.changes, first.rows)
