"""How printed texts become keys, and how these are counted and named."""

import pytest

from checkers.programs import keys
from checkers.programs.handling import unhandled_advice, was_killed
from checkers.programs.observations import KeyMessages, ObservedBehaviours
from checkers.programs.stored_keys import StoredKeys
from tests.unit.checkers.programs.recordings import consumer, fault, reading


@pytest.mark.parametrize(
    ("listed", "text"),
    [
        ("abcdefghij", "a, b, c, d, e, f, g, h, i, j"),
        ("abcdefghijkl", "a, b, c, d, e, f, g, h, i, j, … l"),
        (["a" * 49, "b" * 49, "c"], f"{'a' * 49}, {'b' * 49}, … c"),
        (["a" * 101, "b" * 100], f"{'a' * 100}…, … {'b' * 100}"),
    ],
)
def test_a_list_of_keys_is_shortened(listed, text):
    assert keys.keys_text(listed) == text


def test_a_batch_stands_for_all_of_its_keys():
    assert [keys.is_among(text, {"a", "b"}) for text in ("a", "[a, b]", "a,c", "[a]")] == [True, True, False, False]
    assert keys.possible_keys(["x", "a,b"]) == ["x", "a,b", "a", "b"]
    assert keys.printing_times_by_key({"x": 1, "a,b": 2}) == {"x": 1, "a": 2, "b": 2, "a,b": 2}
    assert keys.single_keys({"a,b": 2, "a": 1, "b,a": 1}, {"a", "b", "b,a"}) == {"a": 3, "b": 2, "b,a": 1}
    assert keys.separate(["x,y"], {"a"}) == {"x,y": ["x,y"]}


@pytest.mark.parametrize(("partly_known", "parts"), [(3, ["a", "b"]), (4, ["a,b"])])
def test_commas_separate_keys_if_a_quarter_of_the_texts_show_it(partly_known, parts):
    texts = [f"{number},a" for number in range(partly_known)]
    assert keys.separate(["x,y", *texts, "a,b"], {"a", "b"})["a,b"] == parts


@pytest.mark.parametrize(
    ("acknowledged", "found", "too_seldom"),
    [("2222", "2111", "bcd"), ("22222", "21111", ""), ("22221", "21111", "bcd"), ("22", "20", ""), ("56", "11", "b")],
)
def test_keys_are_shared_if_a_quarter_is_found_twice_or_one_is_printed_very_often(acknowledged, found, too_seldom):
    def counts(digits):
        return dict(zip("abcde", map(int, digits), strict=False))

    assert keys.keys_found_too_seldom(counts(acknowledged), counts(found)) == list(too_seldom)


@pytest.mark.parametrize(
    ("count", "bodies", "others", "are_shared"),
    [(2, 2, "bcd", True), (2, 2, "bcde", False), (5, 1, "b", False), (6, 1, "b", True), (1, 2, "b", False)],
)
def test_different_bodies_show_that_messages_share_a_key(count, bodies, others, are_shared):
    stored = StoredKeys(reading("aa", bodies=bodies).keys)
    assert stored.are_shared(dict.fromkeys(others, 2) | {"a": count}) is are_shared


def test_copies_are_counted_in_the_field_that_has_most_keys():
    stored = StoredKeys({"a": KeyMessages([], {0: 1, 1: 3}, 1), "b": KeyMessages([], {1: 1}, 1)})
    assert stored.copies(["a,b", "x"]) == {"a": 3, "b": 1}
    assert stored.copies(["a"]) == {"a": 1}
    assert list(stored.only("xab")) == ["a", "b"]
    assert stored.missing(["a,b", "b,x"]) == ["x"]
    assert stored.repeated({"b": 2, "a": 4}, removes=False) == {"a": 3}
    assert stored.repeated({"b": 2, "a": 4}, removes=True) == {"a": 4, "b": 2}


@pytest.mark.parametrize(
    ("missing", "handled", "were_passed"),
    [("ac", "bd", True), ("ac", "b", False), ("b", "a", False), ("a", "x", False)],
)
def test_consumers_have_passed_keys_that_are_stored_before_a_handled_one(missing, handled, were_passed):
    assert StoredKeys(reading("abcda").keys).were_passed(missing, handled) is were_passed


@pytest.mark.parametrize(
    ("spec", "victim", "is_kill"), [("kill", "b", True), ("pause", "b", False), ("kill", "x", False)]
)
def test_only_a_kill_of_one_of_the_consumers_counts(spec, victim, is_kill):
    consumers = [consumer("", name=name) for name in "ab"]
    assert was_killed(consumers, [fault(1), fault(2, spec=spec, programs=(victim,))]) is is_kill


@pytest.mark.parametrize(
    ("missing", "seen", "is_killed", "remedies"),
    [
        ("a", {}, True, ["start early."]),
        ("c", {}, False, []),
        ("c", {}, True, ["commit late."]),
        ("ac", {"receives": ["auto"], "starts": ["x", "y"], "commits": ["z"]}, False, ["auto", "x or y.", "z."]),
    ],
)
def test_the_advice_follows_from_the_place_of_the_gap(missing, seen, is_killed, remedies):
    behaviours = ObservedBehaviours(t_ns=0, seen=seen, early_start="start early", late_acknowledgement="commit late")
    advice = unhandled_advice(missing, "abcd", behaviours, was_killed=is_killed)
    assert [sentence.rpartition(": ")[2] for sentence in advice] == remedies
