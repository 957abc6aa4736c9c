"""An assessment shows the worst that its runs have seen, and gives one answer."""

from dataclasses import replace
from pathlib import Path

import pytest

from checkers.declarations.claims import Claims
from checkers.results.reasons import Sentence, SentenceKind
from checkers.results.result_warnings import ResultWarning, WarningKind
from checkers.results.summary import Cause
from lab.advice.assessment.conclusions.downtime import service_stop
from lab.advice.assessment.conclusions.verdict import VerdictReason, headline_facts
from lab.advice.assessment.event_result import Result
from lab.advice.assessment.rendering.screen import render_text
from lab.advice.assessment.trials.rows import build_row, examine_evidence
from lab.advice.events.catalogue import EVENTS
from lab.apps.fault_steps.faults import OPERATOR
from lab.stages.results.outcome import RECOVERY, Check
from lab.systems.downloads.program_files import digest_of_programs
from tests.assessments import assessment, candidate
from tests.typed_commands import typed
from tests.unit.lab.advice.assessment.played_assessment import SURVIVED, assess
from tests.unit.lab.advice.assessment.played_assessment import runs as runs
from tests.unit.lab.advice.assessment.sample_rows import row, saying

UNKNOWN = replace(SURVIVED, verdict="unknown", why=("The first reason.",))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("first", "code"),
    [
        ({"undecided_checks": ("faults-proven",)}, 0),
        ({"undecided": 573}, 3),
        ({"undecided_checks": ("delivery",)}, 3),
        ({"undecided_checks": ("acknowledged-survive",)}, 3),
        (saying(Sentence(SentenceKind.NOT_RECOVERED, "No leader.")), 3),
        ({"rto_s": (40.0, 40.1)}, 1),
        ({"never_handled": 3}, 1),
    ],
)
def test_a_repetition_replaces_only_a_run_that_has_shown_nothing(runs, first, code):
    runs.outcome_of = lambda plan: SURVIVED if runs.plans else replace(UNKNOWN, **first)
    result = assess(only="pause-leader", downtime=30, advice=False)
    assert result.exit_code == code
    assert len(result.rows[0].other_runs) == len(runs.plans) - 1 > 0


@pytest.mark.slow
def test_a_loss_within_the_bound_of_a_plan_is_a_loss_everywhere(runs):
    runs.outcome_of = lambda plan: replace(SURVIVED, never_handled=10)
    result = assess(only="pause-leader", advice=False)
    (shown,) = result.to_json()["rows"]
    assert (shown["verdict"], shown["result"], result.exit_code) == ("invalid", "loss", 1)
    assert headline_facts(result).reason is VerdictReason.LOSS


def test_a_broken_history_proves_no_loss():
    assert row(outcome=replace(UNKNOWN, lost=4)).result is Result.UNDECIDED


@pytest.mark.parametrize(
    ("run", "fault", "gate"),
    [
        ({"consumer_standstill_s": (3.0, 3.1)}, {}, "valid"),
        ({"consumer_standstill_s": (12.0, 12.1)}, {}, "unknown"),
        ({"outages_without_fault": ({"state": "recovered", "rto": [3.0, 3.1]},)}, {}, "valid"),
        ({"outages_without_fault": ({"state": "recovered", "rto": [12.0, 12.1]},)}, {}, "unknown"),
        ({}, {"earlier_standstill_s": (0.0, 8.0)}, "unknown"),
        ({"records": (Check(RECOVERY, metrics={"largest gap s": 5.1}),)}, {}, "valid"),
        ({"records": (Check(RECOVERY, metrics={"largest gap s": 9.0}),)}, {}, "unknown"),
    ],
)
def test_a_standstill_counts_although_it_did_not_begin_with_the_event(run, fault, gate):
    assert row(outcome=replace(SURVIVED, **run), downtime_s=5, **fault).gate == gate


@pytest.mark.slow
@pytest.mark.parametrize(("cause", "is_unavoidable"), [("expired", False), ("skipped", True)])
def test_a_limit_is_no_defect_of_the_system(runs, cause, is_unavoidable):
    causes = (Cause(cause, "never handled", 75),)
    runs.outcome_of = lambda plan: replace(SURVIVED, verdict="invalid", never_handled=75, causes=causes)
    (losing,) = assess(only="late-requests").rows
    assert losing.advice.is_unavoidable is is_unavoidable
    assert is_unavoidable or not losing.judgement.against_forecast


@pytest.mark.slow
@pytest.mark.parametrize("is_rebuilt", [False, True])
def test_an_interrupted_assessment_keeps_only_the_rows_of_the_same_programs(runs, is_rebuilt):
    def interrupt(plan):
        if runs.plans:
            raise KeyboardInterrupt
        return SURVIVED

    runs.outcome_of = interrupt
    with pytest.raises(KeyboardInterrupt):
        assess(only="kill-leader,pause-leader", advice=False)
    Path("store.py" if is_rebuilt else "notes.txt").write_text("")
    runs.outcome_of = lambda plan: SURVIVED
    rows = assess(only="kill-leader,pause-leader", advice=False).rows
    assert sum(each.is_resumed for each in rows) == (0 if is_rebuilt else 1)


@pytest.mark.parametrize("command", ["{}/lib/a.jar", "-cp=/none.jar:{}/lib/*", "{}/bin/start", "cd {} && true"])
def test_a_rebuild_is_noticed_behind_class_paths_and_scripts(tmp_path, command):
    for name, text in {"lib/a.jar": "1", "bin/start": f"#!/bin/sh\nexec java -jar {tmp_path}/lib/a.jar"}.items():
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).write_text(text)
    words = [command.format(tmp_path)]
    before = digest_of_programs(words)
    (tmp_path / "lib" / "server.log").write_text("started")
    assert digest_of_programs(words) == before
    (tmp_path / "lib" / "a.jar").write_text("22")
    assert digest_of_programs(words) != before


@pytest.mark.parametrize(
    ("options", "code"),
    [
        ("--only kil-leader", 2),
        ("--accept kill-laeder", 2),
        ("--only kill-sentinel", 2),
        ("--only upgrade", 2),
        ("--only kill-namesrv,restart", 0),
    ],
)
def test_a_dry_run_refuses_the_names_that_a_run_refuses(runs, options, code):
    assert typed("lab", "assess", "pair.toml", "--dry-run", *options.split())[0] == code


def test_a_role_that_the_cluster_lacks_is_not_suggested():
    code, _, text = typed("lab", "run", "--nemesis", "pause:proxy/leader", "--dry-run")
    assert (code, "did you mean" in text) == (2, False)


def test_a_further_hard_link_is_no_new_program_and_a_replaced_one_is(tmp_path):
    server = tmp_path / "server"
    server.write_text("one")
    (tmp_path / "in-the-cache").hardlink_to(server)
    before = digest_of_programs([str(server)])
    while server.stat().st_ctime_ns == server.stat().st_mtime_ns:  # until the clock of the file system has moved
        server.chmod(0o644)
    (tmp_path / "in-another-installation").hardlink_to(server)
    assert digest_of_programs([str(server)]) == before
    server.unlink()
    server.write_text("two")
    assert digest_of_programs([str(server)]) != before


def test_an_event_is_not_charged_with_an_outage_that_began_before_it():
    """Sends waited for 1.3 s well before the isolation. The old master took them until the lab promoted its slave."""
    before = {"fault": None, "began_after": "no fault", "state": "recovered", "rto": [1.3, 1.4]}
    unharmed = {"state": "none visible", "rto": [0.0, 0.17]}
    faults = [
        {"id": "leader", "kind": "partition", "from": [10, 10.1], "to": [25, 25.1], "rto": unharmed},
        {"id": OPERATOR, "kind": "promote", "targets": ["broker-a-1"], "from": [15, 15.1], "rto": unharmed},
    ]
    run = replace(SURVIVED, rto_s=(1.3, 1.4), outages=(before,), outages_without_fault=(before,))
    run = replace(run, remarks=(ResultWarning(WarningKind.MACHINE, "This machine disturbed the run."),))
    outcome = examine_evidence(run, {"records": [], "faults": faults}, ())
    event = build_row(next(one for one in EVENTS if one.name == "isolate-leader"), Claims(), outcome, "", None)
    assert (event.measured.producers_down_s, event.measured.needs_promotion, service_stop(event)) == (
        (0.0, 0.17),
        True,
        None,
    )
    shown = render_text(assessment(candidate(event)), 200, verbose=False)
    assert "isolate-leader: apart from the event, sends were down for 1.3–1.4 s" in shown
    assert "This machine disturbed the run." in shown
