"""How --downtime samples an event, and what the three lines say of downtimes. A function stands in for each run."""

from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from lab.advice.assessment.chosen_candidates import read_candidates
from lab.advice.assessment.cluster_variant import COMMON_LOAD
from lab.advice.assessment.conclusions.downtime import longest_wait
from lab.advice.assessment.conclusions.programs import program_table
from lab.advice.assessment.conclusions.tradeoff import advice_cost
from lab.advice.assessment.event_result import CONSUMERS, PRODUCERS, Result
from lab.advice.assessment.program_result import ProgramResult, ProgramRow
from lab.advice.assessment.rendering import render_html, render_markdown, render_text
from lab.advice.assessment.rendering.risk_change_cost import three_lines
from lab.advice.assessment.trials.candidate_runs import CandidateRuns, Gate
from lab.advice.assessment.trials.cpu_waits import subtract_cpu_waits
from lab.advice.assessment.trials.program_rows import merge_samples
from lab.advice.assessment.trials.sample_cells import SampleRun, can_repeat_in_one_run
from lab.advice.findings.forecast import Service
from tests.assessments import SAFE, assessment, candidate
from tests.unit.lab.advice.assessment.played_assessment import FAULT, SURVIVED, TO_COPY, assess, losing
from tests.unit.lab.advice.assessment.played_assessment import runs as runs
from tests.unit.lab.advice.assessment.sample_rows import row

UNDECIDED = replace(SURVIVED, verdict="unknown", why=("The fault had no effect.",))


def down(seconds, **fault):
    return replace(SURVIVED, rto_s=(seconds, seconds + 0.1), examined={"faults": {"leader": FAULT | fault}})


def waiting(seconds, for_cpu_s):
    return down(seconds, processor_wait={"node": "broker-a-1", "s": for_cpu_s})


def answer_with(runs, *samples):
    """Let each fault of kill-leader take the next of these outcomes or downtimes."""
    left = [down(each) if isinstance(each, float) else each for each in samples]

    def outcome_of(plan):
        if not plan.name.startswith("kill-leader"):
            return down(0.0)
        taken = {step.id: left.pop(0) for step in plan.fault}
        if len(taken) == 1:
            return next(iter(taken.values()))
        if failed := [each for each in taken.values() if each.verdict == "invalid"]:
            return failed[0]
        parts = {name: msgspec.to_builtins(each) for name, each in taken.items() if each.verdict == "valid"}
        longest = max(each.rto_s for each in taken.values())
        return replace(SURVIVED, rto_s=longest, examined={"faults": dict.fromkeys(taken, FAULT), "parts": parts})

    runs.outcome_of = outcome_of
    return left


def assessed(downtime, settings=TO_COPY, only="kill-leader", **options):
    return assess(only=only, downtime=downtime, settings=settings, advice=False, **options)


def risk_of(result):
    return three_lines(result, result.candidates[0])[0].text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("limit", "samples", "faults_of_runs", "code"),
    [
        (None, [4.7], [1], 0),
        (20, [4.7, 8.3], [1, 1], 0),
        (6, [4.7, 5.5, 6.7, 4.9, 5.0], [1, 4], 1),
        (6, [4.7, 5.5, 5.7, 4.9, 5.0], [1, 4], 0),
        (6, [4.7, 5.5, 5.95, 4.9, 5.0], [1, 4], 3),
        (10, [0.1, 5.5, 1.0, 10.5, 2.0], [1, 1, 3], 1),
    ],
)
def test_the_longest_sample_decides(runs, limit, samples, faults_of_runs, code):
    answer_with(runs, *samples)
    result = assessed(limit)
    (shown,) = result.to_json()["rows"]
    assert ([len(plan.fault) for plan in runs.plans], result.exit_code) == (faults_of_runs, code)
    assert (shown["downtime_samples"], shown["producers_down_s"][0]) == (len(samples), max(samples))
    assert shown["sampled_down_s"] == pytest.approx([each + 0.1 for each in samples])
    words = f"longest of {len(samples)} samples" if limit else "one sample"
    assert words in " ".join(render_text(result).split())
    assert not limit or (words in render_markdown(result) and words in render_html(result).decode())


@pytest.mark.slow
@pytest.mark.parametrize("settings", [TO_COPY, {}])
def test_the_samples_fall_into_different_phases_and_share_a_cluster_only_with_a_promise(runs, settings):
    answer_with(runs, *[4.0] * 5)
    assessed(6, settings)
    delays_s = [step.at.s for plan in runs.plans for step in plan.fault]
    assert (delays_s, len(runs.plans)) == ([0.0, 2.2, 4.4, 6.6, 8.8], 2 if settings else 5)


def test_the_consumers_have_their_own_longest_sample(runs):
    answer_with(runs, 4.0, 4.0, replace(down(1.0), consumer_rto_s=(5.9, 6.5)), 5.0, 4.0)
    (kill,) = assessed(6).rows
    assert (kill.measured.producers_down_s[0], kill.measured.consumers_down_s, kill.result) == (
        5.0,
        (5.9, 6.5),
        Result.UNDECIDED,
    )


@pytest.mark.slow
def test_a_loss_in_a_further_sample_counts(runs):
    left = answer_with(runs, 4.0, 4.0, losing(3, {}), 4.0, 4.0)
    assert (assessed(6).rows[0].measured.lost, left) == (3, [])


@pytest.mark.slow
@pytest.mark.parametrize(("further", "code", "taken"), [([4.0], 0, 5), ([7.0], 1, 5), ([UNDECIDED] * 2, 3, 4)])
def test_a_fault_without_a_result_is_no_sample(runs, further, code, taken):
    left = answer_with(runs, 4.0, 4.0, UNDECIDED, 4.0, 4.0, *further)
    result = assessed(6)
    assert (result.exit_code, result.rows[0].measured.downtime_samples, left) == (code, taken, [])


@pytest.mark.parametrize("first", [losing(3, {}), down(9.0, producers="after heal", reaction={})])
def test_a_row_that_no_sample_could_pass_gets_no_further_one(runs, first):
    answer_with(runs, first)
    assert (assessed(60).exit_code, len(runs.plans)) == (1, 1)


@pytest.mark.slow
def test_an_event_that_stops_nothing_gets_one_sample(runs):
    answer_with(runs)
    assert [each.measured.downtime_samples for each in assessed(6, only="pause-follower,slow-disk").rows] == [2, 1]


@pytest.mark.slow
def test_a_call_that_resumes_with_another_limit_keeps_the_samples(runs):
    answer_with(runs, 4.0, 9.0)
    taking = runs.outcome_of

    def interrupted(plan):
        if len(runs.plans) == 2:
            raise KeyboardInterrupt
        return taking(plan)

    runs.outcome_of = interrupted
    with pytest.raises(KeyboardInterrupt):
        assessed(10)
    assert (assessed(60).rows[0].measured.producers_down_s[0], len(runs.plans)) == (9.0, 2)


@pytest.mark.slow
def test_every_event_has_plans_for_its_samples(runs):
    (configuration,) = read_candidates([Path("now.toml")], None, None, [f"{k}={v}" for k, v in TO_COPY.items()], None)
    own = CandidateRuns(configuration, "now", COMMON_LOAD, Path("out"), Gate(), is_local=False)
    for event in (cell.event for cell in own.cells(own.baseline) if cell.plan):
        run = SampleRun(1, 4) if can_repeat_in_one_run(event, own.baseline) else SampleRun(4)
        assert own.baseline.event_plan(run.event(event)).fault[0].at.s > 0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("samples", "longest_s", "code"),
    [
        ([waiting(25.0, 5.0), 7.0, 7.0, 7.0, 7.0, 7.0], 20.0, 1),
        ([waiting(12.0, 9.0), 4.0, 4.0], 4.0, 0),
        ([4.0, waiting(12.0, 9.0), 4.5], 4.5, 0),
        ([4.0, waiting(25.0, 5.0), 4.0, 4.0, 4.0, 4.0], 20.0, 1),
    ],
)
def test_a_repetition_keeps_what_waits_for_a_cpu_do_not_explain(runs, samples, longest_s, code):
    runs.slots, left = 2, answer_with(runs, *samples)
    result = assessed(10, only="kill-leader,pause-leader", jobs=2)
    assert (result.rows[0].measured.producers_down_s[0], result.exit_code, left) == (longest_s, code, [])


def test_a_wait_explains_only_the_outage_of_its_own_fault():
    starved = FAULT | {"producers_span": (0, 12), "processor_wait": {"node": "broker-a-1", "s": 9.0}}
    faults = {"first": starved, "second": FAULT | {"producers_span": (20, 31)}}
    assert subtract_cpu_waits(replace(down(12.0), examined={"faults": faults})).rto_s == (11.0, 11.0)


@pytest.mark.parametrize(("for_cpu_s", "code"), [(9.0, 3), (1.5, 1)])
def test_a_limit_that_only_waits_for_a_cpu_exceed_is_undecided(runs, for_cpu_s, code):
    answer_with(runs, waiting(12.0, for_cpu_s), *[4.0] * 4)
    result = assessed(10)
    assert (result.exit_code, "lack of CPUs" in risk_of(result)) == (code, True)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("before_s", "after_s", "is_worse"), [(0.1, 3.8, False), (2.0, 11.0, False), (2.0, 40.0, True)]
)
def test_an_outage_is_longer_with_the_advice_only_beyond_the_spread_of_the_timers(runs, before_s, after_s, is_worse):
    lost = replace(losing(5, TO_COPY), rto_s=(before_s, before_s))
    runs.outcome_of = lambda plan: down(after_s) if plan.broker["acks"] == "all" else lost
    assert bool(assess(only="kill-leader").candidates[0].worse) is is_worse


@pytest.mark.slow
@pytest.mark.parametrize(("only", "expected"), [("power-all", [Service.DEGRADED]), ("power-all,slow-disk", [])])
def test_the_cost_has_the_forecast_of_an_event_that_was_not_run(runs, only, expected):
    result = assess(only=only)
    (own,) = result.candidates
    assert [cost.service for cost in advice_cost(own, own.steps).expected] == expected
    assert ("disk is slow, sends slow down or stop" in three_lines(result, own)[2].text) is bool(expected)


def test_the_fault_is_told_apart_from_the_recovery():
    outcome = replace(SURVIVED, rto_s=(17.6, 17.7), consumer_rto_s=(0.0, 17.7))
    power = row("all", outcome, producers="after heal", lasted_s=5.7, span=(10, 15.7), producers_span=(10, 27.6))
    assert [power.measured.own_wait_s(who) for who in (PRODUCERS, CONSUMERS)] == pytest.approx([12.0, 12.0])
    result = assessment(candidate(power))
    assert "the downtime includes the time until the lab ended the fault" in render_text(result, verbose=False)
    assert "until 12.0 s after the healing" in render_markdown(result)
    assert "waited for up to 12.0 s, not counting" in risk_of(result)


@pytest.mark.parametrize(("standstill_s", "wait_s"), [(None, 0.2), ((40.0, 40.1), 40.1)])
def test_the_risk_leaves_out_only_the_time_for_which_the_lab_kept_the_consumer_down(standstill_s, wait_s):
    outcome = replace(SURVIVED, rto_s=(0.0, 0.1), consumer_rto_s=(5.1, 5.2), consumer_standstill_s=standstill_s)
    kill = row("consumer", outcome, consumers="after heal", lasted_s=5.0, span=(10, 15), consumers_span=(10, 15.1))
    assert longest_wait([kill]).seconds == pytest.approx(wait_s)


@pytest.mark.parametrize(
    ("figures", "wait_s"),
    [
        ({"producer_down_s": 16.1, "consumers_down_s": 9.0}, 16.1),
        ({"producer_down_s": 0.5, "consumers_down_s": 7.0, "consumer_away_s": 5.0}, 2.0),
        ({"producer_down_s": 16.1, "waited_for_healing": True}, None),
    ],
)
def test_the_risk_has_the_wait_of_the_programs(figures, wait_s):
    result = assessment(candidate(replace(SAFE, programs=ProgramRow(ProgramResult.NO_LOSS, **figures))))
    wait = program_table(result.candidates[0]).longest_wait
    assert (wait and wait.seconds) == wait_s
    assert (f"Your programs waited for up to {wait_s} s" in risk_of(result)) is bool(wait_s)


def test_the_programs_have_their_worst_result_and_their_longest_downtimes():
    first = ProgramRow(ProgramResult.AT_RISK, producer_down_s=3.0, consumers_down_s=5.0)
    found = merge_samples([first, ProgramRow(ProgramResult.UNPROMISED, producer_down_s=4.0, consumers_down_s=1.0)])
    assert found == replace(first, producer_down_s=4.0, downtime_samples=2)
