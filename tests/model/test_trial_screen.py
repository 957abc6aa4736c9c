"""The result of `lab try` has the screen of a run, and the nodes' roles."""

import json
from dataclasses import replace

from checkers.history.builder import load_history
from checkers.programs.result import NOT_TRIED, ProgramFinding
from checkers.report.first_screen import WORDS
from checkers.report.html import render_html
from checkers.results.verdict import Severity
from lab.apps.background.trial import Application, checked_trial
from lab.cli.screens import trial_screen
from lab.cli.screens.output_device import Screen
from lab.cli.screens.result_faults import fault_lines
from lab.cli.screens.trial_screen import trial_text
from lab.cli.trial_plan import planned_trial
from lab.plan.planfile import tables_text
from lab.recording.rundir import RunDir
from lab.stages.checking.options import RunOptions
from lab.stages.results.stored_verdict import summary_of
from tests.model.application import GIVES_UP, REPORTS_FAILED_SENDS, TOPIC, Shop
from tests.model.assessed_programs import PROGRAMS, SOUND
from tests.model.virtual_run import write_system_file
from tests.model.virtual_try import model_trial
from tests.pages import summary_text

SCREEN = Screen(is_terminal=False)


def tried(folder, flaw):
    tables = SOUND.plan_tables(write_system_file(SOUND, folder))
    plan = folder / "plan.toml"
    plan.write_text(tables_text({key: tables[key] for key in ("cluster", "broker", "load")}))
    application = Application(("true", "produce"), PROGRAMS["acknowledged"], TOPIC, PROGRAMS["key"], resume_s=8)
    checked, written = checked_trial(*planned_trial(plan, RunOptions(), application)[:2], application)
    trial = model_trial(Shop(SOUND, flaw=flaw), checked, application, folder, written)[0]
    text = trial_text(trial, SCREEN)
    assert "\n".join(fault_lines(trial.judged, SCREEN)) in text
    return trial, " ".join(text.split())


def test_a_pass_knows_its_failovers(tmp_path):
    trial, text = tried(tmp_path, "")
    assert f" valid: all {trial.figures.acknowledged:,} acknowledged keys are in {TOPIC}" in text
    *of_leaders, of_followers, _cut, _crash = trial.judged.fault_rows
    assert ({bool(row.failover_s) for row in of_leaders}, of_followers.id) == ({True}, "sends-fail")


def test_only_the_findings_count_duplicates(tmp_path, monkeypatch):
    monkeypatch.setattr(trial_screen, "summary_of", lambda *given: replace(summary_of(*given), second_copies=465))
    assert "465 messages" not in tried(tmp_path, "")[1]


def test_a_loss_names_its_keys(tmp_path):
    trial, text = tried(tmp_path, REPORTS_FAILED_SENDS)
    assert (" invalid: " in text, trial.figures.lost[0] in text) == (True, True)


def test_screen_and_page_have_the_loss_of_the_json(tmp_path):
    trial, text = tried(tmp_path, REPORTS_FAILED_SENDS)
    result = json.loads(trial.verdict_json)
    folder = RunDir(trial.report.parent)
    top = summary_text(render_html(trial.judged, load_history(folder.history), folder.path))
    assert f"{result['verdict']}: {result['lost']} of {result['acknowledged']} " in text
    assert f"acknowledged {result['acknowledged']:,} of them lost {result['lost']:,}" in top
    assert len(top.split()) <= WORDS


def test_a_finding_about_the_programs_is_shown_in_full(tmp_path):
    trial, text = tried(tmp_path, GIVES_UP)
    assert ("unknown: " in text, trial.findings[0].text in text) == (True, True)


def test_only_a_terminal_gets_the_suggested_commands_unmasked(tmp_path):
    untried = ProgramFinding(NOT_TRIED, Severity.NOTE, "Not tried.\nlab try --env 'A=***'")
    trial = replace(tried(tmp_path, "")[0], findings=[untried])
    unmasked = {"lab try --env 'A=***'": "lab try --env A=hunter2"}
    assert ["hunter2" in trial_text(trial, screen, unmasked) for screen in (Screen(), SCREEN)] == [True, False]
