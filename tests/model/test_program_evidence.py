"""A verdict about programs rests on evidence: a kill that met a message, and the broker's word on what is pending."""

import json
from dataclasses import replace

import pytest
from click.testing import CliRunner

from checkers.history.builder import load_history
from checkers.history.meta import PROGRAM_FINDING, PROGRAM_HANDLING
from checkers.programs.kills import KILLS_AFTER_COMMITS
from checkers.programs.result import MET_TIMER, MISSED_TIMER
from checkers.results.verdict import Severity
from lab.assessment.program_result import ProgramResult
from lab.cluster_server.trial import Application, checked_trial
from lab.commands.cli import main
from lab.plan_checks.checked_plan import NOWHERE
from lab.programs.fault_names import KILLS_AT_WORK
from tests.model.application import (
    ACKNOWLEDGES_FIRST,
    COMMITS_BATCHES,
    COMMITS_FETCHED,
    COMMITS_HANDLED,
    DROPS_AT_START,
    SECOND_HANGS,
    SECOND_WAITS,
    THREAD_COMMITS_FLUSHING,
    THREAD_COMMITS_HANDLED,
    THREAD_COMMITS_RECEIVED,
    TOPIC,
    WORKS_AT_ONCE,
    Shop,
)
from tests.model.assessed_programs import PROGRAMS, SOUND, assessed_with
from tests.model.scenario import Fault
from tests.model.virtual_run import write_system_file
from tests.model.virtual_try import model_trial

BUSY = replace(SOUND, behaviour=replace(SOUND.behaviour, busy_share=0.8, names_partition=True))
LIKE_KAFKA = {"names_partition": False, "batch": 1000, "redelivery_s": 1000.0}
"""The broker cannot tell what a consumer holds, and delivers nothing again while that consumer lives."""


def kills_of(trial):
    return sum(fault.id in KILLS_AT_WORK for fault in trial.faults)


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
@pytest.mark.parametrize("tells_held", [True, False])
@pytest.mark.parametrize(
    ("flaw", "result", "kills"),
    [
        ("", ProgramResult.NO_LOSS, range(1, 10)),
        (ACKNOWLEDGES_FIRST, ProgramResult.LOSS, range(1, 5)),
        (WORKS_AT_ONCE, ProgramResult.UNDECIDED, [10]),
    ],
)
def test_the_kill_of_a_consumer_is_repeated_until_it_has_met_a_message(tmp_path, tells_held, flaw, result, kills):
    trials = []
    behaviour = replace(SOUND.behaviour, names_partition=tells_held, batch=1 if flaw != WORKS_AT_ONCE else 1000)
    scenario = replace(SOUND, behaviour=behaviour)
    assessment, missed = assessed_with(tmp_path, ("kill-consumer",), flaw, scenario, trials=trials)
    (row,) = assessment.rows
    (trial,) = trials
    assert (row.programs.result, row.programs.lost or 0) == (result, missed["kill-consumer"]), row.programs.reason
    assert kills_of(trial) in kills


@pytest.mark.slow
@pytest.mark.parametrize(
    ("flaw", "commit_s", "rate", "shows_commits", "result"),
    [
        *((COMMITS_FETCHED, commit_s, None, True, ProgramResult.LOSS) for commit_s in (5, 20, 60)),
        (COMMITS_HANDLED, 5, None, True, ProgramResult.NO_LOSS),
        *((COMMITS_HANDLED, commit_s, 3, True, ProgramResult.NO_LOSS) for commit_s in (20, 60)),
        (COMMITS_FETCHED, 300, 3, True, ProgramResult.UNDECIDED),
        (COMMITS_FETCHED, 5, 1, True, ProgramResult.LOSS),
        (COMMITS_HANDLED, 5, 1, True, ProgramResult.NO_LOSS),
        (COMMITS_HANDLED, 5, 0.25, True, ProgramResult.UNDECIDED),
        (COMMITS_FETCHED, 8, 2, True, ProgramResult.LOSS),  # the first commit comes at the end of a batch
        (COMMITS_HANDLED, 8, 2, True, ProgramResult.NO_LOSS),
        (COMMITS_FETCHED, 5, 2, False, ProgramResult.LOSS),
        (COMMITS_HANDLED, 5, 2, False, ProgramResult.NO_LOSS),
        (COMMITS_FETCHED, 8, 2, False, ProgramResult.UNDECIDED),
    ],
)
def test_the_first_kill_follows_a_timers_commit_in_the_backlog(tmp_path, flaw, commit_s, rate, shows_commits, result):
    assert_kills_give(result, tmp_path, flaw, {"commit_s": commit_s, "rate": rate}, has_pending_method=shows_commits)


@pytest.mark.slow
@pytest.mark.parametrize(("commit_s", "batch"), [(5, 3), (5, 5), (20, 10), (20, 20)])
def test_a_later_kill_follows_a_commit_at_another_place_in_the_batch(tmp_path, commit_s, batch):
    assert_kills_give(ProgramResult.LOSS, tmp_path, COMMITS_FETCHED, {"commit_s": commit_s}, batch=batch)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("commit_s", "has_fixed_rate", "rate"),
    [(1, False, None), (2.5, False, 4), (3.37, False, 4), (5, False, None), (60, False, 1), (1, True, 4), (5, True, 4)],
)
@pytest.mark.parametrize(
    ("flaw", "result"), [(THREAD_COMMITS_RECEIVED, ProgramResult.LOSS), (THREAD_COMMITS_HANDLED, ProgramResult.NO_LOSS)]
)
def test_the_last_kill_follows_a_commit_within_a_message(tmp_path, flaw, result, commit_s, has_fixed_rate, rate):
    shop_fields = {"commit_s": commit_s, "has_fixed_rate": has_fixed_rate, "rate": rate}
    notes = timer_notes(*assert_kills_give(result, tmp_path, flaw, shop_fields))
    assert notes == [MET_TIMER] * (result is ProgramResult.NO_LOSS)


@pytest.mark.slow
@pytest.mark.parametrize(("work_s", "throttle_s"), [(0.01, 0.05), (0.03, 0.2), (0.3, 0.15)])
@pytest.mark.parametrize(
    ("flaw", "result"), [(THREAD_COMMITS_RECEIVED, ProgramResult.LOSS), (THREAD_COMMITS_HANDLED, ProgramResult.NO_LOSS)]
)
def test_the_last_kill_comes_in_the_work_and_not_in_a_wait_after_it(tmp_path, flaw, result, work_s, throttle_s):
    shop_fields = {"commit_s": 5, "rate": 2, "throttle_s": throttle_s}
    busy_share = work_s * SOUND.rate / SOUND.shape.consumers
    notes = timer_notes(*assert_kills_give(result, tmp_path, flaw, shop_fields, busy_share=busy_share))
    assert notes == [MET_TIMER] * (result is ProgramResult.NO_LOSS)


@pytest.mark.slow
@pytest.mark.parametrize("throttle_s", [0.0, 0.2])
@pytest.mark.parametrize(
    ("flaw", "result"), [(THREAD_COMMITS_RECEIVED, ProgramResult.LOSS), (THREAD_COMMITS_HANDLED, ProgramResult.NO_LOSS)]
)
def test_lines_without_handled_keys_do_not_move_the_last_kill(tmp_path, flaw, result, throttle_s):
    shop_fields = {"commit_s": 5, "rate": 2, "throttle_s": throttle_s, "logs": True}
    busy_share = 0.03 * SOUND.rate / SOUND.shape.consumers
    notes = timer_notes(*assert_kills_give(result, tmp_path, flaw, shop_fields, busy_share=busy_share))
    assert notes == [MET_TIMER] * (result is ProgramResult.NO_LOSS)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("flaw", "flush_s", "result", "skipped", "note"),
    [
        (THREAD_COMMITS_RECEIVED, 0, ProgramResult.STUCK, 1, None),
        (THREAD_COMMITS_HANDLED, 0, ProgramResult.NO_LOSS, 0, MET_TIMER),
        (THREAD_COMMITS_HANDLED, 5, ProgramResult.NO_LOSS, 0, MISSED_TIMER),  # the commit may have been the other one's
    ],
)
def test_the_last_kill_of_a_consumer_that_has_a_standby(tmp_path, flaw, flush_s, result, skipped, note):
    """The skipped key is no proven loss, since the pattern may have missed the lines of the standby."""
    scenario = replace(SOUND, behaviour=replace(SOUND.behaviour, **LIKE_KAFKA))
    trials = []
    shop_fields = {"rate": 4, "flush_s": flush_s}
    options = {"consumer": ("true consume", "true assist"), "shop_fields": shop_fields, "resume_within": 30.0}
    assessment, missed = assessed_with(tmp_path, ("kill-consumer",), flaw, scenario, trials=trials, **options)
    (row,) = assessment.rows
    assert (row.programs.result, missed["kill-consumer"]) == (result, skipped), row.programs.reason
    assert skipped or timer_notes(row.programs, trials[0]) == [note]


@pytest.mark.slow
@pytest.mark.parametrize("flush_s", [5, 15])
@pytest.mark.parametrize(
    ("flaw", "result"), [(THREAD_COMMITS_RECEIVED, ProgramResult.LOSS), (THREAD_COMMITS_HANDLED, ProgramResult.NO_LOSS)]
)
def test_the_last_kill_follows_a_commit_between_two_flushes_of_a_buffer(tmp_path, flaw, result, flush_s):
    notes = timer_notes(*assert_kills_give(result, tmp_path, flaw, {"commit_s": 5, "rate": 4, "flush_s": flush_s}))
    assert notes == [MET_TIMER] * (result is ProgramResult.NO_LOSS)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("flaw", "shop_fields", "work_s"),
    [
        (THREAD_COMMITS_FLUSHING, {"commit_s": 5, "rate": 4, "flush_s": 10}, 1.0),
        (THREAD_COMMITS_RECEIVED, {"commit_s": 60, "rate": 2}, 2.2),
    ],
)
def test_the_last_kill_waits_for_a_commit_within_long_work(tmp_path, flaw, shop_fields, work_s):
    busy_share = work_s * SOUND.rate / SOUND.shape.consumers
    assert_kills_give(ProgramResult.LOSS, tmp_path, flaw, shop_fields, busy_share=busy_share)


@pytest.mark.slow
def test_the_last_kill_meets_a_timer_that_fires_more_often_than_messages_come(tmp_path):
    assert_kills_give(ProgramResult.LOSS, tmp_path, THREAD_COMMITS_RECEIVED, {"commit_s": 0.25, "rate": 1})


@pytest.mark.slow
@pytest.mark.parametrize(
    ("shop_fields", "behaviour"),
    [
        ({"commit_s": 5, "rate": 4}, {"busy_share": 0.02}),  # 2 ms of work
        ({"commit_s": 1, "rate": 0.9, "throttle_s": 1.05}, {}),  # the wait lasts beyond the next commit
        ({"commit_s": 5, "rate": 4}, {"has_pending_method": False}),
        ({"commit_s": 3.37, "rate": 4, "has_fixed_rate": True}, {}),
    ],
)
def test_a_pass_says_that_no_kill_has_met_the_timer(tmp_path, shop_fields, behaviour):
    row, trial = assert_kills_give(ProgramResult.NO_LOSS, tmp_path, THREAD_COMMITS_HANDLED, shop_fields, **behaviour)
    assert timer_notes(row, trial) == [MISSED_TIMER]


def timer_notes(row, trial):
    """Return the kinds of the notes about a timer that the assessment shows."""
    return [one.kind for one in trial.findings if one.kind in (MET_TIMER, MISSED_TIMER) and one.text in row.notes]


@pytest.mark.slow
def test_a_busy_consumer_passes_although_each_wait_lengthens_its_batches(tmp_path):
    busy_share = 0.3 * SOUND.rate / SOUND.shape.consumers  # 0.3 s for each of three messages a second
    shop_fields = {"commit_s": 15, "rate": 3}
    assert_kills_give(ProgramResult.NO_LOSS, tmp_path, COMMITS_BATCHES, shop_fields, busy_share=busy_share)


@pytest.mark.slow
def test_a_backlog_counts_every_key_of_the_producers_batches(tmp_path):
    assert_kills_give(ProgramResult.NO_LOSS, tmp_path, COMMITS_HANDLED, {"commit_s": 5, "rate": 5, "batch": 10})


def assert_kills_give(result, folder, flaw, shop_fields, **behaviour):
    """Return the programs' row, and their trial."""
    scenario = replace(SOUND, behaviour=replace(SOUND.behaviour, **LIKE_KAFKA | behaviour))
    trials = []
    options = {"trials": trials, "shop_fields": shop_fields, "resume_within": 2 * shop_fields["commit_s"] + 20.0}
    assessment, missed = assessed_with(folder, ("kill-consumer",), flaw, scenario, **options)
    (row,) = assessment.rows
    assert (row.programs.result, row.programs.lost or 0) == (result, missed["kill-consumer"]), row.programs.reason
    assert result is ProgramResult.UNDECIDED or kills_of(trials[0]) >= KILLS_AFTER_COMMITS
    return row.programs, trials[0]


@pytest.mark.slow
def test_the_kill_in_a_users_own_plan_is_not_repeated(tmp_path):
    assert [fault.spec for fault in tried(tmp_path, flaw=WORKS_AT_ONCE).faults] == ["kill:true-1"]


@pytest.mark.parametrize("has_positions", [True, False])
@pytest.mark.parametrize(
    ("flaw", "resume_s", "verdict", "kinds"),
    [
        ("", 8.0, "unknown", {"still-pending"}),
        ("", 40.0, "valid", set()),
        (ACKNOWLEDGES_FIRST, 8.0, "invalid", {"never-handled"}),
    ],
)
def test_a_message_that_awaits_its_redelivery_is_not_skipped(tmp_path, has_positions, flaw, resume_s, verdict, kinds):
    behaviour = replace(BUSY.behaviour, redelivery_s=30.0, busy_share=1.1, batch=1 if flaw else 5)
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
