"""The programs' column of an assessment agrees with what the model's programs have done, with and without a flaw."""

from dataclasses import replace
from itertools import takewhile

import pytest

from lab.advice.assessment.conclusions.risks import RiskLevel, worst_risk_level
from lab.advice.assessment.conclusions.verdict import VerdictReason, headline_facts
from lab.advice.assessment.program_result import ProgramResult
from lab.advice.assessment.rendering import render_html, render_markdown, render_text
from lab.advice.assessment.rendering.folding import has_passed
from lab.advice.assessment.rendering.risk_change_cost import three_lines
from lab.apps.background.trial import Application, checked_trial
from lab.apps.program_faults.fault_names import CRASH, SENDS_FAIL
from lab.cli.trial_plan import planned_trial
from lab.plan.planfile import tables_text
from lab.stages.checking.options import RunOptions
from tests.model.application import DROPS_AT_START, EXITS, GIVES_UP, REPORTS_FAILED_SENDS, STARTS_LATE, TOPIC, Shop
from tests.model.assessed_programs import PROGRAMS, SOUND, assessed_with
from tests.model.virtual_run import write_system_file
from tests.model.virtual_try import model_trial


@pytest.mark.parametrize("event", ["kill-leader", "isolate-leader", "pause-leader", "restart", "kill-consumer"])
def test_careful_programs_on_a_sound_broker_pass(tmp_path, event):
    assessment, missed = assessed_with(tmp_path, (event,))
    (row,) = assessment.rows
    assert (row.programs.reason, row.programs.result, row.programs.lost) == ("", ProgramResult.NO_LOSS, missed[event])
    assert assessment.verdict == "valid"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("event", "flaw"),
    [("kill-leader", REPORTS_FAILED_SENDS), ("kill-consumer", DROPS_AT_START)],
)
def test_a_flaw_of_the_programs_loses_messages_only_in_their_column(tmp_path, event, flaw):
    assessment, missed = assessed_with(tmp_path, (event,), flaw)
    (row,) = assessment.rows
    assert (row.measured.lost, row.gate, row.programs.result) == (0, "valid", ProgramResult.LOSS)
    assert (row.programs.lost, assessment.exit_code) == (missed[event], 1)
    assert assessment.to_json()["rows"][0]["programs"]["lost"] == missed[event]
    assert (worst_risk_level(assessment), headline_facts(assessment).reason, has_passed(row)) == (
        RiskLevel.FAILS,
        VerdictReason.LOSS_BY_PROGRAMS,
        False,
    )
    assert three_lines(assessment, assessment.candidates[0])[0].answer.startswith("Your programs lose")
    cell = f"loses {missed[event]} of {row.programs.acknowledged:,}"
    shown = (render_text(assessment, 120), render_markdown(assessment), render_html(assessment).decode())
    assert [cell in text for text in shown] == [True] * 3


@pytest.mark.slow
def test_a_weak_broker_loses_messages_in_both_columns(tmp_path):
    assessment, missed = assessed_with(tmp_path, ("kill-leader",), scenario=SOUND.with_settings({"copies": "one"}))
    (row,) = assessment.rows
    assert row.measured.lost
    assert (row.programs.result, row.programs.lost) == (ProgramResult.LOSS, missed["kill-leader"])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("flaw", "restart", "stuck", "verdict"),
    [(GIVES_UP, True, ("true-2",), "unknown"), (EXITS, False, ("true-2",), "unknown"), (EXITS, True, (), "valid")],
)
def test_a_program_that_never_resumes_is_named_and_does_not_pass(tmp_path, flaw, restart, stuck, verdict):
    assessment, _ = assessed_with(tmp_path, ("kill-leader",), flaw, restart=restart)
    (row,) = assessment.rows
    assert (row.programs.stuck, row.programs.result is ProgramResult.STUCK) == (stuck, bool(stuck))
    assert assessment.verdict == verdict
    assert not stuck or (worst_risk_level(assessment), has_passed(row)) == (RiskLevel.STOPS, False)
    assert ("true-2 never resumed" in three_lines(assessment, assessment.candidates[0])[0].text) is bool(stuck)


@pytest.mark.slow
@pytest.mark.parametrize(("accept", "verdict"), [((), "invalid"), ("consumer-start", "valid")])
def test_messages_that_are_skipped_at_the_start_are_reported_once(tmp_path, accept, verdict):
    late = replace(SOUND, behaviour=replace(SOUND.behaviour, join_s=1.0))
    assessment, missed = assessed_with(tmp_path, ("kill-leader", "pause-follower"), STARTS_LATE, late, accept=accept)
    (candidate,) = assessment.candidates
    assert [row.programs and row.programs.lost for row in candidate.rows] == [0, None]
    assert (candidate.programs.skipped_at_start, missed["kill-leader"]) == (3, 3)
    assert (candidate.programs.left_out, assessment.verdict) == (("pause-follower",), verdict)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("shop", "of_own_node"),
    [
        (Shop(SOUND, connections=1), ["pause:broker-a-0", "kill:broker-a-0"]),
        (Shop(SOUND, connections=3), []),
        (Shop(SOUND, sole_nodes=(2, 1)), ["pause:broker-a-1", "kill:broker-a-1", "kill:broker-a-2"]),
    ],
)
def test_the_default_faults_of_lab_try_end_with_the_failover_and_hit_a_programs_only_node(tmp_path, shop, of_own_node):
    tables = SOUND.plan_tables(write_system_file(SOUND, tmp_path))
    (plan := tmp_path / "plan.toml").write_text(
        tables_text({key: tables[key] for key in ("cluster", "broker", "load")})
    )
    application = Application(("true", "produce"), PROGRAMS["acknowledged"], TOPIC, PROGRAMS["key"])
    if shop.sole_nodes:
        application = replace(application, consumers=[("true", "consume")], handled=PROGRAMS["handled"])
    checked, written = checked_trial(*planned_trial(plan, RunOptions(), application)[:2], application)
    trial, _, _ = model_trial(shop, checked, application, tmp_path, written)
    kill, isolation, *further = takewhile(lambda fault: fault.id not in (CRASH.format(1), SENDS_FAIL), trial.faults)
    assert (trial.verdict, [fault.spec for fault in further]) == ("valid", of_own_node), trial.explanation
    for fault, step in zip((kill, isolation), written.fault, strict=False):
        assert fault.seen["reaction"]["failover"]
        assert fault.healed_ns - fault.at_ns < step.lasting.ns


@pytest.mark.slow
def test_a_queue_that_the_consumer_would_empty_has_messages_when_the_leader_is_killed(tmp_path):
    queue = replace(SOUND, shape=replace(SOUND.shape, is_work_queue=True))
    assessment, _ = assessed_with(tmp_path, ("kill-leader", "restart"), scenario=queue)
    assert [(row.programs.reason, row.programs.lost) for row in assessment.rows] == [("", 0), ("", 0)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("event", "sole_nodes", "further"),
    [
        ("kill-leader", (0, 0), []),
        ("kill-leader", (1, 0), ["kill:broker-a-1"]),
        ("pause-leader", (1, 2), ["pause:broker-a-2", "pause:broker-a-1"]),
    ],
)
def test_an_event_also_hits_the_only_node_of_a_program_that_it_has_missed(tmp_path, event, sole_nodes, further):
    trials = []
    assessment, _ = assessed_with(tmp_path, (event,), sole_nodes=sole_nodes, trials=trials)
    leader, *others = trials[-1].faults
    assert (bool(leader.windows_ns), [fault.spec for fault in others]) == (True, further)
    (row,) = assessment.rows
    assert (row.programs.result, len(row.programs.notes)) == (ProgramResult.NO_LOSS, bool(further))
