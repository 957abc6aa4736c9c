"""An assessment names the known defects into which its advice leads, and recommends one of RocketMQ's modes."""

import json
import re
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.advice.assessment.cluster_variant import COMMON_LOAD
from lab.advice.assessment.conclusions.known_losses import defects_added_by_move
from lab.advice.assessment.rendering import render_html, render_markdown, render_text
from lab.advice.assessment.result import Goal
from lab.advice.assessment.trials.candidate_result import candidate_result
from lab.advice.assessment.trials.candidate_runs import CandidateRuns, Gate
from lab.advice.brokers.rocketmq import mode_choice
from lab.advice.config_parsing.configuration import Configuration
from lab.systems.driver import Review
from lab.systems.registry import driver_named
from lab.systems.rocketmq.apache.release import Release
from tests.assessments import assessment

MEASURED = Path(__file__).resolve().parents[5] / "docs" / "measured" / "brokers.json"
SHRINK = "controller-unapproved-shrink"
ALL_IN_SYNC = {"allAckInSyncStateSet": "true", "minInSyncReplicas": "2"}


@pytest.fixture
def assessed(tmp_path, monkeypatch):
    """Return a function that makes a candidate without runs, and without a release on this machine."""
    monkeypatch.setattr(type(driver_named("rocketmq")), "installed_review", lambda self, plan: Review())
    monkeypatch.setattr("lab.systems.rocketmq.apache.release.release", lambda name, part: Release(name, tmp_path))

    def candidate(mode, version="5.5.1", steps=None, upgrade_to=None, system="rocketmq"):
        cluster = {"system": system, "mode": mode} | ({"version": version} if version else {})
        configuration = Configuration(mode, {"cluster": cluster})
        runs = CandidateRuns(configuration, mode, COMMON_LOAD, tmp_path, Gate(), is_local=False, upgrade_to=upgrade_to)
        runs.advice.steps |= {goal: runs.baseline.changed(changes) for goal, changes in (steps or {}).items()}
        return candidate_result(runs, SimpleNamespace(of=lambda cell: []))

    return candidate


def forms(*candidates):
    """Return the short text of the terminal, the Markdown and the page, each in one line."""
    result = assessment(*candidates)
    texts = (render_text(result, verbose=False), render_markdown(result), render_html(result).decode())
    return [" ".join(text.split()) for text in texts]


@pytest.mark.slow
@pytest.mark.parametrize(("version", "of_first_step"), [("5.5.1", [SHRINK]), ("5.3.3", [])])
def test_each_step_names_the_defects_that_break_the_promise_which_it_adds(assessed, version, of_first_step):
    steps = {Goal.ONE_NODE: ALL_IN_SYNC, Goal.POWER_CUT: ALL_IN_SYNC | {"flushDiskType": "SYNC_FLUSH"}}
    candidate = assessed("controller", version, steps)
    first, second = (step.to_json()["known_defects"] for step in candidate.steps)
    assert (first, "failed-sync" in second, SHRINK in second) == (of_first_step, version == "5.3.3", False)
    assert [SHRINK in forms(candidate)[0]] == [bool(of_first_step)]


@pytest.mark.slow
def test_a_step_into_another_mode_names_the_defects_of_that_mode(assessed):
    (step,) = assessed("master-slave", steps={Goal.ONE_NODE: {"--mode": "dledger", "--replicas": "3"}}).steps
    assert {exposure.loss.mode for exposure in step.defects} == {"dledger"}


@pytest.mark.slow
def test_the_hint_at_another_mode_names_its_defects(assessed):
    candidate = assessed("master-slave", steps={Goal.ONE_NODE: {"slaveReadEnable": "true"}})
    assert SHRINK in [loss.id for loss in candidate.added_by_modes["controller"]]
    brief, *others = forms(candidate)
    assert "compares your cluster" not in brief
    for text in (*others, render_text(assessment(candidate))):
        assert SHRINK in text.partition("compares your cluster")[2]


@pytest.mark.slow
def test_a_comparison_names_what_a_move_adds_and_not_what_both_have(assessed):
    pair = assessed("master-slave")
    controllers = assessed("controller")
    assert {loss.mode for loss in defects_added_by_move(controllers, pair)} == {"controller"}
    of_pairs = ["returning-slave-ahead", "emptied-slave-lacks-files"]
    assert [loss.id for loss in defects_added_by_move(pair, controllers)] == of_pairs
    assert all("A move to “controller” adds" in text and SHRINK in text for text in forms(pair, controllers))
    assert all("A move to “master-slave” adds" in text and of_pairs[0] in text for text in forms(controllers, pair))


@pytest.mark.slow
def test_no_release_is_suggested_instead_of_an_upgrade_of_controllers(assessed):
    candidate = assessed("controller", "5.3.3", upgrade_to="5.5.1")
    (shrink,) = (exposure for exposure in candidate.exposures if exposure.loss.id == SHRINK)
    assert (shrink.is_added_by_upgrade, shrink.sound_version, shrink.is_unavoidable) == (True, "", False)
    assert shrink.loss.procedure in forms(candidate)[0]


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["master-slave", "dledger", "controller"])
def test_the_page_of_an_assessment_of_apache_recommends_a_mode_once(assessed, mode):
    candidate = assessed(mode)
    for texts in (forms(candidate), forms(candidate, replace(candidate, name="other"))):
        assert [text.count(mode_choice.MODE_CHOICE.question) for text in texts] == [0, 0, 1]
        assert "run two master-slave pairs" in texts[-1]
    assert len(re.findall(r"\.(?: |$)", candidate.to_json()["mode_choice"])) == 2


@pytest.mark.slow
def test_our_own_nodes_get_no_recommendation_that_rests_on_apaches_defects(assessed):
    assert assessed("dledger", version="", system="python").mode_choice is None


def test_the_recommendation_has_the_measured_figures():
    measured = json.loads(MEASURED.read_text())
    advised = {name: measured[name]["with_advice"] for name in ("master-slave", "dledger", "controllers")}
    stalls = {
        name: float(re.search(r"[\d.]+", rows["kill-leader"]["producers_down"])[0]) for name, rows in advised.items()
    }
    assert {measured[name]["version"] for name in advised} == {mode_choice.MEASURED_VERSION}
    assert [event for event, row in advised["master-slave"].items() if row["lost"]] == ["disk-full"]
    assert stalls.pop("master-slave") <= mode_choice.TO_OTHER_PAIR_S
    assert [*stalls.values()] == pytest.approx([mode_choice.AUTOMATIC_FAILOVER_S] * 2, rel=0.2)
