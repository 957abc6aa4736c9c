"""Compares what the lab says happened under each fault with the model's outages and elections."""

from checkers.results.fault_course import NOTABLE_S, CourseKind
from checkers.results.fault_row import parse_fault_rows
from tests.model.downtime import TOLERANCE_S, WAIT_S, impaired_periods
from tests.model.scenario import TIMEOUT_S

POLL_S = 1.0 + TIMEOUT_S
"""The lab sees a new leader at most so much later, if the nodes answer at once."""


def wrong_courses(truth, answer):
    rows = parse_fault_rows(answer.faults)
    for row in rows:
        is_plain = len(rows) == 1 and not truth.scenario.idle and truth.scenario.shape.partitions == 1
        mistakes = [*_unfounded(truth, row), *(_overlooked(truth, row) if is_plain else ())]
        for mistake in mistakes:
            yield "wrong course", f"“{row.course.kind}” beside {row.id} ({row.title}), but {mistake}"


def _span_s(truth, row):
    return row.injection.begin_s, row.healing.begin_s if row.is_healed else truth.record.load.end_s


def _unfounded(truth, row):
    """Yield what the course says, and the record does not have."""
    record, course = truth.record, row.course
    begin_s, end_s = _span_s(truth, row)
    seen_within_s = POLL_S + truth.scenario.behaviour.status_s
    elections = [one for one in record.elections if begin_s - seen_within_s <= one.at_s <= end_s]
    if course.kind is CourseKind.FAILED_OVER and all(one.leader == one.former for one in elections):
        yield "no other node took over"
    if course.kind is CourseKind.KEPT_ELECTING and len(elections) < 3:
        yield f"there were {len(elections)} elections"
    impaired = impaired_periods(record)
    if course.stops_service and not any(period.overlaps(end_s - TIMEOUT_S, end_s) for period in impaired):
        yield "all sends were served before the fault ended"
    lacking = (period for period in record.without_majority if period.begin_s <= row.injection.end_s)
    if course.majority_could_serve and any(period.end_s >= end_s for period in lacking):
        yield "no majority was connected"
    if after := course.after_election:
        seen_s = max(row.rto["certain"][0], begin_s) + after.until_election_s
        own = (one.at_s for one in record.elections if one.leader == after.leader)
        is_longest = course.downtime_s[0] == row.rto["rto"][0] and not truth.scenario.idle
        if is_longest and not any(-TOLERANCE_S <= seen_s - at_s <= seen_within_s for at_s in own):
            yield f"{after.leader} was not elected at {seen_s:.2f} s"
        if after.delays and not truth.scenario.behaviour.rerouting_s:
            yield f"the model has no {after.delays[0].name}"


def _overlooked(truth, row):
    """Yield what the record has about a run's only fault, and the course denies."""
    record, course = truth.record, row.course
    begin_s, end_s = _span_s(truth, row)
    end_s = min(end_s, record.load.end_s)
    down = [period for period in record.down[0] if begin_s <= period.begin_s < end_s]
    long_ones = [one for one in down if min(one.end_s, end_s) - one.begin_s > NOTABLE_S + WAIT_S + TOLERANCE_S]
    if course.kind is CourseKind.KEPT_SERVING and long_ones:
        yield f"it was down for {long_ones[0].length_s:.2f} s"
    if course.kind is not CourseKind.NOT_MEASURED and not course.stops_service:
        yield from ("it was down until the healing" for one in long_ones if one.end_s > end_s)
    seen_by_s = end_s - POLL_S - truth.scenario.behaviour.status_s
    changes = [one for one in record.elections if begin_s <= one.at_s <= seen_by_s and one.leader != one.former]
    if changes and course.kind in (CourseKind.KEPT_SERVING, CourseKind.PAUSED):
        yield f"{changes[0].leader} took over"
