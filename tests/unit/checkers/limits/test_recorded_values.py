"""How damaged or unusual values of events are read, and how facts are put into words."""

import pytest

from checkers.checks.consumers.received_until_acknowledged import check_received
from checkers.declarations.words import Words
from checkers.facts import text
from checkers.facts.faults.commands import RecordedCommand
from checkers.facts.faults.nemesis_events import Proof
from checkers.facts.observations import as_integer, parse_integer
from checkers.facts.service.downtime import Affected, Downtime, longest_downtime
from checkers.facts.service.node_samples import all_samples
from checkers.history.columns import NEVER
from checkers.results.reasons import ReasonKind
from tests.unit.checkers.limits.parts import facts_of, fault
from tests.unit.checkers.raft import A


def test_only_plain_numbers_are_integers():
    assert [as_integer(value) for value in (2**62 - 1, 2**62, True, "1")] == [2**62 - 1, None, None, None]
    assert [parse_integer(value) for value in ("12", "x", "²", None)] == [12, None, None, None]


def test_a_damaged_range_of_one_queue_leaves_the_others():
    facts = facts_of(f'status {A}: leader queues={{"a":1,"b":[null,2],"c":[1,2,3],"d":[1,null],"e":[1,2]}}')
    assert facts.observed.statuses[0].queues == {"e": (1, 2)}


def test_samples_without_a_time_are_unreadable():
    assert all_samples(facts_of("lab node-samples node=n t=[1,null]").history) == ([], 1)


def test_a_figure_needs_one_number_or_null_for_each_sample():
    facts = facts_of(
        f'lab node-samples node=n t=[1,2] a=[1] b=[1,"x"] c=[1,{2**62}] clients=[0,1] d=[1,null] e=[1,{2**62 - 1}]'
    )
    (samples,), unreadable = all_samples(facts.history)
    assert (list(samples.figures), samples.incarnation, samples.rate("d", 1, 2), unreadable) == (["d", "e"], 0, 0, 0)


@pytest.mark.parametrize(
    ("fields", "cut"),
    [
        ('"cut":[["a","b"],["b","a"]]', {("a", "b"), ("b", "a")}),
        ('"cut":[["a","b"],["b"]]', None),
        ('"cut":[["a","b"],1]', None),
        ('"cut":[["a","b"],["b",1]]', None),
        ('"cut":[]', None),
        ('"evidence":{"hosts":["a","b"],"new_flows":["-00","0-"]}', {("b", "a")}),
        ('"evidence":{"hosts":["a","b"],"new_flows":[["-","0"],"0-"]}', {("b", "a")}),
        ('"evidence":{"hosts":["a","b"],"new_flows":["-0"]}', None),
    ],
)
def test_a_cut_is_known_only_from_well_formed_pairs_or_rows(fields, cut):
    event = f'event nemesis info partition value={{"targets":{{"x":[["a","b"]],"y":"c","z":1}},{fields}}}'
    (step,) = facts_of(event).faults
    assert (step.cut, step.targets, step.injected) == (cut, ("a", "b", "c"), Proof.MISSING)


@pytest.mark.parametrize(("begin", "is_known"), [(6.9, True), (7, False), (13, False), (13.1, True)])
def test_a_matrix_does_not_show_one_cut_while_another_may_last(begin, is_known):
    def partition(name, second):
        return f"at {second} s; inject partition {A} id={name} lasts=1 passes=0; wait 1 s; heal {name} lasts=1"

    faults = facts_of(f"inject kill {A}; {partition('x', 10)}; {partition('y', begin)}").faults
    assert [step.cut is not None for step in faults[1:]] == [is_known] * 2


@pytest.mark.parametrize(
    ("targets", "cut", "is_gone"),
    [("a", "ax ya", True), ("a", "ax xy", False), ("ax", "", False), ("", "", False), ("a", None, False)],
)
def test_a_fault_needs_no_healing_if_all_that_it_touched_is_gone(targets, cut, is_gone):
    pairs = None if cut is None else frozenset(map(tuple, cut.split()))
    assert fault("partition", *targets, cut=pairs).gone_with(frozenset("ab")) is is_gone


def test_an_election_without_a_time_leaves_a_redelivery_undecided():
    receive = 'c1 receive: ok value=[["r/0/a",1]]'
    phrases = f"c0 sends a: SEND_OK at 0; {receive}; {receive}; c1 ack value=r/0/a: ok; drain: a@0"
    assert "overlap" in check_received(facts_of(phrases, invisible_ns=10**10)).counts
    record = check_received(facts_of(f"election {A}: elected term=1; {phrases}", invisible_ns=10**10))
    assert [reason.kind for reason in record.typed_reasons] == [ReasonKind.UNDECIDED]


@pytest.mark.parametrize(("output", "line"), [("one\ntwo\n frame\n\n", "two"), (" one\n two", "two"), ("", "")])
def test_the_last_output_of_a_command_is_no_frame_of_a_stack_trace(output, line):
    assert RecordedCommand(output=output).last_output == line


def test_times_terms_and_lists_in_words():
    assert text.seconds_text(NEVER) == "never"
    assert [text.term_text(number) for number in (3, 2**32 + 3)] == ["3", "1.3"]
    assert [text.names_text("abc", limit) for limit in (2, 3)] == ["a, b and 1 more", "a, b, c"]
    assert text.send_text(facts_of("c0 sends a").history, 0).endswith("and got no answer")


@pytest.mark.parametrize(
    ("affected", "group_count", "label"),
    [("topic", 1, ""), ("topic", 2, "whole topic"), ("groups", 2, "only a"), ("some-sends", 1, "some sends")],
)
def test_the_longest_outage_says_what_was_down(affected, group_count, label):
    down = Downtime(Affected(affected), (1, 5), (1, 5), ("a",), group_count)
    short = {"rto": [1, 9], "state": "recovered"}
    long = {"rto": [4, 5], "state": "recovered", "down": down.to_json()}
    assert longest_downtime([None, short, long]).label(Words()) == label
    assert longest_downtime([short]) is longest_downtime([]) is None
