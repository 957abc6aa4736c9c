"""When `may_remove` and a topic's limits excuse missing messages, and which evidence rules out other steps."""

import pytest

from checkers.results.exemptions import ExemptionKind
from checkers.results.verdict import Validity
from tests.unit.checkers.command_phrases import command, extent, judged, kill

SYSTEM = (
    'run declared mode="" claims={"by":"mine.py","abilities":{"reads_committed":true},"redelivery_s":2} '
    'not_applicable.C15="no statuses" consumer_groups=["g"] clients=["client-1"]'
)
A_AND_B = "at 1 s; c0 sends a b: SEND_OK at 0 1"
HANDLED = "at 2 s; c5 handles a@0 b@1: ok"
TRIM = f"at 20 s; {command('trim', 'all')}"
BEFORE = extent(19.9, 0, 2)
EMPTIED = extent(20.5, 2, 2)
UNCHANGED = extent(20.5, 0, 2)
ONLY_C = "at 50 s; c0 sends c: SEND_OK at 2; c5 handles c@2: ok; drain ends=false top=3: c@2; c5 handles r/9/1@3: ok"
END = "group g; end"


def removals(verdict):
    """Return the steps, the number of messages and the confounders of each exemption for messages."""
    return [
        (exemption.steps, exemption.messages, exemption.confounders)
        for exemption in verdict.excuses
        if exemption.messages
    ]


def step(at_s, name="other", may_remove="nothing", lasts=0.1, exit_code=0):
    return f"at {at_s} s; {command(name, may_remove, exit_code=exit_code)} lasts={lasts}"


def asleep(reading, since_s, name="other"):
    return f'{reading} asleep_since={{"{name}":{round(since_s * 1e9)}}}'


LONG_COMMAND = step(15, lasts=20)
CONFOUNDERS_OF_A_TRIM = {
    "alone": ([], ()),
    "alone, and carried out later": ([BEFORE, UNCHANGED], ()),
    "later kill, no extent": ([kill(30, 31)], ("kill",)),
    "later kill, left by the trim": ([BEFORE, UNCHANGED, kill(30, 31)], ("kill",)),
    "later kill, gone before it": ([EMPTIED, kill(30, 31)], ()),
    "later kill, gone only after it": ([kill(30, 31), extent(32, 2, 2)], ("kill",)),
    "later kill, back before it": ([BEFORE, extent(20.5, 0, 0), extent(22, 0, 2), kill(30, 31)], ("kill",)),
    "later kill, the end has moved back": ([BEFORE, extent(20.5, 0, 0), kill(30, 31)], ()),
    "later kill, the end only lags": ([extent(19.9, 0, 0), extent(20.5, 0, 0), kill(30, 31)], ("kill",)),
    "later kill, none is counted": ([extent(20.5, 0, 2, 0), kill(30, 31)], ()),
    "later kill, one is counted": ([extent(20.5, 0, 2, 1), kill(30, 31)], ("kill",)),
    "later kill, another queue is empty": ([extent(20.5, 2, 2, queue="t/broker-a/1"), kill(30, 31)], ("kill",)),
    "later kill, an overlapping extent": ([UNCHANGED, extent(20.505, 2, 2), kill(30, 31)], ()),
    "later kill, an overlapping older state": ([EMPTIED, extent(20.505, 0, 2), kill(30, 31)], ()),
    "later kill, an overlapping lower end": ([UNCHANGED, extent(20.505, 0, 0), kill(30, 31)], ("kill",)),
    "later kill, visible again before it": ([EMPTIED, extent(22, 0, 2), kill(30, 31)], ("kill",)),
    "later command": ([UNCHANGED, step(30)], ("other",)),
    "later command that may remove them": ([step(30, may_remove="all")], ()),
    "later command that may remove others": ([step(30, may_remove="consumed")], ("other",)),
    "earlier kill, no extent": ([kill(5, 6)], ("kill",)),
    "earlier kill, consumed before it": ([HANDLED, kill(5, 6)], ("kill",)),
    "earlier kill, there after it": ([kill(5, 6), BEFORE], ()),
    "earlier kill, read after it": ([kill(5, 6), "at 8 s; c1 polls: a@0 b@1", EMPTIED], ()),
    "earlier kill, handled from a buffer": ([kill(5, 6), "at 8 s; c5 handles a@0 b@1: ok", EMPTIED], ("kill",)),
    "earlier kill, there only during it": ([kill(5, 8), extent(7, 0, 2)], ("kill",)),
    "earlier kill, a hole after it": ([kill(5, 6), extent(19.9, 0, 2, 1)], ("kill",)),
    "kill just before the sends": ([kill(0.1, 0.4)], ("kill",)),
    "kill and extent before the sends": ([kill(0.1, 0.4), extent(0.8, 0, 0)], ()),
    "earlier command, no extent": ([step(10)], ("other",)),
    "earlier command, there after it": ([step(10), BEFORE], ()),
    "kill around the trim": ([kill(15, 40), BEFORE, EMPTIED], ()),
    "command around the trim": ([LONG_COMMAND, BEFORE, EMPTIED], ("other",)),
    "command around it, asleep": ([LONG_COMMAND, BEFORE, asleep(EMPTIED, 19.9)], ()),
    "command around it, asleep too late": ([LONG_COMMAND, BEFORE, asleep(EMPTIED, 20)], ("other",)),
    "command around it, awake too early": ([LONG_COMMAND, asleep(BEFORE, 16), EMPTIED], ("other",)),
    "command around it, awake in between": ([LONG_COMMAND, asleep(BEFORE, 16), asleep(EMPTIED, 20)], ("other",)),
    "command around it, another is asleep": ([LONG_COMMAND, BEFORE, asleep(EMPTIED, 16, "third")], ("other",)),
    "kill around it, distant extents": ([kill(15, 40), BEFORE, extent(35, 2, 2)], ("kill",)),
    "kill around it, left by the trim": ([kill(15, 40), UNCHANGED, extent(22, 2, 2)], ("kill",)),
    "kill around it, a low end": ([extent(10, 0, 2), kill(15, 40), BEFORE, extent(20.5, 0, 0)], ("kill",)),
    "kill around it, a low count": ([kill(15, 40), BEFORE, extent(20.5, 0, 2, 0)], ("kill",)),
    "kill between the extents": ([BEFORE, kill(20.2, 40), EMPTIED], ("kill",)),
    "healing between the extents": ([kill(15, 20.2), BEFORE, EMPTIED], ("kill",)),
    "earlier kill of a consumer": ([kill(5, 6, "client-1"), BEFORE], ("kill",)),
    "earlier kill of a consumer that was done": ([HANDLED, kill(5, 6, "client-1")], ()),
    "later kill of a consumer": ([kill(30, 31, "client-1")], ()),
}


@pytest.mark.parametrize(("steps", "confounders"), CONFOUNDERS_OF_A_TRIM.values(), ids=CONFOUNDERS_OF_A_TRIM)
def test_may_remove_holds_unless_another_step_can_have_lost_the_messages(steps, confounders):
    verdict = judged(SYSTEM, A_AND_B, TRIM, *steps, ONLY_C, END)
    assert removals(verdict) == [(("trim",), 2, confounders)]
    assert verdict.record("acknowledged-survive").valid is (Validity.UNKNOWN if confounders else Validity.VALID)
    assert verdict.summary.undecided == (2 if confounders else 0)
    assert verdict.summary.lost == 0


def test_a_trim_excuses_only_the_part_that_it_has_removed():
    verdict = judged(SYSTEM, A_AND_B, TRIM, extent(20.5, 1, 2), kill(30, 31), ONLY_C, END)
    assert [(exemption.values, exemption.holds) for exemption in verdict.excuses] == [
        (("r/0/a",), True),
        (("r/0/b",), False),
    ]
    assert verdict.excuses[1].text in verdict.summary.why


@pytest.mark.parametrize(("count", "left", "lost"), [(2, "a@0", 1), (2, "b@1", 0), (1, "a@0", 0), (None, "a@0", 0)])
def test_a_trim_that_has_left_all_messages_does_not_excuse_a_later_hole(count, left, lost):
    end = ONLY_C.replace("top=3:", f"top=3: {left}")
    assert judged(SYSTEM, A_AND_B, HANDLED, TRIM, extent(20.5, 0, 2, count), end, END).summary.lost == lost


@pytest.mark.parametrize(("counted_s", "holds"), [(19.9, False), (20.5, True)])
def test_a_purge_does_not_hide_a_hole_from_before_it(counted_s, holds):
    verdict = judged(SYSTEM, A_AND_B, extent(counted_s, 0, 2, 1), TRIM, ONLY_C, END)
    assert [exemption.holds for exemption in verdict.excuses] == [holds]


def test_a_hole_from_before_a_trim_is_lost_if_an_older_message_has_stayed():
    sends = "at 1 s; c0 sends a b c: SEND_OK at 0 1 2"
    verdict = judged(SYSTEM, sends, extent(19.9, 0, 3, 2), TRIM, "drain top=3: b@1")
    assert (verdict.summary.lost, verdict.summary.undecided) == (1, 1)


def test_a_fault_long_before_the_sends_is_no_confounder():
    verdict = judged(SYSTEM, kill(1, 2), "at 15 s; c0 sends a b: SEND_OK at 0 1", TRIM, ONLY_C, END)
    assert removals(verdict) == [(("trim",), 2, ())]


@pytest.mark.parametrize(("node", "confounders"), [("broker-a-0", ("kill",)), ("broker-b-0", ())])
def test_a_fault_of_another_group_is_no_confounder(node, confounders):
    groups = 'set groups.broker-b={"nodes":["broker-b-0"]}'
    assert removals(judged(SYSTEM, groups, A_AND_B, TRIM, kill(30, 31, node), ONLY_C, END)) == [
        (("trim",), 2, confounders)
    ]


def test_what_an_extent_lacks_before_the_command_is_lost():
    verdict = judged(SYSTEM, A_AND_B, extent(19.9, 1, 2), TRIM, ONLY_C, END)
    assert verdict.summary.lost == 1
    assert removals(verdict) == [(("trim",), 1, ())]


def test_the_command_that_has_removed_the_messages_is_named_with_its_evidence():
    verdict = judged(SYSTEM, A_AND_B, step(10, may_remove="all"), extent(11, 0, 2), BEFORE, TRIM, EMPTIED, ONLY_C, END)
    (exemption,) = verdict.excuses
    assert (exemption.kind, exemption.steps) == (ExemptionKind.MAY_REMOVE, ("trim",))
    begin, end, *extents = exemption.evidence
    assert extents == [begin - 1, end + 1]
    assert exemption.span_s == pytest.approx((1, 1), abs=0.01)


@pytest.mark.parametrize(
    ("exit_code", "steps", "confounders"),
    [
        (1, [HANDLED, kill(21, 23)], ()),
        (0, [HANDLED, kill(21, 23)], ("kill",)),
        (1, [kill(21, 23)], ("kill",)),
        (1, [HANDLED, kill(25, 26)], ("kill",)),
        (1, [HANDLED, kill(21, 30), extent(25, 0, 2)], ("kill",)),
    ],
)
def test_a_fault_that_breaks_off_the_removal_of_consumed_messages_is_no_confounder(exit_code, steps, confounders):
    trim = step(20, "trim", "all", lasts=2, exit_code=exit_code)
    assert removals(judged(SYSTEM, A_AND_B, trim, *steps, ONLY_C, END)) == [(("trim",), 2, confounders)]


WORK_QUEUE = 'set claims.consuming_removes=true claims.abilities={"has_positions":false}'


@pytest.mark.parametrize(
    ("handled_s", "steps", "confounders"),
    [
        (40, [extent(21, count=1), kill(30, 31)], ()),
        (40, [extent(21, count=2), kill(30, 31)], ("kill",)),
        (20.5, [extent(21, count=1), kill(30, 31)], ("kill",)),
        (20.5, [extent(21, count=0), kill(30, 31)], ()),
        (40, [kill(5, 6), extent(19.9, count=3)], ()),
        (40, [kill(5, 6), extent(19.9, count=2)], ("kill",)),
        (19.89, [kill(5, 6), extent(19.9, count=2)], ("kill",)),
        (19.5, [kill(5, 6), extent(19.9, count=2)], ()),
    ],
)
def test_the_count_of_a_work_queue_allows_for_the_jobs_that_are_handled(handled_s, steps, confounders):
    jobs = f"at 1 s; c0 sends c a b: SEND_OK at 0 1 2; at {handled_s} s; c5 handles c@null: ok"
    verdict = judged(SYSTEM, WORK_QUEUE, jobs, TRIM, *steps, "at 50 s; drain ends=false", END)
    assert removals(verdict) == [(("trim",), 2, confounders)]


def listed(at_s, *names):
    values = ",".join(f'"r/0/{name}"' for name in names)
    return f"{extent(at_s, count=len(names))} values=[{values}]"


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ([listed(21, "foreign"), kill(30, 31)], [(2, ())]),
        ([listed(21, "b"), kill(30, 31)], [(1, ()), (1, ("kill",))]),
        ([kill(5, 6), listed(19.9, "a", "b")], [(2, ())]),
        ([kill(5, 6), listed(19.9, "a")], [(1, ())]),
        ([kill(5, 30), listed(19.9)], [(2, ("kill",))]),
        ([listed(0.999)], [(2, ())]),
    ],
)
def test_the_values_of_a_work_queue_decide_each_job(steps, expected):
    verdict = judged(SYSTEM, WORK_QUEUE, A_AND_B, TRIM, *steps, "at 50 s; drain ends=false", END)
    assert [(count, confounders) for _, count, confounders in removals(verdict)] == expected


AGE_LIMIT = 'set claims.limits=[{"setting":"max_age=30s","age_s":30}]'
CONFOUNDERS_OF_A_LIMIT = {
    "alone": ([], ()),
    "gone in time": ([extent(32, 2, 2)], ()),
    "command": ([step(5)], ("other",)),
    "command, an extent before it": ([extent(4, 0, 2), step(5)], ("other",)),
    "command, an extent after it": ([step(5), extent(6, 0, 2)], ()),
    "command, a late extent with them": ([step(5), extent(25, 0, 2)], ()),
    "command, a late extent without them": ([step(5), extent(35, 2, 2)], ("other",)),
    "command before the sends": ([step(0.5)], ()),
    "command after the expiry": ([step(35)], ()),
    "kill": ([kill(5, 6)], ("kill",)),
    "kill, one is read after it": ([kill(5, 6), "at 7 s; c1 polls: b@1"], ()),
    "kill until the expiry": ([kill(5, 35), extent(36, 2, 2)], ()),
    "kill of a consumer": ([kill(5, 6, "client-1")], ()),
    "a trim that has left them": ([TRIM, UNCHANGED], ()),
    "a count that was low only once": ([extent(5, 0, 2, 1), extent(6, 0, 2, 2)], ()),
    "a low count after the expiry": ([extent(32, 0, 2, 1)], ()),
}


@pytest.mark.parametrize(("steps", "confounders"), CONFOUNDERS_OF_A_LIMIT.values(), ids=CONFOUNDERS_OF_A_LIMIT)
def test_a_limit_holds_if_the_queue_was_inspected_after_each_step(steps, confounders):
    verdict = judged(SYSTEM, AGE_LIMIT, A_AND_B, HANDLED, *steps, ONLY_C, END)
    assert removals(verdict) == [((), 2, confounders)]
    assert verdict.excuses[0].kind is ExemptionKind.RETENTION
    assert "hidden-by-command (undecided)" not in verdict.record("faults-proven").counts
    assert verdict.record("acknowledged-survive").valid is (Validity.UNKNOWN if confounders else Validity.VALID)


@pytest.mark.parametrize(("count", "undecided"), [(2, 0), (1, 2)])
def test_a_count_without_positions_need_not_include_what_has_expired(count, undecided):
    older = 'set claims.abilities={"has_positions":false}; at 1 s; c0 sends z: SEND_OK at 0; c5 handles z@null: ok'
    newer = "at 10 s; c0 sends a b: SEND_OK at 0 1; c5 handles a@null b@null: ok"
    assert judged(SYSTEM, AGE_LIMIT, older, newer, extent(35, count=count), ONLY_C, END).summary.undecided == undecided


@pytest.mark.parametrize(
    ("steps", "gap"),
    [
        ([extent(4, 0, 2), kill(5, 35), extent(36, 2, 2)], "all-expired"),
        ([kill(5, 6), extent(7, 0, 2)], None),
        ([kill(5, 50.001)], None),
        ([step(35)], None),
    ],
)
def test_a_fault_whose_messages_expired_unseen_has_tested_nothing(steps, gap):
    assert judged(SYSTEM, AGE_LIMIT, A_AND_B, HANDLED, *steps, ONLY_C, END).faults[0].get("no_risk") == gap


@pytest.mark.parametrize(("position", "count", "undecided"), [(2, None, 0), (40, None, 2), (40, 3, 0)])
def test_the_ends_alone_show_nothing_about_a_fault_across_which_positions_jump(position, count, undecided):
    end = position + 1
    after_kill = f"at 10 s; c0 sends c: SEND_OK at {position}; c5 handles c@{position}: ok"
    drain = f"at 50 s; drain ends=false top={end}: c@{position}; c5 handles r/9/1@{end}: ok"
    verdict = judged(SYSTEM, A_AND_B, HANDLED, kill(5, 6), after_kill, extent(19.9, 0, end, count), TRIM, drain, END)
    assert (verdict.summary.lost, verdict.summary.undecided) == (0, undecided)


def test_a_newer_message_does_not_show_that_a_command_has_left_the_older_ones():
    verdict = judged(SYSTEM, AGE_LIMIT, A_AND_B, HANDLED, step(5), "at 7 s; c1 polls: b@1", ONLY_C, END)
    assert removals(verdict) == [((), 1, ()), ((), 1, ("other",))]


@pytest.mark.parametrize(
    ("reading", "lost", "undecided"),
    [(extent(6, 2, 2), 2, 0), (extent(6, 1, 2), 1, 0), (extent(6, 0, 1), 1, 0), (extent(6, 0, 2, 1), 0, 2)],
)
def test_a_limit_does_not_excuse_what_was_gone_before_it_was_reached(reading, lost, undecided):
    summary = judged(SYSTEM, AGE_LIMIT, A_AND_B, HANDLED, extent(4, 0, 2), reading, ONLY_C, END).summary
    assert (summary.lost, summary.undecided) == (lost, undecided)


def test_a_trim_that_removes_nothing_does_not_hide_an_expiry_before_the_delivery():
    assert judged(SYSTEM, AGE_LIMIT, A_AND_B, TRIM, UNCHANGED, ONLY_C, END).summary.never_handled == 2
    assert judged(SYSTEM, AGE_LIMIT, A_AND_B, TRIM, EMPTIED, ONLY_C, END).valid is Validity.VALID


def test_what_a_limit_has_removed_is_not_counted_as_perhaps_lost():
    end = "at 50 s; c0 sends c: SEND_OK at 2; drain top=3: c@2"
    verdict = judged(SYSTEM, "set consumer_groups=[]", AGE_LIMIT, A_AND_B, end)
    assert verdict.valid is Validity.UNKNOWN
    assert verdict.summary.undecided == 0


FROM_THE_START = "at 50 s; c0 sends c d: SEND_OK at 0 1"
BOTH_HANDLED = "c5 handles c@0 d@1: ok"
NEW_DRAIN = "drain ends=false top=2: c@0 d@1; c5 handles r/9/1@2: ok"
DELETED = extent(20.5, 0, 0, 0)
NEW_TOPICS = {
    "deleted": ([TRIM], Validity.VALID),
    "created by a second command": ([BEFORE, TRIM, DELETED, step(22)], Validity.VALID),
    "a kill after the deletion": ([BEFORE, TRIM, DELETED, kill(30, 31)], Validity.VALID),
    "a kill around all of it": ([kill(15, 40), BEFORE, TRIM, DELETED], Validity.UNKNOWN),
    "without permission": ([step(20)], Validity.INVALID),
    "a kill has wiped it": ([TRIM, UNCHANGED, kill(30, 31)], Validity.INVALID),
    "a kill after a purge": ([TRIM, EMPTIED, kill(30, 31)], Validity.INVALID),
    "a healing after the command": ([kill(15, 40), TRIM], Validity.INVALID),
    "the old positions went on": ([TRIM, "at 25 s; c0 sends e: SEND_OK at 2"], Validity.INVALID),
    "a position twice before it": (["at 3 s; c2 sends e: SEND_OK at 1", TRIM], Validity.INVALID),
}


@pytest.mark.parametrize(("steps", "valid"), NEW_TOPICS.values(), ids=NEW_TOPICS)
def test_positions_may_start_again_only_after_a_permitted_deletion(steps, valid):
    verdict = judged(SYSTEM, A_AND_B, HANDLED, *steps, FROM_THE_START, BOTH_HANDLED, NEW_DRAIN, END)
    assert verdict.valid is valid
    assert ("inconsistent-offsets" in verdict.record("read-as-written").counts) is (valid is Validity.INVALID)


def test_a_group_that_keeps_its_offset_in_a_new_topic_is_invalid():
    verdict = judged(SYSTEM, A_AND_B, HANDLED, TRIM, FROM_THE_START, "at 60 s", NEW_DRAIN, END)
    assert ExemptionKind.NEW_TOPIC in {exemption.kind for exemption in verdict.excuses}
    assert verdict.summary.never_handled == 2
    assert verdict.valid is Validity.INVALID


def test_a_position_is_not_free_while_an_older_message_is_there():
    reuse = "at 50 s; c0 sends c: SEND_OK at 1; drain top=2: a@0 c@1"
    assert judged(SYSTEM, A_AND_B, TRIM, reuse).record("read-as-written").valid is Validity.INVALID
