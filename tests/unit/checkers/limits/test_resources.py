"""Trends, CPU times and response times, with figures that can be worked out by hand."""

from dataclasses import replace

import numpy as np
import pytest

from checkers.checks.performance.delivery_delay import Delivered, held_back_messages
from checkers.checks.performance.growth import Limit, Trend, growth, trend
from checkers.checks.performance.nodes_stay_steady import outside_faults
from checkers.checks.performance.response_times import ResponseTimes, served_meanwhile
from checkers.facts.machine.cpu_times import CpuTimes
from checkers.facts.machine.cpu_waits import longest_processor_wait, starved
from checkers.facts.machine.older_pauses import PollSchedule, inferred_pauses
from checkers.facts.machine.overload import Bottleneck, BoundDoubts, shortfall_of
from checkers.facts.service.node_samples import LAB, NodeSamples
from checkers.facts.spans import clip_spans
from tests.unit.checkers.limits.parts import facts_of, fault, instants, ns, span, status
from tests.unit.checkers.raft import A, B, C

SIXTEEN = np.arange(16.0) + 2


def test_a_straight_line_has_its_own_trend():
    assert trend(SIXTEEN, SIXTEEN / 32) == Trend(slope=1 / 32, begin=2 / 32, end=17 / 32, lasting=True, since=2)
    assert trend(SIXTEEN[1:], SIXTEEN[1:]) is trend(np.ones(16), SIXTEEN) is None
    assert trend(np.repeat([1.0, 2], [1, 15]), np.repeat([1.0, 4], [1, 15])).slope == 3


@pytest.mark.parametrize(
    ("quarters", "is_lasting"), [((5, 6, 10, 15), True), ((5, 10, 14.1, 15), False), ((5, 5, 5, 5), False)]
)
def test_a_lasting_trend_has_a_tenth_of_its_rise_in_each_quarter(quarters, is_lasting):
    assert trend(SIXTEEN, np.repeat(quarters, 4)).lasting is is_lasting


def test_rising_medians_among_scattered_values_are_no_lasting_trend():
    assert not trend(SIXTEEN, SIXTEEN + np.tile([50, 0, 0, -50], 4)).lasting


@pytest.mark.parametrize(
    ("changes", "is_growth"),
    [
        ({}, True),
        ({"slope": 0.9}, False),
        ({"begin": 2.1, "before": 1}, False),
        ({"begin": 3, "end": 8}, False),
        ({"begin": 3, "end": 8, "before": 2}, True),
        ({"lasting": False}, False),
    ],
)
def test_growth_must_reach_each_part_of_the_limit(changes, is_growth):
    assert replace(Trend(1, 2, 6, lasting=True), **changes).beyond(Limit(slope=1, total=4, ratio=3)) is is_growth


def test_the_ratio_is_to_the_lowest_earlier_level():
    assert [Trend(1, 2, 6, True, before=before).ratio for before in (9, 0.5, 0)] == [3, 12, 0]


def test_growth_in_the_later_half_is_found():
    done = np.arange(31.0) + 4
    assert growth(done, np.maximum(done, 19), Limit(1, 15)) == (Trend(1, 19, 34, True, since=19, before=19), True)
    assert growth(done, np.maximum(done, 19), Limit(1, 16))[1] is False


def samples(node, index, waits_ms=(0, 0), cpu_s=(1, 1)):
    """Return samples at 10 s, 20 s and 30 s, with the wait for each turn and the CPU time of the two halves."""
    figures = {"turns": [1, 1], "delayed_ns": [wait * 1e6 for wait in waits_ms], "cpu_s": cpu_s}
    return NodeSamples(
        index, node, 1, instants(10, 20, 30), {name: np.cumsum([5, *rises]) for name, rises in figures.items()}
    )


@pytest.mark.parametrize(
    ("begin", "end", "cpus"), [(10, 20, 0.1), (20, 20, 0.3), (19, 21, 0.2), (0, 5, 0.1), (40, 50, 0.3)]
)
def test_a_rate_is_taken_from_the_samples_around_the_span(begin, end, cpus):
    assert samples(A, 0, cpu_s=(1, 3)).rate("cpu_s", *span(begin, end)) * 1e9 == pytest.approx(cpus)


@pytest.mark.parametrize(
    ("host", "cpu_s", "grown_ms", "is_explained"),
    [
        (3, (1, 1), 49, True),
        (3, (1, 1), 51, False),
        (-1, (1, 1), 19, True),
        (-1, (1, 1), 21, False),
        (LAB, (1, 1), 49, True),
        (3, (1, 1.4), 40, True),
        (3, (1, 1.6), 40, False),
        (3, (0.01, 0.030), 40, True),
        (3, (0.01, 0.032), 40, False),
    ],
)
def test_waits_for_a_cpu_explain_ten_times_their_growth_unless_the_node_computes_more(
    host, cpu_s, grown_ms, is_explained
):
    asked = instants(*range(10, 31))
    lives = [
        samples(A, 0, cpu_s=(0, 0)),
        samples(A, 1, (1, 3), cpu_s),
        samples("client", 2),
        samples("client", 3, (1, 4)),
    ]
    machine = CpuTimes(lives, asked, ["client"])
    assert machine.explains_growth(A, [host], asked, grown_ms) is is_explained
    assert machine.explains(A, *span(20, 30)) == pytest.approx(30)
    assert machine.cost(A, *span(20, 29)) == pytest.approx(90 * cpu_s[1])
    assert machine.cost(A, *span(20.1, 20.2)) == pytest.approx(10 * cpu_s[1])


@pytest.mark.parametrize(
    ("asked", "took", "host", "is_served"),
    [(1.3, 0.1, 7, True), (1.29, 0.01, 7, False), (1.3, 0.11, 7, False), (1.3, 0.1, 8, False)],
)
def test_others_of_the_same_host_must_be_served_in_each_quarter_of_a_wait(asked, took, host, is_served):
    others = ResponseTimes(
        A,
        "sends",
        instants(1, 1.1, 1.11, 1.2, asked),
        instants(1, 9, 1.12, 1.2, asked + took),
        np.array([7, 7, 7, 7, host]),
    )
    assert served_meanwhile(others, 7, *span(1, 1.4)) is is_served


def test_a_message_is_held_back_from_half_a_second_on_while_its_node_serves():
    busy = instants(*np.arange(0, 5, 0.05))
    served = [ResponseTimes(node, kind, busy, busy, np.zeros(len(busy))) for node, kind in ((A, "polls"), (B, "sends"))]
    waits = (instants(1, 2, 3, 6), instants(1.49, 2.5, 4, 7), np.zeros(4))
    late = held_back_messages([Delivered(node, "", *waits, sent=np.arange(4)) for node in (A, B)], served)
    assert [(request.node, request.index) for request in late] == [(B, 1), (B, 2)]


def test_calm_events_are_more_than_a_timeout_away_from_each_fault():
    marks = "; ".join(f"at {second} s; lab mark" for second in (6.9, 7, 24, 24.1, 40, 50))
    facts = facts_of(f"{marks}; phase load-end; at 51 s; lab mark", [fault("kill"), fault("kill", at=(40, 40, 40, 40))])
    assert set(facts.history.events.time[outside_faults(facts)]) == set(instants(0, 6.9, 24.1, 50))


@pytest.mark.parametrize(
    ("until", "rate", "managed"), [(3.1, 2.3, 2), (3.1, 2.2, None), (2.9, 9, None), (3.1, 0, None)]
)
def test_a_shortfall_is_below_nine_tenths_of_the_rate_for_three_seconds(until, rate, managed):
    shortfall = shortfall_of(facts_of("load until 6 s every=0.5", rate=rate), ns(until))
    assert (shortfall and shortfall.managed) == managed


@pytest.mark.parametrize(
    ("clients", "waiting", "server", "bottleneck"),
    [
        ((6, 6), 0, 9, None),  # the answers were quick, so nothing shows a limit
        ((1, 3), 5, 6, Bottleneck.MACHINE),
        ((1, 3), 5, 8, Bottleneck.SERVER_CPU),
        ((1, 8), 0, 1, Bottleneck.CLIENTS),
        ((0, 8), 0, 8, Bottleneck.CLIENTS),
        ((1, 8), 0, 20, Bottleneck.SERVER_CPU),
        ((8, 8), 0, 20, Bottleneck.CLIENTS),
    ],
)
def test_the_bottleneck_follows_from_the_cpu_seconds_in_ten_seconds(clients, waiting, server, bottleneck):
    phrases = ["load until 6 s every=0.5", f"lab node-samples node={B} t=[{ns(5)},{ns(6)}] cpu_s=[0,99]"]
    for node, used in zip(("x", "y", A), (*clients, server), strict=True):
        phrases.append(f"lab node-samples node={node} t=[0,{ns(10)}] cpu_s=[0,{used}] delayed_ns=[0,{ns(waiting)}]")
    assert shortfall_of(facts_of("; ".join(phrases), rate=9, clients=["x", "y"])).bottleneck is bottleneck


@pytest.mark.parametrize(
    ("begin", "end", "was_missed"),
    [
        (2, 9, True),
        (3.25, 9, True),
        (3.26, 9, False),
        (2, 3.25, True),
        (2, 3.24, False),
        (2, 9.1, False),
        (0, 0.5, False),
        (9, 20, False),
    ],
)
def test_a_poll_is_missed_if_it_was_due_in_a_span_and_came_after_it(begin, end, was_missed):
    assert PollSchedule(instants(1, 9), instants(2, 10), ns(1)).missed(span(begin, end)) is was_missed


@pytest.mark.parametrize(
    ("late_nodes", "resumed", "is_pause"), [([B, C], 0.81, True), ([B, C], 0.8, False), ([C], 0.81, False)]
)
def test_the_machine_was_paused_if_most_polls_are_over_half_a_second_late(late_nodes, resumed, is_pause):
    polls = [status(A, second) for second in (0, 0.1, 0.15, 0.2, 0.3)]
    for node in late_nodes:
        polls += [status(node, second) for second in (0, 0.1, 0.2, 0.3, resumed)]
    facts = facts_of(statuses=polls)
    assert inferred_pauses(facts.history, facts.observed) == (span(0.3, resumed),) * is_pause


def test_pauses_excuse_as_much_as_lies_within_the_span():
    pauses = [span(0, 1), span(2, 3), span(4, 6), span(5, 9)]
    assert clip_spans(pauses, *span(1, 5)) == [span(2, 3), span(4, 5)]
    events = "; ".join(f"lab machine-stall kind=pause begin={begin} end={end}" for begin, end in pauses)
    assert [bool(BoundDoubts(facts_of(events)).text(*span(1, 5), excess)) for excess in (2, 2.1)] == [True, False]
    assert BoundDoubts(facts_of()).text(*span(1, 5), 0) == ""


@pytest.mark.parametrize(("used", "longest"), [(ns(3), (B, 4)), (ns(2.9), ("", 0)), (None, (B, 4))])
def test_only_a_busy_node_is_delayed_by_its_waits_for_a_cpu(used, longest):
    polls = [
        status(A, 10, starved=0),
        status(B, 10, starved=ns(1), used=ns(1)),
        status(B, 20, starved=ns(5), used=used),
    ]
    facts = facts_of(statuses=polls)
    assert longest_processor_wait(facts, *span(10, 20)) == longest
    assert starved(facts, "broker-a", *span(10, 20)) == {B: 0.4}
