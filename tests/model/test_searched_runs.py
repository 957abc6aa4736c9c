"""What a search needs of a run: an early end at a certain loss, restarted consumers, and what a defect leaves open."""

from dataclasses import replace

import pytest

from checkers.declarations.check_names import CheckCode
from checkers.declarations.drain_rules import EARLY_END
from checkers.history.builder import load_history
from checkers.judging.judgement import judge
from checkers.node_logs.traces import Recognized
from checkers.results.summary import CrashReport
from checkers.results.verdict import Anomaly, Record, Severity, Validity
from lab.batch.real_search.examined_run import Category, examine
from lab.batch.repeatable_plans import repeatable_plan
from lab.stages.checking.checked_plan import NOWHERE, check_tables
from lab.stages.results.outcome import read_outcome
from lab.stages.results.trusted_code import code_in_files
from nemesis.injectors.consumer_deployments import ConsumerChange
from tests.model.answer import answer_about
from tests.model.power_cut import POWER_CUT
from tests.model.scenario import COPY, DROP, NO_START, UNREADABLE, Defect, Fault, scenario_of
from tests.model.virtual_run import recorded_plan, write_system_file

SYNCED = POWER_CUT.with_settings({"sync": "true"})


def judged_folder(scenario, parent, *, stops=True, skips_handling=False):
    tables = scenario.plan_tables(write_system_file(scenario, parent))
    tables["drain"]["stop_at_violation"] = stops
    tables["drain"]["skip_handling"] = skips_handling
    run, _ = recorded_plan(scenario, check_tables(tables, NOWHERE), parent)
    answer_about(run)
    return run.folder


def examined(folder):
    return examine(replace(read_outcome(folder.verdict), folder=str(folder.path)))


@pytest.mark.parametrize("defects", [(), (Defect(UNREADABLE, 0.0, float("inf")),)])
def test_a_reused_position_ends_the_run_and_is_a_loss_even_without_a_final_read(tmp_path, defects):
    scenario = replace(POWER_CUT, time_limit_s=100, sends=1000, defects=defects)
    run = examined(judged_folder(scenario, tmp_path))
    assert run.acknowledged < 200
    assert run.symptom.category is Category.LOSS


def test_a_failed_start_ends_the_run_although_a_majority_still_serves(tmp_path):
    scenario = replace(
        SYNCED.with_settings({"copies": "majority"}),
        shape=replace(SYNCED.shape, replicas=3),
        faults=(Fault("kill:leader", 4.0, 1.0),),
        defects=(Defect(NO_START, 0.0, float("inf")),),
        time_limit_s=100,
        sends=1000,
    )
    run = examined(judged_folder(scenario, tmp_path))
    assert run.acknowledged < 200
    assert run.symptom.category is Category.CRASH_DAMAGE


def test_a_sound_broker_gets_its_whole_run(tmp_path):
    folder = judged_folder(SYNCED, tmp_path)
    assert not load_history(folder.history).lab(EARLY_END)
    assert examined(folder).verdict == "valid"


@pytest.mark.parametrize(
    ("skips_handling", "loses", "verdict"), [(False, False, "unknown"), (True, False, "valid"), (True, True, "invalid")]
)
def test_a_long_backlog_is_decided_if_the_drain_skips_the_handling(tmp_path, skips_handling, loses, verdict):
    work_queue = scenario_of(1825)
    skipped_message, _ = work_queue.defects
    slow = replace(work_queue.behaviour, busy_share=8)
    scenario = replace(work_queue, behaviour=slow, defects=(skipped_message,) if loses else ())
    assert examined(judged_folder(scenario, tmp_path, skips_handling=skips_handling)).verdict == verdict


@pytest.mark.slow
def test_drawn_deployments_are_carried_out_and_can_be_repeated(tmp_path):
    steps = tuple(f"deploy:{change}" for change in ConsumerChange)
    scenario = replace(SYNCED, shape=replace(SYNCED.shape, consumers=2), faults=(), adaptive=steps)
    scenario = replace(scenario, time_limit_s=40, sends=500)
    folder = judged_folder(scenario, tmp_path)
    assert {step.kind for step in repeatable_plan(folder).fault} == set(steps)
    assert examined(folder).verdict == "valid"


@pytest.mark.slow
def test_a_consumer_that_a_drawn_fault_kills_starts_again(tmp_path):
    scenario = replace(SYNCED, shape=replace(SYNCED.shape, consumers=2), faults=(), adaptive=("kill:consumer",))
    run = examined(judged_folder(scenario, tmp_path))
    assert run.verdict == "valid"
    assert run.proven["kill"] > 1


@pytest.mark.parametrize(
    ("defects", "unexplained"),
    [
        ((), ()),
        ((Defect(DROP, 8.0, 0.5),), ("acknowledged-survive",)),
        ((Defect(COPY, 8.0, 0.5),), ("acknowledged-survive", "read-as-written")),
    ],
)
def test_a_known_defect_explains_only_its_own_loss(tmp_path, defects, unexplained):
    def recognize(trace):
        return [Recognized("no-sync", ("It does not sync.",))] if trace.cause == "power-lost" else []

    folder = judged_folder(replace(POWER_CUT, defects=defects), tmp_path, stops=False)
    folder.verdict.write_bytes(judge(folder.history, recognize=recognize).encode())
    run = examined(folder).accepting(["no-sync"])
    assert run.unexplained_checks == unexplained
    assert run.symptom.is_accepted == (not unexplained)
    assert (run.symptom.category is Category.VIOLATION) == any(defect.kind == COPY for defect in defects)


def test_a_check_that_judged_nothing_does_not_count_as_run(tmp_path):
    folder = judged_folder(POWER_CUT, tmp_path, stops=False)
    verdict = judge(folder.history)
    idle = Record(CheckCode.PROGRESS_WITH_QUORUM, "", Validity.VALID, judged_nothing="progress was never owed")
    survival = verdict.record(CheckCode.ACKNOWLEDGED_SURVIVE)
    folder.verdict.write_bytes(replace(verdict, records=(survival, idle)).encode())
    assert examined(folder).checks == (survival.name,)


def test_an_accepted_defect_does_not_stand_in_for_a_check_that_crashed(tmp_path):
    folder = judged_folder(POWER_CUT, tmp_path, stops=False)
    (check := tmp_path / "broken.py").write_text("def check(rows, faults):\n    yield 1 / 0\n")
    checks = code_in_files([str(check)], None).checks
    verdict = judge(folder.history, recognize=lambda _: [Recognized("no-sync", ("No sync.",))], user_checks=checks)
    folder.verdict.write_bytes(verdict.encode())
    run = examined(folder).accepting(["no-sync"])
    assert (run.verdict, run.symptom, [*run.doubts.values()]) == ("unknown", None, ["broken.py"])


def test_the_finding_beside_an_accepted_crash_is_the_symptom(tmp_path):
    folder = judged_folder(POWER_CUT, tmp_path, stops=False)
    found = [Anomaly(name, Severity.VIOLATION, "") for name in ("vanished-topic", "unexpected-exit")]
    health = Record(CheckCode.PROCESSES_HEALTHY, "", Validity.INVALID, anomalies=tuple(found))
    verdict = replace(
        judge(folder.history),
        records=(health,),
        crashes=(CrashReport("vanished-topic", "broker-a-0", "f1"),),
        known_losses=("known",),
        unexplained_checks=(health.name,),
        other_failures={"known": (health.name,), "vanished-topic": (health.name,)},
    )
    folder.verdict.write_bytes(verdict.encode())
    assert examined(folder).accepting(["known"]).symptom.anomaly == "unexpected-exit"
