"""What the times of printed keys say about stalls and about the risk of each fault, on both sides of every limit."""

from dataclasses import replace

import pytest

from checkers.history.gaps import longest_gap_s
from checkers.programs import standstill
from checkers.programs.faults import last_end_ns
from checkers.programs.handling import idle_consumers, skipped_at_start, stall_finding
from checkers.programs.observations import Awaited, KillAtWork, Wait, WaitEnd
from checkers.programs.older_kills import HELD, Holding, are_convincing, holding_evidence
from checkers.programs.risks import fault_risks, waits_of
from checkers.results.risk import UNDER_WAY_NS, RiskGap
from tests.unit.checkers.programs.recordings import consumed, consumer, fault, group, ns, produced, recording, times

FIRST = fault(2, 4)
SECOND = fault(20, 24, "f2")
FAULTS = [FIRST, SECOND]


def test_a_fault_that_is_not_healed_ends_where_it_begins():
    cases = ([], FAULTS, [FIRST, fault(9)], [replace(FIRST, lasts=True)])
    assert [last_end_ns(faults) for faults in cases] == times(0, 24, 9, 2)


@pytest.mark.parametrize(("last", "blamed"), [(4, "f1"), (4.1, "f2"), (50, "f3")])
def test_a_silence_is_blamed_on_the_first_fault_that_ended_after_the_last_key(last, blamed):
    consumers = [consumer("a", 1, "early"), consumer("bc", last - 1)]
    finding = stall_finding("d", "abcd", consumers, [*FAULTS, fault(30, 31, "f3")])
    assert finding.text.startswith(f"early, consumer stalled after kill:leader ({blamed})")
    assert finding.stuck == ("early", "consumer")


@pytest.mark.parametrize(
    ("keys", "within_s", "late"),
    [
        ((9, 29), 5, None),
        ((4, 9.1), 5, FIRST),
        ((9, 29.1), 5, SECOND),
        ((9,), 5, None),
        ((30,), 16, None),
        ((30,), 15, FIRST),
    ],
)
def test_a_program_must_resume_in_time_unless_the_next_fault_comes_first(keys, within_s, late):
    assert standstill.late_resumption(FAULTS, times(*keys), within_s) == late


@pytest.mark.parametrize(("sent", "is_late"), [(3.9, False), (4, True), (6.4, True), (6.5, False)])
def test_consumers_are_late_only_if_they_had_work(sent, is_late):
    assert bool(standstill.late_consumers("c", FAULTS, times(1, sent), times(10), 5)) is is_late


@pytest.mark.parametrize(
    ("programs", "last", "has_outlasted"),
    [((), 20.2, False), ((), 20.25, True), (("p",), 23.9, False), (("p",), 24, True)],
)
def test_a_program_must_print_a_key_after_each_fault(programs, last, has_outlasted):
    second = replace(SECOND, programs=programs)
    assert standstill.fault_at_end([FIRST, second], ns(last)) == (None if has_outlasted else second)


@pytest.mark.parametrize(
    ("keys", "seen", "asked", "is_interrupted"),
    [
        ((19.3, 19.35, 19.55, 19.6), None, 0, True),
        ((19.3, 19.5), None, 0, False),
        ((19.3, 19.5), None, 19.8, True),
        ((10, 19), None, 0, True),
        ((10, 18.9), None, 0, False),
        ((10, 19), 19.5, 0, False),
        ((10, 20.25), None, 0, True),
        ((10, 20.3), None, 0, False),
    ],
)
def test_a_fault_interrupts_a_program_whose_next_key_was_not_yet_overdue(keys, seen, asked, is_interrupted):
    second = replace(SECOND, asked_ns=ns(asked))
    found = standstill.interrupting_fault([FIRST, second], times(*keys), seen and ns(seen))
    assert found == (second if is_interrupted else None)


def test_only_pauses_that_reach_into_the_period_count():
    assert longest_gap_s(times(0, 10, 11, 13.1234, 30), (ns(10), ns(13.1234))) == 2.123
    assert longest_gap_s(times(1), (0, ns(9))) is None


@pytest.mark.parametrize(("key", "is_served"), [(20.25, False), (20.3, True), (21.9, True), (22, False)])
def test_service_during_a_fault_needs_a_key_in_its_first_half(key, is_served):
    assert standstill.is_served_during(SECOND, times(1, key)) is is_served


@pytest.mark.parametrize(
    ("end", "keys", "stuck"),
    [
        (WaitEnd.PROGRAMS_ENDED, (1, 9), ("p",)),
        (WaitEnd.PROGRAMS_ENDED, (1, 25), None),
        (WaitEnd.TIMED_OUT, (1, 9), ("p",)),
        (WaitEnd.TIMED_OUT, (41,), None),
        (WaitEnd.ANSWERED, (5, 30), ()),
        (WaitEnd.ANSWERED, (5, 25), None),
    ],
)
def test_a_wait_for_the_producer_is_judged_by_what_came_before_its_end(end, keys, stuck):
    wait = Wait(t_ns=ns(40), awaited=Awaited.NEXT_ACKNOWLEDGEMENT, programs=("p",), end=end, limit_s=5, fault="f2")
    finding = standstill.producer_standstill(wait, [*FAULTS, fault(50, 51, "f3")], times(*keys))
    assert (finding and finding.stuck) == stuck
    assert finding is None or "(f2)" in finding.text
    assert standstill.producer_standstill(wait, [], times(*keys)) is None
    assert "(f2)" in standstill.interrupted_send(wait, FAULTS).text


@pytest.mark.parametrize(
    ("handled", "sent", "is_idle"), [(25, 30, True), (25.1, 30, False), (25, 25, False), (24, 25, True)]
)
def test_a_key_just_after_the_healing_does_not_show_that_a_consumer_works(handled, sent, is_idle):
    second = consumer("bc", handled - 1)
    assert idle_consumers([consumer("a", 40), second], FAULTS, ns(sent)) == [second] * is_idle
    assert idle_consumers([second], FAULTS, ns(sent)) == []


@pytest.mark.parametrize(("missing", "handled", "skipped"), [("abcx", "de", "ab"), ("bc", "de", ""), ("ab", "", "")])
def test_keys_are_skipped_at_the_start_only_from_the_very_first_one(missing, handled, skipped):
    sent = {"a": ns(1), "b": ns(2), "c": ns(3)}
    assert skipped_at_start(missing, sent, [consumer("f", 9), consumer(handled, 2)]) == list(skipped)


def test_a_key_waits_until_any_consumer_handles_it():
    waits = waits_of({"a,b": 1, "c": 2}, [{"a": 5}, {"x": 1, "a,b": 7}])
    assert waits == [(1, 5), (1, 7), (2, float("inf"))]


@pytest.mark.parametrize(
    ("fields", "sent_ns", "handled", "gap"),
    [
        ({}, ns(20) - UNDER_WAY_NS, 21.1, None),
        ({}, ns(20) - UNDER_WAY_NS + 1, 21.1, RiskGap.EMPTY_QUEUE),
        ({}, 0, 21, RiskGap.EMPTY_QUEUE),
        ({"asked_ns": ns(10)}, 0, 15, RiskGap.EMPTY_QUEUE),
        ({"asked_ns": ns(10)}, ns(15), 30, RiskGap.EMPTY_QUEUE),
        ({"misses_replicas": True}, 0, 30, RiskGap.NO_REPLICA),
        ({"programs": ("c",)}, ns(20), 20.1, None),
        ({"programs": ("c",)}, 0, 20, RiskGap.IDLE_CONSUMER),
        ({"programs": ("c",), "asked_ns": ns(19)}, 0, 20, None),
        ({"programs": ("c",), "spec": "pause"}, 0, 1, None),
        ({"programs": ("producer",)}, 0, 1, None),
    ],
)
def test_a_fault_of_a_work_queue_needs_a_waiting_key(fields, sent_ns, handled, gap):
    risks = fault_risks([FIRST, replace(SECOND, **fields)], [(0, 1), (sent_ns, ns(handled))], ["c"], [], removes=True)
    assert risks[1].gap is gap


@pytest.mark.parametrize(
    ("keys", "has_met_send"),
    [
        ((), False),
        ((10.03,), False),
        ((10.04,), True),
        ((12.5,), True),
        ((13.1,), False),
        ((5, 9), True),
        ((4.9, 9), False),
        ((0, 7, 8, 9), True),
        ((0, 1, 8, 9), False),
    ],
)
def test_a_window_has_met_a_send_that_came_or_was_due_in_it(keys, has_met_send):
    windowed = replace(SECOND, windows_ns=[times(10, 11), times(12, 13)])
    (risk,) = fault_risks([windowed], [], [], times(*keys), removes=False)
    assert risk.gap is (None if has_met_send else RiskGap.IDLE_WINDOW)


def holding(*output, sent="abc", copies=(), earlier=(), at_kill=(), at_restart=()):
    """Return the evidence for the second kill of `consumer`, at 10 s."""
    seen = recording(*produced(sent), *output)
    faults = [fault(0.1), fault(10, 11, "f2", programs=("consumer",), asked_ns=ns(10))]
    kills = [
        KillAtWork(t_ns=0, fault="unrecorded"),
        KillAtWork(t_ns=0, fault="f1", at_restart=earlier),
        KillAtWork(t_ns=0, fault="f2", at_kill=at_kill, at_restart=at_restart),
    ]
    return holding_evidence(kills, faults, seen.program("producer"), seen.programs(seen.names[1:]), dict(copies))["f2"]


@pytest.mark.parametrize(
    ("output", "options", "is_redelivery"),
    [
        (consumed("cb", 12), {}, True),
        (consumed(["c,b"], 12), {"sent": ["a,b", "c"]}, True),
        (consumed("ab", 12), {"copies": {"a": 2}}, True),
        (consumed("c", 12), {}, False),
        (consumed("b", 12), {"copies": {"b": 2}}, False),
        (consumed("b", 12), {"sent": "abb"}, False),
        (consumed("c", 8) + consumed("b", 12), {}, False),
        (consumed("b", 12) + consumed("c", 15), {}, True),
        (consumed("", 2, "idle") + consumed("cb", 9.5, "other"), {}, True),
        (consumed("ab", 9.5, "other"), {}, False),
    ],
)
def test_a_redelivery_is_a_unique_key_of_the_killed_process_that_its_group_handles_again(
    output, options, is_redelivery
):
    assert holding(*consumed("ab", 4), *output, **options) is (Holding.REDELIVERY if is_redelivery else None)


@pytest.mark.parametrize(
    ("earlier", "at_kill", "is_held"),
    [
        (group(0), group(1), True),
        (group(0), group(0), False),
        (group(1), group(1), False),
        (group(1), group(2), True),
        (group(1, (3, 4)), group(1, (3, 4)), False),
        (group(1, (3, 4)), group(1, (4, 5)), True),
    ],
)
def test_what_an_earlier_kill_has_left_is_not_held_by_the_consumer(earlier, at_kill, is_held):
    idle = group(0, name="idle")
    states = {"earlier": (idle, earlier), "at_kill": (idle, at_kill)}
    assert (holding(*consumed("a"), **states) in HELD) is is_held
    assert holding(*consumed("abc"), **states) is None


@pytest.mark.parametrize(
    ("at_restart", "is_held"),
    [
        (group(1, (3, 4)), True),
        (group(2, (3, 4), (8, 9, 1)), True),
        (group(1, (6, 7)), False),
        (group(0, (3, 4)), False),
        (group(1, (3, None)), False),
        (group(1), False),
    ],
)
def test_beside_another_consumer_the_oldest_message_must_stay_held(at_restart, is_held):
    states = {"at_kill": (group(2, (3, 4), (6, 7)),), "at_restart": (group(0, name="idle"), at_restart)}
    assert holding(*consumed("a"), *consumed("", name="other"), **states) is (Holding.BROKER_STATE if is_held else None)


def test_one_redelivery_or_three_held_messages_convince():
    cases = ([None, Holding.REDELIVERY], [Holding.BROKER_STATE] * 3, [None, *[Holding.BROKER_STATE] * 2])
    assert [are_convincing(dict(enumerate(found))) for found in cases] == [True, True, False]
