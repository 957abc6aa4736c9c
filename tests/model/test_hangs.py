"""A model broker that hangs is restarted and read back. That neither excuses the hang nor changes what is lost."""

from compression import zstd
from dataclasses import replace

import pytest

from checkers.facts.facts import gather
from checkers.facts.faults.restarts import OPERATOR_RESTART, HangSign
from checkers.history.builder import load_history
from checkers.judging.judgement import judge
from lab.batch.real_search.examined_run import Category, examine
from lab.recording.rundir import RunDir
from lab.stages.results.outcome import read_outcome
from tests.model.broker import Broker
from tests.model.power_cut import POWER_CUT
from tests.model.scenario import DROP, HANG, Defect, Fault
from tests.model.trial import trial_with
from tests.model.truth import LOST

CURABLE = Defect(HANG, 0.0, float("inf"), ends_at_restart=True)
HUNG = replace(POWER_CUT, faults=(Fault("pause:leader", 4.0, 1.0),), defects=(CURABLE,))


def tried(scenario, parent):
    """Return the trial of a scenario without a wrong statement, the folder of its run, and the facts."""
    trial = trial_with(scenario, parent)
    assert trial.wrong == ()
    folder = RunDir(min(parent.rglob("verdict.json")).parent)
    return trial, folder, gather(load_history(folder.history), folder.path)


def findings(trial):
    return {violation.kind for violation in trial.answer.violations}


def test_a_hang_stays_invalid_and_its_messages_are_judged_after_the_restart(tmp_path):
    trial, folder, facts = tried(HUNG, tmp_path)
    assert "never-recovered" in findings(trial)
    assert (trial.answer.summary.verdict, trial.answer.lost, trial.answer.undecided) == ("invalid", {}, frozenset())
    assert facts.drain.decided.all()
    (hang,) = facts.restart.hangs
    (restart,) = facts.history.lab(OPERATOR_RESTART)
    assert (hang.sign, facts.restart.cured) == (HangSign.NO_END_MARKER, {hang.group})
    assert (restart.value["nodes"], restart.value["failed"]) == ([*trial.truth.record.brokers], [])
    assert hang.waited_s > facts.history.meta.claims.recovery_s
    assert judge(facts.history, folder.path, without=["progress-with-quorum"]).summary.verdict != "valid"
    searched = examine(replace(read_outcome(folder.verdict), folder=str(folder.path)))
    assert searched.symptom.category is Category.STALL
    assert not facts.restart.is_cut_short
    with zstd.open(folder.history) as file:
        (tmp_path / "cut.jsonl").write_bytes(b"".join(file.read().splitlines(keepends=True)[: restart.index]))
    assert gather(load_history(tmp_path / "cut.jsonl"), folder.path).restart.is_cut_short


@pytest.mark.slow
def test_a_hang_that_outlasts_the_restart_leaves_the_messages_undecided(tmp_path):
    scenario = replace(HUNG, shape=replace(HUNG.shape, readers=0), defects=(replace(CURABLE, ends_at_restart=False),))
    trial, _, facts = tried(scenario, tmp_path)
    assert "never-recovered" in findings(trial)
    assert (facts.restart.cured, len(trial.answer.undecided)) == (set(), trial.answer.summary.acknowledged)


@pytest.mark.slow
@pytest.mark.parametrize("has_replica_method", [False, True])
def test_the_restart_hides_no_loss(has_replica_method, tmp_path):
    behaviour = replace(HUNG.behaviour, has_replica_method=has_replica_method)
    trial, _, _ = tried(replace(HUNG, behaviour=behaviour, defects=(CURABLE, Defect(DROP, 1.0, 1.0, 3))), tmp_path)
    assert {message.value for message in trial.truth.having(LOST)} == trial.answer.lost.keys() != set()
    assert "never-recovered" in findings(trial)


@pytest.mark.slow
@pytest.mark.parametrize("has_replica_method", [False, True])
def test_messages_that_the_restart_removes_are_not_called_lost(has_replica_method, tmp_path, monkeypatch):
    stop = Broker.stop

    def stop_without_sync(broker, node):
        broker.kill(node)
        stop(broker, node)

    monkeypatch.setattr(Broker, "stop", stop_without_sync)
    behaviour = replace(HUNG.behaviour, is_written=False, flush_s=1000.0, has_replica_method=has_replica_method)
    trial, _, facts = tried(replace(HUNG, behaviour=behaviour), tmp_path)
    assert facts.restart.doubtful == len(trial.truth.having(LOST)) == len(trial.answer.undecided) > 0
    assert "acknowledged-survive" in trial.answer.summary.undecided_checks
    assert (trial.answer.lost, findings(trial) - {"stall"}) == ({}, {"never-recovered"})


def test_a_broker_that_recovers_late_by_itself_is_not_restarted(tmp_path):
    scenario = replace(HUNG, defects=(replace(CURABLE, lasting_s=25.0, ends_at_restart=False),))
    trial = trial_with(scenario, tmp_path)
    history = load_history(min(tmp_path.rglob("history.jsonl.zst")))
    assert not history.lab(OPERATOR_RESTART)
    assert "never-recovered" not in findings(trial)
