"""Which runs an assessment makes, and in which order. A function of the plan stands in for each run."""

from concurrent.futures import Future
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

import brokerlab
from checkers.declarations.claims import Claims
from checkers.declarations.remedy import Remedy
from checkers.results.summary import Cause, RecoveryState
from lab.advice.assessment.assess import carry_out_assessment
from lab.advice.assessment.chosen_candidates import read_candidates
from lab.advice.assessment.cluster_variant import common_load
from lab.advice.assessment.conclusions.verdict import headline_facts
from lab.advice.assessment.event_result import Result
from lab.advice.assessment.progress import Stage
from lab.advice.assessment.request import Request
from lab.advice.assessment.result import Goal
from lab.advice.assessment.trials.latency_cost import CALM_SENDS
from lab.advice.assessment.trials.shared_clusters import examine_shared_run, extract_part
from lab.advice.discovery.reading import read_configuration
from lab.advice.events.catalogue import EVENTS
from lab.advice.events.claimed_advice import claimed_advice
from lab.batch.machine_load import CpuBudget, MachineLoad
from lab.batch.suite import Execution
from lab.errors import SetupError
from lab.show import Silent
from lab.stages.results.outcome import RECOVERY, Check
from lab.stages.results.spread import Difference, Spread
from lab.systems.interface.known_losses import UNBOUNDED, KnownLoss
from lab.systems.system_files.driver import UsersFile
from tests.unit.lab.advice.assessment.played_assessment import (
    FAULT,
    SERVED,
    SURVIVED,
    TO_COPY,
    advised,
    assess,
    in_sync_system,
    losing,
)
from tests.unit.lab.advice.assessment.played_assessment import runs as runs


@pytest.mark.slow
def test_each_step_runs_only_on_its_losing_rows_and_on_those_that_show_its_cost(runs):
    def outcome_of(plan):
        outcome = SURVIVED if plan.name == "kill-leader" else in_sync_system(plan)
        return replace(outcome, examined=outcome.examined | {CALM_SENDS: [4.0 if "flush" in plan.broker else 1.0, 9.0]})

    runs.outcome_of = outcome_of
    (candidate,) = brokerlab.assess("now.toml").candidates
    first = ["isolate-leader", "kill-leader", "lag-then-lose-leader", "pause-follower", "slow-disk"]
    advised_plans = [plan for plan in runs.plans if plan.broker["acks"] == "all"]
    ran = [
        {plan.name for plan in advised_plans if plan.broker == own} for own in (TO_COPY, TO_COPY | {"flush": "true"})
    ]
    assert ran == [{*first}, {"power-all", "slow-disk"}]
    assert [step.remedy.settings for step in candidate.steps] == [TO_COPY, {"flush": "true"}]
    steps = {
        row.event: row.step for row in candidate.advised_rows if row.policy.is_applicable and not row.policy.is_skipped
    }
    assert steps == dict.fromkeys(first, Goal.ONE_NODE) | dict.fromkeys(ran[1], Goal.POWER_CUT)
    assert {row.verdict for row in candidate.advised_rows if row.policy.is_skipped} == {"not tried"}
    assert [advised(row) for row in candidate.rows if row.event == "isolate-leader"] == [["acks=all", "unclean=false"]]
    assert [each.finding for each in candidate.latency_cost.differences] == ["slower", "within the noise"]


@pytest.mark.slow
def test_the_first_estimate_has_the_rows_and_the_time_of_the_advice(runs):
    def progress_of(with_advice):
        seen = []
        request = Request(only=("kill-leader", "power-all", "slow-disk"), with_advice=with_advice)
        candidates = read_candidates([Path("now.toml")], None, None, [], None)
        carry_out_assessment(candidates, request, Silent(), seen.append)
        return seen[0], seen[-1]

    runs.outcome_of = in_sync_system
    first, last = progress_of(True)
    without_advice, _ = progress_of(False)
    assert (len(first.rows), first.is_measured, without_advice.expected_rows) == (3, False, 0)
    assert (len(first.rows) + first.expected_rows, last.expected_rows) == (len(last.rows), 0)
    assert first.left_s > 2 * without_advice.left_s


@pytest.mark.slow
def test_a_row_that_still_loses_adds_to_the_advice_of_all(runs):
    def outcome_of(plan):
        lacks_flush = plan.name == "isolate-leader" and plan.broker["acks"] == "all" and "flush" not in plan.broker
        return losing(5, {"flush": "true"}) if lacks_flush else in_sync_system(plan)

    runs.outcome_of = outcome_of
    (candidate,) = assess(only="kill-leader,isolate-leader").candidates
    assert [plan.name for plan in runs.plans if "flush" in plan.broker] == ["isolate-leader", "kill-leader"]
    assert [row.verdict for row in candidate.advised_rows] == ["valid", "valid"]


@pytest.mark.parametrize(
    ("users", "second", "finding"),
    [(11, (3.0, 4.0), "slower"), (10, (3.0, 4.0), "too few runs"), (11, (1.0, 1.5), "within the noise")],
)
def test_runs_that_did_not_take_turns_show_only_a_clear_cost(users, second, finding):
    assert Difference("", Spread((2.0,) * users), Spread(second), is_rough=True).finding == finding


@pytest.mark.slow
def test_the_longest_row_starts_first_and_the_advice_does_not_wait_for_it(runs):
    slow = Future()
    submit = runs.submit
    seen = []

    def with_slow_first(plan, name):
        done = submit(plan, name)
        if len(runs.plans) == 3:
            slow.set_result(SURVIVED)
        return slow if len(runs.plans) == 1 else done

    runs.slots = 2
    runs.submit = with_slow_first
    request = Request(only=("power-all", "lag-then-lose-leader"), execution=Execution(2))
    carry_out_assessment(read_candidates([Path("now.toml")], None, None, [], None), request, Silent(), seen.append)
    assert [plan.name for plan in runs.plans] == ["lag-then-lose-leader", "power-all", "power-all"]
    stages = [[row.stage for row in progress.rows] for progress in seen]
    assert [Stage.DONE, Stage.RUNNING, Stage.RUNNING] in stages
    assert [(row.with_advice, row.row.measured.lost) for row in seen[-1].rows] == [(False, 150), (False, 0), (True, 0)]
    assert seen[0].left_s > seen[-1].left_s == 0


@pytest.mark.slow
@pytest.mark.parametrize(("has_costly_start", "beside_trial"), [(False, {"slow-disk"}), (True, set())])
def test_the_cost_of_advice_is_measured_beside_its_trial(runs, monkeypatch, has_costly_start, beside_trial):
    monkeypatch.setattr(UsersFile, "has_costly_start", has_costly_start)
    runs.outcome_of = in_sync_system
    seen = []
    request = Request(only=("isolate-leader", "slow-disk"))
    carry_out_assessment(read_candidates([Path("now.toml")], None, None, [], None), request, Silent(), seen.append)
    advised_events = ({row.event for row in progress.rows if row.with_advice} for progress in seen)
    assert next(filter(None, advised_events)) == {"isolate-leader", *beside_trial}
    assert [plan.broker["acks"] for plan in runs.plans if plan.name == "slow-disk"] == ["1", "all"]


@pytest.mark.slow
def test_a_trial_of_advice_starts_before_rows_for_which_no_other_run_waits(runs):
    runs.slots = 2
    runs.outcome_of = lambda plan: in_sync_system(plan) if plan.name == "isolate-leader" else SURVIVED
    assess(only="isolate-leader,pause-follower,slow-disk,late-requests", jobs=2)
    started = [(plan.name, plan.broker["acks"]) for plan in runs.plans]
    assert started.index(("isolate-leader", "all")) < started.index(("pause-follower", "1"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("jobs", "lost", "down_s"), [(2, (0, 0), 4.0), (2, (7, 0), 4.0), (2, (0, 7), 4.0), (1, (0,), 9.0)]
)
def test_a_row_that_waited_for_a_cpu_beside_others_is_repeated_alone_and_keeps_its_loss(runs, jobs, lost, down_s):
    waited = {"faults": {"leader": FAULT | {"processor_wait": {"node": "broker-a-1", "s": 5.0}}}}
    first, *later = (losing(count, {}) if count else SURVIVED for count in lost)
    outcomes = [replace(first, rto_s=(9.0, 9.1), examined=waited), *later]
    runs.slots, runs.outcome_of = jobs, lambda plan: outcomes.pop(0) if plan.name == "kill-leader" else SURVIVED
    row, *_ = assess(only="kill-leader,pause-leader", advice=False, jobs=jobs).rows
    assert (outcomes, row.measured.lost, row.measured.producers_down_s[0], bool(row.measured.processor_wait_s)) == (
        [],
        max(lost),
        down_s,
        jobs == 1,
    )


@pytest.mark.slow
def test_a_long_run_is_not_repeated_for_a_downtime_that_nobody_judges(runs, monkeypatch):
    monkeypatch.setattr("lab.advice.assessment.trials.row_runs.LONGEST_REPETITION_S", 1.0)
    waited = {"faults": {"leader": FAULT | {"processor_wait": {"node": "broker-a-1", "s": 5.0}}}}
    delayed = replace(SURVIVED, rto_s=(9.0, 9.1), examined=waited)
    runs.slots, runs.outcome_of = 2, lambda plan: delayed if plan.name == "kill-leader" else SURVIVED
    row, _ = assess(only="kill-leader,pause-leader", advice=False, jobs=2).rows
    assert (len(runs.plans), row.measured.producers_down_s[0], row.measured.processor_wait_s) == (2, 9.0, 5.0)
    assess(only="kill-leader,pause-leader", advice=False, jobs=2, downtime=60.0, fresh=True)
    assert [plan.name for plan in runs.plans[2:]].count("kill-leader") > 1


@pytest.mark.parametrize(("who", "down_s", "not_run"), [("producers", 9.0, 1), ("consumers", 1.0, 0)])
def test_a_repetition_alone_does_not_hide_a_stall_until_the_healing(runs, who, down_s, not_run):
    stall = {who: RecoveryState.AFTER_HEAL, "reaction": {}, "processor_wait": {"node": "broker-a-1", "s": 1.0}}
    outcomes = [replace(SURVIVED, rto_s=(down_s, down_s), examined={"faults": {"leader": FAULT | stall}}), SURVIVED]
    runs.slots, runs.outcome_of = 2, lambda plan: outcomes.pop(0) if plan.name == "kill-leader" else SURVIVED
    row, _ = assess(only="kill-leader,pause-leader", advice=False, jobs=2).rows
    assert (len(outcomes), row.measured.waited_for_healing) == (not_run, (who,))


BOTH = "kill-leader_pause-leader"
PAUSE_LOSES = replace(losing(3, {}), causes=(replace(losing(3, {}).causes[0], faults=("pause-leader",)),))


@pytest.fixture
def sharing(runs, monkeypatch):
    """Returns the rows of two events of a costly system, and the names of the plans that ran."""
    monkeypatch.setattr(UsersFile, "has_costly_start", True)
    monkeypatch.setattr("lab.advice.assessment.assess.machine_load", lambda: MachineLoad({"": CpuBudget(1, 0)}, 0))

    def assessed(outcomes, settings=TO_COPY, **options):
        runs.outcome_of = lambda plan: outcomes.get(plan.name, SURVIVED)
        rows = assess(only="kill-leader,pause-leader", settings=settings, advice=False, **options).rows
        return rows, [plan.name for plan in runs.plans]

    return assessed


@pytest.mark.slow
def test_promised_events_share_a_cluster_and_one_without_its_proofs_is_repeated(sharing, runs):
    rows, ran = sharing({BOTH: replace(SURVIVED, examined={"parts": {"kill-leader": msgspec.to_builtins(SURVIVED)}})})
    assert ran == [BOTH, "pause-leader"]
    assert [(row.verdict, row.shared_with) for row in rows] == [("valid", ("pause-leader",)), ("valid", ())]
    assert [(step.after, step.await_recovery) for step in runs.plans[0].fault] == [("", False), ("kill-leader", True)]


@pytest.mark.slow
@pytest.mark.parametrize("options", [{"settings": {}}, {"thorough": True}, {"jobs": 1}])
def test_when_no_cluster_is_shared(sharing, options):
    assert sharing({}, **options)[1] == ["kill-leader", "pause-leader"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("again", "lost"),
    [({}, [0, 3]), ({"pause-leader": losing(1, {})}, [0, 1]), ({"kill-leader": losing(1, {})}, [1, 3])],
)
def test_a_finding_is_repeated_on_new_clusters_and_counts_even_if_it_does_not_recur(sharing, again, lost):
    rows, ran = sharing({BOTH: PAUSE_LOSES, **again})
    assert (ran, [row.measured.lost for row in rows]) == ([BOTH, "kill-leader", "pause-leader"], lost)


@pytest.mark.parametrize("again", [{}, {"kill-leader": losing(1, {})}])
def test_no_event_that_has_lost_on_a_shared_cluster_is_green(sharing, again):
    causes = (replace(PAUSE_LOSES.causes[0], faults=("kill-leader",)), *PAUSE_LOSES.causes)
    rows, _ = sharing({BOTH: replace(PAUSE_LOSES, lost=6, causes=causes), **again})
    assert [row.result for row in rows] == [Result.LOSS] * 2


@pytest.mark.slow
def test_a_standstill_on_a_shared_cluster_counts_even_if_it_does_not_recur(sharing):
    rows, _ = sharing({BOTH: replace(SURVIVED, consumer_standstill_s=(40.0, 40.1))}, downtime=30)
    assert [row.gate for row in rows] == ["unknown", "valid"]


@pytest.mark.slow
def test_a_gap_of_the_producers_on_a_shared_cluster_counts_even_if_it_does_not_recur(sharing):
    rows, _ = sharing({BOTH: replace(SURVIVED, records=(Check(RECOVERY, metrics={"largest gap s": 40.0}),))})
    assert [row.measured.unrelated_down_s for row in rows] == [[(0.0, 40.0)], []]


@pytest.mark.slow
def test_an_outage_without_a_fault_on_a_shared_cluster_counts_even_if_it_does_not_recur(sharing):
    outage = {"state": "recovered", "rto": [39.9, 40.0]}
    rows, _ = sharing({BOTH: replace(SURVIVED, rto_s=(39.9, 40.0), outages_without_fault=(outage,))}, downtime=30)
    assert rows[0].gate == "unknown"


@pytest.mark.parametrize(
    ("shared", "result"), [(replace(SURVIVED, verdict="unknown"), Result.AT_RISK), (PAUSE_LOSES, Result.LOSS)]
)
def test_early_acknowledgements_on_a_shared_cluster_are_the_evidence_of_their_own_event(sharing, shared, result):
    def fault(early):
        window = {"stopped": "replication", "length_s": 0.3, "begun": 5, "acknowledged": early, "withheld": 5 - early}
        return FAULT | {"sends": {"window": window}}

    faults = {"kill-leader": fault(0), "pause-leader": fault(3)}
    (kill, pause), _ = sharing({BOTH: replace(shared, examined={"faults": faults})})
    assert (kill.measured.is_at_risk, pause.result, pause.measured.evidence.acknowledged) == (False, result, 3)


@pytest.mark.slow
@pytest.mark.parametrize("jobs", [1, None])
@pytest.mark.usefixtures("sharing")
def test_a_call_that_resumes_with_other_options_keeps_the_finding_of_a_shared_run(runs, jobs):
    def interrupted(plan):
        if plan.name != BOTH:
            raise KeyboardInterrupt
        return PAUSE_LOSES

    runs.outcome_of = interrupted
    with pytest.raises(KeyboardInterrupt):
        assess(only="kill-leader,pause-leader", settings=TO_COPY, advice=False)
    runs.outcome_of = lambda _: SURVIVED
    rows = assess(only="kill-leader,pause-leader", settings=TO_COPY, advice=False, jobs=jobs).rows
    assert [row.measured.lost for row in rows] == [0, 3]


def test_a_repetition_does_not_hide_early_acknowledgements(runs):
    window = {"stopped": "replication", "length_s": 0.3, "begun": 5, "acknowledged": 2, "withheld": 3}
    early = replace(SURVIVED, verdict="unknown", examined={"faults": {"leader": FAULT | {"sends": {"window": window}}}})
    runs.outcome_of = lambda plan: SURVIVED if runs.plans else early
    (row,) = assess(only="kill-leader", settings=TO_COPY).rows
    assert (row.result, row.judgement.is_promised) == (Result.AT_RISK, False)


@pytest.mark.slow
def test_advice_that_this_machine_cannot_try_is_still_named(runs, monkeypatch):
    def refuse_lacking(plan):
        if "window=fsync" in plan.fault[0].kind:
            raise SetupError("no FUSE")

    monkeypatch.setattr("lab.advice.assessment.trials.candidate_runs.refuse_lacking", refuse_lacking)
    (row,) = assess(only="power-all").rows
    assert "flush=true" in advised(row)
    assert "no FUSE" in row.advice.text
    assert not row.advice.is_confirmed


def parts_of_shared_run(*, recovered=True, gap_s=8.0, records=(), **changes):
    def fault(name, down_s, **seen):
        times = {"from": [5, 5], "to": [14, 14], "rto": {"state": "recovered", "rto": [down_s, down_s]}}
        evidence = {"inject": {"service": SERVED, **seen}}
        return {"id": name, "kind": "kill", "targets": ["a"], "consumer rto": None, "evidence": evidence, **times}

    verdict = {"records": records, "faults": [fault("first", 8.0), fault("second", 2.0, recovered=recovered)]}
    whole = replace(SURVIVED, rto_s=(8.0, 8.0), records=(Check(RECOVERY, metrics={"largest gap s": gap_s}),), **changes)
    names = ("first", "second")
    examined = examine_shared_run(whole, verdict, dict.fromkeys(names, "leader"), dict.fromkeys(names, ()))
    return [extract_part(name, examined) for name in names]


def downtimes_of_parts(**shared_run):
    return [None if part is None else part.rto_s[0] for part in parts_of_shared_run(**shared_run)]


@pytest.mark.parametrize(("end_s", "upper_s", "shown"), [(4.0, 2.5, (2.0, 2.5)), (6.0, 2.5, None), (4.0, None, None)])
def test_only_a_stall_that_ends_before_the_first_fault_lets_a_shared_run_stand(end_s, upper_s, shown):
    details = {"standstill": {"from": end_s - 2, "to": end_s, "seconds": [2.0, upper_s]}}
    records = [{"checker": RECOVERY, "anomalies": [], "counts": {}, "details": details}]
    parts = parts_of_shared_run(records=records, consumer_standstill_s=(2.0, upper_s))
    assert [part and part.consumer_standstill_s for part in parts] == [shown, shown]


def test_each_event_of_a_shared_run_has_its_own_downtime_unless_something_is_amiss():
    assert downtimes_of_parts() == [8.0, 2.0]
    assert downtimes_of_parts(recovered=False) == [8.0, None]
    for finding in ({"verdict": "unknown"}, {"never_handled": 1}, {"gap_s": 20.0}, {"consumer_standstill_s": (9, 9)}):
        assert downtimes_of_parts(**finding) == [None, None]


@pytest.mark.parametrize(
    ("lines", "is_thorough", "rate"),
    [
        ("", False, 20),
        ("", True, 50),
        ("[topic]\nmax_msgs = 200", False, 50),
        ("[topic]\nmax_bytes = 90000", False, 50),
        ('[topic]\nmax_age = "1h"', False, 20),
        ("[load]\nclients = 9", False, 50),
    ],
)
def test_the_load_is_light_only_where_that_hides_nothing(tmp_path, lines, is_thorough, rate):
    (tmp_path / "plan.toml").write_text(f'[cluster]\nsystem = "nats"\n{lines}')
    configuration = read_configuration(tmp_path / "plan.toml", with_server=False)
    assert common_load([configuration], is_thorough=is_thorough)["rate"] == rate


def test_claims_that_name_no_remedy_give_no_advice():
    assert (
        claimed_advice(SimpleNamespace(claims=Claims(to_copy=None), lacking=dict, changed=lambda _: None), EVENTS) == {}
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("known", "cause", "thorough", "is_repeated"),
    [
        ({}, {}, False, False),
        ({}, {}, True, True),
        ({}, {"name": "unknown"}, False, True),
        ({}, {"settings": TO_COPY}, False, True),
        ({"events": ("power-all",)}, {}, False, True),
        ({"remedies": (Remedy({"acks": "all"}),)}, {}, False, True),
    ],
)
def test_only_a_known_loss_without_a_remedy_is_not_run_with_advice(
    runs, monkeypatch, known, cause, thorough, is_repeated
):
    loss = KnownLoss("It skips messages.", "full-disk", (), UNBOUNDED, events=("disk-full",), cause="skipped")
    driver = SimpleNamespace(known_losses=lambda: [replace(loss, **known)])
    monkeypatch.setattr("lab.advice.events.exposures.driver_named", lambda name: driver)
    lost = replace(losing(9, {}), causes=(replace(Cause("skipped", "lost", 9), **cause),))
    runs.outcome_of = lambda plan: lost if plan.name == "disk-full" else in_sync_system(plan)
    assessment = assess(only="disk-full,isolate-leader", thorough=thorough)
    assert ([plan.name for plan in runs.plans].count("disk-full") > 1) == is_repeated
    (candidate,) = assessment.candidates
    (users,), (with_advice,) = (
        [row for row in rows if row.event == "disk-full"] for rows in (candidate.rows, candidate.advised_rows)
    )
    assert (users.measured.lost, users.advice.is_unavoidable) == (9, True)
    assert (
        with_advice.measured.lost
        if is_repeated
        else (with_advice.policy.is_skipped and not with_advice.judgement.is_promised)
    )
    assert not headline_facts(assessment).safe_only_with_advice
