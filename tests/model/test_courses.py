"""What the lab says happened under a cut is what the model broker was built to do."""

from dataclasses import replace

import pytest

from checkers.results.fault_course import CourseKind
from checkers.results.fault_row import parse_fault_rows
from checkers.results.result_warnings import WarningKind
from tests.model.courses import wrong_courses
from tests.model.power_cut import POWER_CUT
from tests.model.scenario import HANG, STALL, Defect, Fault
from tests.model.trial import trial_with

CUT_S = 12.0
ISOLATE = "partition:isolate-leader"
PARTIAL = "partition:[[leader],[follower]]"
ONE_WAY = "partition:one-way-in:leader"


def trial_of_cut(kind, defects=(), **behaviour):
    scenario = replace(
        POWER_CUT,
        shape=replace(POWER_CUT.shape, replicas=3, readers=0),
        behaviour=replace(POWER_CUT.behaviour, **behaviour),
        settings=POWER_CUT.settings | {"sync": "true", "copies": "majority"},
        faults=(Fault(kind, 2.0, CUT_S),),
        defects=defects,
        time_limit_s=22,
        sends=150,
    )
    return trial_with(scenario)


def course_of(trial):
    assert [text for kind, text in trial.wrong if kind == "wrong course"] == []
    (row,) = parse_fault_rows(trial.answer.faults)
    return row.course


def warning_kinds(trial):
    return {warning.kind for warning in trial.answer.summary.remarks}


@pytest.mark.slow
def test_a_cut_that_the_cluster_rides_out_is_no_weakness_of_the_run():
    trial = trial_of_cut(PARTIAL)
    assert course_of(trial).kind is CourseKind.KEPT_SERVING
    assert warning_kinds(trial) & {WarningKind.NO_FAILOVER, WarningKind.NO_FAILOVER_NEEDED} == {
        WarningKind.NO_FAILOVER_NEEDED
    }


@pytest.mark.slow
def test_a_plain_failover_has_one_part():
    course = course_of(trial_of_cut(ISOLATE))
    assert (course.kind, course.after_election, course.left_majority_unused) == (CourseKind.FAILED_OVER, None, False)


@pytest.mark.slow
def test_an_outage_without_a_majority_says_that_it_lasted_as_long_as_the_cut():
    trial = trial_of_cut("partition:replication")
    course = course_of(trial)
    assert (course.kind, course.majority_could_serve) == (CourseKind.DOWN_UNTIL_HEALING, False)
    assert {WarningKind.FAULT_LENGTH, WarningKind.NO_FAILOVER} <= warning_kinds(trial)


@pytest.mark.parametrize(
    ("rerouting_s", "kind"), [(6.0, CourseKind.FAILED_OVER), (30.0, CourseKind.DOWN_UNTIL_HEALING)]
)
@pytest.mark.slow
def test_an_outage_after_the_election_has_both_parts_and_its_timer(rerouting_s, kind):
    trial = trial_of_cut(ISOLATE, rerouting_s=rerouting_s)
    course = course_of(trial)
    after = course.after_election
    assert (trial.answer.summary.verdict, course.kind, course.left_majority_unused) == ("valid", kind, True)
    assert [delay.name for delay in after.delays] == ["give_up_after"]
    assert after.after_election_s == pytest.approx(min(rerouting_s, CUT_S), abs=2)
    assert after.until_election_s + after.after_election_s == pytest.approx(course.downtime_s[0], abs=0.01)
    assert WarningKind.AFTER_ELECTION in warning_kinds(trial)


@pytest.mark.parametrize("rerouting_s", [0.0, 1.0])
@pytest.mark.slow
def test_no_timer_is_blamed_for_a_stall_that_outlasts_it(rerouting_s):
    course = course_of(trial_of_cut(ISOLATE, (Defect(STALL, 2.0, 10.0),), rerouting_s=rerouting_s))
    assert course.after_election.delays == ()


@pytest.mark.slow
def test_leaders_that_depose_each_other_keep_holding_elections():
    course = course_of(trial_of_cut(PARTIAL, challenge_s=2.0))
    assert (course.kind, course.stops_service) == (CourseKind.KEPT_ELECTING, False)


@pytest.mark.slow
def test_a_hang_is_not_back_after_the_healing():
    course = course_of(trial_of_cut(ISOLATE, (Defect(HANG, 0.0, 1000.0),)))
    assert (course.kind, course.stops_service) == (CourseKind.NOT_BACK, True)


@pytest.mark.parametrize(("kind", "verdict"), [(PARTIAL, "valid"), (ONE_WAY, "valid"), (ISOLATE, "invalid")])
def test_one_rule_decides_stalls_under_partial_and_one_way_cuts(kind, verdict):
    trial = trial_of_cut(kind, (Defect(STALL, 2.0, CUT_S - 0.5),))
    assert trial.answer.summary.verdict == verdict
    assert (WarningKind.UNOWED_OUTAGE in warning_kinds(trial)) is (verdict == "valid")


@pytest.mark.parametrize("kind", [CourseKind.KEPT_SERVING, CourseKind.FAILED_OVER, CourseKind.KEPT_ELECTING])
@pytest.mark.slow
def test_a_wrong_course_is_caught(kind):
    trial = trial_of_cut("partition:replication")
    faults = tuple(row | {"course": {"kind": kind.value}} for row in trial.answer.faults)
    assert list(wrong_courses(trial.truth, replace(trial.answer, faults=faults)))
