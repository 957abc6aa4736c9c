"""What an assessment of several candidates recommends, and what it says for and against each."""

from dataclasses import replace

import pytest

from lab.advice.assessment.advised_changes import Advice
from lab.advice.assessment.conclusions.comparison import differences, recommendation
from lab.advice.assessment.conclusions.verdict import headline_facts
from lab.advice.assessment.event_result import REACHES_BACK
from lab.advice.assessment.rendering import render_html, render_markdown, render_text
from lab.advice.assessment.rendering.comparison import CHOICE, comparison_lists
from lab.advice.assessment.rendering.summary import closing_lists, headline
from tests.assessments import ACKS, LOSING, LUCKY, UNDECIDED, UNSYNCED, assessment, candidate, cured, exposure, row_with

KEPT = (cured(LOSING), cured(UNSYNCED))
NOW = candidate(LOSING, UNSYNCED, name="now", changes=(ACKS,), advised_rows=(row_with(KEPT[0], stalls=True), KEPT[1]))
NEW = candidate(KEPT[0], UNSYNCED, name="new")
STAYING = "“now” with the advice"
MOVING = "compared with"
FULL_DISK = exposure("rocketmq", "rocketmq/full-disk")


def text_below(heading, *candidates):
    lists = comparison_lists(assessment(*candidates))
    return " ".join(point for title, points in lists.items() if heading in title for point in points)


@pytest.mark.parametrize("render", [render_text, render_markdown, lambda result: render_html(result).decode()])
def test_each_form_has_the_comparison(render):
    text = render(assessment(NOW, NEW))
    is_choice_last = text.index(CHOICE) > text.index("“new”, compared with “now”")
    assert is_choice_last == (render is render_text), "a terminal keeps its last lines visible"
    assert text.index("“new”, compared with “now”") < text.index("It is safer when")


def test_the_name_of_a_candidate_stays_text_in_the_headings():
    result = assessment(NOW, replace(NEW, name="<q>**\x1b"))
    assert "“<q>" not in render_markdown(result) + render_html(result).decode()
    assert "\x1b" not in render_text(result)


def test_a_candidate_is_safer_only_by_a_promise_that_it_kept():
    assert text_below(MOVING, NEW, NOW).startswith("It is less safe when the leader is cut off")
    assert differences(NEW, NOW).safer == [KEPT[0]]
    assert not differences(candidate(*KEPT), candidate(row_with(LOSING, lost=0))).safer, (
        "the other may only have fewer checks"
    )
    for doubt in ({"is_promised": False}, {"verdict": "unknown"}, {"producers_down_s": (9.0, None)}):
        assert not differences(candidate(row_with(KEPT[0], **doubt)), NOW).safer


def test_moving_has_its_gain_and_its_drawbacks():
    by_hand = candidate(row_with(LOSING, needs_promotion=True))
    moving = text_below(MOVING, by_hand, candidate(*KEPT, notes=("It is deprecated.",)))
    assert moving.endswith("fails over without an operator. It is deprecated.")
    in_vain = Advice(is_unavoidable=True, failures="With `a=b` alone it still lost 1.")
    assert text_below(MOVING, NOW, candidate(row_with(UNSYNCED, lost=7, advice=in_vain))) == (
        f"When all nodes lose power, it lost 7 acknowledged messages. No known setting avoids that. {in_vain.failures}"
    )


def test_staying_has_its_price():
    staying = text_below(STAYING, NOW, NEW)
    assert staying.startswith(f"With `{ACKS}`, it lost nothing in any event that was tried, one run each. Sends stop")
    assert "replica" not in staying
    staying = text_below(STAYING, replace(NOW, advice_needs_all_replicas=True, exposures=(FULL_DISK,)), NEW)
    assert "maintenance" in staying
    assert "found 1 loss without a known remedy" in staying
    undecided = replace(NOW, advised_rows=(NOW.advised_rows[0], UNDECIDED))
    assert "not every event has a result. Sends stop" in text_below(STAYING, undecided, NEW)


def test_the_first_candidate_is_blamed_like_the_others():
    rows = (row_with(LOSING, needs_promotion=True, reaches_back=True), row_with(LUCKY, exceeds_downtime=True))
    first, other = comparison_lists(assessment(candidate(*rows), candidate(*rows, name="new"))).values()
    assert first == other
    assert first[0].endswith(f"an operator promotes a replica, it lost 412 acknowledged messages. {REACHES_BACK}")
    assert first[1] == "It exceeds the allowed downtime when the leader is killed."


def test_the_recommendation_has_its_price_and_its_limits():
    choice = text_below(CHOICE, replace(NOW, advice_needs_all_replicas=True, replicas=2), replace(NEW, replicas=3))
    assert "also for maintenance" in choice
    assert ". “now” had only two replicas" in choice
    assert "sends stop" in text_below(CHOICE, replace(NOW, rows=(row_with(LOSING, stalls=True),)), NEW)
    accepting = replace(NOW, advised_rows=(row_with(LOSING, is_accepted=True), KEPT[1]))
    assert "that you have not accepted matters most, keep “now”" in text_below(CHOICE, accepting, NEW)


def test_staying_is_only_advised_if_every_other_candidate_is_unsafe():
    lucky = candidate(KEPT[0], row_with(KEPT[1], is_promised=False))
    assert text_below(MOVING, NOW, lucky).endswith("but its settings do not promise that.")
    for other in (NEW, lucky):
        assert recommendation(NOW, [other]).stalling == [NOW.advised_rows[0]]
    accepted = candidate(KEPT[0], row_with(UNSYNCED, is_accepted=True))
    assert text_below(MOVING, NOW, accepted).endswith("You have accepted this event.")
    for other in (candidate(*KEPT), replace(NEW, advised_rows=KEPT), candidate(KEPT[0], UNDECIDED), accepted):
        assert recommendation(NOW, [other]) is None


def test_no_move_is_advised_to_a_candidate_that_has_lost_messages_even_if_it_goes_on_sending():
    choice = text_below(CHOICE, NOW, replace(NEW, name="old", is_deprecated=True), NEW)
    assert ("no candidate to recommend" in choice, ", move to “new”" in choice) == (True, False)
    assert "Do not move to “old”" in choice


def test_the_headline_names_the_only_safe_candidate_and_the_untried_events():
    assert "only “now” with changed settings was safe" in headline(assessment(NOW, NEW))
    assert "1 event was not tried" in headline(assessment(NOW, NEW, omitted_events=("restart",)))
    lucky = candidate(KEPT[0], row_with(KEPT[1], is_promised=False))
    assert headline(assessment(NOW, lucky)).endswith("lost none, without a guarantee")
    assert not headline_facts(assessment(NOW, candidate(*KEPT))).safe_only_with_advice


def test_a_safer_mode_comes_with_the_setting_that_it_needs_and_with_its_known_losses():
    now = candidate(LOSING, exposures=(FULL_DISK,))
    avoided = exposure("rocketmq", "rocketmq/controller-as-shipped", protective_settings={"allAck": "true"})
    new = candidate(
        *KEPT, name="new", exposures=(FULL_DISK, avoided, exposure("rocketmq", "rocketmq/controller-power-cut"))
    )
    text = text_below(MOVING, now, new)
    assert "tested with `allAck=true`;" in text
    assert "found 2 losses without a known remedy" in text
    (of_both, of_new, _), _ = closing_lists(assessment(now, new)).values()
    assert of_both.endswith("affect “conf” and “new”.")
    assert of_new.endswith("affect “new”.")


@pytest.mark.parametrize(
    ("fields", "harm"),
    [
        ({}, "a check failed: a log has a gap. The lab could not tell"),
        ({"is_decided": True}, "No loss is proven in that run, and clients were served again."),
        ({"is_decided": True, "consumers_down_s": (9.0, None)}, "No loss is proven in that run."),
        ({"never_recovered": True}, "it did not recover"),
        ({"lost": 3, "never_handled": 3}, "its consumers missed 3 acknowledged messages"),
    ],
)
def test_a_failure_says_what_it_meant_for_clients(fields, harm):
    damaged = candidate(row_with(LUCKY, verdict="invalid", findings=("a log has a gap",), **fields))
    assert harm in text_below(MOVING, candidate(LUCKY), damaged)


def test_advice_that_failed_is_named_with_its_losses_first():
    rows = (replace(LUCKY, verdict="invalid"), *[LOSING] * 3, UNSYNCED)
    text = text_below(STAYING, replace(NOW, advised_rows=rows), NEW)
    assert text.startswith(f"With `{ACKS}`, it was not safe in every event. When all nodes lose power, it lost")
    assert "It also lost messages when the leader is cut off" in text
    assert text.endswith("It also failed when the leader is killed.")


def test_safety_with_the_advice_names_the_events_that_had_no_run():
    now = replace(NOW, advised_rows=(KEPT[0], row_with(KEPT[1], verdict="not tried", is_skipped=True)))
    assert "1 event was not run with those settings" in headline(assessment(now, NEW))
    assert f"Not run with the advice: `{KEPT[1].event}`" in text_below(STAYING, now, NEW)
