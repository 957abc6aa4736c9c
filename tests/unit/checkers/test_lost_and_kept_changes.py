"""Workloads without messages: which changes a fault has put at risk or lost, and when a free lock is a violation."""

import pytest

from checkers.judging.judgement import judge
from lab.stages.results.expectation import is_expected as has_expected_result
from lab.stages.results.outcome import decode_outcome
from tests.unit.checkers.call_phrases import CallTeller
from tests.unit.checkers.raft import declared_story

KILL = "wait 1 s; inject kill broker-a-2; wait 1 s; heal kill; wait 1 s"


def is_expected_verdict(verdict, expect):
    return has_expected_result(decode_outcome(verdict.encode()), expect)


def verdict_of(folder, workload, before, after, final="wait 1 s"):
    teller = CallTeller(declared_story(), folder)
    teller.tell(f"workload {workload}; {before}; {KILL}; {after}; read back; {final}; end")
    return judge(teller.story.history())


@pytest.mark.parametrize(
    ("workload", "before", "after", "has_risk"),
    [
        ("register read", "call write value=1", "call read result=1", True),
        ("register read", "call write value=1", "call write value=2; call read result=2", False),
        ("register read", "call write value=1", "call write value=1; call read result=1", False),
        ("register read", "call write value=1: unknown", "call read result=1", False),
        ("fifo-queue", "call enqueue value=1", "call dequeue result=1", True),
        ("fifo-queue", "call enqueue value=1; call dequeue result=1", "call dequeue", False),
        ("fifo-queue", "call enqueue value=1; call dequeue: unknown", "call dequeue", False),
        ("mutex", "call acquire", "call acquire: rejected", True),
        ("mutex", "call acquire", "call acquire result=false", True),
        ("mutex", "call acquire", "call acquire: failed", False),
        ("mutex", "call acquire", "call acquire: unknown; call acquire: rejected", False),
        ("mutex", "call acquire", "call release; call acquire; call acquire: rejected", False),
    ],
)
def test_a_fault_has_a_risk_only_if_a_later_answer_needs_an_earlier_change(tmp_path, workload, before, after, has_risk):
    verdict = verdict_of(tmp_path, workload, before, after)
    assert bool(verdict.record("faults-proven").valid) is has_risk
    assert (verdict.fault_rows[0].no_risk is None) is has_risk


@pytest.mark.parametrize(
    ("final", "anomaly"),
    [
        ("call read round=1", "lost write"),
        ("call read result=1 round=1; call read result=1 round=1 node=1", "lost write"),
        ("call read result=1 round=1; call read result=2 round=1 node=1", "stale read"),
        ("call read result=9 round=1", "unwritten value"),
    ],
)
def test_a_write_is_lost_only_if_all_later_answers_fit_an_earlier_state(tmp_path, final, anomaly):
    verdict = verdict_of(tmp_path, "register read", "call write value=1; call write value=2", "wait 1 s", final)
    result = verdict.summary.operations
    assert (result.anomaly, result.lost_keys) == (anomaly, int(anomaly == "lost write"))
    assert result.example[-1].faults_before == (verdict.fault_rows[0].title,)
    assert is_expected_verdict(verdict, "lost") is (anomaly == "lost write")


def test_an_expected_loss_covers_no_other_anomaly_of_another_key(tmp_path):
    final = "call read round=1; call read key=b result=9 round=1"
    verdict = verdict_of(tmp_path, "register read", "call write value=1; call write key=b value=2", "wait 1 s", final)
    assert verdict.summary.operations.lost_keys == 1
    assert not is_expected_verdict(verdict, "lost")


@pytest.mark.parametrize("fault", ["kill", "pause"])
@pytest.mark.parametrize(
    ("other_queue", "is_expected"),
    [
        ("call enqueue key=z value=2; call dequeue key=z result=2", True),
        ("call enqueue key=z value=2; call dequeue key=z", False),  # lost after the fault was over
        ("call enqueue key=z value=2; call dequeue key=z result=2; call dequeue key=z result=2", False),
        ("call dequeue key=z result=9", False),
    ],
)
def test_an_expected_loss_of_a_job_covers_no_harm_after_the_fault(tmp_path, fault, other_queue, is_expected):
    teller = CallTeller(declared_story(), tmp_path)
    teller.tell(f"workload fifo-queue; call enqueue value=1; {KILL.replace('kill', fault)}; call dequeue")
    teller.tell(f"{other_queue}; read back; call dequeue round=1; call dequeue key=z round=1; end")
    assert is_expected_verdict(judge(teller.story.history()), "lost") is is_expected


def test_an_expected_loss_covers_the_jobs_that_one_fault_took_from_two_queues(tmp_path):
    teller = CallTeller(declared_story(), tmp_path)
    teller.tell(f"workload fifo-queue; call enqueue value=1; call enqueue key=z value=2; {KILL}; call dequeue")
    teller.tell("call dequeue key=z; read back; call dequeue round=1; call dequeue key=z round=1; end")
    assert is_expected_verdict(judge(teller.story.history()), "lost")


def test_an_expected_loss_covers_no_value_of_a_key_that_nobody_wrote(tmp_path):
    final = "call read round=1; call read key=b result=9 round=1"
    verdict = verdict_of(tmp_path, "register read", "call write value=1", "wait 1 s", final)
    assert not is_expected_verdict(verdict, "lost")


@pytest.mark.parametrize(
    ("declared", "other_lock_s", "expected"),
    [
        ("", 9, "invalid"),
        ("", 2, "unknown"),
        ("locks_expire=false", 2, "invalid"),
        ("locks_expire=true", 9, "unknown"),
        ("lease_s=600", 2, "invalid"),
        ("lease_s=2", 1, "valid"),
    ],
)
def test_a_free_lock_is_a_violation_unless_it_may_have_expired(tmp_path, declared, other_lock_s, expected):
    after = f"call acquire mode=keep; call acquire key=b mode=keep; wait {other_lock_s} s"
    verdict = verdict_of(
        tmp_path, f"mutex {declared}", "call acquire mode=keep", after, "call acquire key=b round=1: rejected"
    )
    assert verdict.record("operations-linearizable").valid.word == expected


@pytest.mark.parametrize("declared", ["", "locks_expire=true"])
@pytest.mark.parametrize(("other_lock_s", "expected"), [(2, "valid"), (9, "unknown")])
def test_a_lock_has_expired_if_a_younger_one_has_without_a_fault(tmp_path, declared, other_lock_s, expected):
    before = "call acquire mode=keep; call acquire mode=keep: rejected"
    after = f"call acquire mode=keep; call acquire key=b mode=keep; wait {other_lock_s} s"
    verdict = verdict_of(tmp_path, f"mutex {declared}", before, after, "call acquire key=b round=1")
    record = verdict.record("operations-linearizable")
    assert (record.valid.word, {exemption.kind for exemption in record.excuses}) == (expected, {"lease"})


@pytest.mark.parametrize(
    ("declared", "after", "expected"),
    [
        ("", "wait 1 s", "unknown"),
        ("locks_expire=true", "wait 1 s", "valid"),
        ("locks_expire=true", "call acquire mode=keep", "unknown"),
    ],
)
def test_one_lock_that_is_free_early_proves_no_lease_if_another_lasts(tmp_path, declared, after, expected):
    free_at_once = "call acquire key=b mode=keep; call acquire key=b mode=keep"
    before = f"{free_at_once}; call acquire mode=keep; wait 9 s; call acquire mode=keep: rejected"
    verdict = verdict_of(tmp_path, f"mutex {declared}", before, after)
    assert verdict.record("operations-linearizable").valid.word == expected


@pytest.mark.parametrize(("answer", "expected"), [("rejected", "valid"), ("ok", "unknown")])
def test_the_final_restart_may_have_erased_a_lock(tmp_path, answer, expected):
    final = f"call acquire round=1: rejected; call acquire round=2: {answer}"
    verdict = verdict_of(tmp_path, "mutex", "call acquire mode=keep", "wait 1 s", final)
    assert verdict.record("operations-linearizable").valid.word == expected


@pytest.mark.parametrize("model", ["fifo-queue", "total-queue"])
@pytest.mark.parametrize(("outcome", "expected"), [("failed", "invalid"), ("unknown", "valid")])
def test_a_job_is_lost_from_an_empty_queue_unless_a_dequeue_may_have_taken_it(tmp_path, model, outcome, expected):
    verdict = verdict_of(tmp_path, model, "call enqueue value=1", f"call dequeue: {outcome}", "call dequeue round=1")
    assert verdict.record("operations-linearizable").valid.word == expected
    assert verdict.summary.operations.lost_keys == (expected == "invalid")


def test_a_value_that_is_missing_among_later_ones_is_lost_with_its_fault(tmp_path):
    verdict = verdict_of(tmp_path, "set read", "call add value=1; call add value=2", "call read result=[2]")
    assert verdict.summary.operations.loss_faults == (verdict.fault_rows[0].id,)
