"""A cut of the matrix lasts until the model broker has failed over, or else beyond its timers."""

from dataclasses import replace

import pytest

from checkers.results.fault_course import CourseKind
from lab.batch.partitions.cases import chosen_cuts, tables_with_cut, without_faults
from lab.batch.partitions.measured_cut import cut_of, with_cut
from lab.batch.partitions.outages import course_of
from lab.stages.checking.checked_plan import NOWHERE, check_tables
from lab.stages.loading.service_trends import LEAST_STAY_S
from lab.stages.results.outcome import read_outcome
from lab.systems.registry import driver_of
from tests.model.answer import answer_about
from tests.model.scenario import ELECTION_S, STALL_S, TIMEOUT_S, Behaviour, Scenario, Shape
from tests.model.virtual_run import recorded_plan, write_system_file

pytestmark = pytest.mark.slow
SHAPE = Shape(
    partitions=1, replicas=3, has_positions=True, is_work_queue=False, consumers=0, readers=0, hosts=2, retention=None
)
BEHAVIOUR = Behaviour(
    gap=1,
    batch=8,
    empties_partitions=False,
    busy_share=0.1,
    redelivery_s=1,
    names_partition=True,
    latency_s=0.001,
    join_s=0,
    flush_s=1,
    lag_s=0.05,
    is_written=True,
    deposed_goes_on=True,
    has_replica_method=True,
)


def cell(name, copies, folder):
    """Return the outcome of one cell, the longest time of its cut, and the model's record."""
    settings = {"sync": "true", "copies": copies, "acknowledge": "late", "start": "earliest"}
    scenario = Scenario(1, SHAPE, BEHAVIOUR, 10, settings)
    tables = without_faults(scenario.plan_tables(write_system_file(scenario, folder)))
    tables["load"]["clients"] = 12
    cluster = check_tables(tables, NOWHERE).plan
    claims = driver_of(cluster).claims(cluster)
    (cut,), _ = chosen_cuts([name], cluster, claims)
    checked = check_tables(tables_with_cut(tables, cut, cluster, claims), NOWHERE)
    run, record = recorded_plan(scenario, checked, folder)
    answer_about(run)
    outcome = replace(read_outcome(run.folder.verdict), folder=str(run.folder.path))
    return with_cut(outcome), checked.plan.fault[0].lasting.s, record


@pytest.mark.parametrize(
    ("name", "kind", "has_unused_majority"),
    [
        ("isolate-leader", CourseKind.FAILED_OVER, False),
        ("leader-followers", CourseKind.FAILED_OVER, False),
        ("one-way-in", CourseKind.FAILED_OVER, False),
        ("one-way-out", CourseKind.FAILED_OVER, False),
        ("L>A+L<B", CourseKind.FAILED_OVER, False),
        ("isolate-follower", CourseKind.KEPT_SERVING, False),
        ("leader-follower", CourseKind.KEPT_SERVING, False),
        ("A<>B", CourseKind.KEPT_SERVING, False),
        ("replication", CourseKind.DOWN_UNTIL_HEALING, False),
        ("leader-clients", CourseKind.DOWN_UNTIL_HEALING, True),
    ],
)
def test_a_broker_that_elects_by_majority(name, kind, has_unused_majority, tmp_path):
    outcome, longest_s, _ = cell(name, "majority", tmp_path)
    course, lasted_s = course_of(outcome), cut_of(outcome).lasted_s
    assert (outcome.verdict, course.kind, course.lost) == ("valid", kind, 0)
    assert course.left_majority_unused == has_unused_majority
    assert bool(cut_of(outcome).successor) == (kind is CourseKind.FAILED_OVER)
    if kind is CourseKind.FAILED_OVER:
        assert course.downtime_s[0] <= ELECTION_S + TIMEOUT_S
        assert course.downtime_s[1] >= 0.3 * ELECTION_S  # the quickest election of the model
        assert course.downtime_s[0] + LEAST_STAY_S <= lasted_s < longest_s
    else:
        assert lasted_s >= longest_s > ELECTION_S + STALL_S


def test_a_leader_that_waits_for_nobody_loses_what_it_acknowledges_in_the_minority(tmp_path):
    outcome, _, record = cell("split-clients", "one", tmp_path)
    lost = [message for message in record.messages.values() if message.acknowledged_s and not message.copies]
    assert (outcome.verdict, outcome.lost) == ("invalid", len(lost))
    assert lost
