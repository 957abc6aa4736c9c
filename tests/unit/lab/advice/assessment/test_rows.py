"""What a row of an assessment says about its run."""

from dataclasses import replace

import pytest

from checkers.declarations.claims import Claims
from checkers.history.lab_events import STALLED_METRIC
from checkers.results.reasons import Reason, ReasonKind, Sentence, SentenceKind, check_sentence
from checkers.results.summary import Cause
from lab.advice.assessment.rendering.phrases import shown_row
from lab.advice.assessment.result import Worse
from lab.advice.assessment.trials.advice import VariantRun
from lab.advice.assessment.trials.rows import build_row
from lab.advice.assessment.trials.worsening import what_got_worse
from lab.apps.fault_steps.faults import OPERATOR
from lab.apps.fault_steps.target import Target
from lab.errors import PlanError
from lab.plan.planfile import build_plan
from lab.plan.topology import topology_of
from lab.stages.results.formatting import cell
from lab.stages.results.outcome import RECOVERY, Check
from nemesis.injectors.planned_restarts import Handover
from tests.unit.lab.advice.assessment.sample_rows import EVENT, FAULT, SURVIVED, row, saying
from tests.unit.lab.judged_outcomes import interrupted_run, judged, two_sends


def violation(check, finding):
    return check_sentence(check, Reason(ReasonKind.VIOLATION, f"{finding} at df32/12/42", finding))


def test_consumers_that_waited_for_the_healing_get_no_second_figure():
    waited = row("disk", consumers="after heal", reaction={"failover": True, "producers": True, "consumers": False})
    assert waited.measured.waited_for_healing == ("consumers",)
    assert waited.measured.fault_s == 10.0
    assert waited.notes == (
        "Consumers went on only when the lab had ended the fault; a longer fault stops them longer.",
    )


@pytest.mark.parametrize(("fault_id", "exceeds"), [("leader", True), ("disk", True), ("all", False)])
def test_a_standstill_that_no_failover_ends_exceeds_every_downtime(fault_id, exceeds):
    assert row(fault_id, producers="after heal", downtime_s=3600).judgement.exceeds_downtime is exceeds


def test_a_standstill_that_this_machine_prolonged_is_not_blamed_on_the_advice():
    slow = replace(SURVIVED, rto_s=(55.0, 55.3))
    waited = row(outcome=slow, processor_wait={"node": "broker-a-1", "s": 46.0})
    assert "broker-a-1 waited for a CPU during 46 s" in waited.notes[0]
    assert not what_got_worse(row(), waited)
    assert what_got_worse(row(), row(outcome=slow)).kind is Worse.LONGER_DOWNTIME


@pytest.mark.parametrize(("stalled_s", "exceeds"), [(50.0, False), (5.0, True)])
def test_a_stall_of_the_machine_does_not_count_against_the_downtime(stalled_s, exceeds):
    recovery = Check(RECOVERY, True, metrics={STALLED_METRIC: stalled_s})
    slow = row(outcome=replace(SURVIVED, rto_s=(55.0, 55.3), records=(recovery, *SURVIVED.records)), downtime_s=20)
    assert (slow.judgement.exceeds_downtime, slow.judgement.may_exceed_downtime) == (exceeds, not exceeds)
    assert bool(what_got_worse(row(), slow)) is exceeds


def test_the_advice_is_blamed_only_for_a_stall_that_it_brings():
    stalling = row(producers="after heal")
    assert what_got_worse(row(), stalling).kind is Worse.STALL
    assert not what_got_worse(stalling, stalling)


def test_a_row_tells_whether_the_lab_had_to_promote_a_node():
    rows = (row(OPERATOR), row(OPERATOR, targets=[]), row())
    assert [each.measured.needs_promotion for each in rows] == [True, False, False]


@pytest.mark.parametrize(
    "doubt",
    [
        {"undecided_checks": ("delivery",)},
        {"undecided": 1},
        {"lost": None},
        {"verdict": "unknown"},
    ],
)
def test_a_row_with_a_failed_check_is_decided_only_if_all_other_checks_are(doubt):
    failed = replace(SURVIVED, verdict="invalid", why=("One check fails.",))
    assert row(outcome=failed).judgement.is_decided
    assert not row(outcome=replace(failed, **doubt)).judgement.is_decided


def test_the_finding_of_a_check_ends_as_a_sentence():
    why = ("One check fails.", "replicas-agree: 2 × different-content", "faults-proven could not be decided.")
    assert "different-content. faults" in row(outcome=replace(SURVIVED, verdict="unknown", why=why)).reason


def test_the_setting_behind_the_losses_of_many_partitions_is_named():
    losses = tuple(f"7 of partition-{number} were not yet synced." for number in range(3))
    why = ("21 are lost.", *losses, Sentence(SentenceKind.SHARED_CAUSE, "It has flush=never."), "Overloaded.")
    assert row(outcome=replace(SURVIVED, verdict="invalid", lost=21, **saying(*why))).reason.endswith("flush=never.")


def test_a_loss_without_a_cause_is_not_called_old_and_has_no_asides():
    outcome = judged(interrupted_run("invalid"))
    assert outcome.sentences_of(SentenceKind.CONSEQUENCES)
    assert outcome.sentences_of(SentenceKind.UNDECIDED_CHECKS)
    story, course = outcome.sentences_of(SentenceKind.LOSS)
    losing = row(outcome=outcome)
    assert (losing.reason, losing.notes) == (f"{story.standalone} {course.text}", ())
    assert losing.reason.startswith("The lost message was sent")


def test_only_a_loss_of_nearly_all_messages_before_the_last_fault_may_reach_further_back():
    losing = replace(SURVIVED, verdict="invalid", lost=160, causes=(Cause("taken-over", "lost", 160, (), (0.0, 4.0)),))
    assert row(outcome=losing).measured.reaches_back
    faults = {"lag": FAULT, "leader": FAULT | {"before": {"acknowledged": 310}}}
    assert not build_row(EVENT["kill-leader"], Claims(), replace(losing, examined={"faults": faults}), "", None).notes


def test_a_fault_that_the_lab_cannot_give_a_system_is_refused_unless_it_plays_the_operator():
    claims = Claims(replicas=3, copies=2, successor="majority", untried_faults={"destroy": "it needs an operator"})
    target = Target(claims, topology_of(build_plan({}, "plan")), 1.0)
    with pytest.raises(PlanError, match="it needs an operator"):  # so its row is unknown, and not left out of the gate
        EVENT["destroy-leader"].faults(target)
    operated = replace(target, claims=Claims(untried_faults=claims.untried_faults, operated_faults={"destroy": "Did."}))
    assert EVENT["destroy-leader"].faults(operated)[0]["kind"].startswith("destroy:")
    assert row(claims=operated.claims).measured.operator == "Did."


def test_bounds_that_round_to_one_second_are_one_figure():
    assert [cell(bounds, " s") for bounds in ((0.997, 1.02), (0.99, 1.02))] == ["1.0 s", "0.99–1.0 s"]


def test_checks_that_fail_beside_an_explained_loss_are_told_in_plain_words():
    lines = (violation("first-in-first-out", "order"), violation("routes", "a"), violation("routes", "b"))
    losing = replace(SURVIVED, verdict="invalid", lost=64, **saying("64 are lost.", "The group skipped them.", *lines))
    named = (
        "The group skipped them. The report also shows that a message was taken while one that was acknowledged before "
        "its send was still in the queue, and that the check routes failed."
    )
    assert row(outcome=losing).reason == named
    assert "df32/12/42" in row(outcome=replace(losing, **saying("64 are lost.", *lines))).reason


@pytest.mark.parametrize("confirms", [False, True])
def test_a_run_that_cannot_tell_whether_it_lost_messages_confirms_no_advice(confirms):
    story = two_sends().drain("[b,a]")
    story.step("D8", ok=confirms)
    outcome = judged(story)
    assert (outcome.verdict, outcome.lost, outcome.undecided) == ("invalid", 0, 0)
    assert VariantRun({}, outcome, "").avoids_loss is confirms


def test_a_row_tells_how_many_of_its_lost_messages_consumers_missed():
    mixed = row(outcome=replace(SURVIVED, verdict="invalid", lost=2, never_handled=5))
    assert (mixed.measured.lost, mixed.measured.never_handled) == (7, 5)


def test_a_failed_check_without_a_loss_says_what_is_damaged():
    why = saying("One check fails.", violation("replicas-agree", "different-content"))
    failed = row(outcome=replace(SURVIVED, verdict="invalid", **why))
    assert failed.reason == "One check fails. The report shows that two replicas list different messages."
    assert not row(outcome=replace(SURVIVED, verdict="unknown", **why)).judgement.findings, "nothing is proven"


def test_a_row_names_a_known_defect_however_long_the_story_is():
    story = [Sentence(SentenceKind.LOSS, f"Step {number}.") for number in range(6)]
    sentences = saying("5 are lost.", *story, Sentence(SentenceKind.KNOWN_DEFECT, "It is full-disk."))
    lost = row(outcome=replace(SURVIVED, verdict="invalid", lost=5, known_losses=("full-disk",), **sentences))
    assert (lost.reason.endswith(" It is full-disk."), lost.to_json()["known_losses"]) == (True, ["full-disk"])


def test_a_restart_says_how_the_nodes_were_stopped():
    assert row("roll.1", roll="roll").notes[0].endswith("did not move the leadership first.")
    assert "moved the leadership" in row("roll.1", roll="roll", handover="done").notes[0]
    outcome = replace(SURVIVED, examined={"faults": {"roll.1": FAULT | {"roll": "roll"}}, "failed sends": 21})
    assert build_row(EVENT["restart"], Claims(), outcome, "", None).notes[1].startswith("21 sends failed")
    assert not row().notes


@pytest.mark.parametrize(("standstill_s", "is_explained"), [(55.0, False), (89.0, True)])
def test_a_standstill_beyond_the_timer_of_a_dead_consumer_is_explained(standstill_s, is_explained):
    outcome = replace(SURVIVED, redelivered=80, consumer_rto_s=(standstill_s, standstill_s))
    notes = row("consumer", outcome, Claims(redelivery_s=51.0)).notes
    assert ("until every partition is read again" in notes[-1]) is is_explained


@pytest.mark.parametrize(("lost", "reaches_back"), [(20, False), (150, True)])
def test_the_age_of_a_loss_says_if_the_run_had_no_older_messages(lost, reaches_back):
    cause = Cause("taken-over", "lost", lost, ("leader",), (0.0, 3.0), 0, {})
    shown = shown_row(row(outcome=replace(SURVIVED, verdict="invalid", lost=lost, causes=(cause,))))
    assert ("the beginning of the run" in shown.other_figures[0]) is reaches_back


@pytest.mark.parametrize(
    ("done", "handover"),
    [
        ("asked a to step down; a ended", Handover.DONE),
        ("asked a to hand over to b; a ended", Handover.DONE),
        ("no handover: asked a to step down, and no other node took over", Handover.FAILED),
        ("a ended", Handover.NONE),
    ],
)
def test_the_handover_of_a_run_that_an_earlier_release_stored_is_read_from_its_text(done, handover):
    assert row("roll.1", roll="roll", done=done).measured.handover is handover


@pytest.mark.parametrize(
    ("kind", "is_written", "expected"),
    [("kill", True, 7), ("partition", False, 7), ("kill", False, 0), ("power", True, 0), ("destroy", True, 0)],
)
def test_a_loss_is_due_to_the_promotion_only_if_the_old_leader_kept_the_messages(kind, is_written, expected):
    faults = {"leader": FAULT | {"kind": kind}, OPERATOR: FAULT | {"kind": "promote"}}
    causes = (Cause("taken-over", "lost", 4), Cause("position-reused", "never handled", 3), Cause("unknown", "lost", 2))
    outcome = replace(SURVIVED, verdict="invalid", lost=9, causes=causes, examined={"faults": faults})
    assert (
        build_row(EVENT["kill-leader"], Claims(written=is_written), outcome, "", None).measured.lost_by_promotion
        == expected
    )
