"""A verdict about programs rests on evidence: a kill that met a message, and the broker's word on what is pending."""

import json
from dataclasses import replace

import pytest
from click.testing import CliRunner

from checkers.facts.older_programs import PROGRAM_FINDING, PROGRAM_HANDLING
from checkers.history.builder import load_history
from checkers.results.verdict import Severity
from lab.apps.background.trial import Application, checked_trial
from lab.cli.main import main
from lab.stages.checking.checked_plan import NOWHERE
from tests.model.application import (
    ACKNOWLEDGES_FIRST,
    DROPS_AT_START,
    SECOND_HANGS,
    SECOND_WAITS,
    TOPIC,
    WORKS_AT_ONCE,
    Shop,
)
from tests.model.assessed_programs import PROGRAMS, SOUND
from tests.model.scenario import Fault
from tests.model.virtual_run import write_system_file
from tests.model.virtual_try import model_trial

BUSY = replace(SOUND, behaviour=replace(SOUND.behaviour, busy_share=0.8, names_partition=True))


def tried(folder, scenario=BUSY, flaw="", consumers=("consume",), resume_s=8.0, fault="kill:consumer"):
    scenario = replace(scenario, faults=(Fault(fault, 3.0, 1.0),))
    commands = [("true", name) for name in consumers]
    patterns = {name: PROGRAMS[name] for name in ("acknowledged", "handled", "key", "topic")}
    application = Application(("true", "produce"), consumers=commands, resume_s=resume_s, **patterns)
    tables = scenario.plan_tables(write_system_file(scenario, folder))
    checked, written = checked_trial(tables, NOWHERE, application)
    return model_trial(Shop(scenario, flaw=flaw), checked, application, folder, written)[0]


def doubts_of(trial):
    return {finding.kind for finding in trial.findings if finding.severity is not Severity.NOTE}


@pytest.mark.slow
def test_the_kill_in_a_users_own_plan_is_not_repeated(tmp_path):
    assert [fault.spec for fault in tried(tmp_path, flaw=WORKS_AT_ONCE).faults] == ["kill:true-1"]


@pytest.mark.parametrize("has_positions", [True, False])
@pytest.mark.parametrize(
    ("flaw", "resume_s", "verdict", "kinds"),
    [
        ("", 8.0, "unknown", {"still-pending"}),
        ("", 110.0, "valid", set()),
        (ACKNOWLEDGES_FIRST, 8.0, "invalid", {"never-handled"}),
    ],
)
def test_a_message_that_awaits_its_redelivery_is_not_skipped(tmp_path, has_positions, flaw, resume_s, verdict, kinds):
    behaviour = replace(BUSY.behaviour, redelivery_s=90.0, busy_share=1.1, batch=1 if flaw else 5)
    late = replace(BUSY, behaviour=behaviour, shape=replace(BUSY.shape, has_positions=has_positions))
    trial = tried(tmp_path, late, flaw, resume_s=resume_s)
    assert (trial.verdict, doubts_of(trial)) == (verdict, kinds), trial.explanation
    assert bool(trial.figures.pending) is (verdict == "unknown")
    assert all(words in trial.explanation for key in trial.figures.pending for words in (key, "--resume-within"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("flaw", "verdict", "kind"),
    [(SECOND_WAITS, "valid", "standby-consumer"), (SECOND_HANGS, "unknown", "idle-consumer")],
)
def test_a_standby_is_a_note_and_a_consumer_that_hangs_a_doubt(tmp_path, flaw, verdict, kind):
    trial = tried(tmp_path, flaw=flaw, consumers=("consume", "assist"), fault="kill:leader")
    assert (trial.verdict, kind in {finding.kind for finding in trial.findings}) == (verdict, True), trial.explanation


@pytest.mark.slow
def test_lab_report_finds_a_skipped_key_in_a_history_without_conclusions(tmp_path):
    trial = tried(tmp_path, flaw=DROPS_AT_START)
    folder = trial.report.parent
    (folder / "verdict.json").unlink()
    history = load_history(folder / "history.jsonl.zst")
    assert [*history.lab(PROGRAM_FINDING), *history.lab(PROGRAM_HANDLING)] == []
    assert CliRunner().invoke(main, ["report", str(folder)]).exit_code == 1
    verdict = json.loads((folder / "verdict.json").read_bytes())
    (flow,) = next(record["details"]["flows"] for record in verdict["records"] if record["name"] == "programs-go-on")
    assert (verdict["verdict"], flow["topic"], len(flow["never_handled"])) == ("invalid", TOPIC, 1)
    assert tuple(flow["never_handled"]) == trial.figures.never_handled
