"""The course of an assessment, its advice and its gate. A function of the plan stands in for each run."""

import json
import shlex
from dataclasses import replace
from pathlib import Path

import pytest

import brokerlab
from checkers.declarations.remedy import Remedy
from lab.advice.assessment.chosen_candidates import read_candidates
from lab.advice.assessment.rendering.screen import render_text
from lab.advice.assessment.rendering.tradeoffs import tradeoff_lines
from lab.errors import PlanError, SetupError
from lab.plan.planfile import build_plan, read_plan
from lab.plan.topology import disks_fail
from lab.stages.results.outcome import Outcome
from tests.typed_commands import typed
from tests.unit.lab.advice.assessment.played_assessment import (
    FAULT,
    SURVIVED,
    TO_COPY,
    advised,
    assess,
    in_sync_system,
    losing,
    measured,
)
from tests.unit.lab.advice.assessment.played_assessment import runs as runs


@pytest.mark.slow
def test_each_losing_row_gets_the_fewest_settings_and_the_second_table_all_of_them(runs):
    (candidate,) = assess(thorough=True).candidates
    rows = {row.event: row for row in candidate.rows}
    assert advised(rows["isolate-leader"]) == ["acks=all"]
    assert "only with `unclean=false` as well" in rows["isolate-leader"].advice.text
    assert advised(rows["kill-leader"]) == ["acks=all", "unclean=false"], "after a small loss, no loss may be luck"
    assert advised(rows["lag-then-lose-leader"]) == ["acks=all", "min=2", "unclean=false"]
    assert "With `acks=all` alone it still lost 150" in rows["lag-then-lose-leader"].advice.text
    assert advised(rows["power-all"]) == ["flush=true"]
    assert all(row.advice.is_confirmed for row in candidate.rows if row.measured.lost)
    assert (rows["pause-leader"].advice, rows["pause-leader"].judgement.is_promised) == (None, False)
    assert {change.setting for change in candidate.changes} == {"acks", "min", "unclean", "flush"}
    acks = rows["isolate-leader"].advice.changes[0]
    assert (acks.current, acks.places[0].file.name, acks.places[0].line) == ("1", "now.toml", 4)
    assert all(row.judgement.is_promised for row in candidate.advised_rows if row.policy.is_applicable)
    assert list(candidate.worse) == ["lag-then-lose-leader"]
    assert candidate.verdict == "invalid", "the advised settings do not count"


def test_a_cluster_that_does_not_recover_gets_advice(runs):
    examined = SURVIVED.examined | {"never-recovered": True}
    dead = replace(SURVIVED, verdict="invalid", undecided=900, rto_s=(300.0, None), why=("No.",), examined=examined)
    runs.outcome_of = lambda plan: SURVIVED if plan.broker.get("min") == "2" else dead
    assessment = assess(only="lag-then-lose-leader", settings={"acks": "all", "unclean": "false"})
    assert advised(assessment.rows[0]) == ["min=2"]
    text = " ".join(render_text(assessment).split())
    assert "does not recover" in text
    assert "No acknowledged message is proven lost, but the cluster did not recover when followers fall" in text
    assert "With `min=2` the cluster recovered from this event and lost nothing." in text


@pytest.mark.slow
def test_a_change_after_which_the_cluster_does_not_recover_is_no_advice(runs):
    dead = replace(SURVIVED, verdict="invalid", why=("No.",), examined=SURVIVED.examined | {"never-recovered": True})
    runs.outcome_of = lambda plan: dead if "flush" in plan.broker else losing(50, {"flush": "true"})
    (candidate,) = assess(only="power-all").candidates
    assert (candidate.rows[0].advice.is_confirmed, candidate.changes) == (False, ())
    assert "alone it did not recover" in candidate.rows[0].advice.text


@pytest.mark.slow
def test_a_change_that_still_loses_is_no_advice(runs):
    runs.outcome_of = lambda plan: losing(50, {"flush": "true"})
    (candidate,) = assess(only="power-all").candidates
    advice = candidate.rows[0].advice
    assert (advice.changes, advice.is_confirmed, advice.is_unavoidable, candidate.changes) == ((), False, True, ())
    assert advice.text.endswith("it still lost 50. In that run: The cause.")
    assert advice.failures.endswith("it still lost 50.")


@pytest.mark.slow
def test_a_change_whose_run_is_undecided_is_not_confirmed(runs):
    unknown = replace(SURVIVED, verdict="unknown", why=("Too slow.",))
    runs.outcome_of = lambda plan: unknown if "flush" in plan.broker else losing(50, {"flush": "true"})
    advice = assess(only="power-all").rows[0].advice
    assert (advice.is_confirmed, advice.is_unavoidable) == (False, False)


@pytest.mark.slow
def test_a_loss_against_the_promise_is_called_a_defect(runs):
    runs.outcome_of = lambda plan: losing(50, {})
    assert "defect" in assess(only="kill-leader", settings=TO_COPY).rows[0].advice.text
    assert len(runs.plans) == 1


@pytest.mark.slow
def test_the_command_of_a_row_names_the_plan_that_ran(runs):
    runs.outcome_of = lambda plan: SURVIVED if plan.seed == 2 else replace(SURVIVED, verdict="unknown")
    (row,) = assess(only="pause-leader").rows
    _, _, file, *seed = shlex.split(row.command)
    assert seed == ["--seed", "2"]
    assert build_plan(read_plan(Path(file)) | {"seed": 2}, file) == runs.plans[-1]


@pytest.mark.slow
def test_an_operator_is_played_where_nobody_takes_over_and_then_a_copy_is_needed(runs):
    runs.outcome_of = lambda plan: SURVIVED
    only = "kill-leader,power-all"
    kill, power = assess("pair.toml", only=only, settings={"flushDiskType": "SYNC_FLUSH"}).rows
    assert [[step.kind.partition(",")[0] for step in plan.fault] for plan in runs.plans] == [
        ["kill:leader", "promote:follower"],
        ["power:all"],
    ]
    assert (kill.judgement.is_promised, power.judgement.is_promised) == (False, True)
    kill, power = assess("pair.toml", only=only, settings={"brokerRole": "SYNC_MASTER"}).rows
    assert (kill.judgement.is_promised, power.judgement.is_promised) == (True, False)


@pytest.mark.slow
def test_candidates_get_the_same_load_and_their_own_roles(runs):
    runs.outcome_of = lambda plan: SURVIVED
    Path("pair.toml").write_text("[load]\nrate = 70\n")
    result = assess("now.toml", "pair.toml", only="pause-leader,kill-namesrv")
    assert [[row.event for row in each.rows] for each in result.candidates] == [
        ["pause-leader"],
        ["pause-leader", "kill-namesrv"],
    ]
    assert {plan.load.rate for plan in runs.plans} == {70}


def exit_code(*options):
    code, out, _ = typed("lab", "assess", "now.toml", "--no-advice", "--json", *options)
    result = json.loads(out)
    assert result["verdict"] == {0: "valid", 1: "invalid", 3: "unknown"}[code]
    assert all({"event", "verdict", "lost", "advice"} <= set(row) for row in result["rows"])
    return code


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "code"),
    [
        ("--only pause-leader", 0),
        ("--only pause-leader,power-all", 1),
        ("--only pause-leader,power-all --accept power-all", 0),
        ("--only pause-leader --downtime 5s", 0),
        ("--only pause-leader --downtime 4.1", 3),  # it stalled for 4.0 to 4.2 s
        ("--only pause-leader --downtime 3s", 1),
        ("--only pause-leader,kill-consumer", 0),  # the system has no consumers
        ("--only kill-consumer", 3),
    ],
)
def test_the_exit_code(runs, options, code):
    assert exit_code(*options.split()) == code


@pytest.mark.slow
@pytest.mark.parametrize(("downtime", "code"), [("10s", 0), ("5s", 3)])
def test_an_outage_without_a_fault_passes_only_within_the_downtime(runs, downtime, code):
    outage = {"state": "recovered", "rto": [7.9, 8.0]}
    runs.outcome_of = lambda plan: replace(SURVIVED, outages_without_fault=(outage,))
    assert exit_code("--only", "pause-leader", "--downtime", downtime) == code


@pytest.mark.slow
def test_sends_that_only_the_healing_brings_back_exceed_every_downtime(runs):
    stalled = FAULT | {"producers": "after heal", "reaction": {"failover": True, "producers": False}}
    runs.outcome_of = lambda plan: replace(SURVIVED, examined={"faults": {"leader": stalled}})
    assert exit_code("--only", "pause-leader", "--downtime", "1h") == 1


@pytest.mark.slow
def test_consumers_that_still_waited_at_the_healing_leave_the_downtime_open(runs):
    waiting = FAULT | {"reaction": {"failover": True, "producers": True, "consumers": False}}
    runs.outcome_of = lambda plan: replace(SURVIVED, examined={"faults": {"leader": waiting}})
    assert exit_code("--only", "pause-leader", "--downtime", "1h") == 3


@pytest.mark.slow
def test_a_standstill_that_was_not_measured_passes_no_downtime(runs):
    runs.outcome_of = lambda plan: replace(SURVIVED, rto_s=None)
    assert exit_code("--only", "pause-leader", "--downtime", "1h") == 3


@pytest.mark.slow
def test_an_event_that_the_lab_cannot_build_is_unknown(runs, monkeypatch):
    def refuse_power(plan):
        if plan.name == "power-leader":
            raise PlanError("it has no such lever")

    monkeypatch.setattr("lab.advice.assessment.trials.candidate_runs.refuse_lacking", refuse_power)
    assert exit_code("--only", "pause-leader,power-leader") == 3


@pytest.mark.slow
def test_an_event_that_this_machine_cannot_try_is_unknown(runs, monkeypatch):
    def refuse_power(plan):
        if plan.name == "power-leader":
            raise SetupError("it lacks root")

    monkeypatch.setattr("lab.advice.assessment.trials.candidate_runs.refuse_lacking", refuse_power)
    result = assess(only="pause-leader,power-leader")
    assert (result.verdict, result.rows[1].verdict, result.rows[1].reason) == ("unknown", "not tried", "it lacks root")
    assert assess(only="pause-leader,power-leader", accept="power-leader")


@pytest.mark.parametrize(("flush", "verdict"), [("false", "invalid"), ("true", "not tried")])
def test_without_fuse_a_power_cut_shows_a_loss_but_confirms_no_promise(runs, monkeypatch, flush, verdict):
    def refuse_fuse(plan):
        if disks_fail(plan):
            raise SetupError("it lacks fuse")

    monkeypatch.setattr("lab.advice.assessment.trials.candidate_runs.refuse_lacking", refuse_fuse)
    Path("one.toml").write_text(f'cluster = {{system = "mine.py", replicas = 1}}\nbroker = {{flush = "{flush}"}}')
    assert assess("one.toml", only="power-all", advice=False).rows[0].verdict == verdict


@pytest.mark.slow
def test_a_cluster_that_does_not_start_is_not_started_for_every_event(runs):
    runs.outcome_of = lambda plan: Outcome(why=("broker-a-0 exited",))
    result = assess()
    assert (result.verdict, len(runs.plans)) == ("unknown", 2)
    assert {row.reason for row in result.rows if row.policy.is_applicable} == {"broker-a-0 exited"}


@pytest.mark.slow
def test_an_interrupted_assessment_continues_without_repeating_a_run(runs):
    def interrupted(plan):
        if len(runs.plans) == 3:
            raise KeyboardInterrupt
        return in_sync_system(plan)

    only = "isolate-leader,power-all"
    runs.outcome_of = interrupted
    with pytest.raises(KeyboardInterrupt):
        assess(only=only, thorough=True)
    runs.outcome_of = in_sync_system
    assert all(row.advice.is_confirmed for row in assess(only=only, thorough=True).rows)
    assert len(runs.plans) == len({(plan.name, *plan.broker.items()) for plan in runs.plans}) == 7


@pytest.mark.slow
def test_no_event_is_excused_before_it_has_run(runs, monkeypatch):
    def interrupted(_):
        raise KeyboardInterrupt

    pages = []
    monkeypatch.setattr("lab.advice.assessment.assess.write_page", lambda assessment, _: pages.append(assessment))
    runs.outcome_of = interrupted
    with pytest.raises(KeyboardInterrupt):
        assess(advice=False)
    assert {row.gate for row in pages[0].rows if row.policy.is_applicable} == {"unknown"}


def test_all_unknown_events_are_named_before_anything_runs(runs):
    with pytest.raises(PlanError, match=r"did you mean 'kill-leader'\?\n--accept: no event is called 'rain'"):
        assess(only="kill-leder", accept="rain")
    assert not runs.plans


@pytest.mark.slow
def test_side_by_side_a_candidate_without_advice_has_a_latency_too(runs):
    def outcome_of(plan):
        ms = 4.0 if plan.broker.get("flush") == "true" else 1.0
        return measured(ms) if plan.name == "latency" else in_sync_system(plan)

    runs.outcome_of = outcome_of
    Path("safe.toml").write_text(Path("now.toml").read_text() + 'flush = "true"\n')
    result = brokerlab.assess("now.toml", "safe.toml", only="power-all", thorough=True)
    assert [(*line[:2], line[3]) for line in tradeoff_lines(result.candidates)] == [
        ("now", "a loss in power-all", "1.0 ms (1.0–1.0)"),
        ("now with the advice", "no loss in power-all", "4.0 ms (4.0–4.0)"),
        ("safe", "no loss but no promise in power-all", "4.0 ms (4.0–4.0)"),
    ]
    assert not brokerlab.assess("safe.toml", only="power-all").candidates[0].latency, "nothing to compare it with"


def test_a_setting_may_be_for_one_candidate(runs):
    sources = [Path("now.toml"), Path("pair.toml")]
    now, pair = read_candidates(sources, None, None, ["./now.toml:flush=a:b", "deleteWhen=04"], None)
    assert now.tables["broker"] == {"acks": "1", "flush": "a:b", "deleteWhen": "04"}
    assert pair.tables["broker"] == {"deleteWhen": "04"}


def test_a_dry_run_names_a_missing_server_the_upgrade_and_the_page(runs):
    Path("broker.conf").write_text("brokerName=broker-a\nbrokerId=0\n")
    options = ("--version", "5.0.99", "--upgrade-to", "5.5.1", "--downtime", "5s", "--dry-run")
    code, text, _ = typed("lab", "assess", "broker.conf", *options)
    assert code == 0
    for part in ("Missing on this machine:", "Upgrade to: 5.5.1", "downtime: 5 s", "/assessment.html"):
        assert part in text


@pytest.mark.slow
def test_the_first_lines_name_the_setting_that_the_lab_gave_its_new_consumer_group(runs):
    text = Path("mine.py").read_text().replace('"flush": "false"}', '"flush": "false", "start": "end"}', 1)
    text = text.replace("    def program(", "    def consumer(self, nodes, topic, group, name): ...\n    def program(")
    of_consumers = 'redelivery_s=1.0, to_keep_progress={"start": "first"}, '
    Path("mine.py").write_text(text.replace("all_in_sync=waits", f"{of_consumers}all_in_sync=waits"))
    Path("set.toml").write_text(Path("now.toml").read_text() + 'start = "first"\n')
    lacking, having = assess("now.toml", "set.toml", only=["restart"]).candidates
    assert "without `start=first`" in lacking.configuration.conditions[0]
    assert not having.configuration.conditions


@pytest.mark.slow
def test_a_loss_that_another_client_avoids_is_not_called_unavoidable(runs):
    runs.outcome_of = lambda plan: losing(50, Remedy(client="java").to_table())
    advice = assess(only="late-requests").rows[0].advice
    assert (advice.remedy, advice.is_unavoidable, advice.is_confirmed) == (Remedy(client="java"), False, False)
    assert len(runs.plans) == 1
